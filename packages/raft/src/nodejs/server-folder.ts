// The directory of one Raft server. `ServerFolder` reads, writes and repairs the small files that lie beside the log:
//
//   log/               the log and its snapshots, managed by `@grp/storage`
//   server.json        the server's `Identity`
//   server-copy.json   a second copy of it, in case one gets corrupted
//   group.json         the `GroupMemory`: the group's id, the servers that an operator has removed, and so on
//   alarm.json         the `Alarm`, which exists once the servers' states have been found to differ
//   state-unfinished   exists while a state machine's own database cannot be trusted, such as during a restore
//
// A server is run either by a node (`@grp/host`) or by a program that calls `openRaft`. Both use the same files and
// safety checks, and differ only in the `FolderFormat` that encodes the files and words the errors.
import { join } from 'node:path';
import {
  GrpError,
  silentLogger,
  systemClock,
  type Cancel,
  type Clock,
  type Disk,
  type Logger,
  type Millis,
} from '@grp/core';
import { inspectLog, openLog, type Log, type LogConfig } from '@grp/storage';
import { isDiskFull, translated } from '@grp/storage/internal/node';
import { isAlarm, type Alarm } from '../managed/check/rules.ts';
import { isGroupMemory, type GroupMemory } from '../managed/group/facts.ts';
import type { RaftOptions } from '../server/api.ts';
import type { UnfinishedMark } from '../state/disk-state.ts';
import { nodeSystem, type ServerSystem } from './server-system.ts';

/**
 * Who a server is in its group. The identity is stored next to the log so that both are lost together, because a server
 * that has lost its log must not vote again under the same id (Ongaro 2014, §11.7.2).
 */
export interface Identity {
  readonly id: string;
  /**
   * The voters with which the group began, even if its servers have changed since. Undefined if this server was not one
   * of them, because it joins later or comes from a restore or recovery.
   */
  readonly bootstrap: RaftOptions['bootstrap'] | undefined;
  /**
   * A random tag that distinguishes the group from the one that it came from. Set if the group was restored from a
   * backup, recovered from one surviving server, or forked from a copy of its directories.
   */
  readonly lineage?: string | undefined;
  /** Set if the group was recovered from this server: the old group's other servers, which must stop if they return. */
  readonly former?: readonly string[] | undefined;
  /** The lineage of the old group, if it had one. */
  readonly formerLineage?: string | undefined;
  /** The id by which clients know the old group. It lets them recognize the new group as its successor. */
  readonly formerStore?: string | undefined;
  /** If this server was restored, recovered or forked alone: the groups that its data comes from, oldest first. */
  readonly ancestors?: readonly string[] | undefined;
  /**
   * Set if this server was forked together with the other servers of its group: the index of the last entry that came
   * from the original group. Addresses in the log up to this index belong to the original, and are ignored.
   */
  readonly forkedAt?: number | undefined;
}

/** Returns the identity of a new server that waits to be added. A random suffix makes its id unique: `n4.d36f29c2`. */
export function newcomer(name: string, { randomDigits }: Pick<ServerSystem, 'randomDigits'> = nodeSystem): Identity {
  return { id: `${name}.${randomDigits()}`, bootstrap: undefined };
}

/**
 * How the files are encoded, and how errors are worded for operators. Nodes and programs each have their own format.
 */
export interface FolderFormat {
  encode(value: object): string;
  /** Returns undefined if the text is corrupt. */
  decode(text: string): Record<string, unknown> | undefined;
  /** Converts an identity to the content of `server.json`. */
  recordOf(identity: Identity): object;
  /** The inverse of `recordOf`. Returns undefined if the record only reserves the directory and has no identity yet. */
  identityIn(record: Record<string, unknown>): Identity | undefined;
  /** Returns the error for a directory with which a server must not start. `lost` says which part is gone. */
  unusable(problem: string, lost: 'identity' | 'log'): GrpError;
}

