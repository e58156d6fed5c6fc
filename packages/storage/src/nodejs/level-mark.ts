import { closeSync, fsyncSync, openSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { systemErrorCode, checkValue, is } from '@grp/core/internal';
import { decodeLevelMark, encodeLevelMark, levelMarkName } from '../container.ts';
import { whenReleasedSync } from './file-names.ts';

/**
 * A marker file that records the format level of a log, which says which features the log's entries use. A release that
 * cannot read that level refuses to open the log, with STORAGE_NEWER.
 *
 * All methods are synchronous, and `write` blocks until the change is durable. File system errors are
 * thrown unchanged.
 */
export interface LevelMark {
  /**
   * Returns the level, or 1 if there is no marker file.
   * @throws GrpError STORAGE_NEWER
   */
  read(): number;
  write(level: number): void;
}

/** Returns the `LevelMark` of the log that `openLog` has created on `nodeDisk(folder)`. */
export function levelMark(folder: string): LevelMark {
  checkValue('levelMark', 'folder', folder, is.string);
  const file = join(folder, 'log', levelMarkName);
  const syncFolder = (): void => {
    if (process.platform === 'win32') return; // Windows cannot sync directories.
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
  };
}
