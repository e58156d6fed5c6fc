import { Readable } from 'node:stream';
import {
  answerKvRequest,
  EtcdServer,
  Kv,
  kvError,
  KvMachine,
  kvRequestNames,
  KvService,
  watchLines,
  type EtcdCluster,
  type JsonObject,
  type KvConfig,
  type KvMember,
  type LeaseRoute,
  type ReplicatedLog,
} from '@grp/kv';
import {
  formatAddress,
  GrpError,
  tryParseAddress,
  type Address,
  type Clock,
  type Keyring,
  type Random,
  type Streams,
} from '@grp/core';
import { RaftClient } from '@grp/raft';
import { BackupEncoder } from '@grp/storage';
import type { FastifyInstance } from 'fastify';
import { changeJob, listJobs, listRuns, type JobStatus, type JobStore } from '@grp/jobs';
import type { Swim } from '@grp/swim';
import { sealStreams } from '@grp/transport-udp';
import type { Registry, Sample } from '../metrics.ts';
import type { GroupLevel } from '../raft/group-level.ts';
import type { HostedGroup } from '../raft/hosted-group.ts';
import { overloaded, replicatedLog } from '../raft/replicated-log.ts';
import { raftBackup } from '../raft/recovery.ts';
import type { ServerPlace } from '../raft/server-directory.ts';
import { nodeOfServer } from '../ports.ts';
import type { RoleContext, RunningRole } from '../role.ts';
import { asDocument } from '../api/route.ts';
import { goneSignal, patienceOf } from '../http/serve.ts';
import type { LeaseTarget } from './lease-route.ts';

/** The metrics of this server's copy of the store. */
function kvMetrics(service: KvService, machine: KvMachine, registry: Registry): void {
  registry.add(() => machine.state, {
    grp_kv_keys: ['Keys that exist.', ({ store }) => store.keyCount],
    grp_kv_bytes: ['Bytes of all keys and values, with their history.', ({ store }) => store.bytes],
    grp_kv_revision: ['The newest revision.', ({ store }) => store.revision],
    grp_kv_leases: ['Leases that live.', ({ leases }) => leases.size],
    grp_kv_watchers: ['Watches of clients of this server.', () => service.watcherCount],
  });
}

interface KvLogOptions {
  readonly group: HostedGroup;
  /** The streams of the raft port, encrypted if the cluster has a key. */
  readonly streams: Streams;
  readonly clock: Clock;
  readonly random: Random;
  readonly swim: Swim | undefined;
  readonly level: GroupLevel;
}

/** Time for one attempt. The store then repeats the command itself. */
const attemptMs = 2_000;

/** The log of the store. It accepts commands on every server; followers send them to the leader. */
class KvLog implements ReplicatedLog {
  readonly #options: KvLogOptions;
  readonly #own: ReturnType<typeof replicatedLog>;
  /**
   * Whether this server led at the last event. Asking the group each time would take longer than the rest of a
   * proposal.
   */
  #leads = false;
  #forwarding: { readonly client: RaftClient; readonly group: string; readonly servers: string } | undefined;

  constructor(options: KvLogOptions) {
    const { group, clock } = options;
    this.#options = options;
    this.#own = replicatedLog(group, { clock, leader: () => group.leaderClientAddress() });
    group.onEvent = (event) => {
      if (event.type === 'role') this.#leads = event.role === 'leader';
    };
  }

  get leading(): boolean {
    return this.#own.leading;
  }

  get serving(): boolean {
    return this.#own.serving;
  }

  leaderTerm(): number | undefined {
    if (!this.serving) return undefined;
    const { leader, term } = this.#options.group.raft.status();
    return leader === undefined ? undefined : term;
  }

  notReady(): string | undefined {
    return this.#options.group.notReady()?.reason;
  }

