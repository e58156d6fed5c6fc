import {
  causeText,
  defined,
  foundingPatienceMs,
  fraction,
  GrpError,
  sleep,
  type Address,
  type Clock,
  type Logger,
  type Random,
} from '@grp/core';
import type { Swim, SwimEvent } from '@grp/swim';
import type { NodeConfig } from '../config.ts';
import { swimApi } from './api.ts';
import { nodeError } from '../errors.ts';
import { livingMembers, swimEventBody, SwimRequests } from './swim-requests.ts';
import { serve } from '../http/serve.ts';
import { loadPeers, openPeersFile, type Peer } from '../peers-file.ts';
import { portsTag, type Unready, type RoleStop } from '../ports.ts';
import { tapDatagrams } from '../record.ts';
import type { RoleContext, RunningRole } from '../role.ts';
import { settlesWithin } from '../waiting.ts';
import { byLabel, type Registry, type Sample } from '../metrics.ts';

export interface JoinerOptions {
  readonly swim: Pick<Swim, 'join' | 'members'>;
  /** The user's seeds. The node is ready when one of them, or one of `remembered`, has answered. */
  readonly seeds: readonly string[];
  /** Addresses from before the restart. Without seeds, the node tries them in the background and is ready anyway. */
  readonly remembered: readonly string[];
  /**
   * Looks up the current addresses of the seeds. Without it, missing seeds are contacted only while there is no live
   * member.
   */
  readonly resolve?: (seeds: readonly string[]) => Promise<{ readonly addresses: readonly Address[] }>;
  /** The number of nodes with which the cluster starts (default 1). */
  readonly expect?: number | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly config: Pick<NodeConfig, 'joinTimeoutMs' | 'joinRetryMinMs' | 'joinRetryMaxMs'>;
  readonly onJoined: () => void;
  /** Called if another attempt cannot succeed: the name is taken, or a seed is invalid. */
  readonly onFatal: (error: GrpError) => void;
}

/** Pause between two checks for missing seeds. Two parts of a cluster must find each other within ten seconds. */
const lookMs = 5_000;
const looksMax = 8;

/**
 * Joins the cluster, and tries again with growing pauses until this succeeds. A node that is one of its own seeds may
 * be the first one of the cluster. So it is ready alone if no other seed answers within `foundingPatienceMs`.
 * Afterwards, it regularly contacts seeds that are not in the member list. Swim itself only contacts members that are
 * down, so it would not find seeds that left and returned, or that were never reachable.
 */
export class Joiner {
  readonly #options: JoinerOptions;
  readonly #abort = new AbortController();
  #started = false;
  #startedAt = 0;
  #joined = false;
  #isFirst = false;
  /** Seeds that have answered such a check. Their members may be in the list with another address. */
  readonly #reached = new Set<Address>();

  constructor(options: JoinerOptions) {
    this.#options = options;
  }

  /**
   * Whether a seed has answered. A node without seeds is ready after its start, and the first node of a cluster after
   * some time.
   */
  get ready(): boolean {
    return this.#joined || this.#isFirst || (this.#started && this.#options.seeds.length === 0);
  }

