// Reads the paths that users write. A path that can be understood in two ways is refused, because a node that opened
// the wrong directory would start with an empty store.
import { readdirSync, realpathSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, isAbsolute, join, normalize, resolve } from 'node:path';
import { valueError } from './errors.ts';

/** Whether a flag names a local file or directory. `dfs ls --after FILE` names a file in the store instead. */
export function isPathFlag(name: string, { helpValue }: { readonly helpValue?: unknown }): boolean {
  return (helpValue === 'FILE' || helpValue === 'DIR') && name !== 'after';
}

const homePrefix = process.platform === 'win32' ? /^~(?=[/\\]|$)/ : /^~(?=\/|$)/;

/**
 * Replaces a leading `~/` with the home directory, in a path from a variable or a config file. No shell has seen such
 * a path, so it is refused if it has something else that a shell would have removed or replaced.
 * @param source where the value comes from, such as `GRP_DATA_DIR`
 * @throws GrpError CLI_VALUE
 */
export function expandPath(path: string, source: string): string {
  const refusal = (problem: string, advice: string): Error => {
    const hint = mayHaveData(path)
      ? 'A path with literally this name has data. Move the data to the path that you mean, and write that path.'
      : advice;
    const what = `${source} is ${JSON.stringify(path)}, which ${problem}.`;
    return valueError(what, `${hint} To use the name literally, pass it on the command line.`);
  };
  if (path.endsWith('\r')) throw refusal('ends with a carriage return', 'Save its file with Unix line endings.');
  if (/[ \t]$/.test(path)) throw refusal('ends with a space', 'Remove the space.');
  if (/^(["']).*\1$/s.test(path)) throw refusal('has quotes around it', 'Remove the quotes.');
  if (/\$(?:HOME\b|\{HOME\})/.test(path)) throw refusal('needs a shell to expand $HOME', 'Write ~/ instead.');
  if (homePrefix.test(path) && mayHaveData(path)) throw refusal('can mean two places', 'Write an absolute path.');
  return path.replace(homePrefix, () => homedir());
}

/**
 * Rewrites a path so that `node:path` and the kernel agree on what it means. `node:path` removes `a/..` textually, but
 * the kernel follows symbolic links first. With the link `current -> releases/5`, the path `current/..` is really
 * `releases`, not `.`. If the two already agree, the path is returned unchanged.
 */
export function parsePath(path: string): string {
  // Split the path after its last `..`.
  const [, throughDots, rest = ''] = /^(.*\/\.\.)(\/.*)?$/s.exec(path) ?? [];
  if (throughDots === undefined) return path;
  try {
    const real = realpathSync.native(throughDots);
    return real === resolve(throughDots) ? path : join(real, rest);
  } catch {
    return path; // the caller gets the error when it uses the path
  }
}

/**
 * Like `parsePath`, for a directory. It refuses the path if removing `link/..` textually leads to another directory
 * that has data, because a node may have stored its data there.
 * @throws GrpError CLI_VALUE
 */
export function parseDirectory(path: string): string {
  const [real, textual] = [parsePath(path), normalize(path)];
  if (real === path || !mayHaveData(textual) || realpathSync.native(textual) === resolve(real)) return real;
  throw valueError(`${path} leads to ${real}, but ${textual} has data.`, 'Write the one that you mean, without "..".');
}

/**
 * Refuses a relative `data-dir` from a config file if it leads to no data, and the file lies outside the working
 * directory. The node may have been started from another directory before, and would now serve an empty store.
 *
 * A file in a subdirectory, such as `conf/node.yaml`, is inside. There are two exceptions: the path leads to data from
 * a directory that is nearer to the file, or the working directory is the root, in which systemd starts services.
 * @throws GrpError CLI_VALUE
 */
export function refuseStrayDataDir(dataDir: string, configFile: string): void {
  if (isAbsolute(dataDir) || mayHaveData(dataDir)) return;
  const here = realpathSync.native('.');
  const fileDir = realpathSync.native(dirname(configFile));
  if (fileDir === here) return;
  for (let dir = fileDir; dir !== dirname(dir); dir = dirname(dir)) {
    if (dir === here) return;
    if (mayHaveData(join(dir, dataDir))) break;
  }
  throw valueError(
    `data-dir in ${configFile} is a relative path, and from this working directory it leads to ${resolve(dataDir)}, which has no data.`,
    'In the file, write the absolute path of the directory that has the data. For a new node, any absolute path will do.',
  );
}

/** True for a file, and for a directory that has entries or that we may not list. */
function mayHaveData(path: string): boolean {
  let isDirectory = false;
  try {
    isDirectory = statSync(path).isDirectory();
    return !isDirectory || readdirSync(path).length > 0;
  } catch {
    return isDirectory;
  }
}
