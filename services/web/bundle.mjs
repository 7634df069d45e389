// Bundles the UI in memory. Every `import()` in the source becomes a file that is loaded on demand.
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

const source = name => readFileSync(new URL(`src/${name}`, import.meta.url));

/** Returns all files by name, and the names of those that the first page needs. */
export async function bundle() {
  const { outputFiles, metafile } = await build({
    absWorkingDir: fileURLToPath(new URL('.', import.meta.url)),
    entryPoints: { app: 'src/main.tsx' },
    outdir: 'dist',
    bundle: true,
    minify: true,
    format: 'esm',
    splitting: true,
    // esbuild makes a file for each set of pages that share some code. If all of them import the whole
    // first page, which has been loaded anyway, its code stays in one file.
    inject: ['src/main.tsx'],
    chunkNames: '[name]-[hash]',
    target: 'es2022',
    jsx: 'automatic',
    jsxImportSource: 'preact',
    charset: 'utf8',
    legalComments: 'none',
    metafile: true,
    write: false,
  });
  // app.css holds the styles of the files that are loaded on demand, too.
  const isUsed = name => name === 'app.css' || !name.endsWith('.css');
  const outputs = outputFiles.map(file => [basename(file.path), Buffer.from(file.contents)]);
  const files = new Map(outputs.filter(([name]) => isUsed(name)));
  files.set('icon.svg', source('icon.svg'));

  // Browsers keep these files for a year, so the name of their directory changes with them.
  const hash = createHash('sha256');
  for (const name of [...files.keys()].sort()) hash.update(name).update(files.get(name));

  const chunks = [...staticImports(metafile, 'dist/app.js')].map(path => basename(path));
  const preloads = chunks.map(name => `<link rel="modulepreload" href="ui/BUILD/${name}">\n`).join('');
  const page = String(source('index.html')).replace('<script', `${preloads}<script`);
  files.set('index.html', Buffer.from(page.replaceAll('BUILD', hash.digest('hex').slice(0, 16))));
  return { files, firstPage: ['index.html', 'icon.svg', 'app.css', 'app.js', ...chunks] };
}

function staticImports(metafile, output, found = new Set()) {
  for (const { path, kind } of metafile.outputs[output].imports) {
    if (kind === 'import-statement' && !found.has(path)) staticImports(metafile, path, found.add(path));
  }
  return found;
}
