// The slowest statements of a database.
import type { RequestHealth } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { isFailing } from '../map/graph.ts';
import { change, place } from '../route.ts';
import { Button } from '../shell/components.tsx';
import { BreakdownCard } from './breakdown.tsx';
import { GROUPS_MAX, loadStatements, type Statement } from './statements.ts';
import { countedRange, countInUnit, type Subject } from './subject.ts';
import { LoadState } from './table.tsx';

/** The spans of more calls are only read if the viewer asks for it. */
const AUTOMATIC_CALLS_MAX = 500;
/** Rollups may have cut a longer name. */
const NAME_LENGTH_MAX = 80;

/** A span that repeats the query of a sibling is no call, so rollups have no operation of its name. */
function isCounted({ operation }: Statement, { operations = [] }: Subject): boolean {
  const isPrecise = ({ name }: RequestHealth) => !/\*|^<other>$/.test(name) && name.length < NAME_LENGTH_MAX;
  const isNamed = ({ name }: RequestHealth) => name.replace(/\s+/g, ' ') === operation || name === operation;
  // A pattern with a placeholder may stand for other names.
  if (operations.length === 0 || /[*?]/.test(operation)) return true;
  return operations.some(each => isNamed(each) || !isPrecise(each));
}

export function StatementsCard({ subject }: { subject: Subject }) {
  const { filter, requests, unit } = subject;
  const range = countedRange(subject);
  const isWanted = requests <= AUTOMATIC_CALLS_MAX || place.value.query.has('statements');
  const load = useLoad(isWanted ? subject : undefined, signal => loadStatements(filter, range, signal), {
    refresh: false,
  });
  const groups = (load.value?.groups ?? [])
    .filter(group => isCounted(group, subject))
    .map(group => ({ ...group, isFailing: isFailing(subject) }));
  return (
    <BreakdownCard
      title="Slowest statements"
      heading="Statement"
      hint={load.value?.isTruncated && `the ${GROUPS_MAX} with the most time`}
      rankBy="total"
      isCode
      {...{ subject, filter, groups }}
    >
      {isWanted ? (
        <LoadState load={load} none={groups.length === 0 && 'None in this time range.'} />
      ) : (
        <Button class="service-more" onClick={() => change({ statements: 'all' }, true)}>
          Read the statements of {countInUnit(requests, unit)}
        </Button>
      )}
    </BreakdownCard>
  );
}
