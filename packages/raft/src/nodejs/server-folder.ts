// The directory of one server: its log, and the small files beside it. Nodes and programs have the same files and guards,
// and only their encoding differs.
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
import { isDiskFull, translated } from '@grp/storage/internal';
import { isAlarm, type Alarm } from '../managed/check/rules.ts';
import { isGroupMemory, type GroupMemory } from '../managed/group/facts.ts';
import type { RaftOptions } from '../server/api.ts';
import type { UnfinishedMark } from '../state/disk-state.ts';
import { nodeSystem, type ServerSystem } from './server-system.ts';

/**
 * The identity of a server in its group. It is stored next to the log, so that both are lost together: a server that has
 * lost its log must not vote again with the same id (Ongaro 2014, §11.7.2).
 */
export interface Identity {
  readonly id: string;
  /** The first voters, even if the list of servers has changed since; undefined: this server waits to be added. */
  readonly bootstrap: RaftOptions['bootstrap'] | undefined;
  /** The lineage of a group that was created again from one server or a backup. */
  readonly lineage?: string | undefined;
  /** If this server has continued alone: the other servers of its former group. They must stop when they return. */
  readonly former?: readonly string[] | undefined;
  /** The lineage of that group, if it had one. */
  readonly formerLineage?: string | undefined;
  /** The store id of that group, by which its clients recognize the new one. */
  readonly formerStore?: string | undefined;
  /** For a fork: the last entry that it has from the original. */
  readonly forkedAt?: number | undefined;
}

/** The identity of a new server that waits to be added. Its id was never used before. */
export function newcomer(name: string, { randomDigits }: Pick<ServerSystem, 'randomDigits'> = nodeSystem): Identity {
  return { id: `${name}.${randomDigits()}`, bootstrap: undefined };
}

/** How nodes or programs encode the files, and what they tell their operators. */
export interface FolderFormat {
  encode(value: object): string;
  /** Undefined: the text is corrupt. */
  decode(text: string): Record<string, unknown> | undefined;
  recordOf(identity: Identity): object;
  /** Undefined: the server has not begun yet. */
  identityIn(record: Record<string, unknown>): Identity | undefined;
  /** The error for a directory with which a server must not start. `lost` says what it has lost. */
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

/** Two equal files. If one is corrupt, it is restored from the other. */
export const identityFiles = ['server.json', 'server-copy.json'] as const;
/** The id of the group, and the lists of its leader. */
const groupFile = 'group.json';
/** Exists after replicas have differed. */
const alarmFile = 'alarm.json';
/** A server that begins a new group keeps none of these. */
export const groupFiles = [groupFile, alarmFile] as const;
/** Exists while a state on disk is restored or recovered. */
const unfinishedFile = 'state-unfinished';
const fileBytesMax = 65_536;
const repairMs: Millis = 10_000;
/** A disk that has lost a file stays suspect for a day. */
const suspectMs: Millis = 86_400_000;

/** The files of one server. The caller holds the lock of the directory. */
export class ServerFolder {
  readonly path: string;
  readonly group: string;
  readonly system: ServerSystem;
  readonly clock: Clock;
  readonly #format: FolderFormat;
  readonly #logger: Logger;
  #memory: GroupMemory = {};
  #unsavedAlarm: Alarm | undefined;
  #found: { readonly problem: string; readonly at: Millis } | undefined;
  /** One write at a time, so that a repair never puts back older content. */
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

