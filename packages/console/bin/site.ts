// Builds the lab as a directory of files that any web server can publish: `npm run build:lab -- DIR`.
import { mkdir, readdir } from 'node:fs/promises';
import { resolve } from 'node:path';
import { build } from 'vite';

const [folder, ...more] = process.argv.slice(2);
if (folder === undefined || folder.startsWith('-') || more.length > 0) fail('usage: npm run build:lab -- DIR', 2);

// npm changes to the directory of the project. INIT_CWD is the directory in which the command was typed.
const outDir = resolve(process.env['INIT_CWD'] ?? '.', folder);
const files = await mkdir(outDir, { recursive: true })
  .then(() => readdir(outDir))
  .catch((cause: unknown) => fail(`cannot write to ${outDir}: ${cause instanceof Error ? cause.message : ''}`, 1));
if (files.length > 0) fail(`${outDir} is not empty. Name a new directory, or delete this one first.`, 1);

await build({
  configFile: false,
  root: resolve(import.meta.dirname, '../page/lab/site'),
  base: './', // the site may be published below any path
  logLevel: 'warn',
  resolve: { conditions: ['@grp/source', 'browser', 'module', 'import', 'default'] },
  build: { outDir, emptyOutDir: false, target: 'es2023', assetsInlineLimit: 0, modulePreload: { polyfill: false } },
  worker: { format: 'es' },
});
process.stdout.write(`${outDir} has the lab. Publish it with any web server.\n`);

function fail(words: string, code: number): never {
  process.stderr.write(`${words}\n`);
  process.exit(code);
}
