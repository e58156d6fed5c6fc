import { networkInterfaces } from 'node:os';
import {
  causeText,
  formatAddress,
  fraction,
  GrpError,
  parseAddress,
  sleep,
  type Address,
  type Cancel,
  type HostPort,
} from '@grp/core';
import { anySignal } from '@grp/core/compat';
import {
  createGroup,
  createHeartbeatDetector,
  describeMessage,
  type Group,
  type GroupHandle,
  type GroupStatus,
  type HeartbeatDetector,
  type Links,
  type StateTransfer,
} from '@grp/gms';
import { Worker } from '@grp/gms/protocol';
import { createLinks, sealTransport } from '@grp/link';
import { sealStreams } from '@grp/transport-udp';
import type { FastifyInstance } from 'fastify';
import { settlesWithin } from '../waiting.ts';
import type { RoleStop } from '../ports.ts';
import { placesOf } from '../swim/swim-requests.ts';
import { EventHub, streamEvents } from '../http/events.ts';
import { messageBody, tailLines, viewBody, type GmsRouteOptions, gmsApi } from './api.ts';
import { loadPeers, openPeersFile, type PeersFile } from '../peers-file.ts';
import type { RoleContext, RunningRole } from '../role.ts';
import { inQuery, serve } from '../http/serve.ts';
import type { Registry } from '../metrics.ts';
import { digestOf, type RecordedMessage, type Recorder } from '../record.ts';

const lookMs = 2_000;
/** Joining has practically no timeout, because nodes may wait for each other for days. */
const patienceMs = 2_000_000_000;

/**
 * Joins a node to its group. If there is none, a node without seeds, with `expect` or among its own seeds may create it;
 * the protocol of the group decides which one does. While the node runs, it passes possible addresses of members to the group, so that two groups with the
 * same name find each other.
 */
class GroupJoiner {
  readonly #context: RoleContext;
  readonly #group: GroupHandle;
  /** Returns possible addresses of members. Called every two seconds. */
  readonly #seeds: () => Promise<GroupSeeds>;
  readonly #abort = new AbortController();
  /** Ends the running attempt, so that the next one may create the group. */
  #again = new AbortController();
  isJoined = false;
  /** It was given seeds that do not include itself, and no `expect`. So another node must create the group. */
  isJoinOnly: boolean;

  constructor(context: RoleContext, group: GroupHandle, seeds: () => Promise<GroupSeeds>) {
    this.#context = context;
    this.#group = group;
    this.#seeds = seeds;
    this.isJoinOnly = context.options.seeds.length > 0 && context.options.given.expect === undefined;
  }

