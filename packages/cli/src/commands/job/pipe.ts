// Creates the pipes between this process and a job's command (command-streams.ts and saved-input.ts).
import { execFile } from 'node:child_process';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

/** The descriptors of a pipe. */
export interface Pipe {
  readonly reading: number;
  readonly writing: number;
  /** A second read end, for a child process. Unlike `reading`, it is in blocking mode. */
  readonly spare: number;
}

/**
 * Creates a real pipe, using a temporary FIFO. The pipes that Node.js creates are sockets, which a command cannot open
 * as `/dev/stdout`. Returns undefined on Windows, and if it fails, for example without `mkfifo` or a temporary
 * directory.
 */
export async function makePipe(): Promise<Pipe | undefined> {
  if (process.platform === 'win32') return undefined;
  let folder: string | undefined;
  try {
    folder = fs.mkdtempSync(join(tmpdir(), 'grp-job-'));
    const path = join(folder, 'pipe');
    await promisify(execFile)('mkfifo', [path]);
    // Opening a FIFO normally blocks until its other end is open. Opening a non-blocking read end first avoids that.
    const reading = fs.openSync(path, fs.constants.O_RDONLY | fs.constants.O_NONBLOCK);
    const writing = fs.openSync(path, fs.constants.O_WRONLY);
    return { reading, writing, spare: fs.openSync(path, fs.constants.O_RDONLY) };
  } catch {
    return undefined;
  } finally {
    if (folder !== undefined) fs.rmSync(folder, { recursive: true, force: true });
  }
}
