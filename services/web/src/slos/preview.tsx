// How an SLO that is being written would have done lately.
import { useMemo } from 'preact/hooks';
import { hasStatus, json } from '../api.ts';
import { Chart } from '../chart/chart.tsx';
import { maxAge } from '../freshness.ts';
import type { SloPreview } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { Skeleton, Stat } from '../shell/components.tsx';
import { Lacking } from '../shell/notices.tsx';
import { percent, period, short } from '../time.ts';
import { budgetText, exactPercent } from './slo.ts';
import { afterTyping } from './suggestions.ts';

const sum = (values: number[]) => values.reduce((all, value) => all + value, 0);

/** `fields` are the parameters of `/api/slo-preview`. */
export function Preview({ fields }: { fields: Record<string, string> }) {
  const isComplete = Boolean((fields.service || fields.filter) && fields.target);
  const { value, error, loading } = useLoad(isComplete ? JSON.stringify(fields) : undefined, async signal => {
    await afterTyping(signal);
    return json<SloPreview>('api/slo-preview', { ...fields, max_age: maxAge() }, { signal });
  });
  const isInvalid = hasStatus(error, 400);
  return (
    <section class="form-preview" aria-label="Preview" aria-busy={loading}>
      {!isComplete && <p class="faint">Choose a service to see how it has done in the last days.</p>}
      {error && <p class="notice">{isInvalid ? error.message : `There is no preview: ${error.message}`}</p>}
      {value ? <PreviewResult found={value} /> : loading && <Skeleton />}
    </section>
  );
}

function PreviewResult({ found }: { found: SloPreview }) {
  const chart = useMemo(() => {
    // A young installation would have its few steps squeezed against the edge.
    const first = Math.max(0, found.total.findIndex(total => total > 0) - 1);
    const values = found.total.map((total, at) => 1 - (found.good[at] ?? 0) / total).slice(first);
    return {
      times: values.map((_, at) => found.start + (first + at) * found.step_seconds),
      lines: [{ name: 'Bad requests', colour: 'var(--bad)', values, filled: true }],
    };
  }, [found]);
  const [good, total, budget] = [sum(found.good), sum(found.total), 1 - found.target];
  const length = period(found.total.length * found.step_seconds);
  const budgetLeft = 1 - (1 - good / total) / budget;
  return (
    <>
      <Lacking of={found} />
      {total === 0 ? (
        <p class="notice">No request matches in the last {length}. Check the names.</p>
      ) : (
        <>
          <div class="stats">
            <Stat
              label={`Good in the last ${length}`}
              value={exactPercent(good / total)}
              hint={`${short(Math.round(total - good))} of ${short(Math.round(total))} requests were bad`}
            />
            <Stat
              label="Budget that would be left"
              value={budgetText({ total, budgetLeft })}
              tone={budgetLeft < 0 ? 'bad' : 'good'}
            />
          </div>
          <Chart
            title="Bad requests"
            {...chart}
            show={percent}
            least={2 * budget}
            height={120}
            baseline={{ value: budget, label: 'allowed' }}
          />
        </>
      )}
    </>
  );
}
