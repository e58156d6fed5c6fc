// Bundles the `grp` command into one script, dist/command.cjs, which packages/cli/src/load-command.ts compiles with a
// code cache and runs. The script has all commands, oclif, and the client side of our packages. A module in it still
// runs only when it is imported.
//
// The servers stay in their own packages, because custom roles and worker threads have to import them too. A process
// that loads them has two copies of @grp/core, as a program with two releases of it would.
//
// A script cannot import modules. So it evaluates to a function, to which the loader passes `importModule`, `require`
// and its own `import.meta`, and which returns the exports of main.ts.
import { createHash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire, isBuiltin } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build, type Plugin } from 'esbuild';
import { collectLicences, compact, target } from './bundles.ts';
import { settingReasons } from './setting-reasons.ts';

/** The entries of our packages that go into the script. */
const clientEntries = /^@grp\/(?:(?:core|certificates|storage|jobs|dfs\/internal)(?:\/|$)|[\w-]+\/api$)/;

await bundleCommand(process.cwd());

/** @param root the directory of @grp/cli. The packages that it depends on must have been built. */
async function bundleCommand(root: string): Promise<void> {
  const { outputFiles, metafile } = await build({
    ...compact,
    stdin: { contents: `main = await import('./src/main.ts');`, resolveDir: root },
    bundle: true,
    write: false,
    platform: 'node',
    format: 'esm', // The only format in which a module can wait for `importModule`.
    target,
    conditions: ['@grp/source'],
    define: { 'import.meta': 'importMeta' },
    supported: { 'dynamic-import': false },
    external: ['typescript'], // oclif looks for it only to run plugins from their sources.
    plugins: [leaveOut(root), settingReasons],
    metafile: true,
    logLevel: 'error',
  });

  // With only ASCII, the loader need not decode the script, and V8 stores one byte for each character.
  const code = (outputFiles[0]?.text ?? '').replaceAll(/[^\0-\x7F]/g, escapeUnit); // oxlint-disable-line no-control-regex
  const scope = '{ require, importModule, importMeta, dirname: __dirname }';
  const script = `'use strict';\n(async (${scope}) => {\nlet main;\n${code}\nreturn main;\n})\n`;
  const hash = createHash('sha256').update(script).digest('hex').slice(0, 16);
  writeFileSync(join(root, 'dist', 'command.cjs'), `// ${hash}\n${script}`);
  writeFileSync(join(root, 'dist', 'LICENSES.txt'), collectLicences(metafile));
}

function escapeUnit(unit: string): string {
  return `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`;
}

/** Replaces each module that stays outside of the script with one that loads it at run time. */
function leaveOut(root: string): Plugin {
  const { resolve } = createRequire(join(root, 'package.json'));
  return {
    name: 'leave-out',
    setup(bundler) {
      bundler.onResolve({ filter: /^[^./]/ }, ({ path, kind }) => {
        if (kind === 'require-call') return undefined;
        if (isBuiltin(path)) return { path, namespace: 'built-in', sideEffects: false };
        const isServer = path.startsWith('@grp/') && !clientEntries.test(path);
        return isServer ? { path, namespace: 'server', sideEffects: false } : undefined;
      });
      bundler.onLoad({ filter: /./, namespace: 'built-in' }, ({ path }) => ({
        contents: `module.exports = process.getBuiltinModule('${path}');`,
      }));
      bundler.onLoad({ filter: /./, namespace: 'server' }, async ({ path }) => {
        const names = Object.keys((await import(pathToFileURL(resolve(path)).href)) as object);
        return { contents: `export const { ${names.join(', ')} } = await importModule('${path}');` };
      });
      // These two files import a path that is known only at run time: a custom role, and a plugin of oclif.
      bundler.onLoad({ filter: /[/\\](?:roles[/\\]load\.ts|module-loader\.js)$/ }, ({ path }) => ({
        contents: readFileSync(path, 'utf8').replaceAll(/\bawait import\((?!')/g, 'await importModule('),
        loader: 'default',
      }));
    },
  };
}
