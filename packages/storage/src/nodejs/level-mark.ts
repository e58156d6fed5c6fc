import { closeSync, fsyncSync, openSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { systemErrorCode } from '@grp/core';
import { checkValue, is } from '@grp/core/edge';
import { decodeLevelMark, encodeLevelMark, levelMarkName } from '../container.ts';
import { whenReleasedSync } from './file-names.ts';

/**
 * A file in a log that names the format level of its entries. A release that cannot read this level refuses to open the
 * log, with STORAGE_NEWER. The calls block until the change is on disk, and throw the errors of the system.
 */
export interface LevelMark {
  /** 1: there is no mark. @throws GrpError STORAGE_NEWER */
  read(): number;
  write(level: number): void;
  remove(): void;
}

/** The mark of the log that `openLog` has created on `nodeDisk(directory)`. */
export function levelMark(folder: string): LevelMark {
  checkValue('levelMark', 'folder', folder, is.string);
  const file = join(folder, 'log', levelMarkName);
  const syncFolder = (): void => {
    if (process.platform === 'win32') return; // it cannot open directories
    const handle = openSync(dirname(file), 'r');
    try {
      fsyncSync(handle);
    } finally {
      closeSync(handle);
    }
  };
  return {
    read() {
      try {
        return decodeLevelMark(file, readFileSync(file));
      } catch (cause) {
        if (systemErrorCode(cause) === 'ENOENT') return 1;
        throw cause;
      }
    },
    write(level) {
      checkValue('levelMark.write', 'level', level, is.whole({ min: 1, max: 255 }));
      writeFileSync(`${file}.tmp`, encodeLevelMark(level), { mode: 0o600, flush: true });
      whenReleasedSync(() => renameSync(`${file}.tmp`, file));
      syncFolder();
    },
    remove() {
      whenReleasedSync(() => rmSync(file, { force: true }));
      syncFolder();
    },
  };
}
