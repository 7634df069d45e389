// Downloads all spans of a search. A plain link could not send the tenant, nor tell that a file is incomplete.

import { useSignal } from '@preact/signals';
import { useEffect, useRef } from 'preact/hooks';
import { once } from '../action.ts';
import { request, seconds } from '../api.ts';
import { saveFile } from '../save.ts';
import { scopeQuery } from '../scope.ts';
import { Button, bindChecked } from '../shell/components.tsx';
import { Icon } from '../shell/icon.tsx';
import { Alert } from '../shell/notices.tsx';
import { Popover } from '../shell/popover.tsx';
import { bytes, type Span } from '../time.ts';

const FORMATS = [
  { format: 'csv', title: 'CSV', extension: 'csv' },
  { format: 'jsonl', title: 'JSON lines', extension: 'jsonl' },
  { format: 'parquet', title: 'Parquet', extension: 'parquet' },
  { format: 'otlp-json', title: 'OTLP JSON', extension: 'otlp.jsonl' },
  { format: 'otlp-proto', title: 'OTLP protobuf', extension: 'otlp.pb' },
];
/** The browser holds the whole file until it is complete. */
const BYTES_MAX = 2 ** 30;

/** Without a range, it exports from everything that is stored. */
export function Export({ query, range }: { query: string; range: Span | undefined }) {
  const wholeTraces = useSignal(false);
  const received = useSignal<number | undefined>(undefined);
  const failure = useSignal('');
  const running = useRef<AbortController | undefined>(undefined);
  useEffect(() => () => running.current?.abort(), []);

  const download = async (format: string, extension: string) => {
    const abort = new AbortController();
    running.current = abort;
    failure.value = '';
    received.value = 0;
    try {
      const parameters = {
        q: query || '{}',
        ...scopeQuery(),
        ...(range && seconds(range)),
        format,
        whole_traces: String(wholeTraces.value),
      };
      const response = await request('api/export', parameters, { accept: '*/*', signal: abort.signal });
      const file = await readAll(response, count => {
        received.value = count;
      });
      const time = new Date(range?.to ?? Date.now()).toISOString().replace(/[-:]|\.\d+/g, '');
      saveFile(file, `spans-${time}.${extension}`);
    } catch (error) {
      if (!abort.signal.aborted) failure.value = (error as Error).message;
      abort.abort();
    }
    received.value = undefined;
  };
  const label = (
    <>
      <Icon name="download" /> {received.value === undefined ? 'Export' : bytes(received.value)}
      {failure.value && <span class="bad">failed</span>}
    </>
  );
  return (
    <Popover label={label} title="Export" class="small">
      {() => (
        <div class="search-export">
          <p>All matching spans {range ? 'in the time range' : 'of any time'}, not only those listed.</p>
          <div class="toolbar">
            {FORMATS.map(({ format, title, extension }) => (
              <Button
                key={format}
                disabled={received.value !== undefined}
                onClick={once(() => download(format, extension))}
              >
                {title}
              </Button>
            ))}
          </div>
          <label>
            <input type="checkbox" {...bindChecked(wholeTraces)} />
            Include the other spans of their traces
          </label>
          {received.value !== undefined && (
            <Button onClick={() => running.current?.abort()}>Cancel after {bytes(received.value)}</Button>
          )}
          <Alert class="bad wrap" text={failure.value} />
        </div>
      )}
    </Popover>
  );
}

async function readAll(response: Response, onProgress: (count: number) => void): Promise<Blob> {
  const reader = response.body?.getReader();
  const chunks: BlobPart[] = [];
  let count = 0;
  while (reader) {
    const { value } = await reader.read().catch(() => {
      throw new Error('The export broke off, so no file was saved. Try again, or choose a shorter range.');
    });
    if (!value) break;
    chunks.push(value);
    count += value.length;
    if (count > BYTES_MAX)
      throw new Error(`The file is larger than ${bytes(BYTES_MAX)}. Use the command clew export.`);
    onProgress(count);
  }
  return new Blob(chunks);
}
