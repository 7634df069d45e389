// The first page: services with what they do, worst first.
import { useMemo } from 'preact/hooks';
import { useLoad, useRefresh } from '../load.ts';
import { href, refreshed, span, tenant, written } from '../route.ts';
import { open } from '../search/page.tsx';
import { Welcome } from '../search/welcome.tsx';
import { Failure, Lacking } from '../shell/notices.tsx';
import { Editor } from '../traceql/editor.tsx';
import { figures } from './figures.ts';
import { SloTable } from './slos.tsx';
import { FigureTable } from './table.tsx';

const REFRESH_EVERY = 30_000;

export function HomePage() {
  const { from, to } = written.value;
  const range = useMemo(span, [from, to, refreshed.value]);
  const load = useLoad(`home|${tenant.value}|${range.from}|${range.to}`, abort =>
    figures(range, undefined, abort),
  );
  useRefresh(to === 'now' ? REFRESH_EVERY : undefined);
  if (load.error) return <Failure error={load.error} />;
  if (!load.value) return null;
  if (load.value.lines.length === 0) return <Welcome />;
  return (
    <div class="home">
      <Editor value="" onSubmit={open} />
      <Lacking of={load.value} />
      <SloTable />
      <FigureTable
        lines={load.value.lines}
        what="Service"
        coloured
        link={name => href(`service/${encodeURIComponent(name)}`)}
      />
    </div>
  );
}
