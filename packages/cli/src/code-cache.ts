// Keeps the code that V8 has compiled for the `grp` command in files, for load-command.ts.
//
// V8 runs such code without checking it. So a file is read only if it and its directory belong to this user and are
// closed to all others, and if its checksum is right. Any problem merely means that the command runs without a cache.
//
// The directory is beside that of Node's own compile cache, and follows the same two variables.
import type { Stats } from 'node:fs';

const fs = process.getBuiltinModule('node:fs');
const path = process.getBuiltinModule('node:path');
const { crc32 } = process.getBuiltinModule('node:zlib');

/** The directory keeps this many files, of 1 to 2 MB each. Writing another one deletes the oldest. */
export const filesMax = 64;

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
    read: (name) => attempt(() => checked(readPrivate(path.join(folder, name)))),
    write(name, code) {
      replace(path.join(folder, name), Buffer.concat([code, checksumOf(code)]));
      attempt(() => deleteOldest(folder));
    },
  };
}

function checksumOf(code: Uint8Array): Buffer {
  return Buffer.from(Uint32Array.of(crc32(code)).buffer);
}

/** Returns the code in a file, which ends with its checksum. */
function checked(content: Buffer | undefined): Buffer | undefined {
  if (content === undefined) return undefined;
  const code = content.subarray(0, -Uint32Array.BYTES_PER_ELEMENT);
  return content.subarray(code.length).equals(checksumOf(code)) ? code : undefined;
}

function deleteOldest(folder: string): void {
  const files = fs.readdirSync(folder).map((name) => {
    const file = path.join(folder, name);
    return { file, writtenAt: fs.lstatSync(file).mtimeMs };
  });
  for (const { file } of files.toSorted((a, b) => b.writtenAt - a.writtenAt).slice(filesMax)) fs.unlinkSync(file);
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

function replace(file: string, content: Uint8Array): void {
  const draft = `${file}.${process.pid}.part`;
  try {
    fs.writeFileSync(draft, content, { flag: 'wx', mode: 0o600 });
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
