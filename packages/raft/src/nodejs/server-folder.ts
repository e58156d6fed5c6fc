// To which server and which group the folder of `openRaft` belongs.
import { causeText, GrpError, parseRecord, systemRandom, type Clock, type Disk, type Logger } from '@grp/core';
import { within } from '@grp/core/edge';
import { crc32 } from '@grp/core/wire';
import { newestLevel } from '@grp/storage';
import { levelMark } from '@grp/storage/node';
import type { Budget } from '../managed/budget.ts';
import { raftError } from '../errors.ts';
import {
  isGroupMemory,
  isPeerFacts,
  isPeerQuestion,
  type GroupMemory,
  type PeerAnswer,
} from '../managed/group/facts.ts';
import { GroupKeeper } from '../managed/group/manager.ts';
import { hasValidLevels, type LevelFacts, type LevelQuestion } from '../managed/level/rules.ts';
import type { RaftNetwork } from '../network/network.ts';
import type { Raft, RaftOptions } from '../server/node.ts';
import { Overseer, type OverseenState } from '../managed/consistency.ts';

type Folder = Disk & { readonly folder: string };

const ownerFile = 'server.json';
const groupFile = 'group.json';
const answerTimeoutMs = 1_000;

interface Owner {
  readonly id: string;
  readonly group: string;
  /** The first voters; empty: this server was added later. Absent until that is decided, and in folders of older releases. */
  readonly voters?: readonly string[];
}

const encode = (value: object): Uint8Array => new TextEncoder().encode(JSON.stringify(value));

function checksumOf(value: object): number {
  const bytes = encode(value);
  return crc32(bytes, 0, bytes.length);
}

/** Undefined: the file is damaged. Older releases write no checksum. */
function decode(bytes: Uint8Array): Record<string, unknown> | undefined {
  const record = parseRecord(bytes);
  if (record === undefined) return undefined;
  const { checksum, ...value } = record;
  return checksum === undefined || checksum === checksumOf(value) ? value : undefined;
}

/** @param isComplete false: an older release may add to it, and would keep the checksum */
async function writeJson(disk: Disk, file: string, value: object, isComplete = true): Promise<void> {
  const draft = `${file}.new`;
  const bytes = encode(isComplete ? { ...value, checksum: checksumOf(value) } : value);
  await disk.write(draft, 0, bytes);
  await disk.truncate(draft, bytes.length);
  await disk.sync(draft);
  await disk.rename(draft, file);
  await disk.syncDirectory('');
}

async function readFile(disk: Disk, file: string): Promise<Uint8Array | undefined> {
  return (await disk.list('')).includes(file) ? disk.read(file, 0, await disk.size(file)) : undefined;
}

/**
 * Stores in a folder to which server its log belongs. A server with the log of another one could vote twice.
 * @throws GrpError RAFT_FOLDER_TAKEN, STORAGE_DAMAGED
 */
export async function claimFolder(disk: Folder, { id, group }: Owner): Promise<Owner> {
  const bytes = await readFile(disk, ownerFile);
  if (bytes === undefined) {
    await writeJson(disk, ownerFile, { id, group }, false);
    return { id, group };
  }
  const owner = decode(bytes) as Owner | undefined;
  if (owner === undefined) {
    const message = `The file ${disk.folder}/${ownerFile} is damaged.`;
    const hint = `If this is the folder of the server ${id}, delete the file. The server then writes it again.`;
    throw new GrpError({ code: 'STORAGE_DAMAGED', kind: 'failure', message, hint });
  }
  if (owner.id === id && owner.group === group) return owner;
  const context = { folder: disk.folder, owner: owner.id, ownerGroup: owner.group, id };
  throw raftError('RAFT_FOLDER_TAKEN', { context });
}

/** A damaged file counts as none, because the other servers have the same data. */
async function readGroupMemory(disk: Disk): Promise<GroupMemory> {
  const memory = decode((await readFile(disk, groupFile)) ?? new Uint8Array(0));
  return isGroupMemory(memory) ? memory : {};
}

interface Beginning {
  readonly disk: Disk;
  readonly owner: Owner;
  readonly servers: Readonly<Record<string, string>>;
  /** Whether the log has never been used. */
  readonly isNew: boolean;
  readonly clock: Clock;
  readonly signal: AbortSignal | undefined;
}

/** Tells the keeper who this server is, and returns its first voters: none if it is new and the group exists. */
export async function identify(keeper: GroupKeeper, beginning: Beginning): Promise<Pick<RaftOptions, 'bootstrap'>> {
  const { disk, owner, servers, isNew, clock, signal } = beginning;
  const names = Object.keys(servers);
  const mayBeFirst = (): Promise<boolean> => untilAborted(signal, clock, () => keeper.mayBeFirstVoter(names.length));
  const voters = owner.voters ?? (!isNew || (await mayBeFirst()) ? names : []);
  await keeper.identify({ id: owner.id }, 'stored', await readGroupMemory(disk));
  if (owner.voters === undefined) await writeJson(disk, ownerFile, { ...owner, voters });
  const addresses = Object.fromEntries(Object.entries(servers).filter(([name]) => voters.includes(name)));
  return voters.length === 0 ? {} : { bootstrap: { voters, addresses } };
}

