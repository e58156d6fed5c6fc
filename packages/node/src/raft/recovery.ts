import { isUtf8 } from 'node:buffer';
import { createReadStream, existsSync } from 'node:fs';
import { readdir, rename, rm } from 'node:fs/promises';
import { join, dirname } from 'node:path';
import { systemErrorCode, defineErrors, systemClock, problemOf } from '@grp/core';
import {
  BackupDecoder,
  BackupEncoder,
  inspectLog,
  openLog,
  type BackupPart,
  type Log,
  type SnapshotReader,
} from '@grp/storage';
import type { Payload } from '@grp/raft/protocol';
import type { SnapshotPieces } from '@grp/raft';
import type { ArchiveOptions, ArchiveReader } from '@grp/chat';
import { nodeError } from '../errors.ts';
import { groupFile, groupsIn, logFolder, newLineage, writeIdentity, readIdentity } from './identity.ts';
import { openDataDirAsOwner } from '../data-dir.ts';

/** The facts at the start of a backup of a raft group. */
export interface RaftBackupFacts {
  readonly kind: 'raft';
  readonly group: string;
  /** The last entry in the backup, and its term. */
  readonly index: number;
  readonly term: number;
  /** The size of the content. */
  readonly bytes: number;
  /** When it was taken, ISO 8601. */
  readonly at: string;
  /** The server that wrote it. */
  readonly server: string;
}

const readBytes = 262_144;

/**
 * Returns the bytes of a backup, read piece by piece from a snapshot. Closes the snapshot.
 * @param ending returns what follows the content. `size` is the number of bytes before it
 */
export async function* raftBackup(
  { name: group, nodeName: server }: { readonly name: string; readonly nodeName: string },
  snapshot: SnapshotReader,
  ending: (encoder: BackupEncoder, size: number) => Iterable<Uint8Array> = (encoder) => [encoder.end()],
): AsyncGenerator<Uint8Array> {
  const { index, term, sizeBytes: bytes } = snapshot.info;
  const facts: RaftBackupFacts = { kind: 'raft', group, index, term, bytes, at: new Date().toISOString(), server };
  const encoder = new BackupEncoder();
  const parts = [encoder.begin(), encoder.facts(facts)];
  let size = 0;
  try {
    for (let offset = 0; ;) {
      for (const part of parts) size += part.length;
      yield* parts.splice(0);
      if (offset >= bytes) break;
      const content = await snapshot.read(offset, readBytes);
      parts.push(encoder.headOf(content), content);
      offset += content.length;
    }
    yield* ending(encoder, size);
  } finally {
    snapshot.close();
  }
}

/**
 * The parts of a backup file, each checked; the last one comes only if the file is complete.
 * @throws GrpError NODE_FILE_UNREADABLE, STORAGE_NO_BACKUP, STORAGE_NEWER, STORAGE_BACKUP_INCOMPLETE, STORAGE_BACKUP_DAMAGED
 */
export function readBackup(file: string): AsyncGenerator<BackupPart> {
  return backupParts(chunksOf(file), file);
}

/** Like `readBackup`, for a backup from another source. `file` is its name in errors. */
export async function* backupParts(chunks: AsyncIterable<Uint8Array>, file: string): AsyncGenerator<BackupPart> {
  const decoder = new BackupDecoder(file);
  let held: BackupPart | undefined;
  for await (const bytes of chunks)
    for (const part of decoder.push(bytes)) {
      if (held !== undefined) yield held;
      held = part;
    }
  decoder.finish();
  if (held !== undefined) yield held;
}

/**
 * Passes on the same bytes and checks them. It throws an error at the end if the backup is incomplete.
 * @param onPart receives each part before its bytes are passed on
 * @throws GrpError as `readBackup`
 */
export async function* checkedBackup(
  chunks: AsyncIterable<Uint8Array>,
  file: string,
  onPart: (part: BackupPart) => void = () => {},
): AsyncGenerator<Uint8Array> {
  const decoder = new BackupDecoder(file);
  for await (const bytes of chunks) {
    for (const part of decoder.push(bytes)) onPart(part);
    yield bytes;
  }
  decoder.finish();
}

/** Reads a file in pieces. @throws GrpError NODE_FILE_UNREADABLE */
async function* chunksOf(file: string): AsyncGenerator<Uint8Array> {
  try {
    yield* createReadStream(file, { highWaterMark: readBytes }) as AsyncIterable<Uint8Array>;
  } catch (cause) {
    const problem = systemErrorCode(cause) === 'ENOENT' ? 'there is no such file' : problemOf(cause);
    throw nodeError('NODE_FILE_UNREADABLE', { context: { file, problem }, cause });
  }
}

