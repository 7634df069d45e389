// Builds dist/, which is committed: the binary has it inside, and building Clew needs no Node.
// `node build.mjs --check` changes nothing, and fails if dist/ is not what the source gives.
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { bundle } from './bundle.mjs';

/** Limits in compressed bytes: of the files that the first page needs, and of all. */
const FIRST_PAGE_BYTES_MAX = 150_000;
const BYTES_MAX = 600_000;

const dist = new URL('dist/', import.meta.url);
const { files, firstPage } = await bundle();

const sizeOf = names => names.reduce((sum, name) => sum + gzipSync(files.get(name)).length, 0);
const [first, all] = [sizeOf(firstPage), sizeOf([...files.keys()])];
process.stdout.write(
  `first page: ${firstPage.length} files, ${first} bytes compressed; all: ${files.size} files, ${all} bytes\n`,
);
if (all > BYTES_MAX || first > FIRST_PAGE_BYTES_MAX) {
  fail(`too large: at most ${BYTES_MAX} bytes in all, and ${FIRST_PAGE_BYTES_MAX} for the first page`);
}

if (process.argv.includes('--check')) {
  const present = readdirSync(dist);
  const isCurrent = name =>
    present.includes(name) && files.get(name)?.equals(readFileSync(new URL(name, dist)));
  const stale = [...present, ...files.keys()].find(name => !isCurrent(name));
  if (stale) fail(`dist/${stale} is not what the source builds: run \`make web\` and commit it`);
} else {
  rmSync(dist, { recursive: true, force: true });
  mkdirSync(dist);
  for (const [name, bytes] of files) writeFileSync(new URL(name, dist), bytes);
}

function fail(why) {
  process.stderr.write(`${why}\n`);
  process.exit(1);
}
