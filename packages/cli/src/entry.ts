import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/**
 * These roles allocate much memory for a short time. With little room for new objects, garbage collections would check
 * all memory several times a second.
 */
const busyRoles: readonly string[] = ['chat', 'gms', 'kv', 'raft'];

/** Whether a node with these roles needs more room for new objects. */
export function isBusy(roles: readonly string[]): boolean {
  return roles.some((role) => busyRoles.includes(role));
}

const isSource = import.meta.url.endsWith('.ts');
/** Sources start the built files in `npm test`, because these start in half the time. */
const startsBuilt = !isSource || Boolean(process.env['TEST_BUILT']);
// Node before 22.18 needs the last one.
const sourceFlags = ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning', '--experimental-strip-types'];

/** The arguments with which Node runs the plain node process: from sources, or as built. */
export function nodeEntry(): readonly string[] {
  return entryOf(new URL('./node-main.ts', import.meta.url));
}

/** The arguments with which Node runs one worker of `grp gms workers --level`. */
export function workerEntry(): readonly string[] {
  return entryOf(new URL('./commands/gms/wall/worker-main.ts', import.meta.url));
}

/** The arguments with which Node loads the backup of a Raft group. */
export function loaderEntry(): readonly string[] {
  return entryOf(new URL('./commands/backup/load-main.ts', import.meta.url));
}

/** The arguments with which Node runs the command line itself. */
export function cliEntry(): readonly string[] {
  const bin = fileURLToPath(new URL('../bin', import.meta.url));
  return startsBuilt ? [join(bin, 'run.js')] : [...sourceFlags, join(bin, 'dev.ts')];
}

/** The built file with the hooks for the module loader. */
export function hooksUrl(): URL {
  return builtOf(new URL('./role-hooks.ts', import.meta.url));
}

function entryOf(source: URL): readonly string[] {
  return startsBuilt ? [fileURLToPath(builtOf(source))] : [...sourceFlags, fileURLToPath(source)];
}

/** The build finds each source that is named by a URL, and gives it the same place in `dist`. */
function builtOf(source: URL): URL {
  const name = source.href.slice(new URL('.', import.meta.url).href.length).replace(/\.ts$/, '.js');
  return new URL(`../dist/${name}`, import.meta.url);
}
