// Runs the unit tests: bundled first, as Node reads no TypeScript.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

const outdir = mkdtempSync(join(tmpdir(), 'clew-web-'));
const entryPoints = readdirSync(new URL('test/', import.meta.url))
  .filter(name => name.endsWith('.test.ts'))
  .map(name => `test/${name}`);
const absWorkingDir = fileURLToPath(new URL('.', import.meta.url));
// Some libraries can be bundled only from their ES modules.
const shared = {
  mainFields: ['module', 'main'],
  bundle: true,
  format: 'esm',
  platform: 'node',
  jsx: 'automatic',
  jsxImportSource: 'preact',
};
await build({ absWorkingDir, entryPoints, outdir, outExtension: { '.js': '.mjs' }, ...shared });
const files = readdirSync(outdir).map(name => join(outdir, name));
const { status } = spawnSync(process.execPath, ['--test', '--test-reporter=dot', ...files], {
  stdio: 'inherit',
});
rmSync(outdir, { recursive: true });
process.exit(status ?? 1);
