import { Readable } from 'node:stream';
import { invariant, type Address } from '@grp/core';
import type { MemorySize, SizedState } from '@grp/core/edge';
import { judgeGroup } from '@grp/core/judgement';
import type { Message, RaftNetwork, RaftStatus, StateMachine } from '@grp/raft';
import { Budget, budgetOf, JoiningNetwork, Overseer, type GroupLevel, type OverseenState } from '@grp/raft/protocol';
import { newestLevel } from '@grp/storage';
import { levelMark, memoryLimits } from '@grp/storage/node';
import { text, whole, type Input } from '../api/fields.ts';
import { nodeError } from '../errors.ts';
import type { Router } from '../http/router.ts';
import { inQuery, serve } from '../http/serve.ts';
import { defaultPort } from '../membership.ts';
import type { Registry, Sample } from '../metrics.ts';
import type { RaftContext } from '../options.ts';
import { raftPort, type RoleStop } from '../ports.ts';
import { tapStateMachine, type RecordedMessage, type Recorder } from '../record.ts';
import { settlesWithin } from '../waiting.ts';
import { raftApi } from './api.ts';
import { raftBackup, recoveryError } from './backup.ts';
import { followContacts, type Contacts } from './contacts.ts';
import type { OpenOptions } from './group-server.ts';
import { HostedGroup } from './hosted-group.ts';
import { logFolder, raftStreams } from './identity.ts';
import { askNode, decodeQuestion, encodeAnswer } from './questions.ts';
import { changeHere, RaftRequests, transferHere } from './raft-requests.ts';
import { replicate, type ReplicatedMachine } from './replicate.ts';

type Join = RaftNetwork['join'];

/** How a role opens its group. With `sized`, the leader keeps the state within the memory of the smallest server. */
type GroupOptions = OpenOptions & OverseenState & { readonly sized?: SizedState | undefined };

/** The raft groups of one node, which share its port of raft, its HTTP API and its metrics. */
export class RaftHost {
  readonly #parts: RaftContext;
  readonly #network: RaftNetwork;
  readonly #groups = new Map<string, HostedGroup>();
  readonly #contacts: Contacts;
  /** The states of all groups share this memory. */
  readonly #budget: MemorySize;

