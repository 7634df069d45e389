// Which values are more frequent in a selection of spans than in the rest, from the series of `compare()`.
import { attribute, textOf } from '../api.ts';
import type { InstantSeries } from '../generated/api.ts';
import { type Condition, labelCondition } from '../traceql/conditions.ts';

export interface ValueShares {
  text: string;
  condition: Condition;
  /** The shares of the selection and of the rest that have the value. */
  selected: number;
  rest: number;
  /** The value is too rare in the rest to be counted there, so `rest` is an upper bound. */
  isBound: boolean;
}

export interface Difference {
  field: string;
  /** By how much the values together are more frequent in the selection, from 0 to 1. */
  gap: number;
  values: ValueShares[];
}

export interface Differences {
  selected: number;
  rest: number;
  fields: Difference[];
}

/** Fields that differ on every span, or only repeat what was selected. */
const IGNORED = /^(span:id|span:parentID|trace:id|duration|traceDuration|nestedSet\w+|status)$/;
/** What somebody can roll back, drain or restart comes first, in this order. */
const PREFERRED = [/version$|image\.tags?$/, /region$|zone$|cluster\.name$/, /pod\.name$/, /^resource\./];
const GAP_MIN = 0.15;
const SPANS_MIN = 3;
/** Standard errors. Hundreds of values are tested at once, so the usual two would find many by chance. */
const Z_MIN = 4;

export function priorityOf({ field }: Difference): number {
  const index = PREFERRED.findIndex(pattern => pattern.test(field));
  return index < 0 ? PREFERRED.length : index;
}

export const byImportance = (a: Difference, b: Difference) => priorityOf(a) - priorityOf(b) || b.gap - a.gap;

interface Counts {
  text: string;
  condition: Condition;
  selection: number;
  baseline: number;
}

export function differencesOf(series: InstantSeries[]): Differences {
  let [selected, rest] = [0, 0];
  const truncated = new Set<string>();
  const byField = new Map<string, Map<string, Counts>>();
  for (const { labels, value } of series) {
    const type = textOf(attribute(labels, '__meta_type'));
    const label = labels.find(({ key }) => !key.startsWith('__meta'));
    const count = Number(value) || 0;
    if (!label) continue;
    if (attribute(labels, '__meta_error')) truncated.add(label.key);
    else if (type === 'selection_total') selected = Math.max(selected, count);
    else if (type === 'baseline_total') rest = Math.max(rest, count);
    else if (type === 'selection' || type === 'baseline') {
      const values = byField.get(label.key) ?? new Map<string, Counts>();
      const condition = labelCondition(label.key, label.value);
      const counts = values.get(condition.value) ?? {
        text: textOf(label.value),
        condition,
        selection: 0,
        baseline: 0,
      };
      counts[type] += count;
      byField.set(label.key, values.set(condition.value, counts));
    }
  }
  const fields = [...byField]
    .filter(([field]) => !IGNORED.test(field) && selected > 0 && rest > 0)
    .map(([field, counts]) => differenceOf(field, [...counts.values()], selected, rest, truncated.has(field)))
    .filter(({ gap }) => gap >= GAP_MIN)
    .sort(byImportance);
  // A host that has the same spans as a pod adds nothing.
  const shape = ({ values }: Difference) => values.map(each => `${each.selected}/${each.rest}`).join();
  const isRepeat = (each: Difference, at: number) =>
    /host\.|instance\.id$|\.uid$|container\.id$/.test(each.field) &&
    fields.slice(0, at).some(other => shape(other) === shape(each));
  return { selected, rest, fields: fields.filter((each, at) => !isRepeat(each, at)) };
}

function differenceOf(
  field: string,
  all: Counts[],
  selected: number,
  rest: number,
  isTruncated: boolean,
): Difference {
  const listed = all.map(({ baseline }) => baseline).filter(count => count > 0);
  const unlisted = rest - listed.reduce((sum, count) => sum + count, 0);
  const bound = isTruncated && listed.length > 0 ? Math.min(unlisted, ...listed) : 0;
  const values = all
    .flatMap(({ text, condition, selection, baseline }): ValueShares | [] => {
      const others = baseline || bound;
      const pooled = (selection + others) / (selected + rest);
      const error = Math.sqrt(pooled * (1 - pooled) * (1 / selected + 1 / rest));
      const shares = { selected: selection / selected, rest: others / rest };
      const gap = shares.selected - shares.rest;
      const isLarge = gap >= GAP_MIN || shares.selected >= 2 * shares.rest;
      if (selection < SPANS_MIN || !isLarge || !(gap >= Z_MIN * error && gap > 0)) return [];
      return { text, condition, ...shares, isBound: others !== baseline };
    })
    .sort((a, b) => b.selected - b.rest - (a.selected - a.rest));
  return { field, values, gap: values.reduce((sum, each) => sum + each.selected - each.rest, 0) };
}