type Said = Partial<Omit<RaftBackupFacts, 'kind'> & { readonly kind: string }>;

/** The first part of a backup, with its facts. */
async function firstPart(parts: AsyncGenerator<BackupPart>): Promise<BackupPart | undefined> {
  const { value, done } = await parts.next();
  return done === true ? undefined : value;
}

/** The content after the facts. `onProgress` gets the number of bytes that were passed on. */
async function* contentOf(
  parts: AsyncGenerator<BackupPart>,
  onProgress: (doneBytes: number) => void = () => {},
): AsyncGenerator<Uint8Array> {
  let done = 0;
  for await (const part of parts) {
    if (part.type !== 'bytes') continue;
    yield part.bytes;
    onProgress((done += part.bytes.length));
  }
}

/** Reads the facts of a backup of a raft group. @throws GrpError BACKUP_OTHER_KIND, BACKUP_FACTS_INVALID */
export function raftFactsOf(file: string, part: BackupPart | undefined): RaftBackupFacts {
  const facts = part?.type === 'facts' ? (part.facts as Said) : undefined;
  if (facts?.kind === 'dfs') {
    const context = { file, found: 'a file store', wanted: 'a raft group', command: `grp dfs restore ${file}` };
    throw recoveryError('BACKUP_OTHER_KIND', { context });
  }
  const { kind, group, index, term, bytes, at, server } = facts ?? {};
  const isWhole = [index, term, bytes].every((value) => Number.isSafeInteger(value) && (value as number) >= 0);
  const isNamed = typeof group === 'string' && /^[\w.-]{1,200}$/.test(group) && !group.startsWith('.');
  if (kind !== 'raft' || !isWhole || !isNamed || typeof at !== 'string' || typeof server !== 'string')
    throw recoveryError('BACKUP_FACTS_INVALID', { context: { file } });
  return facts as RaftBackupFacts;
}

/** The errors of backups, restores and recoveries. */
export const recoveryError = defineErrors({
  BACKUP_OTHER_KIND: { kind: 'usage', message: '$file is a backup of $found, not of $wanted.', hint: 'Use: $command' },
  BACKUP_FACTS_INVALID: {
    kind: 'failure',
    message: 'The backup $file does not name its group.',
    hint: 'Use the release of grp that wrote it, or another backup.',
  },
  BACKUP_FILE_ALTERED: {
    kind: 'failure',
    message: 'In the backup $file, the content of $name is damaged.',
    hint: 'Use another backup.',
  },
  BACKUP_WITHOUT_FILES: {
    kind: 'usage',
    message: 'A backup of the group $group contains only the names of files, not their content.',
    hint: 'Use: grp dfs backup FILE',
  },
  RESTORE_FOLDER_TAKEN: {
    kind: 'conflict',
    message: '$folder already contains a log of the group $group.',
    hint: 'Use an empty --data-dir, because the backup becomes a new group. Nothing was changed.',
  },
  RECOVERY_NO_SERVER: {
    kind: 'not-found',
    message: '$folder contains no server of the group $group.',
    hint: 'Groups in this folder: $groups. Set --data-dir to the data folder of a stopped server.',
  },
  RECOVERY_GROUP_NEEDED: {
    kind: 'usage',
    message: '$folder contains several groups: $groups.',
    hint: 'Choose one with --group.',
  },
});

/** One entry of a raft log, without its content. */
export interface LoggedEntry {
  readonly index: number;
  readonly term: number;
  readonly type: Payload['type'] | 'unreadable';
  /** The size of the payload. */
  readonly bytes: number;
  /** The new voters, if the entry changes the configuration. */
  readonly voters?: readonly string[];
  readonly learners?: readonly string[];
  /** The client session of a command. */
  readonly session?: number;
  readonly sequence?: number;
}

/** The contents of a raft log. */
export type LoggedGroup = Awaited<ReturnType<typeof readRaftLog>>;

const pageBytes = 1_048_576;
/** In the order of the table of roles. */
const groupOrder: readonly string[] = ['raft', 'chat', 'dfs-meta'];

/**
 * Reads the raft log of a group without changing it, even while the node runs. Without `wanted`, it is the first group
 * of the node.
 * @throws GrpError RAFT_LOG_NONE, DISK_IO, STORAGE_NEWER
 */
