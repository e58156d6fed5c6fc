// The file operations and random ids that a server needs from its operating system. They are behind an interface so
// that the simulator can replace them.
import { randomBytes } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Disk, Random } from '@grp/core';
import { unlessMissing } from '@grp/core/internal';
import {
  exists,
  finishMoves,
  isReservedName,
  isVolume,
  keptPlace,
  logFiles,
  readOnlyDisk,
  replaceFile,
  levelMark,
  makeFolder,
  renameFile,
  syncFolder,
  type LevelMark,
} from '@grp/storage/internal/node';
import { nodeDisk } from '@grp/storage/node';

/** A `Disk` that keeps files open until `close` is called. */
export interface OpenDisk extends Disk {
  close(): void;
}

/** File operations and random ids. For members without a comment, see the matching functions in `@grp/storage`. */
export interface ServerSystem {
  readonly openDisk: (folder: string) => OpenDisk;
  readonly readOnlyDisk: (folder: string) => OpenDisk;
  readonly levelMark: (folder: string) => LevelMark;
  readonly exists: (path: string) => Promise<boolean>;
  /** Returns undefined if there is no such file. */
  readonly sizeOf: (file: string) => Promise<number | undefined>;
  /** Returns undefined if there is no such file. */
  readonly readText: (file: string) => Promise<string | undefined>;
  readonly replaceFile: (file: string, text: string) => Promise<void>;
  /** Renames a file or a directory. */
  readonly renameFile: (from: string, to: string) => Promise<void>;
  /** Does nothing if there is no such file. */
  readonly removeFile: (file: string) => Promise<void>;
  /** Removes a directory with its content, if it exists. */
  readonly removeFolder: (folder: string) => Promise<void>;
  readonly makeFolder: (folder: string) => Promise<void>;
  readonly syncFolder: (folder: string) => Promise<void>;
  /** Copies and syncs the files of a directory, without its subdirectories. */
  readonly copyFiles: (from: string, to: string, isWanted?: (name: string) => boolean) => Promise<void>;
  readonly logFiles: (folder: string) => Promise<readonly string[]>;
  readonly isVolume: (path: string) => Promise<boolean>;
  readonly keptPlace: (from: string, wanted: string) => Promise<string>;
  readonly finishMoves: (folder: string) => Promise<void>;
  /** Returns eight random hexadecimal digits. */
  readonly randomDigits: () => string;
  /** The source of randomness for restores and recoveries (default: that of the system). */
  readonly random?: Random;
}

/** Returns eight random hexadecimal digits, for the id of a new server or the lineage tag of a restored group. */
export function randomDigits(): string {
  return randomBytes(4).toString('hex');
}

/** The real implementation, on the file system of Node.js. */
export const nodeSystem: ServerSystem = {
  openDisk: nodeDisk,
  readOnlyDisk,
  levelMark,
  exists,
  sizeOf: async (file) => (await stat(file).catch(unlessMissing))?.size,
  readText: (file) => readFile(file, 'utf8').catch(unlessMissing),
  replaceFile,
  renameFile,
  removeFile: (file) => rm(file, { force: true }),
  removeFolder: (folder) => rm(folder, { recursive: true, force: true }),
  makeFolder,
  syncFolder,
  copyFiles,
  logFiles,
  isVolume,
  keptPlace,
  finishMoves,
  randomDigits,
};

async function copyFiles(from: string, to: string, isWanted = (_name: string) => true): Promise<void> {
  await makeFolder(to);
  for (const entry of await readdir(from, { withFileTypes: true })) {
    if (entry.isFile() && !isReservedName(entry.name) && isWanted(entry.name)) {
      await replaceFile(join(to, entry.name), readChunks(join(from, entry.name)));
    }
  }
}

/**
 * Opens the file only when the iteration starts. A stream that was opened earlier could emit an error while nothing is
 * listening for it.
 */
async function* readChunks(file: string): AsyncGenerator<Uint8Array> {
  yield* createReadStream(file);
}
