// Loads the built `grp` command for bin/run.js. The command is one script, dist/command.cjs, which
// scripts/build/command.ts writes. Most of a short command's time would go into compiling it, so V8's compiled code is
// kept in a cache (code-cache.ts).
import type { Script } from 'node:vm';
import { openCodeCache } from './code-cache.ts';
import type * as Main from './main.ts';

// An `import` of a built-in module would also load everything that the module provides lazily.
const { readFileSync } = process.getBuiltinModule('node:fs');
const { fileURLToPath } = process.getBuiltinModule('node:url');
const { cachedDataVersionTag } = process.getBuiltinModule('node:v8');
const vm = process.getBuiltinModule('node:vm');
const nodeModule = process.getBuiltinModule('node:module');

/** A node emits this event before it changes flags of V8, which would reject any code that is saved afterwards. */
const beforeEngineFlags = 'grp:before-engine-flags';

/**
 * Returns the exports of main.ts.
 * @param argv the command line that will run. Without it, no cache is used.
 */
export async function loadCommand(argv?: readonly string[]): Promise<typeof Main> {
  const folder = new URL('.', import.meta.url);
  const filename = fileURLToPath(new URL('command.cjs', folder));
  const source = readFileSync(filename, 'latin1');
  const script = argv === undefined ? new vm.Script(source, { filename }) : compileCached(source, filename, argv);
  const start = script.runInThisContext() as (scope: object) => Promise<typeof Main>;
  const require = nodeModule.createRequire(filename);
  return start({ require, importModule, importMeta: import.meta, dirname: fileURLToPath(folder) });
}

/**
 * Compiles the script with the command's cache, or arranges for that to be written.
 *
 * V8 compiles a function at its first call, so the cache is written at the exit. A command that has failed has skipped
 * code that later runs need. Its code goes into a spare cache, which serves all commands that have none of their own.
 */
function compileCached(source: string, filename: string, argv: readonly string[]): Script {
  // The first line is a comment with a hash of the script. V8 itself would compare only the length.
  const build = source.slice('// '.length, source.indexOf('\n'));
  // The tag stands for V8's flags and the processor's features.
  const spareName = `${build}-${process.version}-${cachedDataVersionTag()}`;
  const ownName = `${spareName}-${commandName(argv)}`;
  const cache = openCodeCache();
  const own = cache?.read(ownName);
  const cachedData = own ?? cache?.read(spareName);
  const script = new vm.Script(source, { filename, ...(cachedData && { cachedData }) });
  const isAccepted = script.cachedDataRejected === false;
  if (cache === undefined || (own !== undefined && isAccepted)) return script;

  const save = (code = 0): void => {
    process.off('exit', save).off(beforeEngineFlags, save);
    if (code === 0 || !isAccepted) cache.write(code === 0 ? ownName : spareName, script.createCachedData());
  };
  process.on('exit', save).on(beforeEngineFlags, save);
  return script;
}

/** Commands run different functions, so each has its own cache, such as `kv-get` or `kv-get-help`. */
function commandName(argv: readonly string[]): string {
  const words = argv.slice(0, 2).filter((word) => /^[a-z]{1,20}$/.test(word));
  return [...words, ...(argv.includes('--help') || argv.includes('-h') ? ['help'] : [])].join('-');
}

/** Imports what the script does not contain: the packages of the servers, and custom roles. */
function importModule(specifier: string): Promise<unknown> {
  (nodeModule as { enableCompileCache?(): unknown }).enableCompileCache?.(); // since Node.js 22
  return import(specifier);
}