export async function readRaftLog(dataDir: string, wanted?: string) {
  const groups: readonly string[] = await readdir(join(dataDir, 'raft')).catch(() => []);
  const group = wanted ?? groupOrder.find((name) => groups.includes(name)) ?? groups[0];
  if (group === undefined || !groups.includes(group)) {
    const of = wanted === undefined ? '' : ` of the group ${wanted}`;
    const context = { group: of, folder: dataDir, groups: groups.join(', ') || 'none' };
    throw nodeError('RAFT_LOG_NONE', { context });
  }
  const { PayloadCodec } = await import('@grp/raft');
  const { nodeDisk } = await import('@grp/storage/node');
  const { recovered, entries, snapshots } = await inspectLog({ disk: nodeDisk(logFolder(dataDir, group)) });
  const payloads = new PayloadCodec();
  return {
    group,
    firstIndex: entries.firstIndex,
    lastIndex: entries.lastIndex,
    snapshotIndex: snapshots.latest?.index ?? 0,
    /** The damage of the log; null: there is none. */
    damage: recovered.damage ?? null,
    async *entries(this: void, from: number, to: number): AsyncGenerator<LoggedEntry> {
      const last = Math.min(to, entries.lastIndex);
      for (let next = Math.max(from, entries.firstIndex); next <= last;) {
        const page = await entries.read(next, last, pageBytes);
        if (page.length === 0) return;
        for (const { index, term, payload } of page)
          yield { index, term, bytes: payload.length, ...factsOf(payloads.decode(payload)) };
        next = (page.at(-1)?.index ?? last) + 1;
      }
    },
  };
}

function factsOf(payload: Payload | undefined): Omit<LoggedEntry, 'index' | 'term' | 'bytes'> {
  if (payload === undefined) return { type: 'unreadable' };
  const { type } = payload;
  if (type === 'configuration') {
    const { voters, learners } = payload.configuration;
    return { type, voters, learners };
  }
  if (type !== 'command' || payload.session === 0) return { type };
  return { type, session: payload.session, sequence: payload.sequence };
}

/** Called with the number of restored bytes and of all bytes. */
type OnProgress = (doneBytes: number, allBytes: number) => void;

/** The options of `restoreGroup`. */
export interface RestoreOptions {
  readonly file: string;
  /** The data folder of the new group's first node, which must not run. */
  readonly dataDir: string;
  /** The name that this node will have. */
  readonly name: string;
  readonly onProgress?: OnProgress;
}

/** The restored group, with one server. */
export interface RestoredGroup extends RaftBackupFacts {
  readonly lineage: string;
}

/** Reads all of a backup and changes nothing. @throws GrpError as `readBackup` */
export async function checkBackup(file: string, onProgress: OnProgress = () => {}): Promise<RaftBackupFacts> {
  const parts = readBackup(file);
  const facts = raftFactsOf(file, await firstPart(parts));
  for await (const _ of contentOf(parts, (done) => onProgress(done, facts.bytes)));
  return facts;
}

/**
 * Creates a new group with one server from a backup. Servers of the old group cannot join it. If the process ends
 * early, the folder has no log.
 * @throws GrpError RESTORE_FOLDER_TAKEN, NODE_DATA_DIR_LOCKED, and as `readBackup`
 */
export async function restoreGroup(options: RestoreOptions): Promise<RestoredGroup> {
  const { file, dataDir, name, onProgress = () => {} } = options;
  const parts = readBackup(file);
  // Checks the file first, so that an invalid one creates no folder.
  const facts = raftFactsOf(file, await firstPart(parts));
  const { group, index, term, bytes: allBytes } = facts;
  const saved = contentOf(parts, (done) => onProgress(done, allBytes));
  const content = await restoredContent(group, saved);
  const lineage = await beginGroup({ dataDir, name, group, position: { index, term }, content });
  return { ...facts, lineage };
}

/** The first snapshot of the group that a backup becomes. */
async function restoredContent(group: string, saved: AsyncIterable<Uint8Array>): Promise<SnapshotPieces> {
  const { stateMachine, rewrite } = await offlineStateOf(group);
  if (rewrite === undefined) return saved;
  const { SessionedStateMachine } = await import('@grp/raft');
  const machine = new SessionedStateMachine(stateMachine);
  return (async function* rewritten() {
    await machine.restore(saved);
    rewrite();
    yield* machine.snapshot();
  })();
}

/** Opens the log in a folder while `use` runs. */
async function withLog<Result>(folder: string, use: (log: Log) => Promise<Result>): Promise<Result> {
  const { nodeDisk } = await import('@grp/storage/node');
  const disk = nodeDisk(folder);
  const log = await openLog({ disk, clock: systemClock(), exclusive: false });
  try {
    return await use(log);
  } finally {
    await log.close();
    disk.close();
  }
}