interface FolderParts {
  readonly path: string;
  readonly group: string;
  readonly format: FolderFormat;
  readonly clock?: Clock;
  readonly logger?: Logger;
  readonly system?: ServerSystem;
}

/** Two copies of the identity. If one is corrupt, it is restored from the other. */
export const identityFiles = ['server.json', 'server-copy.json'] as const;
const groupFile = 'group.json';
const alarmFile = 'alarm.json';
/** The files that describe the current group. A server that begins a new group drops them. */
export const groupFiles = [groupFile, alarmFile] as const;
const unfinishedFile = 'state-unfinished';
const fileBytesMax = 65_536;
/** How often `watch` checks the files. */
const repairMs: Millis = 10_000;
/** How long `damage` keeps reporting a lost or corrupt file: one day. */
const damageReportMs: Millis = 86_400_000;

/** The files of one server. The caller must hold the lock on the directory. */
export class ServerFolder {
  readonly path: string;
  readonly group: string;
  readonly system: ServerSystem;
  readonly clock: Clock;
  readonly #format: FolderFormat;
  readonly #logger: Logger;
  /** The content of `group.json` that was last read or saved, from which the file is repaired. */
  #memory: GroupMemory = {};
  /** An alarm that could not be written because the disk was full. */
  #unsavedAlarm: Alarm | undefined;
  #lastDamage: { readonly problem: string; readonly at: Millis } | undefined;
  /** The end of the write queue. Writes run one at a time, so that a repair never overwrites newer content. */
  #writing: Promise<unknown> = Promise.resolve();
  #cancelRepair: Cancel = () => {};

  constructor({ path, group, format, clock = systemClock(), logger = silentLogger, system = nodeSystem }: FolderParts) {
    this.path = path;
    this.group = group;
    this.system = system;
    this.#format = format;
    this.clock = clock;
    this.#logger = logger;
  }

