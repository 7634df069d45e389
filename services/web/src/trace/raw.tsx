// The trace as the API answers it.
import { request } from '../api.ts';
import { useLoad } from '../load.ts';
import { saveFile } from '../save.ts';
import { Button, Card, SkeletonCard } from '../shell/components.tsx';
import { Copy } from '../shell/copy.tsx';
import { Icon } from '../shell/icon.tsx';
import { Failure } from '../shell/notices.tsx';

/** More would make the page slow; the rest is in the file. */
const SHOWN_MAX = 500_000;

export function Raw({ id }: { id: string }) {
  const load = useLoad(`raw|${id}`, async abort => {
    const response = await request(`api/v2/traces/${encodeURIComponent(id)}`, {}, { signal: abort });
    return JSON.stringify(await response.json(), null, 2);
  });
  if (load.error) return <Failure error={load.error} />;
  const text = load.value;
  if (text === undefined) return <SkeletonCard lines={8} />;
  const save = () => saveFile(new Blob([text], { type: 'application/json' }), `${id}.json`);
  const actions = (
    <>
      <Copy text={text} label="Copy" />
      <Button onClick={save}>
        <Icon name="download" /> Save as a file
      </Button>
    </>
  );
  return (
    <Card
      title="OTLP JSON"
      hint={text.length > SHOWN_MAX ? 'as recorded; only the beginning is shown' : 'as recorded'}
      actions={actions}
    >
      <pre class="trace-json">{text.slice(0, SHOWN_MAX)}</pre>
    </Card>
  );
}