/** The first state of a new group. */
interface GroupBeginning extends Pick<RestoreOptions, 'dataDir' | 'name'> {
  readonly group: string;
  readonly position: { readonly index: number; readonly term: number };
  readonly content: SnapshotPieces;
}

/** Returns the new group's lineage. @throws GrpError as `restoreGroup` */
export async function beginGroup({ name, group, position, content, ...given }: GroupBeginning): Promise<string> {
  const { beginFromSnapshot } = await import('@grp/raft/protocol');
  const { makeFolder, syncFolder } = await import('@grp/storage/node');
  const dataDir = await openDataDirAsOwner(given.dataDir);
  const folder = logFolder(dataDir.folder, group);
  const draft = `${folder}.restoring`;
  try {
    if (existsSync(folder)) throw recoveryError('RESTORE_FOLDER_TAKEN', { context: { folder, group } });
    await rm(draft, { recursive: true, force: true });
    await makeFolder(draft);
    const lineage = newLineage();
    await writeIdentity(draft, { id: name, bootstrap: undefined, lineage });
    await withLog(draft, (log) => beginFromSnapshot(log, { id: name, position, content }));
    await rename(draft, folder);
    await syncFolder(dirname(folder));
    return lineage;
  } catch (cause) {
    await rm(draft, { recursive: true, force: true });
    throw cause;
  } finally {
    await dataDir.release();
  }
}

/** The data that a stopped server has of its group. */
export interface SurvivorFacts {
  readonly group: string;
  /** The server's id in the group. */
  readonly id: string;
  /** The voters that this server knows. */
  readonly voters: readonly string[];
  readonly learners: readonly string[];
  /**
   * Its last entry. Of several remaining servers, the one with the highest term, then the highest index, has the most
   * data.
   */
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** Whether entries after the last one were damaged. */
  readonly isCut: boolean;
}

/** The options of `goOnFromSurvivor`. */
export interface GoOnOptions {
  /** The data folder of the remaining server, which must not run. */
  readonly dataDir: string;
  /** Required if the folder contains several groups. */
  readonly group?: string | undefined;
  /** Called before anything changes. If it throws an error, nothing changes. */
  readonly confirm: (facts: SurvivorFacts) => Promise<void>;
}

/** The new group, which continues with one server. */
export interface ContinuedGroup extends SurvivorFacts {
  readonly lineage: string;
}

/**
 * Turns one stopped server into a new group, without the majority. Committed entries that it lacks are lost. The group
 * gets a new lineage, so that servers of the old one can never connect to it.
 * @throws GrpError RECOVERY_NO_SERVER, RECOVERY_GROUP_NEEDED, NODE_DATA_DIR_LOCKED, RAFT_LOG_EMPTY,
 * RAFT_SURVIVOR_INCOMPLETE
 */
export async function goOnFromSurvivor({ dataDir: path, group: given, confirm }: GoOnOptions): Promise<ContinuedGroup> {
  const group = await groupIn(path, given);
  const { goOnAlone } = await import('@grp/raft/protocol');
  const { stateMachine, lastCommands, rewrite } = await offlineStateOf(group);
  await import('@grp/storage/node'); // the owner of the folder may not be able to read it
  const dataDir = await openDataDirAsOwner(path);
  try {
    const folder = logFolder(dataDir.folder, group);
    const identity = await readIdentity(folder);
    if (identity === undefined) throw noServer(path, group, [group]);
    const { id, bootstrap } = identity;
    const lineage = newLineage();
    let facts: SurvivorFacts | undefined;
    await withLog(folder, (log) =>
      goOnAlone(log, {
        id,
        stateMachine,
        rewrite,
        async prepare({ configuration, last, isCut }) {
          const { voters = [id], learners = [] } = configuration ?? { voters: bootstrap?.voters };
          facts = { group, id, voters, learners, lastIndex: last.index, lastTerm: last.term, isCut };
          await confirm(facts);
          // This is written before the log changes. After a crash in between, no other server can connect to this one,
          // and the command can be repeated.
          const former = [...voters, ...learners].filter((other) => other !== id);
          await writeIdentity(folder, { id, bootstrap: undefined, lineage, former });
          await rm(join(folder, groupFile), { force: true }); // the new group gets its own id
          return lastCommands();
        },
      }),
    );
    return { ...(facts as unknown as SurvivorFacts), lineage };
  } finally {
    await dataDir.release();
  }
}