  /**
   * Resolves after the first attempt with the user's seeds, even if it failed. Further attempts follow automatically.
   */
  async start(): Promise<void> {
    if (this.#started || this.#abort.signal.aborted) return;
    this.#started = true;
    const { seeds, remembered, clock } = this.#options;
    this.#startedAt = clock.now();
    if (seeds.length === 0) this.#options.onJoined();
    if (seeds.length + remembered.length === 0) return;
    const first = this.#attempt(1);
    void first.then((again) => (again ? this.#retry() : undefined)).then(() => this.#watch());
    if (seeds.length > 0) await first;
  }

  /** The node has joined in another way. */
  noteJoined(): void {
    if (this.#joined) return;
    this.#joined = true;
    this.#options.onJoined();
  }

  /** Cancels the current attempt and all further ones. More calls do nothing. */
  stop(): void {
    this.#abort.abort();
  }

  async #retry(): Promise<void> {
    const { clock, random, config } = this.#options;
    let pauseMs: number = config.joinRetryMinMs;
    for (let attempt = 2; ; attempt++) {
      // Between 50 and 100 % of the pause, so that nodes that started together do not all try at the same time.
      await sleep(clock, pauseMs * (0.5 + fraction(random) / 2), this.#abort.signal);
      if (this.#abort.signal.aborted || this.#joined || this.#foundMeanwhile()) return;
      if (!(await this.#attempt(attempt))) return;
      await this.#noteFirst();
      pauseMs = Math.min(pauseMs * 2, this.#isFirst ? lookMs : config.joinRetryMaxMs);
    }
  }

  /** No other seed answers, and this node is one of the seeds, so it is the first one. */
  async #noteFirst(): Promise<void> {
    const { clock, seeds, swim, resolve, expect = 1, logger, onJoined } = this.#options;
    if (this.#isFirst || expect > 1 || clock.now() - this.#startedAt < foundingPatienceMs) return;
    const resolved = await resolve?.(seeds).catch(() => undefined);
    const self = swim.members()[0]?.address;
    if (this.#abort.signal.aborted || self === undefined || resolved?.addresses.includes(self) !== true) return;
    this.#isFirst = true;
    logger.log('info', 'node.first', { hint: 'no other seed answers; it is asked again' });
    onJoined();
  }

  /** Contacts the user's seeds that are not in the member list. Failures are not logged. */
  async #watch(): Promise<void> {
    const { swim, seeds, clock, config, logger, resolve } = this.#options;
    const { signal } = this.#abort;
    const pauseMs = resolve === undefined ? config.joinRetryMaxMs : Math.min(lookMs, config.joinRetryMaxMs);
    while (seeds.length > 0 && this.#joined) {
      await sleep(clock, pauseMs, signal);
      if (signal.aborted) return;
      const missing = await this.#missingSeeds();
      if (missing.length === 0) continue;
      const result = await swim.join(missing, { timeoutMs: config.joinTimeoutMs, signal }).catch(() => undefined);
      for (const address of result?.contacted ?? []) this.#reached.add(address);
      if (result !== undefined && result.contacted.length > 0)
        logger.log('info', 'node.rejoined', { through: result.contacted.join(',') });
    }
  }

  async #missingSeeds(): Promise<readonly string[]> {
    const { swim, seeds, resolve } = this.#options;
    const [self, ...others] = swim.members();
    const alive = others.filter(({ status }) => status === 'alive' || status === 'suspect');
    if (resolve === undefined) return alive.length > 0 ? [] : seeds;
    if (alive.length === 0) this.#reached.clear();
    const known = new Set([...[self, ...alive].map((member) => member?.address), ...this.#reached]);
    const resolved = await resolve(seeds).catch(() => undefined);
    return resolved?.addresses.filter((address) => !known.has(address)).slice(0, looksMax) ?? [];
  }

  /** A node without seeds stops looking for remembered addresses when there is another live member. */
  #foundMeanwhile(): boolean {
    const { seeds, swim } = this.#options;
    return seeds.length === 0 && swim.members().filter(({ status }) => status === 'alive').length > 1;
  }

  /** True: the attempt failed, and another one may succeed. */
  async #attempt(attempt: number): Promise<boolean> {
    const { swim, seeds, remembered, logger, config } = this.#options;
    const { signal } = this.#abort;
    try {
      const result = await swim.join([...seeds, ...remembered], { timeoutMs: config.joinTimeoutMs, signal });
      logger.log('info', 'node.joined', { through: result.contacted.join(','), attempt });
      this.noteJoined();
      return false;
    } catch (cause) {
      if (signal.aborted) return false;
      const kind = cause instanceof GrpError ? cause.kind : 'failure';
      if (cause instanceof GrpError && (kind === 'conflict' || (kind === 'usage' && seeds.length > 0))) {
        this.#options.onFatal(cause);
        return false;
      }
      logger.log(seeds.length > 0 ? 'warn' : 'info', 'node.join-failed', { attempt, message: causeText(cause) });
      return !(cause instanceof GrpError && cause.code === 'SWIM_STOPPED');
    }
  }
}

const defaultSeedPort = 7_946;
const rememberedMax = 16;
const peersFile = 'peers.json';

/** Connects swim with its port, the seeds, the data folder, the event stream, the metrics and the HTTP API. */
export async function buildSwimRole(context: RoleContext): Promise<RunningRole> {
  const { options, clock, random, logger, publish } = context;
  const swim = await createMember(context);
  const remembered = await rememberedSeeds(context, swim);
  const peers = openPeersFile(context, peersFile, () => livingPeers(swim));
  const joiner = new Joiner({
    swim,
    seeds: options.seeds,
    remembered,
    clock,
    random: random.fork('join'),
    logger,
    config: options.config,
    expect: options.given.expect,
    resolve: (seeds) => context.parts.resolveSeeds(seeds, { defaultPort: defaultSeedPort }),
    onJoined: context.noteReady,
    onFatal: context.fail,
  });
  const events: Record<string, number> = {};

  const cancel = swim.on((event) => {
    events[event.type] = (events[event.type] ?? 0) + 1;
    publish(swimEventBody(event));
    peers?.changed();
    const end = endOf(event);
    if (end !== undefined) context.fail(end);
  });

  return {
    swim,
    async start() {
      swim.start();
      await joiner.start();
    },
    async stop(how) {
      joiner.stop();
      await peers?.close(); // before the leave, because the member list is empty afterwards
      await stopMember(context, swim, how);
      cancel();
    },
    ready: () => joiner.ready && swim.health().unreachedAt === undefined,
    notReady: () => notReady(swim, joiner, options.seeds),
    joined: () => joiner.ready,
    noteJoined: () => (joiner.ready ? undefined : joiner.noteJoined()),
    routes: (app) =>
      serve(app, swimApi, new SwimRequests({ swim, config: options.config, onJoined: () => joiner.noteJoined() })),
    metrics: (registry) => swimMetrics(swim, events, registry),
  };
}

function notReady(swim: Swim, joiner: Joiner, seeds: readonly string[]): Unready | undefined {
  const { unreachedAt } = swim.health();
  if (unreachedAt !== undefined)
    return {
      code: 'unreached',
      reason: `no other member reaches this node at the address that it advertises, ${unreachedAt}: it is down in their lists`,
    };
  if (joiner.ready) return undefined;
  return seeds.length === 0
    ? { code: 'starting', reason: 'the membership has not started' }
    : { code: 'no-seed', reason: `no seed has answered yet (${seeds.join(', ')})` };
}

async function createMember(context: RoleContext): Promise<Swim> {
  const { name, options, network, ports, parts, clock, random, logger, recorder } = context;
  const { createSwim = (await import('@grp/swim')).createSwim } = parts;
  const { given, keyring } = options;
  const { label, preset, swim: config } = given;
  const { transport, streams, meter } = network;
  const tags = { ...given.tags, ...defined({ ports: portsTag(ports) }) };
  return createSwim(
    {
      transport: recorder === undefined ? transport : tapDatagrams(transport, recorder, keyring !== undefined),
      streams,
      meter,
      clock,
      random: random.fork('swim'),
      logger,
      keyring,
      resolve: (seeds) => parts.resolveSeeds(seeds, { defaultPort: defaultSeedPort }),
    },
    { name, tags, label, preset, config },
  );
}

/** Leaves the cluster. If this takes too long or is cancelled, stops like a crash. */
async function stopMember({ clock, logger }: RoleContext, swim: Swim, how: RoleStop): Promise<void> {
  const { leave, timeoutMs, signal } = how;
  if (leave) {
    try {
      const left = await settlesWithin(clock, swim.leave({ timeoutMs }), { ms: timeoutMs, signal });
      if (!left) logger.log('warn', 'node.leave-cut-short', { timeoutMs });
    } catch (cause) {
      // This also happens if the node was not started or has already stopped.
      logger.log('debug', 'node.leave-failed', { message: causeText(cause) });
    }
  }
  swim.stop();
}

function livingPeers(swim: Swim): readonly Peer[] {
  const { self } = swim;
  const others = livingMembers(swim).filter(({ name }) => name !== self.name);
  return others.map(({ name, address }) => ({ name, address }));
}

/** Stored addresses of other members, except this node and the seeds. */
async function rememberedSeeds(context: RoleContext, swim: Swim): Promise<string[]> {
  const known: ReadonlySet<string> = new Set([swim.self.address, ...context.options.seeds]);
  const addresses = (await loadPeers(context, peersFile)).map(({ address }) => address);
  return addresses.filter((address) => !known.has(address)).slice(0, rememberedMax);
}

/** The error if swim has stopped by itself: the name is taken, or there is a bug. */
function endOf(event: SwimEvent): GrpError | undefined {
  if (event.type === 'conflict')
    return nodeError('SWIM_NAME_TAKEN', { context: { name: event.name, address: event.address } });
  if (event.type !== 'fault' || event.code !== 'SWIM_BUG') return undefined;
  return nodeError('NODE_FAILED', { context: { problem: event.message.split('\n', 1)[0] ?? '' } });
}

const statuses = ['alive', 'suspect', 'down', 'left'] as const;

/**
 * The metrics of one member. The number of labels is limited, because they come from fixed lists and limited counters.
 * @param events the number of events so far, by type
 */
export function swimMetrics(swim: Swim, events: Readonly<Record<string, number>>, registry: Registry): void {
  const both = (received: number, sent: number, labels: Sample[0] = {}): readonly Sample[] => [
    [{ direction: 'in', ...labels }, received],
    [{ direction: 'out', ...labels }, sent],
  ];
  registry.add(() => swim, {
    grp_swim_members: [
      'Members known to this node, itself included, by status.',
      () => {
        const members = swim.members();
        return statuses.map((status) => [{ status }, members.filter((member) => member.status === status).length]);
      },
    ],
    grp_swim_events_total: [
      'Membership changes, user events, queries and faults seen, by type.',
      () => byLabel('type', events),
    ],
  });
  registry.add(() => swim.health(), {
    grp_swim_health_score: [
      'Local health (Lifeguard): 0 is good, 8 means that this node is overloaded or disconnected.',
      ({ score }) => score,
    ],
    grp_swim_broadcasts_queued: ['Pieces of news waiting to be passed on.', ({ broadcastsQueued }) => broadcastsQueued],
  });
  const since = 'since the start or the last reset.';
  registry.add(() => swim.bandwidth(), {
    grp_swim_datagram_bytes_total: [
      `Bytes of datagrams with IP and UDP headers, ${since}`,
      ({ total }) => both(total.bytesIn, total.bytesOut),
    ],
    grp_swim_datagrams_total: [`Datagrams, ${since}`, ({ total }) => both(total.packetsIn, total.packetsOut)],
    grp_swim_stream_bytes_total: [
      `Bytes on streams without TCP and IP headers, ${since}`,
      ({ streams }) => both(streams.bytesIn, streams.bytesOut),
    ],
    grp_swim_messages_total: [
      `Messages by type, on datagrams and streams, ${since}`,
      ({ messages }) => messages.flatMap(({ type, packetsIn, packetsOut }) => both(packetsIn, packetsOut, { type })),
    ],
    grp_swim_dropped_total: [
      'Datagrams, messages and streams refused or lost on purpose, by reason.',
      ({ dropped }) => byLabel('reason', dropped),
    ],
  });
}
