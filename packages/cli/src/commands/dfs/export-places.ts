// Chooses the local path of each file that `grp dfs export` writes (see export.ts). The goal is that a file never
// overwrites one with a different name in the store, including one from an earlier export to the same directory.
//
// Normally, the file `a/b` goes to `DIR/a/b`. But the store allows names that a file system does not:
// - Names that are not a plain path inside the directory, such as `a//b` or `a/../../b`, which S3 clients can store.
// - Names that the file system cannot tell apart, such as `A` and `a` on macOS.
// - A file that has the name of a directory, as with `a` and `a/b`.
//
// Such a file gets a number instead, and goes to a path like `DIR/grp-renamed/7`. Its real name is recorded in
// `DIR/grp-renamed/.names/7`, so that later exports give it the same number.
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join, sep } from 'node:path';
import { problemOf, systemErrorCode } from '@grp/core/internal';
import { cliError } from '../../frame/errors.ts';

/** The directory for files whose names cannot be paths. */
const otherFolder = 'grp-renamed';
/** The directory inside `otherFolder` that records the real name for each number. */
const namesFolder = '.names';

/** How a file system treats names. */
interface NameRules {
  /** True if `A` and `a` are the same file. */
  readonly foldsCase: boolean;
  /** True if the two Unicode forms of an accented letter are the same file. */
  readonly foldsAccents: boolean;
  /** True if a backslash is an ordinary character in a name. */
  readonly holdsBackslash: boolean;
}

/**
 * Finds out the rules of the file system by creating test files in a temporary directory inside `dir`. For any rule
 * that it cannot test, it assumes the strictest case.
 */
function probe(dir: string): NameRules {
  const rules = { foldsCase: true, foldsAccents: true, holdsBackslash: false };
  let folder: string | undefined;
  try {
    folder = mkdtempSync(join(dir, '.grp-'));
    writeFileSync(join(folder, 'a\u00E9'), '');
    rules.foldsCase = existsSync(join(folder, 'A\u00E9'));
    rules.foldsAccents = existsSync(join(folder, 'ae\u0301'));
    rules.holdsBackslash = createFile(join(folder, 'b\\c'), '');
    return rules;
  } catch {
    return rules;
  } finally {
    if (folder !== undefined) rmSync(folder, { recursive: true, force: true });
  }
}

/**
 * Returns `pathOf`, which assigns the paths of one export into `dir`, and `renamed`, which collects the files that got
 * a number.
 * @param realPath returns an existing path as the file system spells it
 */
export function exportPlaces(
  dir: string,
  realPath: (path: string) => string = realpathSync.native,
  rules: NameRules = probe(dir),
) {
  const renamed: { readonly name: string; readonly path: string }[] = [];
  // The paths that this export has claimed, with case and accents folded as the file system folds them.
  const files = new Set<string>();
  const folders = new Set<string>([otherFolder]);
  const numbers = createNumbering(join(dir, otherFolder));

  /** Reserves the natural path of a name. Returns false if that path is invalid or already in use. */
  const claim = (name: string, isFolder: boolean): boolean => {
    const composed = rules.foldsAccents ? name.normalize('NFC') : name;
    const parts = (rules.foldsCase ? composed.toLowerCase() : composed).split('/');
    // A component of a path must not be empty, `.` or `..`, contain a NUL, or exceed the usual limit of 255 bytes.
    const isPart = (part: string): boolean => !/^\.{0,2}$|\0/.test(part) && partBytes(part) <= 255;
    const isPath =
      (isFolder ? name.slice(0, -1) : name).split('/').every(isPart) && (rules.holdsBackslash || !name.includes('\\'));
    const whole = parts.join('/');
    const ancestors = parts.slice(1).map((_, index) => parts.slice(0, index + 1).join('/'));
    if (!isPath || files.has(whole) || folders.has(whole)) return false;
    if (ancestors[0] === otherFolder || ancestors.some((folder) => files.has(folder))) return false;
    if (isTaken(dir, name, realPath)) return false;

    files.add(whole);
    for (const folder of ancestors) folders.add(folder);
    return true;
  };

  /**
   * Returns the path for a file. Call it only once for each name, because a second call would find the path taken.
   * S3 clients represent a directory as an empty file with a name such as `a/`. The path for such a file ends with a
   * separator, which tells the caller to create a directory.
   * @throws GrpError DFS_TARGET_UNWRITABLE
   */
  const pathOf = (name: string, isEmpty = false): string => {
    const isFolder = isEmpty && name.endsWith('/');
    if (!numbers.has(name) && claim(name, isFolder)) return join(dir, ...name.split('/')) + (isFolder ? sep : '');
    const path = join(dir, otherFolder, numbers.reserve(name));
    renamed.push({ name, path });
    return path;
  };
  return { renamed, pathOf };
}

/** The length in bytes of a path component. macOS combines letters with their accents before it measures it. */
function partBytes(part: string): number {
  return Buffer.byteLength(process.platform === 'darwin' ? part.normalize('NFC') : part);
}

/**
 * Whether something on disk is in the way of a name: a file where its path needs a directory, a directory where it
 * needs a file, or a file whose path differs only in case on a file system that ignores case. A file with exactly this
 * name is not in the way, and is replaced.
 */
function isTaken(dir: string, name: string, realPath: (path: string) => string): boolean {
  try {
    const path = join(dir, name);
    if (name.endsWith('/')) return !statSync(path).isDirectory();
    const [meant, found] = [join(realPath(dir), name).normalize(), realPath(path).normalize()];
    return (meant !== found && meant.toLowerCase() === found.toLowerCase()) || statSync(path).isDirectory();
  } catch (cause) {
    // ENOTDIR means that a parent in the path is a file. After any other error, either nothing is there, or writing the
    // file will report the problem.
    return systemErrorCode(cause) === 'ENOTDIR';
  }
}

/** Assigns the numbers in `folder`. A name keeps its number from an earlier export, or gets the first free number. */
function createNumbering(folder: string) {
  const names = join(folder, namesFolder);
  const reporting = <Result>(work: () => Result): Result => {
    try {
      return work();
    } catch (cause) {
      throw cliError('DFS_TARGET_UNWRITABLE', { context: { file: names, problem: problemOf(cause) }, cause });
    }
  };
  const earlier = reporting(() => {
    const entries = existsSync(names) ? readdirSync(names).filter((entry) => /^\d+$/.test(entry)) : [];
    return new Map(entries.map((entry) => [readFileSync(join(names, entry), 'utf8'), entry]));
  });
  let last = 0;

  const next = (name: string): string => {
    mkdirSync(names, { recursive: true });
    // An earlier export may have left a numbered file without a record of its name. That number is in use, too.
    for (;;) {
      const number = String(++last);
      if (!existsSync(join(folder, number)) && createFile(join(names, number), name)) return number;
    }
  };

  return {
    has: (name: string): boolean => earlier.has(name),
    reserve: (name: string): string => earlier.get(name) ?? reporting(() => next(name)),
  };
}

/** Creates a file exclusively. Returns false if it already exists, for example because of a concurrent export. */
function createFile(path: string, text: string): boolean {
  try {
    writeFileSync(path, text, { flag: 'wx', mode: 0o600 });
    return true;
  } catch (cause) {
    if (systemErrorCode(cause) !== 'EEXIST') throw cause;
    return false;
  }
}
