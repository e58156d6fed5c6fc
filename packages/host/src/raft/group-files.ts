import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { GrpError, unlessMissing, type Cancel, type Clock, type Disk, type Logger, type Millis } from '@grp/core';
import type { GroupMemory } from '@grp/raft/protocol';
import { inspectLog } from '@grp/storage';
import { nodeDisk } from '@grp/storage/node';
import { nodeError } from '../errors.ts';
import { readGroupMemory, writeGroupMemory, writeIdentity, type Identity } from './identity.ts';

const lookMs: Millis = 10_000;
/** A disk that has lost a file stays suspect for a day. */
const suspectMs: Millis = 86_400_000;

interface GroupFilesParts {
  readonly group: string;
  readonly folder: string;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The small files next to a group's log. While the server runs, it writes those again that are removed or damaged. */
export class GroupFiles {
  readonly #parts: GroupFilesParts;
  #memory: GroupMemory = {};
  #found: { readonly problem: string; readonly at: Millis } | undefined;
  /** One write at a time, so that a look never puts back older content. */
  #writing: Promise<unknown> = Promise.resolve();
  #cancel: Cancel = () => {};

  constructor(parts: GroupFilesParts) {
    this.#parts = parts;
  }

  /** What was found within the last day. */
  get damage(): string | undefined {
    const found = this.#found;
    return found !== undefined && this.#parts.clock.now() < found.at + suspectMs ? found.problem : undefined;
  }

  /**
   * @param setAside the command that makes this node a new server
   * @throws GrpError NODE_DATA_DIR_UNUSABLE if the log is gone. The server would forget its data, and could vote twice
   */
  async readMemory(setAside: string): Promise<GroupMemory> {
    const { folder, logger } = this.#parts;
    this.#memory = await readGroupMemory(folder, logger);
    // An id becomes final only while the log is open.
    const hadLog = this.#memory.groupId?.state === 'final';
    if (!hadLog || (await this.#logFiles()).length > 0) return this.#memory;
    const hint = `If the files were only moved, move them back; never use an older copy. To begin as a new server, or to restore a backup, first run: ${setAside}`;
    const context = { folder, problem: 'the files of its folder log are missing' };
    throw nodeError('NODE_DATA_DIR_UNUSABLE', { context, hint });
  }

  /** For a folder that names no server: whether its log has data all the same. That is reported as damage. */
  async findOrphanedLog(): Promise<boolean> {
    const { group, folder, clock, logger } = this.#parts;
    if ((await this.#logFiles()).length === 0) return false;
    const disk = nodeDisk(folder);
    const { recovered } = await inspectLog({ disk }).finally(() => disk.close());
    if (recovered.lastIndex === 0 && recovered.snapshot === undefined) return false;
    const problem = `The folder ${folder} has a log, but the files that name its server are missing.`;
    const hint = 'This server keeps the log, and writes these files anew. Check who has removed them.';
    this.#found = { problem, at: clock.now() };
    logger.log('error', 'raft.damage', { group, problem, hint });
    return true;
  }

  saveMemory(memory: GroupMemory): Promise<void> {
    return this.#inTurn(async () => {
      await writeGroupMemory(this.#parts.folder, memory);
      this.#memory = memory;
    });
  }

  /** Looks at the files regularly, until `stop`. @param disk that of the open log */
  watch(identity: Identity, disk: Disk): void {
    const { clock } = this.#parts;
    this.#cancel = clock.wakeAt(clock.now() + lookMs, () => {
      this.watch(identity, disk);
      this.#inTurn(() => this.#mend(identity, disk)).catch(() => {}); // the check of the disk reports it
    });
  }

  async stop(): Promise<void> {
    this.#cancel();
    await this.#writing;
  }

  async #mend(identity: Identity, disk: Disk): Promise<void> {
    const { group, folder, clock, logger } = this.#parts;
    // This fails if the whole folder was replaced. Then it may belong to another process.
    await disk.size('log/state').catch((cause: unknown) => {
      if (!(cause instanceof GrpError) || cause.code !== 'DISK_NOT_FOUND') throw cause;
    });
    const files = [
      ...(await writeIdentity(folder, identity)),
      ...(this.#memory.groupId === undefined ? [] : await writeGroupMemory(folder, this.#memory)),
    ];
    if (files.length === 0) return;
    const problem = `These files were removed or changed: ${files.join(', ')}.`;
    this.#found = { problem, at: clock.now() };
    logger.log('error', 'raft.damage', { group, problem, hint: 'This server has written them again.' });
  }

  async #logFiles(): Promise<readonly string[]> {
    return (await readdir(join(this.#parts.folder, 'log')).catch(unlessMissing)) ?? [];
  }

  #inTurn(write: () => Promise<void>): Promise<void> {
    const done = this.#writing.then(write);
    this.#writing = done.catch(() => {});
    return done;
  }
}
