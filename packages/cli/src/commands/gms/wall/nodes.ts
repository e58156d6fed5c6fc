// Workers that are nodes with the role gms.
import { causeText, GrpError, isRecord, systemErrorCode } from '@grp/core';
import { gmsApi } from '@grp/node/api';
import { clusterNodes, type NodesDocument } from '../../../client/cluster-nodes.ts';
import type { NodeClient, ResponseOf } from '../../../client/http-client.ts';
import { killNode, pauseNode, restartNode, resumeNode } from '../../cluster/control.ts';
import { lookUp, requireNode, requireState } from '../../../client/cluster-state.ts';
import { repeat } from '../../../frame/wait.ts';
import type { Wall, WorkerAction, WorkerSource } from './wall.ts';

/** A node that is asked directly. */
export interface WallNode {
  readonly id: string;
  readonly client: NodeClient;
}

type WorkerDocument = ResponseOf<typeof gmsApi.workers>;

const pollIntervalMs = 500;
/** With five nodes, a multicast has four sends. So the leader crashes after the first send of the second one. */
const sendsBeforeCrash = 5;

/** Asks each of these nodes itself. With `dir`, they are the local cluster, so keys can crash and restart them. */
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
 * Keeps a wall up to date from one node: its messages as they are delivered, its status twice a second. A node that
 * does not respond is asked again until `signal`. Returns the last error if it has never responded.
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
 * Asks one node for all members of its group. Nodes give each other their status, so the others need neither an open
 * HTTP port nor a token. All changes of colour come from this node.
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

/** Shows the members of the group, and keeps showing those that were members before. */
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
  // A joining worker already has a sequence, but not the colour for it.
  if (status === 'joined' || status === 'blocked') {
    wall.show(id, { sequence: delivered.sequence, colour, view, founding });
  }
}

/** Without a reason, the process has ended, because its host refuses connections. */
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

async function paintThrough({ id, client }: WallNode): Promise<void> {
  await client.post(gmsApi.mcast.path, { payload: `colour ${Math.floor(Math.random() * 256)} from ${id}` }, 5_000);
}

/** Executes the action of a key on one node of the local cluster. */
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