  /** Returns a `ServerFolder` for the same server in another directory. */
  at(path: string): ServerFolder {
    return new ServerFolder({ path, group: this.group, format: this.#format, clock: this.clock, system: this.system });
  }

  /** Describes the latest corruption that was found in these files, if that was within the last day. */
  get damage(): string | undefined {
    const last = this.#lastDamage;
    return last !== undefined && this.clock.now() < last.at + damageReportMs ? last.problem : undefined;
  }

  /**
   * Returns the content of `server.json` or its copy, or undefined if neither exists.
   * @throws GrpError if neither copy is intact
   */
  async readRecord(): Promise<Record<string, unknown> | undefined> {
    const texts = await Promise.all(identityFiles.map((file) => this.#read(file)));
    const record = texts.map((text) => this.#format.decode(text ?? '')).find((found) => found !== undefined);
    if (record !== undefined || texts.every((text) => text === undefined)) return record;
    throw this.#format.unusable(`${identityFiles.join(' and ')} in it are corrupt`, 'identity');
  }

  /** Returns undefined if the directory has no identity yet. @throws the errors of `readRecord` */
  async readIdentity(): Promise<Identity | undefined> {
    const record = await this.readRecord();
    return record && this.#format.identityIn(record);
  }

  /** Writes each identity file that is missing or has different content, and returns the names of those files. */
  writeIdentity(identity: Identity): Promise<readonly string[]> {
    return this.#write(identityFiles, this.#format.encode(this.#format.recordOf(identity)));
  }

  /** Writes `text` to `server.json`, to record whose directory this is before the server has an identity. */
  async reserve(text: string): Promise<void> {
    await this.#write([identityFiles[0]], text);
  }

  /** Reads `group.json`. A corrupt file is treated as missing, because the other servers have the same data. */
  async readMemory(): Promise<GroupMemory> {
    const text = await this.#read(groupFile);
    const memory = this.#format.decode(text ?? '');
    if (text !== undefined && !isGroupMemory(memory)) {
      this.#logger.log('warn', 'raft.group-file-damaged', { file: join(this.path, groupFile) });
    }
    this.#memory = isGroupMemory(memory) ? memory : {};
    return this.#memory;
  }

  /** Writes `group.json`. @throws GrpError DISK_FULL. Other system errors are passed on unchanged */
  saveMemory(memory: GroupMemory): Promise<void> {
    return this.#enqueueWrite(async () => {
      await this.#write([groupFile], this.#format.encode(memory)).catch((cause: unknown) => {
        throw isDiskFull(cause) ? translated(cause, 'write', join(this.path, groupFile)) : cause;
      });
      this.#memory = memory;
    });
  }

  /** Reads `alarm.json`. A corrupt file is treated as missing, because the other servers report their alarms too. */
  async readAlarm(): Promise<Alarm | undefined> {
    const alarm = this.#format.decode((await this.#read(alarmFile)) ?? '');
    return isAlarm(alarm) ? alarm : undefined;
  }

  /** Writes `alarm.json`. A full disk is not an error here: `watch` retries the write later. */
  saveAlarm(alarm: Alarm): Promise<void> {
    return this.#enqueueWrite(() => this.#writeAlarm(alarm));
  }

  async #writeAlarm(alarm: Alarm): Promise<void> {
    this.#unsavedAlarm = undefined;
    await this.#write([alarmFile], this.#format.encode(alarm)).catch((cause: unknown) => {
      if (!isDiskFull(cause)) throw cause;
      this.#unsavedAlarm = alarm;
    });
  }

  /** The file `state-unfinished` as a durable flag, for a state machine that keeps its state on disk. */
  get unfinished(): UnfinishedMark {
    const { replaceFile, removeFile, syncFolder } = this.system;
    const file = join(this.path, unfinishedFile);
    const write = (isSet: boolean): Promise<void> =>
      isSet ? replaceFile(file, '') : removeFile(file).then(() => syncFolder(this.path));
    return {
      read: async () => (await this.#read(unfinishedFile)) !== undefined,
      write: (isSet) => this.#enqueueWrite(() => write(isSet)),
    };
  }

  /** Deletes the `groupFiles`. Call this when the server begins a new group, which must get its own id. */
  async forgetGroup(): Promise<void> {
    await Promise.all(groupFiles.map((file) => this.system.removeFile(join(this.path, file))));
  }

  /**
   * Checks that a directory with an identity also has a log. The log is created first, so a missing log has been lost.
   * If the server started anyway, it would have forgotten its data and could vote twice in a term.
   * @throws GrpError if the log is missing
   */
  async requireLog(): Promise<void> {
    if (await this.#hasLog()) return;
    throw this.#format.unusable('the files of its directory log are missing', 'log');
  }

  /**
   * Returns the highest index that the log or its snapshot contains, or is known to have contained. 0 if it is empty.
   */
  async lastIndex(): Promise<number> {
    if (!(await this.#hasLog())) return 0;
    const disk = this.system.openDisk(this.path);
    const { recovered } = await inspectLog({ disk }).finally(() => disk.close());
    return Math.max(recovered.lastIndex, recovered.snapshot?.index ?? 0, recovered.commitHint);
  }

  /**
   * For a directory without an identity, returns whether the log nevertheless has data. Such an "orphaned" log is also
   * reported as corruption.
   */
  async findOrphanedLog(): Promise<boolean> {
    if ((await this.lastIndex()) === 0) return false;
    const problem = `The directory ${this.path} has a log, but the files that name its server are missing.`;
    this.#report(problem, 'This server keeps the log, and writes these files anew. Check who has removed them.');
    return true;
  }

  /**
   * Deletes the identity of a server that belongs to no group and has never stored an entry, a vote or a snapshot. This
   * is safe, because such a server has no more history than one with an empty directory.
   */
  async forgetUnused(): Promise<void> {
    const identity = await this.readIdentity();
    // Any of these fields shows that the server already has a group.
    if (identity === undefined || (identity.bootstrap ?? identity.lineage ?? identity.former) !== undefined) return;
    await this.requireLog();
    const { hardState, lastIndex, snapshot, damage } = await this.withLog(async (log) => log.recovered);
    if ((hardState ?? snapshot ?? damage) === undefined && lastIndex === 0) {
      await Promise.all(identityFiles.map((file) => this.system.removeFile(join(this.path, file))));
    }
  }

  /**
   * Opens the log of a stopped server, calls `use` with it, and closes it again.
   * @param name the subdirectory that contains the log
   */
  async withLog<Result>(
    use: (log: Log) => Promise<Result>,
    name = 'log',
    config: Partial<LogConfig> = {},
  ): Promise<Result> {
    const disk = this.system.openDisk(this.path);
    try {
      const log = await openLog({ disk, clock: this.clock, folder: name, config, exclusive: false });
      try {
        return await use(log);
      } finally {
        await log.close();
      }
    } finally {
      disk.close();
    }
  }

  /**
   * Until `stop` is called, periodically rewrites the identity files and `group.json` if they are missing or corrupt.
   * @param disk the disk on which the log is open
   */
  watch(identity: Identity, disk: Disk): void {
    this.#cancelRepair = this.clock.wakeAt(this.clock.now() + repairMs, () => {
      this.watch(identity, disk);
      // Errors are ignored here, because the log's own background check reports a failing disk.
      this.#enqueueWrite(() => this.#repair(identity, disk)).catch(() => {});
    });
  }

  /** Ends `watch`, and waits for the queued writes. */
  async stop(): Promise<void> {
    this.#cancelRepair();
    await this.#writing;
  }

  async #repair(identity: Identity, disk: Disk): Promise<void> {
    // The size is not needed. The call throws if the whole directory was replaced, and so prevents the repair. The new
    // directory may belong to another process, whose files must not be overwritten.
    await disk.size('log/state').catch((cause: unknown) => {
      if (!(cause instanceof GrpError) || cause.code !== 'DISK_NOT_FOUND') throw cause;
    });
    if (this.#unsavedAlarm !== undefined) await this.#writeAlarm(this.#unsavedAlarm);

    // `#write` skips intact files, so any file that it returns was damaged. `group.json` is checked only once the group
    // has an id.
    const memory = this.#memory;
    const files = [
      ...(await this.writeIdentity(identity)),
      ...(memory.groupId === undefined ? [] : await this.#write([groupFile], this.#format.encode(memory))),
    ];
    if (files.length > 0) {
      this.#report(`These files were removed or changed: ${files.join(', ')}.`, 'This server has written them again.');
    }
  }

  #report(problem: string, hint: string): void {
    this.#lastDamage = { problem, at: this.clock.now() };
    this.#logger.log('error', 'raft.damage', { group: this.group, problem, hint });
  }

  async #hasLog(): Promise<boolean> {
    return (await this.system.logFiles(join(this.path, 'log'))).length > 0;
  }

  /** Returns undefined if the file doesn't exist. An oversized file must be corrupt, and is read as an empty string. */
  async #read(name: string): Promise<string | undefined> {
    const file = join(this.path, name);
    const size = await this.system.sizeOf(file);
    if (size === undefined) return undefined;
    return size > fileBytesMax ? '' : this.system.readText(file);
  }

  /** Atomically replaces each of the files whose content differs from `text`, and returns the names of those files. */
  async #write(names: readonly string[], text: string): Promise<readonly string[]> {
    const written: string[] = [];
    for (const name of names) {
      if ((await this.#read(name)) === text) continue;
      await this.system.replaceFile(join(this.path, name), text);
      written.push(name);
    }
    return written;
  }

  #enqueueWrite(write: () => Promise<void>): Promise<void> {
    const done = this.#writing.then(write);
    this.#writing = done.catch(() => {});
    return done;
  }
}
