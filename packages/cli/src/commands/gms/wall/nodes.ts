// Feeds the wall of `grp gms workers` (wall.ts) from real nodes. Each node with the role gms runs a "worker", whose
// colour changes with every message that the node delivers.
//
// There are two sources: `askingEach` talks to every node directly, and `askingOne` learns about the whole group
// through a single node. Both read an event stream, to get the colour after each message, and poll the workers' status
// twice a second. Both keep retrying after errors, so that a node reappears on the wall after a restart.
import { GrpError } from '@grp/core';
import { causeText, isRecord, systemErrorCode } from '@grp/core/internal';
import { gmsApi } from '@grp/node/api';
import { clusterNodes, type NodesDocument } from '../../../client/cluster-nodes.ts';
import type { NodeClient, ResponseOf } from '../../../client/http-client.ts';
import { killNode, pauseNode, restartNode, resumeNode } from '../../cluster/control.ts';
import { requireNode, requireState } from '../../../client/cluster-state.ts';
import { lookUp } from '../../../client/processes.ts';
import { repeat } from '../../../frame/wait.ts';
import type { Wall, WorkerAction, WorkerSource } from './wall.ts';

/** A node that the command talks to directly. `id` identifies its worker on the wall. */
export interface WallNode {
  readonly id: string;
  readonly client: NodeClient;
}

type WorkerDocument = ResponseOf<typeof gmsApi.workers>;

const pollIntervalMs = 500;
/**
 * How many more sends the leader makes before a `crash-later` takes effect. With five nodes, a multicast takes four
 * sends, so the leader crashes when its second multicast has reached only one member.
 */
const sendsBeforeCrash = 5;

/**
 * Returns a source that queries each of these nodes directly, and multicasts through them in turn.
 * @param dir the directory of the local cluster, if the nodes belong to it. Only then can the user crash, pause and
 * restart them.
 */
export function askingEach(wall: Wall, nodes: readonly WallNode[], dir: string | undefined): WorkerSource {
  for (const { id } of nodes) wall.update(id, {});
  let turn = 0;
  const source: WorkerSource = {
    async feed(signal) {
      const problems = await Promise.all(nodes.map((node) => feedFromNode(wall, node, signal)));
      if (problems.every((problem) => problem !== undefined)) throw problems[0];
    },
    paint: () => paintThrough(nodes[turn++ % nodes.length] as WallNode),
  };
  if (dir === undefined) return source;
  return { ...source, act: (id, action) => actOnNode(dir, nodes.find((node) => node.id === id) as WallNode, action) };
}

/**
 * Copies one node's colours and status to the wall until `signal` is aborted. Returns the last error if no status
 * request ever succeeded, and otherwise undefined.
 */
async function feedFromNode(wall: Wall, { id, client }: WallNode, signal: AbortSignal): Promise<Error | undefined> {
  let hasResponded = false;
  let problem: Error | undefined;
  const followMessages = async (): Promise<void> => {
    for await (const event of await client.events({ kinds: ['message'], signal })) showMessage(wall, id, event);
  };
  const followStatus = async (): Promise<void> => {
    try {
      const worker = await client.ask(gmsApi.workers, {}, { signal });
      hasResponded = true;
      if (worker.name !== id) wall.update(id, { name: worker.name });
      showWorker(wall, id, worker);
    } catch (cause) {
      if (signal.aborted) return;
      problem = cause as Error;
      const hasEnded = cause instanceof GrpError && systemErrorCode(cause.cause) === 'ECONNREFUSED';
      showUnseen(wall, id, hasEnded ? undefined : causeText(cause));
    }
  };
  await Promise.all([repeat(followMessages, pollIntervalMs, signal), repeat(followStatus, pollIntervalMs, signal)]);
  return hasResponded ? undefined : problem;
}

/**
 * Returns a source that shows all members of one node's group. That node collects the status of the others, so the user
 * needs neither access to their HTTP ports nor their tokens. It also sends all the multicasts.
 * @throws GrpError if the node does not respond, or does not have the role gms
 */
