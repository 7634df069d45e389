// Broken instrumentation, service by service.
import type { InstrumentationFault, InstrumentationFinding, UsageResponse } from '../generated/api.ts';
import { change, href, scopeKey } from '../route.ts';
import { Badge, Button, Card, ServiceName, type Tone } from '../shell/components.tsx';
import { Empty } from '../shell/notices.tsx';
import { countOf, exactCount } from '../time.ts';
import { Rule } from './rule.tsx';

const FAULTS: Record<InstrumentationFault, [string, Tone]> = {
  secret: ['Secret', 'bad'],
  missing_error_status: ['No error status', 'warn'],
  span_id_conflict: ['Span ID conflict', 'warn'],
  lost_context: ['Lost context', 'warn'],
  missing_server_span: ['Missing server spans', 'warn'],
  missing_parent: ['Missing parents', 'warn'],
  unknown_service: ['No service name', 'warn'],
  clock_skew: ['Clock skew', 'warn'],
  ids_in_names: ['IDs in names', 'info'],
  traced_twice: ['Traced twice', 'info'],
};

export function Findings({ found }: { found: UsageResponse }) {
  const { findings, findings_total: total, inspected_spans: inspected, spans } = found;
  const services = new Map<string, InstrumentationFinding[]>();
  for (const finding of findings) {
    const key = scopeKey(finding) + finding.service;
    services.set(key, [...(services.get(key) ?? []), finding]);
  }
  const shown = total > findings.length ? `${findings.length} of ${exactCount(total)} ` : '';
  const hint = `${shown}in ${inspected < spans ? 'a sample of' : 'all'} ${exactCount(inspected)} spans`;
  const more = found.quick && (
    <Button
      class="small"
      title="The sample may lack rare services. A larger one takes some seconds."
      onClick={() => change({ thorough: '1' })}
    >
      Inspect all services
    </Button>
  );
  return (
    <Card title="Broken instrumentation" hint={hint} actions={more} class="usage-findings" flush>
      {total === 0 && <Empty title={inspected > 0 ? 'Nothing found' : 'No spans to inspect'} />}
      <ul class="item-list">
        {[...services].map(([key, all]) => (
          <li key={key}>
            {all[0] && <ServiceName name={all[0].service} scope={all[0]} />}
            <div>
              {all.map(finding => (
                <Finding key={finding.summary} finding={finding} />
              ))}
            </div>
          </li>
        ))}
      </ul>
    </Card>
  );
}

function Finding({ finding }: { finding: InstrumentationFinding }) {
  const { kind, summary, remedy, spans, sampled, example, rule } = finding;
  const [title, tone] = FAULTS[kind];
  return (
    <article>
      <p>
        <Badge tone={tone}>{title}</Badge> {summary}
      </p>
      <p class="faint">{remedy}</p>
      {rule && <Rule rule={rule} />}
      <p>
        <a href={href(`trace/${example.trace_id}`, { span: example.span_id })}>Example trace</a>
        <span class="faint">{` · ${sampled ? 'at least ' : ''}${countOf(spans, 'span')}`}</span>
      </p>
    </article>
  );
}