  constructor(parts: RaftContext) {
    const { network, clock, logger, recorder, options } = parts;
    this.#parts = parts;
    this.#budget = budgetOf(memoryLimits, options.given.raft?.memoryBudgetBytes);
    const resolve = async (address: string): Promise<readonly Address[]> =>
      (await parts.parts.resolveSeeds([address], { defaultPort: defaultPort + raftPort.offset })).addresses;
    const { keyring, handshakes } = options;
    const sealing = {
      keyring,
      handshakes,
      folder: parts.dataDir?.folder,
      plaintext: options.given.raftPlaintext,
      clock,
      logger,
    };
    const ports = { ...raftStreams({ ...sealing, streams: network.streams }), clock, logger, resolve };
    this.#network = new JoiningNetwork(ports, (joining, join) => {
      const recorded = recorder === undefined ? join : recordedJoin(join, recorder);
      return this.#opened(joining.group.replace(/\+.*$/, '')).overseer.join(joining, recorded);
    });
    this.#network.requests.answer = (question) => this.#answer(question);
    this.#contacts = followContacts(parts);
  }

  get groups(): readonly HostedGroup[] {
    return [...this.#groups.values()];
  }

  /** The number of dropped messages and refused streams. */
  get droppedCount(): number {
    return this.#network.droppedCount;
  }

  /**
   * Prepares a group. Its `start` opens the log.
   * @throws GrpError NODE_DATA_DIR_NEEDED
   */
  open(group: string, stateMachine: StateMachine, options: GroupOptions = {}): HostedGroup {
    const { dataDir, recorder, clock, logger } = this.#parts;
    // A server without a disk would forget its votes.
    if (dataDir === undefined) throw nodeError('NODE_DATA_DIR_NEEDED', { context: { group } });
    const machine =
      recorder === undefined ? stateMachine : tapStateMachine(group, stateMachine, recorder, options.describe);
    const parts = { ...this.#parts, ...options, contacts: this.#contacts, dataDir };
    const overseer: Overseer = new Overseer(
      {
        group: () => hosted,
        onError: this.#parts.options.given.onError,
        mark: levelMark(logFolder(dataDir.folder, group)),
        ask: async (id, question, timeoutMs) => {
          const address = this.#network.addressOf(question.group, id);
          return address === undefined ? undefined : askNode(this.#network.requests, address, question, timeoutMs);
        },
        clock,
        logger,
      },
      options,
    );
    const isUnread = this.#parts.options.given.logger === undefined;
    const ports = { group, name: this.#parts.name, ownBytes: () => this.#bytesLeftFor(group), clock, logger, isUnread };
    const budget = options.sized && new Budget(ports, options.sized);
    const hosted = new HostedGroup({ ...parts, overseer, budget }, this.#network, group, overseer.watch(machine));
    this.#groups.set(group, hosted);
    return hosted;
  }

  /** Opens the group of a role whose state machine uses JSON. */
  replicate<State, Command, Answer>(role: string, machine: ReplicatedMachine<State, Command, Answer>) {
    return replicate(this.#parts, role, machine, (stateMachine, overseen) =>
      this.open(role, stateMachine, { servesClients: true, ...overseen }),
    );
  }

  /** The format level of a group that was opened. */
  levelOf(group: string): GroupLevel {
    return this.#opened(group).overseer.level;
  }

  #bytesLeftFor(name: string): MemorySize {
    let { heapBytes, memoryBytes } = this.#budget;
    for (const group of this.#groups.values()) {
      const used = group.name === name ? undefined : group.budget?.used;
      heapBytes -= used?.heapBytes ?? 0;
      memoryBytes -= used?.memoryBytes ?? 0;
    }
    return { heapBytes: Math.max(0, Math.floor(heapBytes)), memoryBytes: Math.max(0, Math.floor(memoryBytes)) };
  }

  #opened(name: string): HostedGroup {
    const group = this.#groups.get(name);
    invariant(group !== undefined, 'the group was opened');
    return group;
  }

  /** Before the node stops: waits until all its groups have taken its votes, or cannot take them. */
  async giveUpVotes({ timeoutMs, signal }: RoleStop): Promise<void> {
    const { clock, logger } = this.#parts;
    const leaving = Promise.all(this.groups.map(({ keeper }) => keeper.leave()));
    if (await settlesWithin(clock, leaving, { ms: timeoutMs, signal })) return;
    logger.log('warn', 'raft.votes-kept', {
      timeoutMs,
      hint: 'The group may still need this node: keep its data folder.',
    });
  }

  /** `/v1/raft/…`, for all groups. */
  routes(app: Router): void {
    const requests = new RaftRequests(() => this.groups);
    serve(app, raftApi, requests);
    backupRoute(app, (name) => requests.find(name));
  }

  metrics(registry: Registry): void {
    raftMetrics(this, registry);
  }

  /** Answers a question of another node. @throws Error if it is not a question; then there is no answer */
  async #answer(bytes: Uint8Array): Promise<Uint8Array> {
    const question = decodeQuestion(bytes);
    if (question === undefined) throw new Error('that is no question of this version');
    if (question.ask === 'forget')
      return encodeAnswer((await this.#parts.forget?.(question.group, question.node)) ?? {});
    // A node that looks for its group does not know its lineage yet. One that sends its facts compares lineages itself.
    const isForAny = question.ask === 'founding' || (question.ask === 'server' && question.from !== undefined);
    const group = isForAny ? this.#groups.get(question.group.replace(/\+.*$/, '')) : this.#find(question.group);
    if (question.ask === 'server') {
      const [name = ''] = question.group.split('+');
      // A server that sends its facts stores the verdict for good, so only the keeper, which compares them, gives it.
      const isSuperseded =
        question.from === undefined && this.#groups.get(name)?.formerServers.includes(question.id ?? '') === true;
      const nobody = { id: null, client: null, http: null, wantsIn: false, hasRemovedYou: false, isSuperseded };
      const own = { node: this.#parts.name, peer: this.#parts.network.self };
      const overseen = group?.overseer.answer(question);
      const facts = (overseen && group?.factsFor(question)) ?? { ...own, ...nobody };
      return encodeAnswer({ ...facts, formatLevel: newestLevel, ...overseen });
    }
    if (group === undefined) throw new Error('this node is not in that group');
    if (question.ask === 'change') return encodeAnswer(await changeHere(group, question));
    if (question.ask === 'transfer') return encodeAnswer(await transferHere(group, question.to));
    return encodeAnswer((await group.founding(question.question)) ?? { kind: 'none' });
  }

  /** Finds a group by its name with the lineage. A server without a log can join a group with any lineage. */
  #find(wireName: string): HostedGroup | undefined {
    const [name = ''] = wireName.split('+');
    const group = this.#groups.get(name);
    return group?.wireName === wireName || group?.isEmpty === true ? group : undefined;
  }
}

/** A state can have a gigabyte, which is first written to disk. */
const snapshotTimeoutMs = 600_000;
const flags = { group: text('', 64), timeoutMs: whole('', 1, 2_147_483_647) };

/**
 * `GET /v1/raft/backup`: the state of a group as one file. It contains everything that was acknowledged before the
 * request.
 */
function backupRoute(app: Router, find: (group: string | undefined) => HostedGroup): void {
  app.get<{ Querystring: Input<{}, typeof flags> }>('/v1/raft/backup', inQuery({ flags }), async ({ query }, reply) => {
    const group = find(query.group);
    if (group.hasContentElsewhere) throw recoveryError('BACKUP_WITHOUT_FILES', { context: { group: group.name } });
    const snapshot = await group.openBackup(query.timeoutMs ?? snapshotTimeoutMs);
    reply.header('content-type', 'application/octet-stream');
    return reply.send(Readable.from(raftBackup(group, snapshot), { objectMode: false }));
  });
}

const roles = ['follower', 'pre-candidate', 'candidate', 'leader'] as const;

/** The metrics of all raft groups of a node, by group. */
function raftMetrics(host: RaftHost, registry: Registry): void {
  const each = (read: (status: RaftStatus, group: HostedGroup) => number) => (groups: readonly HostedGroup[]) =>
    groups.map((group): Sample => [{ group: group.name }, read(group.raft.status(), group)]);
  registry.add(() => host.groups.filter(({ serving }) => serving), {
    grp_raft_term: ['The term this server is in.', each(({ term }) => term)],
    grp_raft_commit_index: ['Index of the last entry that is known to be committed.', each((own) => own.commitIndex)],
    grp_raft_applied_index: ['Index of the last entry that the state machine has.', each((own) => own.appliedIndex)],
    grp_raft_last_index: ['Index of the last entry in the log.', each(({ lastIndex }) => lastIndex)],
    grp_raft_durable_index: [
      'Index of the last entry that survives a power cut here.',
      each((own) => own.durableIndex),
    ],
    grp_raft_has_leader: ['1 where a leader is known.', each(({ leader }) => (leader === undefined ? 0 : 1))],
    grp_raft_format_level: [
      'Format level that a release must read to run here.',
      each((_, { name }) => host.levelOf(name).required),
    ],
    grp_raft_machine_version: [
      'Version of the state machine that is in force.',
      each((_, { overseer }) => overseer.versions.current),
    ],
    grp_raft_replicas_differ: [
      '1 if the servers of the group have different states or outcomes.',
      each((_, { overseer }) => Number(overseer.isStrict && overseer.check.difference !== undefined)),
    ],
    grp_raft_voters: ['Servers that vote.', each(({ configuration }) => configuration.voters.length)],
    grp_raft_failures_tolerated: [
      'How many more voters may fail before writes stop; negative: they have stopped.',
      each((_, { keeper }) => judgeGroup(keeper.reports()).tolerance),
    ],
    grp_raft_role: [
      '1 for the role this server has, 0 for the others.',
      (groups) =>
        groups.flatMap(({ name: group, raft }) =>
          roles.map((role): Sample => [{ group, role }, raft.status().role === role ? 1 : 0]),
        ),
    ],
    grp_raft_leader_changes_total: ['Leaders that this server has followed.', each((_, group) => group.leaderChanges)],
  });
  registry.add(() => host, {
    grp_raft_dropped_total: ['Messages and streams from peers that were of no use.', (own) => own.droppedCount],
  });
}

/** Joins a group and records each of its messages. */
function recordedJoin(join: Join, recorder: Recorder): Join {
  return (options) => {
    const { group } = options;
    const peers = join({
      ...options,
      receive: (from, message) => {
        recorder.arrival('raft', from, raftMessage(group, message));
        options.receive(from, message);
      },
    });
    return {
      ...peers,
      send: (to, message) => {
        recorder.departure('raft', to, raftMessage(group, message));
        peers.send(to, message);
      },
    };
  };
}

function raftMessage(group: string, message: Message): RecordedMessage {
  const { type } = message;
  const label = `${type.replace('append-request', 'append').replace('append-response', 'ack')} ${numbers(message)}`;
  const kind = type === 'append-request' && message.entries.length === 0 ? 'heartbeat' : type;
  return { kind, label, key: `${group} ${type} ${numbers(message)} ${'round' in message ? message.round : ''}` };
}

function numbers(message: Message): string {
  const term = `t${message.term}`;
  if (message.type === 'append-request')
    return `${term} ${message.previous.index}+${message.entries.length} c${message.commit}`;
  if (message.type === 'append-response')
    return `${term} ${message.mismatch === undefined ? message.match : `no, ${message.mismatch.previous}`}`;
  if (message.type === 'vote-request') return `${term}${message.isPreVote ? ' pre' : ''} last ${message.last.index}`;
  if (message.type === 'vote-response')
    return `${term}${message.isPreVote ? ' pre' : ''} ${message.isGranted ? 'yes' : 'no'}`;
  if (message.type === 'snapshot-request') return `${term} at ${message.offset}`;
  return term;
}
