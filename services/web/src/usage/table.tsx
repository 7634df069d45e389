// The largest services, operations or attributes, each with the rule that would shrink it.
import type { ComponentChildren } from 'preact';
import { Spark } from '../chart/spark.tsx';
import type { SuggestedRule, UsageResponse } from '../generated/api.ts';
import { Button, Card } from '../shell/components.tsx';
import { countComplete, percent } from '../time.ts';
import { useToggle } from '../toggle.ts';
import { Rule } from './rule.tsx';
import { bordersOf, changeOf, ratesOf, sizeOf, type Volume } from './volume.ts';

const ROWS_AT_FIRST = 8;

interface UsageRow {
  key: string;
  name: ComponentChildren;
  /** One for each of `columns`. */
  counts: string[];
  item: Volume & { rule?: SuggestedRule };
}

interface Props {
  title: string;
  hint: string;
  columns: string[];
  rows: UsageRow[];
  found: UsageResponse;
}

export function UsageTable({ title, hint, columns, rows, found }: Props) {
  const [isExpanded, toggle] = useToggle();
  if (rows.length === 0) return null;
  const expand = rows.length > ROWS_AT_FIRST && (
    <Button onClick={toggle}>Show {isExpanded ? 'fewer' : rows.length}</Button>
  );
  return (
    <Card title={title} hint={<span class="wide">{hint}</span>} actions={expand} flush>
      <table class="usage-table">
        <thead>
          <tr>
            <th>Name</th>
            {columns.map(column => (
              <th key={column} class="number wide">
                {column}
              </th>
            ))}
            <th class="number">Received</th>
            <th class="usage-graphic wide">Share</th>
            <th class="usage-graphic wide">Trend</th>
            <th class="number wide" title="Compared with the range before">
              Change
            </th>
            <th class="number">
              <span class="unseen">Rule</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {rows.slice(0, isExpanded ? undefined : ROWS_AT_FIRST).map(row => (
            <Row key={row.key} row={row} found={found} />
          ))}
        </tbody>
      </table>
    </Card>
  );
}

function Row({ row: { name, counts, item }, found }: { row: UsageRow; found: UsageResponse }) {
  const [isOpen, toggle] = useToggle();
  const [share, borders] = [Math.min(1, item.bytes / found.bytes), bordersOf(found)];
  const rates = ratesOf(item, borders).slice(0, countComplete(borders.slice(1), 0));
  return (
    <>
      <tr>
        <td>
          <div class="usage-name">{name}</div>
        </td>
        {counts.map((text, at) => (
          <td key={at} class="number wide">
            {text}
          </td>
        ))}
        <td class="number">
          <b>{sizeOf(item)}</b>
        </td>
        <td class="wide">
          <span class="usage-share" style={{ '--share': `${100 * share}%` }}>
            {percent(share)}
          </span>
        </td>
        <td class="wide">
          <Spark values={rates} title="Bytes over time" />
        </td>
        <td class="number wide">{changeOf(item) ?? '–'}</td>
        <td class="number">
          {item.rule && (
            <Button class="small" aria-expanded={isOpen} onClick={toggle}>
              Shrink
            </Button>
          )}
        </td>
      </tr>
      {isOpen && item.rule && (
        <tr>
          <td colSpan={counts.length + 6}>
            <Rule rule={item.rule} />
          </td>
        </tr>
      )}
    </>
  );
}