  async raiseLevel(level: number): Promise<string | undefined> {
    return (await this.#options.level.raise(level))?.problem;
  }

  members(): readonly KvMember[] {
    return membersOf(this.#options);
  }

  async propose(command: Uint8Array, options: Parameters<ReplicatedLog['propose']>[1]): Promise<Uint8Array> {
    const client = this.#leads ? undefined : this.#client();
    if (client === undefined) return this.#own.propose(command, options);
    try {
      // The store's requests have their own ids, so they need no session.
      const timeoutMs = Math.min(options.timeoutMs ?? attemptMs, attemptMs);
      return await client.propose(command, { session: 'none', timeoutMs });
    } catch (cause) {
      throw cause instanceof GrpError && cause.code === 'RAFT_OVERLOADED' ? overloaded(cause) : cause;
    }
  }

  readBarrier(options: { readonly signal?: AbortSignal }): Promise<void> {
    return this.#own.readBarrier(options);
  }

  close(): void {
    this.#forwarding?.client.close();
    this.#forwarding = undefined;
  }

  /** Undefined: this server does not know the others yet. */
  #client(): RaftClient | undefined {
    const { group, streams, clock, random } = this.#options;
    const places = group.servers().filter(({ id }) => id !== group.nodeName);
    if (places.length === 0) return undefined;
    const servers = places.map(({ peer }) => peer as Address);
    const key = servers.toSorted().join(' ');
    const known = this.#forwarding;
    if (known?.group === group.wireName && known.servers === key) return known.client;
    // Unanswered commands of the old client end as unknown and are sent again.
    known?.client.close();
    const client = new RaftClient({ streams, clock, random }, { servers, group: group.wireName });
    this.#forwarding = { client, group: group.wireName, servers: key };
    return client;
  }
}

/** Without swim, a server is asked at least this often. */
const answerMs = 10_000;

/** All servers of the store. Swim notices who is gone; without it, the last answer tells. */
function membersOf({ group, swim, clock }: Pick<KvLogOptions, 'group' | 'swim' | 'clock'>): readonly KvMember[] {
  return group.servers().map(({ id, peer, http, leader, answeredAt }) => {
    const name = nodeOfServer(id);
    const member = swim?.members().find((one) => one.name === name);
    const hasAnswered = answeredAt !== null && clock.wallMs() - Date.parse(answeredAt) < answerMs;
    const isThere = swim === undefined ? hasAnswered : member?.status === 'alive' || member?.status === 'suspect';
    const alive = id === group.nodeName || isThere;
    return { name, address: member?.address ?? peer, http: http ?? undefined, alive, leader };
  });
}

/** `etcdctl` accepts a snapshot only if its size is a multiple of this plus 32 bytes for a SHA-256. */
const sectorBytes = 512;
const digestBytes = 32;

/** A backup as `grp raft backup` writes it, of a size that `etcdctl snapshot save` accepts. `grp raft restore` reads it. */
async function* etcdSnapshot(group: HostedGroup, timeoutMs: number): AsyncGenerator<Uint8Array> {
  yield* raftBackup(group, await group.openBackup(timeoutMs), padded);
}

/** A part that only fills the size, and the end. */
function* padded(encoder: BackupEncoder, size: number): Generator<Uint8Array, void, void> {
  const measure = new BackupEncoder();
  const least = size + measure.facts({ padding: '' }).length + measure.end().length;
  const missing = (((digestBytes - least) % sectorBytes) + sectorBytes) % sectorBytes;
  yield encoder.facts({ padding: ' '.repeat(missing) });
  yield encoder.end();
}

interface EtcdServerParts {
  readonly group: HostedGroup;
  readonly service: KvService;
}

const snapshotTimeoutMs = 600_000;

/**
 * The server for etcd's clients. It serves the same store as the HTTP API, so it listens on the same host and needs the
 * same token.
 */
function etcdServer(context: RoleContext, { group, service }: EtcdServerParts): EtcdServer {
  const { options, clock, logger } = context;
  return new EtcdServer({
    bind: formatAddress(options.http.host, options.portOf('kv')),
    service,
    cluster: etcdCluster(group),
    clock,
    logger,
    tls: options.tls,
    token: context.token,
  });
}

function etcdCluster(group: HostedGroup): EtcdCluster {
  return {
    get name() {
      return group.wireName;
    },
    status() {
      if (!group.serving) return undefined;
      const { id, term, leader, lastIndex, appliedIndex, configuration } = group.raft.status();
      return { id, term, leader, lastIndex, appliedIndex, isLearner: !configuration.voters.includes(id) };
    },
    members: () =>
      group.servers().map(({ id, peer, voter, leader, ...place }) => {
        return { id, name: nodeOfServer(id), peer, client: etcdAddress(place), isLearner: !voter, isLeader: leader };
      }),
    transferLeadership: (id) => group.raft.transfer(id),
    async compactLog() {
      await group.takeSnapshot(snapshotTimeoutMs);
    },
    backup: () => etcdSnapshot(group, snapshotTimeoutMs),
  };
}

/**
 * The address for etcd's clients: the host of the HTTP API and the port of the role. It has no scheme, because some
 * versions of `etcdctl` send the scheme as part of the host name, which HTTP/2 in Node.js refuses.
 */
function etcdAddress({ client, http }: Pick<ServerPlace, 'client' | 'http'>): string | undefined {
  const host = tryParseAddress(http ?? '')?.host;
  const port = tryParseAddress(client ?? '')?.port;
  return host === undefined || port === undefined ? undefined : formatAddress(host, port);
}

interface KvRouteOptions {
  readonly service: KvService;
  readonly log: KvLog;
  readonly machine: KvMachine;
  readonly group: HostedGroup;
  readonly clock: Clock;
}

/** The share of the client's timeout after which the store gives up. `patienceOf` ends the request a little later. */
const share = 0.8;
const timeoutMsMax = 60_000;
/** Enough for keys and values in base64. */
const bodyLimit = 2_000_000;

/** `/v1/kv/…`: every server accepts all requests. */
function kvRoutes(app: FastifyInstance, { service, log, machine, group, clock }: KvRouteOptions): void {
  for (const name of kvRequestNames) {
    app.post<{ Body: JsonObject | null }>(`/v1/kv/${name}`, { bodyLimit }, async (request, reply) => {
      const { signal, ranOut, ms } = patienceOf(request, reply, clock);
      const options = { signal, timeoutMs: Math.min(ms * share, timeoutMsMax) };
      try {
        return asDocument(`kv.${name}`, await answerKvRequest(service, { name, body: request.body ?? {} }, options));
      } catch (cause) {
        if (cause instanceof GrpError || !ranOut()) throw cause;
        const problem = group.notReady()?.reason ?? 'no majority of the servers answered in time';
        throw kvError('KV_UNAVAILABLE', { context: { problem }, cause });
      }
    });
  }
  app.post<{ Body: JsonObject | null }>('/v1/kv/watch', async ({ body }, reply) => {
    const hasLeader = (): boolean => group.serving && group.raft.status().leader !== undefined;
    const lines = watchLines(service, body ?? {}, { clock, signal: goneSignal(reply), hasLeader });
    const first = await lines.next(); // an invalid request can still get an error status
    return reply.type('application/x-ndjson').send(Readable.from(following(first, lines)));
  });
  app.get('/v1/kv/status', async () => {
    const { store, leases } = machine.state;
    const { revision, compactedRevision, keyCount: keys, bytes } = store;
    const members = log.members();
    const servers = group.servers().map((place, index) => {
      const { id, voter, leader, http } = place;
      const { name, address, alive } = members[index] as KvMember;
      return { id, name, address, alive, voter, leader, http, etcd: etcdAddress(place) ?? null };
    });
    const numbers = { revision, compactedRevision, keys, bytes, leases: leases.size, watchers: service.watcherCount };
    return asDocument('kv.status', { ...numbers, notReady: group.notReady()?.reason ?? null, servers });
  });
}

async function* following(first: IteratorResult<string, void>, rest: AsyncGenerator<string, void, void>) {
  if (first.done === true) return;
  yield first.value;
  yield* rest;
}

/** Reads this server's copy of the store, so a page or a scrape costs the others nothing. */
function copyOf(kv: Kv): Pick<JobStore, 'txn'> {
  return {
    async txn({ do: steps = [] }) {
      const keys = steps.flatMap((step) => ('get' in step ? [step.get] : []));
      const results = await Promise.all(keys.map(async (key) => ({ entries: await kv.list(key, { local: true }) })));
      return { succeeded: true, revision: 0, results };
    },
  };
}

/**
 * `/v1/jobs`: the jobs that programs and nodes run with this store. `/v1/jobs/NAME`: the last runs of one.
 * `/v1/jobs/NAME/run`, `/pause` and `/resume` change it for all hosts.
 */
function jobRoutes(app: FastifyInstance, kv: Kv, clock: Clock): void {
  for (const action of ['run', 'pause', 'resume'] as const)
    app.post<{ Params: { readonly name: string } }>(`/v1/jobs/:name/${action}`, async ({ params: { name } }, reply) => {
      await changeJob(kv, name, action, { now: clock.wallMs(), signal: goneSignal(reply) });
      return asDocument('job.change', { name, action });
    });
  app.get('/v1/jobs', async () => asDocument('job.ls', { jobs: await listJobs(copyOf(kv)) }));
  app.get<{ Params: { readonly name: string } }>('/v1/jobs/:name', async ({ params: { name } }) =>
    asDocument('job.runs', { name, runs: await listRuns(copyOf(kv), name) }),
  );
}

/** For an alarm when a job fails, or has not succeeded for too long. */
function jobMetrics(registry: Registry, kv: Kv): void {
  const each = (read: (job: JobStatus) => number | undefined) => (jobs: readonly JobStatus[]) =>
    jobs.flatMap((job): readonly Sample[] => {
      const value = read(job);
      return value === undefined ? [] : [[{ job: job.name }, value]];
    });
  const seconds = (at: number | undefined): number | undefined => (at === undefined ? undefined : at / 1_000);
  // The store may not be open yet.
  registry.add(() => listJobs(copyOf(kv)).catch(() => undefined), {
    grp_job_failing: [
      '1 if the last run of the job failed, its function hangs, or no host has its tags.',
      each(({ failingSince }) => (failingSince === undefined ? 0 : 1)),
    ],
    grp_job_overdue: [
      '1 if the next run of the job should have begun more than a minute ago.',
      each(({ isOverdue }) => Number(isOverdue === true)),
    ],
    grp_job_running: ['1 while the job runs.', each(({ isRunning }) => Number(isRunning))],
    grp_job_succeeded_timestamp_seconds: [
      'When the job last succeeded.',
      each(({ succeededAt }) => seconds(succeededAt)),
    ],
    grp_job_next_timestamp_seconds: ['When the job is due next.', each(({ next }) => seconds(next))],
  });
}

/** Undefined: the other servers have no majority without this one. */
function leaseTarget(group: HostedGroup, keyring: Keyring | undefined): LeaseTarget | undefined {
  const servers = group.servers();
  const others = servers.filter(({ id }) => nodeOfServer(id) !== group.nodeName);
  const voterCount = servers.filter(({ voter }) => voter).length;
  if (voterCount > 0 && others.filter(({ voter }) => voter).length <= voterCount / 2) return undefined;
  return { servers: others.map(({ peer }) => peer), group: group.wireName, keys: keyring?.keys() };
}

const kvGroup = 'kv';

/** The role, and the store on it for a program in this process. */
interface KvRole {
  readonly role: RunningRole;
  readonly service: KvService;
}

/** Connects the store's state machine with its raft group, and the store with the HTTP API. */
export async function buildKv(context: RoleContext, config: Partial<KvConfig> = {}): Promise<KvRole> {
  const { clock, random, logger, network, options } = context;
  const { keyring } = options;
  const host = context.raft();
  const machine = new KvMachine(config);
  const group = host.open(kvGroup, machine, { servesClients: true, clientRole: 'kv' });
  const streams =
    keyring === undefined ? network.streams : sealStreams({ streams: network.streams, keyring, clock, logger });
  const level = host.levelOf(kvGroup);
  const log = new KvLog({ group, level, streams, clock, random: random.fork('kv-log'), swim: context.swim });
  const leaseRoute = async (): Promise<LeaseRoute> => {
    const { route } = await import('./lease-route.ts');
    return { module: route.module, target: () => leaseTarget(group, keyring) };
  };
  const service = new KvService({
    machine,
    log,
    clockRevisions: options.given.kvClockRevisions,
    clock,
    random: random.fork('kv'),
    leaseRoute,
  });
  const etcd = etcdServer(context, { group, service });
  const { port } = await etcd.start();
  const kv = new Kv(service, { clock });
  const role: RunningRole = {
    kv,
    port,
    start: () => group.start(),
    async stop(how) {
      if (how.leave) await group.handOver().catch(() => {});
      service.close();
      await etcd.close();
      log.close();
      await group.stop(how);
    },
    reload: (tls) => etcd.setTls(tls),
    started: () => group.hasStarted,
    ready: () => group.notReady() === undefined,
    notReady: () => group.notReady(),
    routes(app) {
      host.routes(app);
      kvRoutes(app, { service, log, machine, group, clock });
      jobRoutes(app, kv, clock);
    },
    metrics(registry) {
      host.metrics(registry);
      kvMetrics(service, machine, registry);
      jobMetrics(registry, kv);
    },
  };
  return { role, service };
}
