import { sleep, type Millis } from '@grp/core';
import { anySignal } from '@grp/core/compat';
import type { Registry, RoleContext, RoleStop, RunningRole } from '@grp/host';
import { nodeError } from '@grp/host/api';
import { encrypted, ownStoreOf, type OfflineState } from '@grp/host/internal';
import { AgreedLimits, lifecycleOf, LimitedState, type HostedGroup } from '@grp/host/raft';
import { Kv, kvConfig, KvMachine, KvService, skipLostRevisions, type LeaseRoute } from '@grp/kv';
import { etcdServer } from './etcd.ts';
import { jobMetrics, jobRoutes } from './jobs.ts';
import { KvLog } from './kv-log.ts';
import type { LeaseTarget } from './lease-route.ts';
import type { KvRoleOptions } from './options.ts';
import { kvRoutes } from './routes.ts';
import { checkedStore, storeCapacities } from './state.ts';

/** The metrics of this server's replica of the store. */
function kvMetrics(service: KvService, machine: KvMachine, registry: Registry): void {
  registry.add(() => machine.state, {
    grp_kv_keys: ['Keys that exist.', ({ store }) => store.keyCount],
    grp_kv_bytes: ['Bytes of all keys and values, with their history.', ({ store }) => store.bytes],
    grp_kv_revision: ['The newest revision.', ({ store }) => store.revision],
    grp_kv_leases: ['Leases that live.', ({ leases }) => leases.size],
    grp_kv_watchers: ['Watches of clients of this server.', () => service.watcherCount],
  });
}

/** Undefined: the other servers have no majority without this one. */
function leaseTarget(
  group: HostedGroup,
  { keyring, handshakes: { oldHandshake } }: RoleContext['options'],
): LeaseTarget | undefined {
  const servers = group.servers();
  // A fork has no address of a server whose replica has not started.
  const others = servers.filter(({ node, peer }) => node !== group.nodeName && peer !== '');
  const voterCount = servers.filter(({ voter }) => voter).length;
  if (voterCount > 0 && others.filter(({ voter }) => voter).length <= voterCount / 2) return undefined;
  return {
    servers: others.map(({ peer }) => peer),
    group: group.wireName,
    label: group.label,
    storeId: ownStoreOf(group.server).expected(),
    keys: keyring?.keys(),
    oldHandshake,
  };
}

async function loadLeaseRoute(group: HostedGroup, options: RoleContext['options']): Promise<LeaseRoute> {
  const { route } = await import('./lease-route.ts');
  return { module: route.module, target: () => leaseTarget(group, options) };
}

const kvGroup = 'kv';

/** Lets the first commands of a server wait until the log has its limits. The store repeats them meanwhile. */
class LimitedLog extends KvLog {
  readonly #limits: AgreedLimits;

  constructor(options: ConstructorParameters<typeof KvLog>[0], limits: AgreedLimits) {
    super(options);
    this.#limits = limits;
  }

  override propose(...request: Parameters<KvLog['propose']>): Promise<Uint8Array> {
    const reason = this.#limits.notReady()?.reason;
    if (reason === undefined) return super.propose(...request);
    return Promise.reject(nodeError('RAFT_STARTING', { context: { group: kvGroup, reason } }));
  }
}

/** A node that leaves gives the calls of its own program this time, but at most half of what it has left. */
const finishMs: Millis = 1_000;

/**
 * The store as the node's own program uses it. `leave` hands over the leadership and lets the begun calls finish. This
 * withdraws the waiters for locks, whose keys would block the next ones until their leases end.
 */
function createClient(
  { clock, report, host }: RoleContext,
  { service, group, log }: { readonly service: KvService; readonly group: HostedGroup; readonly log: KvLog },
) {
  let isLeaving = false;
  // If the node closes the store, `kv.closed` resolves only when the whole node has ended.
  const onClose = async (): Promise<void> => {
    if (isLeaving) await host.closed;
  };
  const kv = new Kv(service, { clock, onError: report, onClose, ended: host.closed });

  const leave = async ({ timeoutMs, signal }: RoleStop): Promise<void> => {
    const hasLeader = log.leaderTerm() !== undefined;
    await group.handOver().catch(() => {});
    if (!hasLeader) return;

    isLeaving = true;
    void kv.close();
    await sleep(clock, Math.min(finishMs, timeoutMs / 2), anySignal([service.closed, signal]));
  };
  return { kv, leave };
}

/** The host stops only roles that have opened, and the timers of these parts would keep the process alive. */
function giveUp(parts: readonly { close(): void }[], cause: unknown): never {
  for (const part of parts) part.close();
  throw cause;
}

/** Connects the store's state machine with its Raft group, and the store with the HTTP API. */
export async function openKvRole(
  context: RoleContext,
  { limits: given, config = {}, clockRevisions }: KvRoleOptions,
): Promise<RunningRole<Kv>> {
  const { clock, random, options } = context;
  const host = context.raft();
  const machine = new KvMachine();
  const limits = new AgreedLimits(
    context,
    { machine, table: kvConfig, group: kvGroup, given, wasGivenBefore: true },
    { servesClients: true, clientRole: 'kv', isBesideApi: true, checked: checkedStore(machine), sized: machine.sized },
  );
  const { group } = limits;
  const streams = encrypted(context, context.network().streams);
  const level = host.levelOf(kvGroup);
  const log = new LimitedLog(
    {
      group,
      level,
      streams,
      clock,
      random: random.fork('kv-log'),
      membership: context.membership,
    },
    limits,
  );
  const service = new KvService({
    machine,
    log,
    config,
    clockRevisions,
    clock,
    random: random.fork('kv'),
    leaseRoute: () => loadLeaseRoute(group, options),
  });
  const etcd = etcdServer(context, { group, service });
  const { port } = await etcd.start().catch((cause: unknown) => giveUp([service, log], cause));
  const { kv, leave } = createClient(context, { service, group, log });
  return {
    ...lifecycleOf(group),
    service: kv,
    port,
    async start() {
      await limits.prepare();
      await group.start();
    },
    notReady: () => group.notReady() ?? limits.notReady(),
    warning: () => limits.warning(),
    capacities: () => [
      ...storeCapacities(machine, group),
      { name: 'watches', used: service.watcherCount, max: service.watchersMax, wayOut: 'raise kv.watchersMax' },
    ],
    async stop(how) {
      if (how.leave) await leave(how);
      service.close();
      await etcd.close();
      log.close();
      await limits.stop();
      await group.stop(how);
    },
    routes(app) {
      kvRoutes(app, { service, log, machine, group, clock });
      jobRoutes(app, kv, clock);
    },
    metrics(registry) {
      kvMetrics(service, machine, registry);
      jobMetrics(registry, kv);
    },
  };
}

/** The store without a running node. */
export function offlineStore(): OfflineState {
  const machine = new KvMachine();
  // Holders of locks may have got fencing tokens that this state does not know.
  return {
    stateMachine: new LimitedState({ machine, table: kvConfig }),
    rewrite: () => skipLostRevisions(machine.state.store, Date.now()),
  };
}
