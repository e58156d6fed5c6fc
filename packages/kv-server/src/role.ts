// Implements the role kv, which makes a node a server of the replicated key-value store. definition.ts declares the
// role, and the node's host calls `openKvRole` to assemble the server from these parts:
// - `KvMachine`, the state machine, which holds this server's replica of the keys and leases.
// - `AgreedLimits`, which opens the Raft group and keeps the store's limits, such as its maximum size, in the log, so
//   that all servers apply each entry under the same limits.
// - `KvLog` (kv-log.ts), which proposes commands to the group, and forwards them if this server is a follower.
// - `KvService`, which serves reads, writes and watches using the machine and the log.
// - Three front ends to that service: the HTTP routes (routes.ts), the server for etcd clients (etcd.ts), and a `Kv`
//   for the program that runs the node.
import type { Millis } from '@grp/core';
import { sleep, anySignal } from '@grp/core/internal';
import type { Registry, RoleContext, RoleStop, RunningRole } from '@grp/host';
import { type OfflineState, type InternalRoleContext } from '@grp/host/internal';
import { AgreedLimits, lifecycleOf, LimitedState, type HostedGroup } from '@grp/host/internal/raft';
import { Kv, kvConfig, type LeaseRoute } from '@grp/kv';
import { KvMachine, KvService, skipLevel, skipLostRevisions } from '@grp/kv/internal';
import { raftError } from '@grp/raft/internal';
import { etcdServer } from './etcd.ts';
import { jobMetrics, jobRoutes } from './jobs.ts';
import { KvLog } from './kv-log.ts';
import type { LeaseTarget } from './lease-route.ts';
import type { KvRoleOptions } from './options.ts';
import { kvRoutes } from './routes.ts';
import { checkedStore, storeCapacities } from './state.ts';

function kvMetrics(service: KvService, machine: KvMachine, registry: Registry): void {
  registry.add(() => machine.state, {
    grp_kv_keys: ['Keys that exist.', ({ store }) => store.keyCount],
    grp_kv_bytes: ['Bytes of all keys and values, with their history.', ({ store }) => store.bytes],
    grp_kv_revision: ['The newest revision.', ({ store }) => store.revision],
    grp_kv_leases: ['Leases that live.', ({ leases }) => leases.size],
    grp_kv_watchers: ['Watches of clients of this server.', () => service.watcherCount],
  });
}

/**
 * While the program's event loop is blocked, a helper thread renews its leases (lease-route.ts). This server is then
 * blocked too, so this function tells the thread how to reach the other servers. Returns undefined if they have no
 * majority without this server. In that case, no lease can expire anyway.
 */
function leaseTarget(group: HostedGroup, { keyring }: RoleContext['options']): LeaseTarget | undefined {
  const servers = group.servers();
  // After `grp raft fork`, the address of a server is unknown until that server has started.
  const others = servers.filter(({ node, peer }) => node !== group.nodeName && peer !== '');
  const voterCount = servers.filter(({ voter }) => voter).length;
  if (voterCount > 0 && others.filter(({ voter }) => voter).length <= voterCount / 2) return undefined;
  return {
    servers: others.map(({ peer }) => peer),
    group: group.server.wireName,
    label: group.label,
    storeId: group.server.ownStore.expected(),
    keys: keyring?.keys(),
  };
}

/** Returns the module that the helper thread imports, and a function that gives it the current `leaseTarget`. */
async function loadLeaseRoute(group: HostedGroup, options: RoleContext['options']): Promise<LeaseRoute> {
  const { route } = await import('./lease-route.ts');
  return { module: route.module, target: () => leaseTarget(group, options) };
}

const kvGroup = 'kv';

/**
 * A `KvLog` that refuses commands at startup, while this server waits for its configured limits to reach the log. They
 * would otherwise be applied under different limits. `KvService` retries the refused commands.
 */
class LimitedLog extends KvLog {
  readonly #limits: AgreedLimits;

  constructor(options: ConstructorParameters<typeof KvLog>[0], limits: AgreedLimits) {
    super(options);
    this.#limits = limits;
  }

