// Keeps the code that V8 has compiled for the `grp` command in files, for load-command.ts.
//
// V8 runs such code without checking it. So a file is read only if it and its directory belong to this user and are
// closed to all others, and it gets its name only when it is complete and on disk. Any problem merely means that the
// command runs without a cache.
//
// The directory is beside that of Node's own compile cache, and follows the same two variables.
import type { Stats } from 'node:fs';

const fs = process.getBuiltinModule('node:fs');
const path = process.getBuiltinModule('node:path');

interface CodeCache {
  /** Returns undefined if there is no file that can be trusted. */
  read(name: string): Buffer | undefined;
  write(name: string, code: Uint8Array): void;
}

/** Returns undefined if no private directory is available. */
export function openCodeCache(environment = process.env): CodeCache | undefined {
  if (environment['NODE_DISABLE_COMPILE_CACHE']) return undefined;
  const parent = environment['NODE_COMPILE_CACHE'] || process.getBuiltinModule('node:os').tmpdir();
  const folder = path.resolve(parent, `grp-code-${process.geteuid?.() ?? 'user'}`);
  const stats = attempt(() => {
    if (!fs.existsSync(folder)) fs.mkdirSync(folder, { mode: 0o700 });
    return fs.lstatSync(folder);
  });
  if (stats?.isDirectory() !== true || !isPrivate(stats)) return undefined;

  return {
    read: (name) => attempt(() => readPrivate(path.join(folder, name))),
    write: (name, code) => replace(path.join(folder, name), code),
  };
}

/** Windows has no such permissions, but gives each user a temporary directory of their own. */
function isPrivate({ uid, mode }: Stats): boolean {
  return process.geteuid === undefined || (uid === process.geteuid() && (mode & 0o077) === 0);
}

/** Checks the opened file too, because whoever may write to the parent directory could have replaced ours. */
function readPrivate(file: string): Buffer | undefined {
  const descriptor = fs.openSync(file, 'r');
  try {
    return isPrivate(fs.fstatSync(descriptor)) ? fs.readFileSync(descriptor) : undefined;
  } finally {
    fs.closeSync(descriptor);
  }
}

function replace(file: string, code: Uint8Array): void {
  const draft = `${file}.${process.pid}.part`;
  try {
    fs.writeFileSync(draft, code, { flag: 'wx', mode: 0o600, flush: true });
    fs.renameSync(draft, file);
  } catch {
    attempt(() => fs.unlinkSync(draft));
  }
}

function attempt<Result>(work: () => Result): Result | undefined {
  try {
    return work();
  } catch {
    return undefined;
  }
}