  /**
   * Resolves when the node is in the group, at the latest after `joinTimeoutMs`. Then it continues to join in the
   * background.
   */
  async start(): Promise<void> {
    const { clock, options, fail, logger } = this.#context;
    const { signal } = this.#abort;
    const joining = this.#join();
    joining.catch(fail);
    void this.#look();
    if (!(await settlesWithin(clock, joining, { ms: options.config.joinTimeoutMs, signal }).catch(() => true)))
      logger.log('info', 'gms.waiting', { why: this.#group.trouble ?? '' });
  }

  /** Stops joining and looking for members. Further calls do nothing. */
  stop(): void {
    this.#abort.abort();
  }

  async #join(): Promise<void> {
    const { clock, options } = this.#context;
    const { joinRetryMinMs, joinRetryMaxMs } = options.config;
    const random = this.#context.random.fork('gms-join');
    let pauseMs: number = joinRetryMinMs;
    for (let attempt = 1; !(await this.#attempt(attempt)); attempt++) {
      await sleep(clock, pauseMs * (0.5 + fraction(random) / 2), this.#abort.signal);
      pauseMs = Math.min(pauseMs * 2, joinRetryMaxMs);
    }
  }

  /** True: no further attempt is needed. @throws GrpError if another attempt cannot succeed */
  async #attempt(attempt: number): Promise<boolean> {
    const { options, logger, noteReady } = this.#context;
    const { expect = 1 } = options.given;
    const { signal } = this.#abort;
    if (signal.aborted) return true;
    try {
      const { addresses, nodes, isListed } = await this.#seeds();
      this.isJoinOnly &&= !isListed;
      this.#again = new AbortController();
      const view = await this.#group.join(addresses, {
        expect,
        nodes,
        joinOnly: this.isJoinOnly,
        timeoutMs: patienceMs,
        signal: anySignal([signal, this.#again.signal]),
      });
      logger.log('info', 'gms.joined', { view: view.id, members: view.members.length, attempt });
      this.isJoined = true;
      noteReady();
      return true;
    } catch (cause) {
      if (signal.aborted) return true;
      if (this.#again.signal.aborted) return false;
      if (cause instanceof GrpError && (cause.kind === 'conflict' || cause.kind === 'usage')) throw cause;
      logger.log('warn', 'gms.join-failed', { attempt, message: causeText(cause) });
      return false;
    }
  }

  async #look(): Promise<void> {
    const { signal } = this.#abort;
    while (!signal.aborted) {
      await sleep(this.#context.clock, lookMs, signal);
      const found = await this.#seeds().catch(() => undefined); // the name service may fail for some time
      if (found === undefined || signal.aborted) continue;
      this.#group.learn(found.addresses);
      // A platform may add this node to the DNS name of the seeds only after its start.
      if (found.isListed && this.isJoinOnly && !this.#group.isGroupFound) this.#again.abort();
    }
  }
}

const gmsOffset = 1;
const defaultSeedPort = 7_946;

/** Peers from before the restart. A restarted node contacts them before it creates a group. */
interface RememberedPeers {
  /** Group ports of members of the group. */
  readonly members: readonly Address[];
  /** Base addresses of members of swim, which may be in the group. */
  readonly nodes: readonly Address[];
}

/** Possible addresses of members of the group. */
interface GroupSeeds {
  readonly addresses: readonly Address[];
  /** The number of nodes that may belong to the group according to the user's seeds, including this one. */
  readonly nodes: number;
  /** Whether this node is one of the user's seeds. */
  readonly isListed: boolean;
}

/**
 * Possible addresses of the group: members of swim with a group port, those that started first come first; the group
 * ports of seeds that swim does not know; and members from before the restart.
 */
async function groupSeeds(context: RoleContext, former: RememberedPeers, self: Address): Promise<GroupSeeds> {
  const { swim, options, parts } = context;
  const { seeds } = options;
  const bases = seeds.length === 0 ? [] : (await parts.resolveSeeds(seeds, { defaultPort: defaultSeedPort })).addresses;
  const members = swim?.members() ?? [];
  const known = new Set(members.map(({ address }) => address));
  const guessed = [...bases, ...former.nodes].filter((base) => !known.has(base)).map((base) => shifted(base));
  const isListed = bases.some(
    (base) => base === swim?.self.address || shifted(base) === self || isBound(base, options.base),
  );
  const addresses = [...placesOf(swim, 'gms').values(), ...guessed, ...former.members];
  const others = [...new Set(addresses)].filter((address) => address !== self);
  return { addresses: others, nodes: bases.length + (isListed ? 0 : 1), isListed };
}

/** Whether this node listens at an address that it does not advertise. Debian resolves a host's name to 127.0.1.1. */
function isBound(address: Address, bound: HostPort): boolean {
  const { host, port } = parseAddress(address);
  if (port !== bound.port) return false;
  if (bound.host !== '0.0.0.0' && bound.host !== '::') return host === bound.host;
  const own = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
  return host.startsWith('127.') || own.some((one) => one.address === host);
}

function shifted(address: Address): Address {
  const { host, port } = parseAddress(address);
  return formatAddress(host, port + gmsOffset);
}

const defaultGroup = 'default';
const rememberedMax = 64;

/**
 * Connects a group with its port, swim's failure detector, the seeds, the event stream, the metrics and the HTTP API.
 */
export async function buildGmsRole(context: RoleContext): Promise<RunningRole> {
  const { options, clock } = context;
  const { group: name = defaultGroup, delivery = 'agreed' } = options.given;
  const worker = new Worker();
  const member = createMember(context, worker);
  const { group } = member;
  const others = () => group.view?.members.filter(({ id }) => id !== group.self.id) ?? [];
  const remembered = await rememberedPeers(context);
  const peers = openPeersFile(context, peersFileOf(context), others);
  const joiner = new GroupJoiner(context, group, () => groupSeeds(context, remembered, group.self.address));
  const counts: GmsCounts = { deliveries: 0, deliveredBytes: 0, views: 0, yields: 0 };
  const tail = new EventHub(clock, options.config, tailLines);
  const cancels = followGroup(context, { group, worker, peers, counts, tail });
  return {
    start: () => joiner.start(),
    async stop(how) {
      joiner.stop();
      await peers?.close(); // before the leave, because the member list is empty afterwards
      await stopMember(context, group, how);
      for (const cancel of cancels) cancel();
      tail.close();
      await member.close();
    },
    gms: group,
    ready: () => joiner.isJoined && group.status === 'joined',
    notReady: () => (group.trouble === undefined ? undefined : { code: 'group', reason: group.trouble }),
    joined: () => member.hasHeardOthers(),
    lacksGroup: () => joiner.isJoinOnly && !joiner.isJoined && !group.isGroupFound,
    routes: (app) =>
      gmsRoutes(app, {
        facts: { group, worker, name, delivery },
        tail,
        tailClientsMax: options.config.eventClientsMax,
        multicastTimeoutMs: options.config.multicastTimeoutMs,
        crash: (afterSends) => group.crashAfterSends(afterSends, () => process.kill(process.pid, 'SIGKILL')),
      }),
    metrics: (registry) => gmsMetrics(group, counts, registry),
  };
}

interface Followed {
  readonly group: GroupHandle;
  readonly worker: Worker;
  readonly peers: PeersFile;
  readonly counts: GmsCounts;
  readonly tail: EventHub;
}

/** Passes the events of the group to the event stream, the metrics and the log. */
function followGroup(context: RoleContext, { group, worker, peers, counts, tail }: Followed): readonly Cancel[] {
  const { logger, publish } = context;
  return [
    group.on('message', (delivery) => {
      worker.deliver(delivery.payload);
      counts.deliveries++;
      counts.deliveredBytes += delivery.payload.length;
      const body = messageBody(delivery, { colour: worker.hex, founding: group.foundingId });
      publish(body);
      tail.publish(body);
    }),
    group.on('view', ({ view, joined, gone }) => {
      counts.views++;
      peers?.changed();
      publish(viewBody(view, joined, gone));
      context.noteReady();
    }),
    group.on('blocked', ({ reason }) => {
      if (reason === 'minority') logger.log('warn', 'gms.blocked', { reason, why: group.trouble ?? '' });
      publish({ noun: 'gms', type: 'blocked', reason });
    }),
    group.on('unblocked', ({ view }) => {
      publish({ noun: 'gms', type: 'unblocked', view: view.id });
      context.noteReady();
    }),
    group.on('excluded', ({ view }) => {
      logger.log('warn', 'gms.excluded', { view });
      publish({ noun: 'gms', type: 'excluded', view });
    }),
    group.on('yielded', ({ view, to }) => {
      counts.yields++;
      publish({ noun: 'gms', type: 'yielded', view, to });
    }),
  ];
}

/** Nodes of commit ea23c49 stored only the members of swim. */
async function rememberedPeers(context: RoleContext): Promise<RememberedPeers> {
  const addressesIn = async (file: string): Promise<readonly Address[]> =>
    (await loadPeers(context, file)).map(({ address }) => address).slice(0, rememberedMax);
  const members = await addressesIn(peersFileOf(context));
  const isUnknown = members.length === 0 && context.swim !== undefined;
  return { members, nodes: isUnknown ? await addressesIn('peers.json') : [] };
}

/** The file with the members of the group for the next start. */
function peersFileOf({ options }: RoleContext): string {
  return `gms-peers-${encodeURIComponent(options.given.group ?? defaultGroup).slice(0, 100)}.json`;
}

function createMember(context: RoleContext, worker: Worker) {
  const { name, id, options, clock, random, logger, recorder } = context;
  const defer = (callback: () => void): void => void setImmediate(callback);
  const own = createLinks({ ...carriersOf(context), clock, random: random.fork('gms-links'), logger, defer });
  const judge = detectorOf(context, own);
  const { detector } = judge;
  const links = recorder === undefined ? judge.links : tapLinks(judge.links, recorder);
  const group = createGroup(
    { links, detector, clock, random: random.fork('gms'), logger, defer },
    {
      name,
      id,
      group: options.given.group ?? defaultGroup,
      delivery: options.given.delivery ?? 'agreed',
      quorum: options.given.quorum,
      state: workerState(worker),
      hasUniqueNames: true,
    },
  );
  return {
    group,
    hasHeardOthers: (): boolean => own.stats().peers.some(({ messagesDelivered }) => messagesDelivered > 0),
    async close(): Promise<void> {
      await group.close();
      judge.stop();
      await own.close();
    },
  };
}

/** The role's datagrams and streams, encrypted if the node has a key. */
function carriersOf({ network, options, clock, logger }: RoleContext) {
  const { transport, streams } = network;
  const { keyring } = options;
  if (keyring === undefined) return { transport, streams };
  const onUnopened = (from: string): void => logger.log('debug', 'gms.unopened', { from });
  const sealed = sealTransport({ transport, keyring, onUnopened });
  return { transport: sealed, streams: sealStreams({ streams, keyring, clock, logger }) };
}

/** Uses swim as failure detector if the node has it; otherwise, heartbeats over the group's own links. */
function detectorOf({ swim, id, clock }: RoleContext, links: Links) {
  if (swim !== undefined) return { detector: swim, links, stop: () => {} };
  const detector: HeartbeatDetector = createHeartbeatDetector({ links, id, clock });
  return { detector, links: detector.links, stop: () => detector.close() };
}

function workerState(worker: Worker): StateTransfer {
  return {
    capture: () => [worker.capture()],
    async restore(chunks) {
      const parts: Uint8Array[] = [];
      for await (const chunk of chunks) parts.push(chunk);
      if (!worker.restore(Buffer.concat(parts))) throw new Error('this is no state of a worker');
    },
  };
}

/** Leaves the group. If this takes too long or is cancelled, stops like a crash. */
async function stopMember({ clock, logger }: RoleContext, group: GroupHandle, how: RoleStop): Promise<void> {
  const { leave, timeoutMs, signal } = how;
  if (!leave || group.status !== 'joined') return;
  try {
    const left = await settlesWithin(clock, group.leave({ timeoutMs, signal }), { ms: timeoutMs, signal });
    if (!left) logger.log('warn', 'gms.leave-cut-short', { timeoutMs });
  } catch (cause) {
    logger.log('warn', 'gms.leave-failed', { message: causeText(cause) });
  }
}

/** `/v1/gms/…`. `tail` returns delivered messages as lines. They are also in `/v1/events`. */
export function gmsRoutes(app: FastifyInstance, options: GmsRouteOptions): void {
  const { tail, tailClientsMax: max } = options;
  serve(app, gmsApi, options);
  app.get('/v1/gms/tail', { ...inQuery({}), exposeHeadRoute: false }, async (_request, reply) => {
    streamEvents(reply, { subscribe: (sink) => tail.subscribe(sink, undefined), max, format: tail.format });
  });
}

/** What has happened here since the start. */
interface GmsCounts {
  deliveries: number;
  deliveredBytes: number;
  views: number;
  yields: number;
}

const statuses: readonly GroupStatus[] = ['joining', 'joined', 'blocked', 'excluded', 'left', 'closed'];

/** The metrics of one member of a group. */
function gmsMetrics(group: Group, counts: GmsCounts, registry: Registry): void {
  registry.add(() => group, {
    grp_gms_view: ['Id of the view in force here; 0 before the first.', ({ view }) => view?.id ?? 0],
    grp_gms_members: ['Members of the view in force here.', ({ view }) => view?.members.length ?? 0],
    grp_gms_leader: ['1 where this node leads the group.', (own) => Number(own.view?.members[0]?.id === own.self.id)],
    grp_gms_status: [
      '1 for the status this member has, 0 for the others.',
      (own) => statuses.map((status) => [{ status }, own.status === status ? 1 : 0]),
    ],
    grp_gms_sequence: ['Number of the last message delivered here.', ({ delivered }) => delivered.sequence],
  });
  registry.add(() => counts, {
    grp_gms_views_total: ['Views installed here since the start.', ({ views }) => views],
    grp_gms_yields_total: [
      'Times that the group of this node gave way to another one of the same name.',
      ({ yields }) => yields,
    ],
    grp_gms_deliveries_total: ['Messages delivered here since the start.', ({ deliveries }) => deliveries],
    grp_gms_delivered_bytes_total: ['Payload bytes delivered here since the start.', (own) => own.deliveredBytes],
  });
}

/** Records the messages between members of a group, as the links deliver them, so without retransmissions. */
function tapLinks(links: Links, recorder: Recorder): Links {
  const described = (message: Uint8Array): RecordedMessage => {
    const { kind, label } = describeMessage(message) ?? { kind: 'other', label: 'other' };
    return { kind, label, key: digestOf(message) };
  };
  return {
    self: links.self,
    maxPayloadBytes: links.maxPayloadBytes,
    frameBytes: links.frameBytes,
    delivery: links.delivery,
    send(to: Address, message: Uint8Array) {
      const isTaken = links.send(to, message);
      if (isTaken) recorder.departure('gms', to, described(message));
      return isTaken;
    },
    flush: () => links.flush?.(),
    onReceive: (listener) =>
      links.onReceive((from, message) => {
        recorder.arrival('gms', from, described(message));
        listener(from, message);
      }),
    onReset: (listener) => links.onReset(listener),
    onWritable: (listener) => links.onWritable(listener),
    onTrouble: (listener) => links.onTrouble(listener),
    forget: (peer) => links.forget(peer),
    close: () => links.close(),
  };
}
