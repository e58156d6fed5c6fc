// The ways in which a host fails without dying cleanly.
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Hosts } from '@grp/testkit/namespaces';
import { until } from '@grp/testkit/until';
import { clientHost, nodes, type Cluster } from './cluster.ts';
import { progressMs } from './judge.ts';

/** Ends a fault. Returns the problems that it has seen itself. */
type Heal = () => Promise<readonly string[] | void> | void;

export interface HalfFailure {
  /** What the machine must be able to imitate. */
  readonly needs?: 'disk' | 'network';
  /** Whom the fault must not stop. Default: the other nodes. With `all`, no finding excuses a pause. */
  readonly spares?: 'all' | 'the third';
  /** The count of pauses begins after `begin`, not before it. */
  readonly restarts?: true;
  /** The node may end by itself. */
  readonly mayEnd?: true;
  begin(cluster: Cluster, node: number): Promise<Heal> | Heal;
}

/** The other end of a cut between two hosts. */
export function neighbourOf(node: number): number {
  return (node % nodes.length) + 1;
}

/** @param fault an order for `sick-disk.c` */
function disk(fault: string): HalfFailure {
  return {
    needs: 'disk',
    begin({ dir }, node) {
      const file = join(dir, `n${node}`, 'trouble');
      writeFileSync(file, fault);
      return () => rmSync(file);
    },
  };
}

function network(begin: (hosts: Hosts, node: number) => Promise<Heal | void>): HalfFailure {
  return {
    needs: 'network',
    async begin(cluster, node) {
      const hosts = cluster.hosts as Hosts;
      const heal = await begin(hosts, node);
      return async () => {
        await heal?.();
        await hosts.heal();
      };
    },
  };
}

function closedPort(port: number): HalfFailure {
  return network((hosts, node) => hosts.dropTo(node, `meta l4proto { tcp, udp } th dport ${port}`));
}

/** Repeats a step until the fault is healed. */
function repeated(step: () => Promise<void>): Heal {
  const healed = new AbortController();
  const loop = (async () => {
    while (!healed.signal.aborted) await step();
  })();
  loop.catch(() => {}); // awaited below
  return () => {
    healed.abort();
    return loop;
  };
}

/** Returns a function that waits for the next line with this event in the log of a node. */
function nextInLog(cluster: Cluster, node: number, event: string): () => Promise<unknown> {
  const count = (): number => readFileSync(cluster.logOf(node), 'utf8').split(`: ${event}`).length;
  const before = count();
  return () => until(() => count() > before || cluster.hasEnded(node), `n${node} logs ${event}`, 120_000);
}

/** A node exits within this time after it has stopped. A lookup takes longer. */
const exitMs = 3_000;

/**
 * The node restarts with names among its seeds. It must join within ten seconds, work, and later exit as without them. The
 * time in which it reads its logs depends on their length, so it is no pause.
 */
async function silentNameServer(cluster: Cluster, node: number): Promise<Heal> {
  const hosts = cluster.hosts as Hosts;
  await hosts.dropTo(clientHost, 'meta l4proto { tcp, udp } th dport 53');
  await cluster.stopNode(node, 'SIGTERM');
  const listens = nextInLog(cluster, node, 'node.listening');
  const [joins, getsReady] = [nextInLog(cluster, node, 'node.joined'), nextInLog(cluster, node, 'node.ready')];
  cluster.startNode(node, { nameServer: hosts.addressOf(clientHost) });
  await listens();
  const hasJoined = await Promise.race([joins().then(() => true), sleep(progressMs, false)]);
  if (hasJoined) await getsReady();

  return async () => {
    const stops = nextInLog(cluster, node, 'node.stopped');
    const hasEnded = cluster.hasEnded(node);
    const exited = cluster.stopNode(node, 'SIGTERM');
    await stops();
    const isLate = await Promise.race([exited.then(() => false), sleep(exitMs, true)]);
    await exited;

    await hosts.heal();
    cluster.startNode(node);
    if (hasEnded) return ['the node has ended'];
    if (!hasJoined) return [`the node has not joined within ${progressMs} ms`];
    return isLate ? [`the process ran for more than ${exitMs} ms after node.stopped`] : [];
  };
}

export const halfFailures: Readonly<Record<string, HalfFailure>> = {
  'slow-fsync': disk('sync 300'),
  'very-slow-fsync': disk('sync 2000'),
  'hung-fsync': disk('sync -1'),
  'slow-disk': disk('all 300'),
  'hung-disk': disk('all -1'),
  'read-only-disk': { ...disk('read-only'), mayEnd: true },
  'unread-log': {
    spares: 'all',
    begin(cluster, node) {
      const resume = cluster.stopCollector(node);
      cluster.running.get(`n${node}`)?.kill('SIGHUP'); // it logs that it has reloaded
      return resume;
    },
  },
  'silent-name-server': { needs: 'network', spares: 'all', restarts: true, begin: silentNameServer },
  'cut-between-two': { ...network((hosts, node) => hosts.split([node], [neighbourOf(node)])), spares: 'the third' },
  'receives-nothing': network((hosts, node) => hosts.dropTo(node)),
  'no-tcp': network((hosts, node) => hosts.dropBothWays(node, 'meta l4proto tcp')),
  'no-udp': network((hosts, node) => hosts.dropBothWays(node, 'meta l4proto udp')),
  'closed-gms-port': closedPort(7_947),
  'closed-raft-port': closedPort(7_950),
  'closed-chat-port': closedPort(7_951),
  'closed-file-port': closedPort(7_952),
  'flapping-link': network(async (hosts, node) =>
    repeated(async () => {
      await hosts.dropBothWays(node);
      await sleep(500 + Math.random() * 2_500);
      await hosts.heal();
      await sleep(500 + Math.random() * 2_500);
    }),
  ),
  loss: network((hosts, node) => hosts.dropBothWays(node, 'numgen random mod 100 < 30')),
  'narrow-link': network((hosts, node) => hosts.throttle(node, '1mbit')),
  'forgotten-connections': network((hosts, node) => hosts.forgetIdle(node, 2)),
  'crash-loop': {
    begin: (cluster, node) =>
      repeated(async () => {
        await cluster.stopNode(node, 'SIGKILL');
        const listens = nextInLog(cluster, node, 'node.listening');
        cluster.startNode(node);
        await listens();
        await sleep(Math.random() * 4_000);
      }),
  },
};