/** Returns the wanted group, or the only one in the folder. */
async function groupIn(dataDir: string, wanted: string | undefined): Promise<string> {
  const groups = await groupsIn(dataDir);
  const [only, ...others] = groups;
  if (wanted === undefined && others.length > 0)
    throw recoveryError('RECOVERY_GROUP_NEEDED', { context: { folder: dataDir, groups: groups.join(', ') } });
  const group = wanted ?? only;
  if (group === undefined || !groups.includes(group)) throw noServer(dataDir, wanted, groups);
  return group;
}

function noServer(folder: string, group: string | undefined, groups: readonly string[]): Error {
  const wanted = group === undefined ? 'a raft group' : `the group ${group}`;
  const context = { group: wanted, folder, groups: groups.join(', ') || 'none' };
  return recoveryError('RECOVERY_NO_SERVER', { context });
}

const nothing = (): readonly Uint8Array[] => [];

/** Creates the state machine of a group without a running node, and returns the last commands for its log. */
async function offlineStateOf(group: string) {
  if (group === 'chat') {
    const { ChatMachine } = await import('@grp/chat');
    return { stateMachine: new ChatMachine(), lastCommands: nothing };
  }
  if (group === 'kv') {
    const { KvMachine, skipLostRevisions } = await import('@grp/kv');
    const machine = new KvMachine();
    // Holders of locks may have got fencing tokens that this state does not know.
    const rewrite = (): void => skipLostRevisions(machine.state.store, Date.now());
    return { stateMachine: machine, lastCommands: nothing, rewrite };
  }
  if (group === 'dfs-meta') {
    const { declareAllDown, DfsMeta } = await import('@grp/dfs');
    const meta = new DfsMeta();
    // Otherwise, the remaining server would count copies on lost servers and delete its own.
    return { stateMachine: meta, lastCommands: () => declareAllDown(meta) };
  }
  const { MapStateMachine } = await import('@grp/raft');
  return { stateMachine: new MapStateMachine(), lastCommands: nothing };
}

const chatGroup = 'chat';
/** Longer than a message with 64 KiB of escaped text. */
const lineBytesMax = 4_194_304;

/** Converts the chat in a backup into lines of JSON. The whole state is in memory, as on every server. */
export async function* chatLines(
  parts: AsyncGenerator<BackupPart>,
  { file, ...options }: ArchiveOptions & { readonly file: string },
): AsyncGenerator<object> {
  const { archiveLines, ChatMachine } = await import('@grp/chat');
  const { SessionedStateMachine } = await import('@grp/raft');
  raftFactsOf(file, await firstPart(parts));
  const machine = new ChatMachine();
  await new SessionedStateMachine(machine).restore(contentOf(parts));
  yield* archiveLines(machine.view, options);
}

/** The result of an import. */
export type ImportedChat = ArchiveReader['counts'] & { readonly lineage: string };

/**
 * Creates a new chat with one server from exported lines.
 * @throws GrpError CHAT_ARCHIVE_INVALID, CHAT_ARCHIVE_INCOMPLETE, CHAT_ARCHIVE_NEWER, and as `restoreGroup`
 */
export async function importChat({ file, dataDir, name }: Omit<RestoreOptions, 'onProgress'>): Promise<ImportedChat> {
  const { archiveError, ArchiveReader } = await import('@grp/chat');
  const { SessionedStateMachine } = await import('@grp/raft');
  const reader = new ArchiveReader();
  const refused = (line: number, problem: string): Error =>
    archiveError('CHAT_ARCHIVE_INVALID', { context: { line, problem } });
  for await (const line of linesOf(file, refused)) reader.push(line);
  const { machine, index } = reader.finish();
  const content = new SessionedStateMachine(machine).snapshot();
  const lineage = await beginGroup({ dataDir, name, group: chatGroup, position: { index, term: 1 }, content });
  return { ...reader.counts, lineage };
}

async function* linesOf(file: string, refused: (line: number, problem: string) => Error): AsyncGenerator<string> {
  const decoder = new TextDecoder();
  let rest: Buffer = Buffer.alloc(0);
  let number = 1;
  const textOf = (line: Uint8Array): string => {
    if (!isUtf8(line)) throw refused(number, 'it is not valid UTF-8');
    number++;
    return decoder.decode(line);
  };
  for await (const bytes of chunksOf(file)) {
    rest = Buffer.concat([rest, bytes]);
    for (let end = rest.indexOf(10); end >= 0; end = rest.indexOf(10)) {
      yield textOf(rest.subarray(0, end));
      rest = rest.subarray(end + 1);
    }
    if (rest.length > lineBytesMax) throw refused(number, `it is longer than ${lineBytesMax} bytes`);
  }
  if (rest.length > 0) yield textOf(rest);
}
