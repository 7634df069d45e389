// The traces that a search found.
import { attribute, textOf } from '../api.ts';
import { serviceColour } from '../colours.ts';
import type { MatchedSpan, MatchedTrace } from '../generated/api.ts';
import { SERVICE_NAME } from '../generated/attributes.ts';
import { change, href } from '../route.ts';
import { dark } from '../settings.ts';
import { Badge, Button, ServiceName } from '../shell/components.tsx';
import { countOf, duration, exactCount } from '../time.ts';
import { When } from '../when.tsx';
import { type SearchRequest, type Sort, totalOf } from './found.ts';
import { excerptsOf, phrasesOf } from './highlight.ts';

const SERVICES_SHOWN = 8;
/** Attributes that a row shows in another form. */
const isImplied = (field: string) => field === SERVICE_NAME || /^nestedSet\w+$/.test(field);

export function Results({ traces, request }: { traces: MatchedTrace[]; request: SearchRequest }) {
  const { query, sort, order } = request;
  const longest = Math.max(1, ...traces.map(({ durationMs = 0 }) => durationMs));
  const phrases = phrasesOf(query);
  const sortable = (key: Sort, title: string, kind = '') => (
    <th class={kind} aria-sort={sort !== key ? undefined : order === 'asc' ? 'ascending' : 'descending'}>
      <Button
        onClick={() =>
          change({ sort: key, order: sort === key && order === 'desc' ? 'asc' : undefined, limit: undefined })
        }
      >
        {title}
      </Button>
    </th>
  );
  return (
    <table class="results">
      <thead>
        <tr>
          {sortable('start', 'Start')}
          <th class="results-trace">Trace</th>
          <th class="wide">Services</th>
          {sortable('duration', 'Duration', 'number')}
          {sortable('spans', 'Spans', 'number')}
        </tr>
      </thead>
      <tbody>
        {traces.map(trace => (
          <Row
            key={trace.traceID}
            trace={trace}
            longest={longest}
            phrases={phrases}
            showsMatch={query !== ''}
          />
        ))}
      </tbody>
    </table>
  );
}

interface RowProps {
  trace: MatchedTrace;
  longest: number;
  phrases: string[];
  showsMatch: boolean;
}

function Row({ trace, longest, phrases, showsMatch }: RowProps) {
  const { traceID, rootServiceName = '', rootTraceName, durationMs = 0, startTimeUnixNano, spanSets } = trace;
  const span = showsMatch ? spanSets?.[0]?.spans[0] : undefined;
  const isRoot = span?.startTimeUnixNano === startTimeUnixNano && span.name === rootTraceName;
  const errors = totalOf(trace, 'errorCount');
  const services = Object.entries(trace.serviceStats ?? {}).sort(([, a], [, b]) => b.spanCount - a.spanCount);
  return (
    <tr>
      <td class="nowrap">
        <When at={Number(startTimeUnixNano) / 1e6} />
      </td>
      <td class="results-trace">
        <a href={href(`trace/${traceID.padStart(32, '0')}`, { span: span?.spanID.padStart(16, '0') })}>
          <ServiceName name={rootServiceName} plain />{' '}
          <span class="cut">{rootTraceName || 'root span not received'}</span>
          {errors > 0 && <Badge tone="bad">{countOf(errors, 'error')}</Badge>}
        </a>
        {span && (
          <Match span={span} isRoot={isRoot} matched={spanSets?.[0]?.matched ?? 1} phrases={phrases} />
        )}
      </td>
      <td class="wide">
        <span
          class="results-services"
          title={services.map(([name, { spanCount }]) => `${name}: ${spanCount}`).join('\n')}
        >
          {services.slice(0, SERVICES_SHOWN).map(([name]) => (
            <i key={name} style={{ background: serviceColour(name, dark.value) }} />
          ))}
          {services.length > SERVICES_SHOWN && <small>+{services.length - SERVICES_SHOWN}</small>}
        </span>
      </td>
      <td class="number results-duration">
        {durationMs === 0 ? '<1 ms' : durationMs < 1000 ? `${durationMs} ms` : duration(durationMs * 1e6)}
        <i style={{ width: `${(durationMs / longest) * 100}%` }} />
      </td>
      <td class="number results-spans">{exactCount(totalOf(trace, 'spanCount'))}</td>
    </tr>
  );
}

/** The first span of a trace that matched, and why. */
function Match(props: { span: MatchedSpan; isRoot: boolean; matched: number; phrases: string[] }) {
  const { span, isRoot, matched, phrases } = props;
  const attributes = span.attributes ?? [];
  const excerpts = excerptsOf(attributes, phrases).filter(({ field }) => !isImplied(field));
  const marked = excerpts.filter(({ segments }) => segments.some(segment => segment.marked));
  // An attribute that an excerpt shows already has the same name without its scope.
  const isMarked = (field: string) => marked.some(excerpt => excerpt.field.endsWith(field));
  const plain = excerpts.filter(({ field, segments }) => !isMarked(field) && segments[0]?.text);
  const summary = [
    ...(isRoot
      ? []
      : [
          `${textOf(attribute(attributes, SERVICE_NAME))} ${span.name ?? ''}`,
          duration(Number(span.durationNanos ?? 0)),
        ]),
    ...plain.map(({ field, segments }) => `${field}=${segments[0]?.text ?? ''}`),
    ...(matched > 1 ? [`${exactCount(matched)} spans match`] : []),
  ];
  return (
    <>
      {summary.length > 0 && <p class="results-match cut">{summary.join(' · ')}</p>}
      {marked.slice(0, 2).map(({ field, segments }) => (
        <p key={field} class="results-excerpt">
          <span class="faint">{field}</span>{' '}
          {segments.map(({ text, marked }) => (marked ? <mark>{text}</mark> : text))}
        </p>
      ))}
    </>
  );
}
