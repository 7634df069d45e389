// The causes of a diagnosis or an incident: tiles to choose one, and its chart beside its evidence.
import type { CauseReport } from '../generated/api.ts';
import { change, href, type Query } from '../route.ts';
import { scopeOf } from '../scope.ts';
import { Badge, ServiceName } from '../shell/components.tsx';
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
    <button
      type="button"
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
    </button>
  );
}

interface CauseDetailsProps {
  cause: CauseReport;
  /** Its summary would repeat the headline. */
  isInHeadline: boolean;
  /** A tile has its change already. */
  hasTile: boolean;
  /** The time range and scope of links, unless they are the viewer's. */
  within?: Query;
}

export function CauseDetails({ cause, isInHeadline, hasTile, within = {} }: CauseDetailsProps) {
  const { summary, series, affected, query, release, kind, service } = cause;
  const { bad, normal } = examplesOf(cause);
  // The lag of a queue is both the change of the cause and its impact.
  const isOwnFigure = kind === 'queue';
  return (
    <section class="card cause-details" aria-label="Evidence">
      <header>
        <h3>{summary && !isInHeadline ? sentence(summary) : 'Evidence'}</h3>
        <div class="toolbar">
          {query && (
            <a class="button small" href={href('search', { ...within, q: query })}>
              Affected spans
            </a>
          )}
          {kind === 'error' && (
            <a
              class="button small"
              href={href(
                'errors',
                cause.caller
                  ? { ...within, service: cause.caller, environment: cause.environment }
                  : { ...within, service, ...scopeOf(cause) },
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
          <FigureChart series={series} release={release} end={cause.ended ? cause.until : undefined} />
        </div>
      )}
      <Evidence
        cause={cause}
        within={within}
        showsChange={!hasTile && !(isOwnFigure && series && affected)}
      />
    </section>
  );
}