  override propose(...request: Parameters<KvLog['propose']>): Promise<Uint8Array> {
    const reason = this.#limits.notReady()?.reason;
    if (reason === undefined) return super.propose(...request);
    return Promise.reject(raftError('RAFT_STARTING', { context: { group: kvGroup, reason } }));
  }
}

/** A leaving node waits this long for its own program's calls, but at most half of the time it has left to stop. */
const finishMs: Millis = 1_000;

/**
 * Creates the `Kv` for the program that runs the node, and a function `leave` for a graceful shutdown.
 *
 * `leave` hands over the leadership, closes the `Kv`, and waits briefly for pending calls to finish. Closing withdraws
 * the program's waiters from the lock queues. Their keys would otherwise block the next waiters until their leases
 * expire.
 */
function createClient(
  { clock, report, host }: InternalRoleContext,
  { service, group, log }: { readonly service: KvService; readonly group: HostedGroup; readonly log: KvLog },
) {
  let isLeaving = false;
  // If it is the node that closes the `Kv`, `kv.closed` must not resolve until the whole node has stopped.
  const onClose = async (): Promise<void> => {
    if (isLeaving) await host.closed;
  };
  const kv = new Kv(service, { clock, onError: report, onClose, ended: host.closed });

  const leave = async ({ timeoutMs, signal }: RoleStop): Promise<void> => {
    const hasLeader = log.leaderTerm() !== undefined;
    await group.handOver().catch(() => {});
    // Without a leader, the calls could not finish, so there is no point in waiting for them.
    if (!hasLeader) return;

    isLeaving = true;
    void kv.close();
    await sleep(clock, Math.min(finishMs, timeoutMs / 2), anySignal([service.closed, signal]));
  };
  return { kv, leave };
}

/**
 * Assembles a server of the store and opens its etcd port. The Raft group starts later, when the host calls `start`.
 */
export async function openKvRole(
  context: InternalRoleContext,
  { limits: given, config = {}, clockRevisions }: KvRoleOptions,
): Promise<RunningRole<Kv>> {
  const { clock, random, options } = context;
  const machine = new KvMachine();
  // - `wasGivenBefore`: a stored log may lack the first limits, which then come from each server's options.
  // - `servesClients`: the Raft port accepts commands, which forwarding needs.
  // - `clientRole`, `isBesideApi`: clients use this role's port, which listens on the same host as the HTTP API.
  // - `checked`: the digests by which the servers compare their replicas.
  // - `sized`: measures the state, so that the leader can keep it within the memory of the smallest server.
  // - `leveled`: the state's format level, which rises when a sole voter skips the revisions of dropped writes.
  // - `admit`: commands that a learner forwards must wait for that skip too.
  const limits = new AgreedLimits(
    context,
    { machine, table: kvConfig, group: kvGroup, given, wasGivenBefore: true },
    {
      servesClients: true,
      clientRole: 'kv',
      isBesideApi: true,
      checked: checkedStore(machine),
      sized: machine.sized,
      leveled: { level: () => machine.level, raise: (level) => machine.raiseLevel(level) },
      admit: (command) => service.admit(command),
    },
  );
  const { group } = limits;

  const log = new LimitedLog({ group, clock, membership: context.membership }, limits);
  const service: KvService = new KvService({
    machine,
    log,
    config,
    clockRevisions,
    clock,
    random: random.fork('kv'),
    leaseRoute: () => loadLeaseRoute(group, options),
  });

  const etcd = etcdServer(context, { group, service });
  const { port } = await etcd.start().catch((cause: unknown) => {
    // The host stops only roles that have opened, so the service's timers would otherwise keep the process alive.
    service.close();
    throw cause;
  });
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

/** Returns the store's state machine for commands that work without a running node, such as `grp raft restore`. */
export function offlineStore(): OfflineState {
  const machine = new KvMachine();
  // A restored state may lack the latest revisions, which lock holders may still be using as fencing tokens. `rewrite`
  // skips past them, so that new tokens are greater. It may also lack the locks themselves, so their leases must end.
  return {
    stateMachine: new LimitedState({ machine, table: kvConfig }),
    level: () => machine.level,
    raiseLevel: (level) => machine.raiseLevel(level),
    rewrite() {
      skipLostRevisions(machine.state.store, Date.now());
      machine.state.leases.retire();
      machine.raiseLevel(skipLevel);
    },
  };
}
