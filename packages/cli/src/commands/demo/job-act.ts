// The demo's act on locks in the key-value store (see act.ts).
import { setTimeout as sleep } from 'node:timers/promises';
import { connectKv, type Kv, type KvTransport } from '@grp/kv';
import { httpTransport } from '@grp/kv/api';
import { anySignal } from '@grp/core/internal';
import { killNode, restartNode } from '../cluster/control.ts';
import { cliError } from '../../frame/errors.ts';
import { waitFor } from '../../frame/wait.ts';
import { none, within } from './stage.ts';
import { type Act, type Stage, secondsText, stepTimeoutMs } from './act.ts';

/** The lock on the job expires if its holder does not renew it for this long. */
const leaseTtlMs = 2_000;
const tickMs = 50;
const jobPhaseMs = 1_000;

/** Records that the program on `node` was running the job at the time `at`. */
interface Tick {
  readonly node: string;
  readonly at: number;
}

/**
 * Three programs compete for a lock that lets one of them run a job, and then the holder's node crashes. The programs
 * are simulated in this process, each with a client that can reach only its own node.
 */
export async function jobAct({ dir, nodes, narrator, signal }: Stage): Promise<Act> {
  const hosts = nodes.slice(0, 3);
  narrator.chapter(
    `Programs on ${hosts.map(({ id }) => id).join(', ')} want to run the same job. A lock allows only one of them to run it. Then its node crashes.`,
  );
  const ticks: Tick[] = [];
  const stop = new AbortController();
  const stores = hosts.map(({ http }) => storeOn(http));
  const running = hosts.map(({ id }, index) =>
    runJob(stores[index] as Kv, id, ticks, anySignal([signal, stop.signal])),
  );
  const waitForTick = async (isWanted: (tick: Tick) => boolean): Promise<Tick> => {
    const matched = await waitFor(() => ticks.find(isWanted), { timeoutMs: stepTimeoutMs, signal });
    if (matched !== undefined) return matched;
    throw cliError('DEMO_FAILED', { context: { reason: `the job did not run for ${stepTimeoutMs / 1_000} s.` } });
  };
  try {
    const first = await waitForTick(() => true);
    await sleep(jobPhaseMs, undefined, { signal });
    narrator.line(`${first.node} runs the job. Now ${first.node} crashes.`);
    const killedAt = performance.now();
    await killNode(dir, first.node);
    const next = await waitForTick(({ node }) => node !== first.node);
    const takenOver = secondsText(next.at - killedAt);
    narrator.line(
      `${next.node} continues the job ${takenOver} later. A lock that is not renewed ends after ${leaseTtlMs / 1_000} s.`,
    );
    await sleep(jobPhaseMs, undefined, { signal });

    // A tick of the old holder after the first tick of the new holder means that both ran the job concurrently.
    const late = ticks.filter(({ node, at }) => node === first.node && at > next.at).map(({ node }) => node);
    await restartNode(dir, first.node, { empty: false, timeoutMs: stepTimeoutMs });
    const afterLeaseMs = Math.max(0, next.at - killedAt - leaseTtlMs);
    return {
      facts: [{ what: 'job taken over after the kill', measured: takenOver }],
      promises: [
        within('time until the job continues after the lock has ended', afterLeaseMs, 2_000),
        none('parts of the job that two programs did at the same time', late),
      ],
    };
  } finally {
    stop.abort();
    await Promise.allSettled(running);
    for (const store of stores) await store.close();
  }
}

/**
 * Returns a key-value client that refuses to talk to any node but the one at `http`. Without that limit the client
 * would fail over, and the program would keep its lock after its node has crashed.
 */
function storeOn(http: string): Kv {
  const own = new URL(http).host;
  const all = httpTransport();
  const checked = (server: string): string => {
    if (server !== own) throw new Error(`this program uses ${own} only`);
    return server;
  };
  const transport: KvTransport = {
    post: async (server, ...rest) => all.post(checked(server), ...rest),
    get: async (server, ...rest) => all.get(checked(server), ...rest),
  };
  return connectKv({ servers: [own], transport });
}

/** Competes for the lock until `end` is aborted, and records a tick every `tickMs` while it holds the lock. */
function runJob(store: Kv, node: string, ticks: Tick[], end: AbortSignal): Promise<void> {
  const work = async ({ signal }: { readonly signal: AbortSignal }): Promise<void> => {
    while (!signal.aborted) {
      ticks.push({ node, at: performance.now() });
      await sleep(tickMs);
    }
  };
  return store.election('job').lead(node, work, { ttlMs: leaseTtlMs, signal: end });
}