/** Waits for `work`, or rejects with the reason of the signal. */
export function untilAborted<Value>(
  signal: AbortSignal | undefined,
  clock: Clock,
  work: () => Promise<Value>,
): Promise<Value> {
  return within({ signal }, { clock, timedOut: () => new Error('there is no time limit') }, work);
}

/** The error for requests to a server that gives way to another group; undefined: it does not. */
export function otherGroupError(keeper: GroupKeeper, { folder }: Folder, group: string): GrpError | undefined {
  const other = keeper.groupId.mayServe() ? undefined : keeper.rival()?.node;
  return other === undefined ? undefined : raftError('RAFT_OTHER_GROUP', { context: { folder, group, other } });
}

interface KeeperParts {
  readonly id: string;
  readonly group: string;
  readonly servers: Readonly<Record<string, string>>;
  readonly disk: Folder;
  readonly network: RaftNetwork;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly raft: () => Raft | undefined;
  readonly overseer: Overseer;
  readonly budget: Budget | undefined;
  readonly onFault: (error: GrpError) => void;
}

/** The overseer of the server's group. */
export function openOverseer(
  {
    id,
    group,
    disk,
    clock,
    logger,
    raft,
  }: Omit<KeeperParts, 'servers' | 'network' | 'onFault' | 'overseer' | 'budget'>,
  { onError, ...state }: OverseenState & Pick<RaftOptions, 'onError'>,
  network: () => RaftNetwork,
): Overseer {
  return new Overseer(
    {
      group: () => ({
        name: group,
        wireName: group,
        get raft() {
          const opened = raft();
          if (opened === undefined) throw raftError('RAFT_NOT_STARTED', { context: { id } });
          return opened;
        },
      }),
      isEmbedded: true,
      onError,
      mark: levelMark(disk.folder),
      async ask(peer, { ask: _ask, group: _group, ...question }, timeoutMs) {
        const address = network().addressOf(group, peer);
        return address === undefined ? undefined : ask(network(), address, { group, question }, timeoutMs);
      },
      clock,
      logger,
    },
    state,
  );
}

async function ask(
  network: RaftNetwork,
  to: string,
  request: object,
  timeoutMs: number,
): Promise<PeerAnswer & LevelFacts> {
  const answer = parseRecord(await network.requests.ask(to, encode(request), timeoutMs));
  if (answer === undefined || !hasValidLevels(answer) || !isPeerFacts(answer))
    throw new Error('the answer is not understood');
  return answer as unknown as PeerAnswer;
}

/** A keeper that only keeps groups apart. The program changes the servers itself. */
export function openKeeper({
  id,
  group,
  servers,
  disk,
  network,
  clock,
  logger,
  raft,
  overseer,
  budget,
  onFault,
}: KeeperParts): GroupKeeper {
  const contacts = Object.entries(servers).flatMap(([name, address]) => (name === id ? [] : address));
  let members: readonly string[] = [];
  const told = new Set<string>();
  let isCopy = false;
  const keeper: GroupKeeper = new GroupKeeper(
    {
      clock,
      random: systemRandom(),
      logger,
      raft,
      surroundings: () => ({ contacts, members, announced: [] }),
      ask(to, { from, ...rest }) {
        const question = { ...rest, from: from && { ...from, ...budget?.facts } };
        return ask(network, to, { group, question }, answerTimeoutMs);
      },
      save: (memory) => writeJson(disk, groupFile, memory),
      learn: () => {}, // the servers tell each other their addresses when they connect
      startOver: () => {}, // only servers whose origin is `founded` do
      onLook() {
        budget?.look(keeper);
        if (!isCopy && keeper.conflict()?.cause === 'copy') {
          isCopy = true;
          onFault(raftError('RAFT_FOLDER_COPIED', { context: { id, group, folder: disk.folder } }));
        }
        members = keeper.servers().flatMap((server) => (server === id ? [] : (network.addressOf(group, server) ?? [])));
        for (const { node } of keeper.strangers().filter((one) => !told.has(one.node))) {
          told.add(node);
          const refusal = otherGroupError(keeper, disk, group);
          const hint = refusal?.hint ?? `${node} has another group than the folder ${disk.folder}, so it is refused.`;
          logger.log('warn', 'raft.other-group', { group, server: node, hint });
        }
      },
      onFatal: (cause) => onFault(raftError('RAFT_STOPPED', { context: { id, reason: causeText(cause) }, cause })),
    },
    { group, name: id, address: servers[id] ?? '', label: '', hasSeeds: false, voters: undefined },
  );
  network.requests.answer = (bytes) => {
    const { group: asked, question } = parseRecord(bytes) ?? {};
    if (asked !== group || !isPeerQuestion(question) || !hasValidLevels({ ...question }))
      throw new Error('that is no question for this server');
    // Without an id, the peer asks again. It sends no entries until the folder has its mark.
    const facts = overseer.answer(question as LevelQuestion) ?? { id: null, formatLevel: newestLevel };
    return encode({ ...keeper.answer(question), ...budget?.facts, ...facts });
  };
  return keeper;
}
