// What speaks for a cause.
import type { CauseReport, DistinctiveValue } from '../generated/api.ts';
import { serviceHref } from '../route.ts';
import { environmentOf } from '../scope.ts';
import { Fact, FigureLink, ServiceName } from '../shell/components.tsx';
import { countOf, duration, percent, short } from '../time.ts';
import { Since } from '../when.tsx';
import { formatOwnChange, formatShare } from './diagnosis.ts';

/** The API lists the strongest first; later ones mostly follow from those. */
const VALUES_MAX = 3;

interface EvidenceProps {
  cause: CauseReport;
  /** Unless the page has it already. */
  showsChange: boolean;
}

export function Evidence({ cause, showsChange }: EvidenceProps) {
  const { service, operation, caller, callee, queue, release, affected, only } = cause;
  const failure = [...new Set([cause.exception, cause.status, cause.message])].filter(Boolean).join(': ');
  const [failed, harmed] = [affected?.failed, cause.harmed_requests];
  const addedMs = cause.exclusive_ms_per_request;
  return (
    <dl class="fact-list">
      <Fact label="Where">
        <ServiceName name={service} scope={cause} /> {operation}
      </Fact>
      {caller && (
        <Fact label={queue ? 'Producer' : 'Called by'}>
          <ServiceName name={caller} scope={environmentOf(cause)} />
        </Fact>
      )}
      {queue && (
        <Fact label="Queue">
          <a href={serviceHref(queue, environmentOf(cause), 'queue')}>{queue}</a>
        </Fact>
      )}
      {callee && (
        <Fact label="Waits to call">
          <ServiceName name={callee} scope={environmentOf(cause)} />
        </Fact>
      )}
      {showsChange && <Fact label="Baseline → now">{formatOwnChange(cause)}</Fact>}
      {cause.since && (
        <Fact label={cause.ended ? 'Began' : 'Since'}>
          <Since time={cause.since} />
        </Fact>
      )}
      {cause.ended && cause.until && (
        <Fact label="Ended">
          <Since time={cause.until} />
        </Fact>
      )}
      {cause.statement && (
        <Fact label="Statement">
          <code>{cause.statement}</code>
        </Fact>
      )}
      {release && (
        <Fact label="Release">
          {release.service} {release.previous_version && `${release.previous_version} → `}
          <b>{release.version}</b> at <Since time={release.since} />
        </Fact>
      )}
      {failure && (
        <Fact label="Error">
          <code class="bad">{failure}</code>
        </Fact>
      )}
      {cause.root_cause && (
        <Fact label="Caused by">
          <code class="bad">{cause.root_cause}</code>
        </Fact>
      )}
      {cause.frame && (
        <Fact label="Thrown at">
          <code>{cause.frame}</code>
        </Fact>
      )}
      {cause.advice && <Fact label="Look at">{cause.advice}</Fact>}
      {cause.slow_span && <Fact label="Slow span">{cause.slow_span}</Fact>}
      {cause.timeout_ms && <Fact label="Timeout">after {duration(cause.timeout_ms * 1e6)}</Fact>}
      {cause.retried && <Fact label="Retries">Failed calls are retried</Fact>}
      {only.length > 0 && (
        <Fact label={cause.combination ? 'Only with both' : 'Mostly where'}>
          {only.slice(0, VALUES_MAX).map(common => (
            <Value key={`${common.attribute}=${common.value}`} common={common} />
          ))}
        </Fact>
      )}
      {formatShare(cause) && (
        <Fact label="Share">
          {formatShare(cause)}
          {addedMs ? `, ${duration(addedMs * 1e6)} on average over all requests` : ''}
        </Fact>
      )}
      {affected && (
        <Fact label={failed === undefined ? 'Measured on' : 'Failed'}>
          {failed !== undefined && (
            <>
              <FigureLink of={affected.bad_spans}>{short(failed)}</FigureLink> of{' '}
            </>
          )}
          <FigureLink of={affected.spans}>
            {short(affected.requests)} {queue ? 'messages' : 'requests'}
          </FigureLink>{' '}
          to {affected.service} {affected.operation}
        </Fact>
      )}
      {harmed?.count !== undefined && harmed.count !== failed && (
        <Fact label="Hit by this cause">
          <FigureLink of={harmed}>{countOf(harmed.count, 'request')}</FigureLink>
        </Fact>
      )}
    </dl>
  );
}

function Value({ common }: { common: DistinctiveValue }) {
  const { attribute, value, lift, on, service, from_share: from, to_share: to } = common;
  const isShift = from !== undefined && to !== undefined;
  return (
    <div>
      <FigureLink of={common.spans}>
        {attribute.replace(/^(resource|span)\./, '')} = <b>{value}</b>
      </FigureLink>{' '}
      <small>
        {on !== 'span' && service && `on ${service}, `}
        {isShift
          ? `${percent(from)} → ${percent(to)} of requests`
          : `${Math.round(lift * 100)} points above normal`}
      </small>
    </div>
  );
}