  /** The files of the same server in another directory. */
  at(path: string): ServerFolder {
    return new ServerFolder({ path, group: this.group, format: this.#format, clock: this.clock, system: this.system });
  }

  /** The corruption that was found within the last day. */
  get damage(): string | undefined {
    const found = this.#found;
    return found !== undefined && this.clock.now() < found.at + suspectMs ? found.problem : undefined;
  }

  /** The content of `server.json`; undefined: there is none. @throws GrpError if both copies are corrupt */
  async readRecord(): Promise<Record<string, unknown> | undefined> {
    const texts = await Promise.all(identityFiles.map((file) => this.#read(file)));
    const record = texts.map((text) => this.#format.decode(text ?? '')).find((found) => found !== undefined);
    if (record !== undefined || texts.every((text) => text === undefined)) return record;
    throw this.#format.unusable(`${identityFiles.join(' and ')} in it are corrupt`, 'identity');
  }

  /** Undefined: the directory contains no server. @throws as `readRecord` */
  async readIdentity(): Promise<Identity | undefined> {
    const record = await this.readRecord();
    return record && this.#format.identityIn(record);
  }

  /** Writes the copies that are missing or different, and returns their names. */
  writeIdentity(identity: Identity): Promise<readonly string[]> {
    return this.#write(identityFiles, this.#format.encode(this.#format.recordOf(identity)));
  }

  /** Says whose directory this is, before the server has an identity. */
  async reserve(text: string): Promise<void> {
    await this.#write([identityFiles[0]], text);
  }

  /** A corrupt file counts as none, because the other servers have the same data. */
  async readMemory(): Promise<GroupMemory> {
    const text = await this.#read(groupFile);
    const memory = this.#format.decode(text ?? '');
    if (text !== undefined && !isGroupMemory(memory)) {
      this.#logger.log('warn', 'raft.group-file-damaged', { file: join(this.path, groupFile) });
    }
    this.#memory = isGroupMemory(memory) ? memory : {};
    return this.#memory;
  }

  /** @throws GrpError DISK_FULL, and other errors of the system as they are */
  saveMemory(memory: GroupMemory): Promise<void> {
    return this.#inTurn(async () => {
      await this.#write([groupFile], this.#format.encode(memory)).catch((cause: unknown) => {
        throw isDiskFull(cause) ? translated(cause, 'write', join(this.path, groupFile)) : cause;
      });
      this.#memory = memory;
    });
  }

  /** A corrupt file counts as none, because the other servers report their alerts. */
  async readAlarm(): Promise<Alarm | undefined> {
    const alarm = this.#format.decode((await this.#read(alarmFile)) ?? '');
    return isAlarm(alarm) ? alarm : undefined;
  }

  /** If the disk is full, `watch` writes the alert later. */
  saveAlarm(alarm: Alarm): Promise<void> {
    return this.#inTurn(() => this.#writeAlarm(alarm));
  }

  async #writeAlarm(alarm: Alarm): Promise<void> {
    this.#unsavedAlarm = undefined;
    await this.#write([alarmFile], this.#format.encode(alarm)).catch((cause: unknown) => {
      if (!isDiskFull(cause)) throw cause;
      this.#unsavedAlarm = alarm;
    });
  }

  /** For a state machine that keeps its state on disk. */
  get unfinished(): UnfinishedMark {
    const { replaceFile, removeFile, syncFolder } = this.system;
    const file = join(this.path, unfinishedFile);
    const write = (isSet: boolean): Promise<void> =>
      isSet ? replaceFile(file, '') : removeFile(file).then(() => syncFolder(this.path));
    return {
      read: async () => (await this.#read(unfinishedFile)) !== undefined,
      write: (isSet) => this.#inTurn(() => write(isSet)),
    };
  }

  /** For a server that begins a new group, which gets its own id. */
  async forgetGroup(): Promise<void> {
    await Promise.all(groupFiles.map((file) => this.system.removeFile(join(this.path, file))));
  }

  /**
   * The log is created before the identity, so an identity without a log means that the log was lost.
   * @throws GrpError then. The server would forget its data, and could vote twice
   */
  async requireLog(): Promise<void> {
    if (await this.#hasLog()) return;
    throw this.#format.unusable('the files of its directory log are missing', 'log');
  }

  /** The last entry that the log or its snapshot has, or has had; 0: the log is empty. */
  async lastIndex(): Promise<number> {
    if (!(await this.#hasLog())) return 0;
    const disk = this.system.openDisk(this.path);
    const { recovered } = await inspectLog({ disk }).finally(() => disk.close());
    return Math.max(recovered.lastIndex, recovered.snapshot?.index ?? 0, recovered.commitHint);
  }

  /** For a directory that names no server: whether its log has data all the same. That is reported as corruption. */
  async findOrphanedLog(): Promise<boolean> {
    if ((await this.lastIndex()) === 0) return false;
    const problem = `The directory ${this.path} has a log, but the files that name its server are missing.`;
    this.#report(problem, 'This server keeps the log, and writes these files anew. Check who has removed them.');
    return true;
  }

  /**
   * Deletes the identity of a server that belongs to no group and has never stored an entry, a vote or a snapshot. It is
   * as new as with an empty directory.
   */
  async forgetUnused(): Promise<void> {
    const kept = await this.readIdentity();
    if (kept === undefined || (kept.bootstrap ?? kept.lineage ?? kept.former) !== undefined) return;
    await this.requireLog();
    const { hardState, lastIndex, snapshot, damage } = await this.withLog(async (log) => log.recovered);
    if ((hardState ?? snapshot ?? damage) === undefined && lastIndex === 0) {
      await Promise.all(identityFiles.map((file) => this.system.removeFile(join(this.path, file))));
    }
  }

  /** Opens the log of a stopped server while `use` runs. @param name of the log's directory */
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

  /** Until `stop`, writes the files again that are removed or corrupted. @param disk that of the open log */
  watch(identity: Identity, disk: Disk): void {
    this.#cancelRepair = this.clock.wakeAt(this.clock.now() + repairMs, () => {
      this.watch(identity, disk);
      this.#inTurn(() => this.#repair(identity, disk)).catch(() => {}); // the scrubber of the log reports it
    });
  }

  /** Resolves when nothing is written any more. */
  async stop(): Promise<void> {
    this.#cancelRepair();
    await this.#writing;
  }

  async #repair(identity: Identity, disk: Disk): Promise<void> {
    // This fails if the whole directory was replaced. Then it may belong to another process.
    await disk.size('log/state').catch((cause: unknown) => {
      if (!(cause instanceof GrpError) || cause.code !== 'DISK_NOT_FOUND') throw cause;
    });
    if (this.#unsavedAlarm !== undefined) await this.#writeAlarm(this.#unsavedAlarm);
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
    this.#found = { problem, at: this.clock.now() };
    this.#logger.log('error', 'raft.damage', { group: this.group, problem, hint });
  }

  async #hasLog(): Promise<boolean> {
    return (await this.system.logFiles(join(this.path, 'log'))).length > 0;
  }

  /** Undefined: there is no such file. One that is too long is corrupt, and reads as empty. */
  async #read(name: string): Promise<string | undefined> {
    const file = join(this.path, name);
    const size = await this.system.sizeOf(file);
    if (size === undefined) return undefined;
    return size > fileBytesMax ? '' : this.system.readText(file);
  }

  /** Replaces the files that have another content, each atomically, and returns their names. */
  async #write(names: readonly string[], text: string): Promise<readonly string[]> {
    const written: string[] = [];
    for (const name of names) {
      if ((await this.#read(name)) === text) continue;
      await this.system.replaceFile(join(this.path, name), text);
      written.push(name);
    }
    return written;
  }

  #inTurn(write: () => Promise<void>): Promise<void> {
    const done = this.#writing.then(write);
    this.#writing = done.catch(() => {});
    return done;
  }
}
