// Where an export writes each file. No file takes the place of one with another name, also not of an earlier export.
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
import { problemOf, systemErrorCode } from '@grp/core';
import { cliError } from '../../frame/errors.ts';

/** The directory for files whose names cannot be paths. */
const otherFolder = 'grp-renamed';
/** In it, `.names/7` has the name of the file `7`. */
const namesFolder = '.names';

/** Which names a file system can tell apart, or hold at all. */
interface NameRules {
  readonly foldsCase: boolean;
  readonly foldsAccents: boolean;
  readonly holdsBackslash: boolean;
}

/** Tries names in a temporary directory. If that fails, the strictest rules count. */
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
 * Chooses a path in a directory for each name in a store. Names that its file system does not distinguish (`a//b` and `a/b`,
 * perhaps `A` and `a`), that are no path inside the directory, and a file with the name of a directory (`a` and `a/b`), get a
 * number instead. A name keeps the number from an earlier export.
 * @param realPath returns a path as the file system spells it
 */
export function exportPlaces(
  dir: string,
  realPath: (path: string) => string = realpathSync.native,
  rules: NameRules = probe(dir),
) {
  /** The files whose names cannot be their paths. */
  const renamed: { readonly name: string; readonly path: string }[] = [];
  const files = new Set<string>();
  const folders = new Set<string>([otherFolder]);
  const numbers = createNumbering(join(dir, otherFolder));

  const claim = (name: string, isFolder: boolean): boolean => {
    const composed = rules.foldsAccents ? name.normalize('NFC') : name;
    const parts = (rules.foldsCase ? composed.toLowerCase() : composed).split('/');
    // S3 clients can store `a/../../b`. No system supports longer parts.
    const isPart = (part: string): boolean => !/^\.{0,2}$|\0/.test(part) && partBytes(part) <= 255;
    const isPath =
      (isFolder ? name.slice(0, -1) : name).split('/').every(isPart) && (rules.holdsBackslash || !name.includes('\\'));
    const whole = parts.join('/');
    const above = parts.slice(1).map((_, index) => parts.slice(0, index + 1).join('/'));
    if (!isPath || files.has(whole) || folders.has(whole)) return false;
    if (above[0] === otherFolder || above.some((folder) => files.has(folder))) return false;
    if (isTaken(dir, name, realPath)) return false;

    files.add(whole);
    for (const folder of above) folders.add(folder);
    return true;
  };

  /**
   * Call it once for each name. S3 clients mark a directory with an empty file such as `a/`, whose path ends with a separator.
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

/** The length of a part of a path. macOS composes letters and their accents before it counts. */
function partBytes(part: string): number {
  return Buffer.byteLength(process.platform === 'darwin' ? part.normalize('NFC') : part);
}

/**
 * Whether the path of a name leads through a file, leads to a directory, or, where case does not count, to a file
 * that is spelt otherwise.
 */
function isTaken(dir: string, name: string, realPath: (path: string) => string): boolean {
  try {
    const path = join(dir, name);
    if (name.endsWith('/')) return !statSync(path).isDirectory();
    const [meant, found] = [join(realPath(dir), name).normalize(), realPath(path).normalize()];
    return (meant !== found && meant.toLowerCase() === found.toLowerCase()) || statSync(path).isDirectory();
  } catch (cause) {
    // Otherwise nothing is there, or the write reports the problem.
    return systemErrorCode(cause) === 'ENOTDIR';
  }
}

/** Gives a name the number that it had in an earlier export, otherwise the first free one. */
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
    // Releases up to 0.4.0 wrote numbered files without their names.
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

/** False: the file exists, perhaps because another export runs at the same time. */
function createFile(path: string, text: string): boolean {
  try {
    writeFileSync(path, text, { flag: 'wx', mode: 0o600 });
    return true;
  } catch (cause) {
    if (systemErrorCode(cause) !== 'EEXIST') throw cause;
    return false;
  }
}
