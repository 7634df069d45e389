// An affected trace beside a normal one of the same kind of request, on one time scale.
import type { CauseReport } from '../generated/api.ts';
import { href } from '../route.ts';
import { Card } from '../shell/components.tsx';
import { type TimeScale, TracePreview, useTimeScale } from '../trace/preview.tsx';
import { type ExampleReference, examplesOf } from './diagnosis.ts';

export function Examples({ cause }: { cause: CauseReport }) {
  const { bad, normal } = examplesOf(cause);
  const scale = useTimeScale();
  const isError = cause.kind === 'error';
  const badTitle = isError ? 'Failed trace' : cause.kind === 'queue' ? 'Delayed trace' : 'Slow trace';
  if (!bad && !normal) return null;
  return (
    <div class="diagnose-examples">
      {bad && <Example title={badTitle} shown={bad} others={cause.slow_traces} scale={scale} />}
      {normal && <Example title="Normal trace" shown={normal} others={cause.normal_traces} scale={scale} />}
    </div>
  );
}

interface ExampleProps {
  title: string;
  shown: ExampleReference;
  others: string[];
  scale: TimeScale;
}

function Example({ title, shown, others, scale }: ExampleProps) {
  const { trace_id: traceId, span_id: spanId } = shown;
  const more = others.filter(id => id !== traceId);
  const open = (
    <a class="button small" href={href(`trace/${traceId}`, { span: spanId })}>
      Open trace
    </a>
  );
  return (
    <Card title={title} actions={open}>
      <TracePreview key={traceId} traceId={traceId} spanId={spanId} scale={scale} />
      {more.length > 0 && (
        <p class="toolbar faint diagnose-more">
          More like it:
          {more.map(id => (
            <a key={id} href={href(`trace/${id}`)}>
              <code>{id.slice(0, 8)}</code>
            </a>
          ))}
        </p>
      )}
    </Card>
  );
}
