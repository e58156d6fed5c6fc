// Where an export writes each file. No file takes the place of one with another name, also not of an earlier export.
import { existsSync, mkdirSync, readdirSync, readFileSync, realpathSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { problemOf, systemErrorCode } from '@grp/core';
import { cliError } from '../../frame/errors.ts';

/** The directory for files whose names cannot be paths. */
const otherFolder = 'grp-renamed';
/** In it, `.names/7` has the name of the file `7`. */
const namesFolder = '.names';

/**
 * Chooses a path in a directory for each name in a store. Names that some file systems do not distinguish (`A` and `a`,
 * `a//b` and `a/b`), that are no path inside the directory, and a file with the name of a directory (`a` and `a/b`), get a
 * number instead, on every system.
 * @param realPath returns a path as the file system spells it
 */
export function exportPlaces(dir: string, realPath: (path: string) => string = realpathSync.native) {
  /** The files whose names cannot be their paths. */
  const renamed: { readonly name: string; readonly path: string }[] = [];
  const files = new Set<string>();
  const folders = new Set<string>([otherFolder]);
  const reserveNumber = createNumbering(join(dir, otherFolder));

  const claim = (name: string): boolean => {
    const parts = name.normalize('NFC').toLowerCase().split('/');
    // S3 clients can store `a/../../b`. A backslash separates directories on some systems, and no system supports longer parts.
    const isPath = name.split('/').every((part) => !/^\.{0,2}$|[\\\0]/.test(part) && partBytes(part) <= 255);
    const whole = parts.join('/');
    const above = parts.slice(1).map((_, index) => parts.slice(0, index + 1).join('/'));
    if (!isPath || files.has(whole) || folders.has(whole)) return false;
    if (above[0] === otherFolder || above.some((folder) => files.has(folder))) return false;
    if (isTaken(dir, name, realPath)) return false;

    files.add(whole);
    for (const folder of above) folders.add(folder);
    return true;
  };

  /** Call it once for each name. @throws GrpError DFS_TARGET_UNWRITABLE */
  const pathOf = (name: string): string => {
    if (claim(name)) return join(dir, ...name.split('/'));
    const path = join(dir, otherFolder, reserveNumber(name));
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
    const [meant, found] = [join(realPath(dir), name).normalize(), realPath(path).normalize()];
    return (meant !== found && meant.toLowerCase() === found.toLowerCase()) || statSync(path).isDirectory();
  } catch (cause) {
    // Otherwise nothing is there, or the write reports the problem.
    return systemErrorCode(cause) === 'ENOTDIR';
  }
}

/** Returns a function that gives a name the number that it had in an earlier export, otherwise the first free one. */
function createNumbering(folder: string): (name: string) => string {
  const names = join(folder, namesFolder);
  let earlier: ReadonlyMap<string, string> | undefined;
  let last = 0;

  const reserve = (name: string): string => {
    mkdirSync(names, { recursive: true });
    earlier ??= new Map(
      readdirSync(names).flatMap((entry) =>
        /^\d+$/.test(entry) ? [[readFileSync(join(names, entry), 'utf8'), entry]] : [],
      ),
    );
    const known = earlier.get(name);
    if (known !== undefined) return known;

    // Releases up to 0.4.0 wrote numbered files without their names.
    for (;;) {
      const number = String(++last);
      if (!existsSync(join(folder, number)) && createFile(join(names, number), name)) return number;
    }
  };

  return (name) => {
    try {
      return reserve(name);
    } catch (cause) {
      throw cliError('DFS_TARGET_UNWRITABLE', { context: { file: names, problem: problemOf(cause) }, cause });
    }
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
