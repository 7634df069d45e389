// The files that were imported since the page was loaded: `POST /api/import`.
import { type Signal, signal } from '@preact/signals';
import { json } from '../api.ts';
import type { ImportResponse, TracePreview } from '../generated/api.ts';
import { go, refreshed, tenant } from '../route.ts';

/** The server's limit. Browsers show no response that comes before the end of the upload. */
const FILE_MEBIBYTES_MAX = 64;

export type ImportedTimes = Pick<TracePreview, 'start' | 'end'>;

export interface FileImport {
  id: number;
  file: File;
  tenant: string;
  shiftsToNow: boolean;
  /** Undefined while the import waits or runs. */
  outcome: Signal<ImportResponse | Error | undefined>;
}

/** The latest first. */
export const imports = signal<FileImport[]>([]);
export const shiftToNow = signal(false);

/** Files are sent one after another, because the server takes only few at a time. */
let queue = Promise.resolve();

export function importFiles(files: File[], shiftsToNow: boolean): void {
  for (const file of files) {
    const outcome: FileImport['outcome'] = signal(undefined);
    const entry = { id: imports.value.length, file, tenant: tenant.value, shiftsToNow, outcome };
    imports.value = [entry, ...imports.value];
    enqueue(entry);
  }
  go('import');
}

/** Sends a file again, for the tenant that is selected now. */
export function retry(entry: FileImport): void {
  entry.tenant = tenant.value;
  entry.outcome.value = undefined;
  enqueue(entry);
}

function enqueue(entry: FileImport): void {
  queue = queue.then(async () => {
    entry.outcome.value = await upload(entry).catch((error: Error) => error);
    // What the page has said about a tenant without traces is no longer true.
    if (!(entry.outcome.value instanceof Error)) refreshed.value++;
  });
}

async function upload({ file, tenant, shiftsToNow }: FileImport): Promise<ImportResponse> {
  if (file.size > FILE_MEBIBYTES_MAX * 2 ** 20) {
    throw new Error(`The file has more than ${FILE_MEBIBYTES_MAX} MiB: compress it, or use “clew import”.`);
  }
  // Otherwise a directory would look like a failure of the network.
  await file
    .slice(0, 1)
    .arrayBuffer()
    .catch(() =>
      Promise.reject(new Error('This cannot be read. If it is a directory, drop the files in it.')),
    );
  return json('api/import', { shift_to_now: String(shiftsToNow) }, { method: 'POST', body: file, tenant });
}
