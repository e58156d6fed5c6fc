// Locates the scripts that the CLI starts as child processes. A built CLI starts the built files in `dist`. A CLI that
// runs from its TypeScript sources starts the sources, with the flags that Node.js needs for them.
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/**
 * These roles allocate many short-lived objects. With the tight heap limits that other nodes get, they would cause
 * several full garbage collections per second.
 */
const busyRoles: readonly string[] = ['chat', 'gms', 'kv', 'raft'];

/**
 * Whether a node with these roles needs more room for garbage. Such a node lets its heap grow further, and in a local
 * cluster it also gets a larger young generation.
 */
export function isBusy(roles: readonly string[]): boolean {
  return roles.some((role) => busyRoles.includes(role));
}

const isSource = import.meta.url.endsWith('.ts');
/** With `TEST_BUILT`, as in `npm test`, the sources start the built files too, because those start twice as fast. */
const startsBuilt = !isSource || Boolean(process.env['TEST_BUILT']);
// `--experimental-strip-types` is needed only before Node.js 22.18.
const sourceFlags = ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning', '--experimental-strip-types'];

/** Returns the arguments for Node.js that run one node of a local cluster. */
export function nodeEntry(): readonly string[] {
  return entryOf(new URL('./node-main.ts', import.meta.url));
}

/** Returns the arguments for Node.js that run one worker of `grp gms workers --level`. */
export function workerEntry(): readonly string[] {
  return entryOf(new URL('./commands/gms/wall/worker-main.ts', import.meta.url));
}

/** Returns the arguments for Node.js that check whether the backup of a Raft group loads. */
export function loaderEntry(): readonly string[] {
  return entryOf(new URL('./commands/backup/load-main.ts', import.meta.url));
}

/** Returns the arguments for Node.js that run the CLI itself. */
export function cliEntry(): readonly string[] {
  const bin = fileURLToPath(new URL('../bin', import.meta.url));
  return startsBuilt ? [join(bin, 'run.js')] : [...sourceFlags, join(bin, 'dev.ts')];
}

/** Returns the URL of the built role-hooks.ts, for versions of Node.js that run loader hooks in a separate thread. */
export function hooksUrl(): URL {
  return builtOf(new URL('./role-hooks.ts', import.meta.url));
}

function entryOf(source: URL): readonly string[] {
  return startsBuilt ? [fileURLToPath(builtOf(source))] : [...sourceFlags, fileURLToPath(source)];
}

/**
 * Maps a source file to its built file. The build makes an entry point of each source file that the code names in a
 * `URL`, as above, and writes it to the same relative path in `dist` (see tsup.config.ts).
 */
function builtOf(source: URL): URL {
  const name = source.href.slice(new URL('.', import.meta.url).href.length).replace(/\.ts$/, '.js');
  return new URL(`../dist/${name}`, import.meta.url);
}