export async function askingOne(wall: Wall, client: NodeClient): Promise<WorkerSource> {
  const { group } = await client.ask(gmsApi.view, {});
  const { name: self } = await client.ask(gmsApi.workers, {});
  return {
    async feed(signal) {
      const followMessages = async (): Promise<void> => {
        for await (const { node, event } of await client.events({ path: '/v1/cluster/events', signal })) {
          if (typeof node === 'string' && wall.has(node) && isRecord(event)) showMessage(wall, node, event);
        }
      };
      const followStatus = async (): Promise<void> => {
        try {
          showCluster(wall, group, await clusterNodes(client, signal));
        } catch (cause) {
          if (!signal.aborted) for (const { id } of wall.state.workers) showUnseen(wall, id, causeText(cause));
        }
      };
      await Promise.all([repeat(followMessages, pollIntervalMs, signal), repeat(followStatus, pollIntervalMs, signal)]);
    },
    paint: () => paintThrough({ id: self, client }),
  };
}

/** Updates the wall from the status of all nodes. A worker stays on the wall after it has left the group. */
function showCluster(wall: Wall, group: string, { nodes }: NodesDocument): void {
  const inGroup = nodes.filter(({ documents }) => documents['gms.view']?.group === group);
  const members = inGroup.flatMap(({ documents }) => documents['gms.view']?.view?.members ?? []);
  const known = wall.state.workers.map(({ id }) => id);
  const seen = [...inGroup, ...members].map((one) => one.name).toSorted();
  for (const name of new Set([...known, ...seen])) {
    const node = nodes.find((one) => one.name === name);
    const worker = node !== undefined && inGroup.includes(node) ? node.documents['gms.workers'] : undefined;
    if (worker !== undefined) showWorker(wall, name, worker);
    else if (node?.reach === 'refused') showUnseen(wall, name, undefined);
    else showUnseen(wall, name, node?.reason ?? 'it gives no status of this group');
  }
}

function showWorker(wall: Wall, id: string, worker: WorkerDocument): void {
  const { status, view, leads, colour, founding, delivered } = worker;
  wall.update(id, { status, reason: undefined, view, leads });
  // A joining worker already reports a sequence, but does not have the matching colour yet. Comparing its colour would
  // look like a divergence.
  if (status === 'joined' || status === 'blocked') {
    wall.show(id, { sequence: delivered.sequence, colour, view, founding });
  }
}

/**
 * Marks a worker whose status is unavailable. With a `reason`, it becomes `unknown`. Callers pass no reason if the
 * connection was refused, which means that the process has ended, and the worker becomes `gone`.
 */
function showUnseen(wall: Wall, id: string, reason: string | undefined): void {
  wall.update(id, { status: reason === undefined ? 'gone' : 'unknown', reason, leads: false });
}

function showMessage(wall: Wall, id: string, event: Readonly<Record<string, unknown>>): void {
  const { noun, type, sequence, colour, view, founding } = event;
  if (noun !== 'gms' || type !== 'message') return;
  if (typeof sequence === 'number' && typeof colour === 'string' && typeof view === 'number') {
    wall.show(id, { sequence, colour, view, founding: typeof founding === 'string' ? founding : undefined });
  }
}

/** Has the node multicast a message, which changes every worker's colour. */
async function paintThrough({ id, client }: WallNode): Promise<void> {
  await client.post(gmsApi.mcast.path, { payload: `colour ${Math.floor(Math.random() * 256)} from ${id}` }, 5_000);
}

/** Applies an action to a node of the local cluster, and returns a sentence that describes the result. */
async function actOnNode(dir: string, { id, client }: WallNode, action: WorkerAction): Promise<string> {
  switch (action) {
    case 'crash':
      await killNode(dir, id);
      return `${id} was killed.`;
    case 'crash-later':
      await client.ask(gmsApi.kill, { afterSends: sendsBeforeCrash });
      return `${id} crashes after ${sendsBeforeCrash} more sends.`;
    case 'pause': {
      const { pid } = requireNode(await requireState(dir), id);
      const isPaused = lookUp(pid)?.paused === true;
      await (isPaused ? resumeNode(dir, id) : pauseNode(dir, id));
      return isPaused ? `${id} continues.` : `${id} stands still.`;
    }
    default:
      await restartNode(dir, id, { empty: false, timeoutMs: 30_000 });
      return `${id} is back.`;
  }
}
