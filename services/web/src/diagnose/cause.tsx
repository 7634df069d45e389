// The causes of a diagnosis or an incident: tiles to choose one, and its chart beside its evidence.
import { figureQuery } from '../documents/queries.ts';
import type { CauseReport } from '../generated/api.ts';
import { change, figureHref, href, linkRange, type Query } from '../route.ts';
import { scopeOf } from '../scope.ts';
import { Badge, Button, ServiceName } from '../shell/components.tsx';
import { short } from '../time.ts';
import { FigureChart } from './chart.tsx';
import {
  causeKey,
  examplesOf,
  formatChange,
  formatOwnChange,
  formatShare,
  impactLabel,
  kindLabel,
  sentence,
  toneOf,
} from './diagnosis.ts';
import { Evidence } from './evidence.tsx';

export function CauseTiles({
  causes,
  selected,
}: {
  causes: CauseReport[];
  selected: CauseReport | undefined;
}) {
  if (causes.length < 2) return null;
  return (
    <nav class="cause-tiles" aria-label="Causes">
      {causes.map(cause => (
        <CauseTile key={causeKey(cause)} cause={cause} isSelected={cause === selected} />
      ))}
    </nav>
  );
}

function CauseTile({ cause, isSelected }: { cause: CauseReport; isSelected: boolean }) {
  const { service, operation } = cause;
  return (
    <Button
      class={`cause-tile tone-${toneOf(cause)}`}
      aria-pressed={isSelected}
      onClick={() => change({ cause: causeKey(cause) }, true)}
    >
      <span class="row">
        <ServiceName name={service} scope={cause} plain />
        <Badge tone={toneOf(cause)}>{kindLabel(cause)}</Badge>
      </span>
      <span class="cut">{formatOwnChange(cause)}</span>
      <small class="cut">{[formatShare(cause), operation].filter(Boolean).join(' · ')}</small>
    </Button>
  );
}

interface CauseDetailsProps {
  cause: CauseReport;
  /** Its summary would repeat the headline. */
  isInHeadline: boolean;
  /** A tile has its change already. */
  hasTile: boolean;
  /** The time range and scope of the link to error groups, if the cause has no spans. */
  within?: Query;
}

export function CauseDetails({ cause, isInHeadline, hasTile, within = {} }: CauseDetailsProps) {
  const { summary, series, affected, spans, release, kind, service } = cause;
  const { bad, normal } = examplesOf(cause);
  // The lag of a queue is both the change of the cause and its impact.
  const isOwnFigure = kind === 'queue';
  // A server does not take the requests that it rejects for errors.
  const hasErrorGroups = kind === 'error' && !(cause.rejected && !cause.caller);
  const period = { ...within, ...(spans && linkRange(spans)) };
  return (
    <section class="card cause-details" aria-label="Evidence">
      <header>
        <h3>{summary && !isInHeadline ? sentence(summary) : 'Evidence'}</h3>
        <div class="toolbar">
          {spans && (
            <a class="button small" href={figureHref(spans)}>
              Affected spans{spans.count !== undefined && ` (${short(spans.count)})`}
            </a>
          )}
          {hasErrorGroups && (
            <a
              class="button small"
              href={href(
                'errors',
                cause.caller
                  ? { ...period, service: cause.caller, environment: cause.environment }
                  : { ...period, service, ...scopeOf(cause) },
              )}
            >
              Error groups
            </a>
          )}
          {bad && normal && (
            <a class="button small" href={href(`compare/${normal.trace_id}/${bad.trace_id}`)}>
              Compare traces
            </a>
          )}
        </div>
      </header>
      {series && (
        <div>
          {affected && (
            <p class="cause-change">
              {!(isOwnFigure && hasTile) && <b>{formatChange(affected)} </b>}
              <span class="faint">{impactLabel(affected)}</span>
            </p>
          )}
          <FigureChart
            series={series}
            kept={figureQuery(series.figure, affected, cause.query)}
            release={release}
            end={cause.ended ? cause.until : undefined}
          />
        </div>
      )}
      <Evidence cause={cause} showsChange={!hasTile && !(isOwnFigure && series && affected)} />
    </section>
  );
}
