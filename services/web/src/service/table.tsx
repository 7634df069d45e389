// Parts of the tables and cards of these pages.
import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import type { Incomplete } from '../api.ts';
import type { Loaded } from '../load.ts';
import { Button, Skeleton } from '../shell/components.tsx';
import { Failure, Lacking } from '../shell/notices.tsx';
import { exactCount } from '../time.ts';

const FIRST_ROWS = 8;
const MORE_ROWS = 50;

/** The first rows, and a button for more if there are any. */
export function useRowLimit<T>(rows: T[], firstRows = FIRST_ROWS): [T[], ComponentChildren] {
  const limit = useSignal(firstRows);
  const hidden = rows.length - limit.value;
  const showMore = () => {
    limit.value += MORE_ROWS;
  };
  const button = hidden > 0 && (
    <Button class="service-more" onClick={showMore}>
      {hidden > MORE_ROWS
        ? `Show ${MORE_ROWS} of ${exactCount(hidden)} more rows`
        : `Show all ${rows.length}`}
    </Button>
  );
  return [rows.slice(0, limit.value), button];
}

/** What a card says while it loads, if that fails or is incomplete, and `none` if there is nothing to show. */
export function LoadState({ load, none }: { load: Loaded<Incomplete>; none?: string | false }) {
  if (load.error) return <Failure error={load.error} />;
  if (!load.value) return <Skeleton />;
  return (
    <>
      <Lacking of={load.value} />
      {none && <p class="faint service-none">{none}</p>}
    </>
  );
}
