// The scenarios of `grp demo`. `runStory` starts a local cluster and runs the scenarios, called "acts", one after the
// other. Each act has a file of its own, and act.ts describes what they have in common.
//
// In the output, a node's "list" is its SWIM member list, which is complete once it names all nodes.
import { swimApi } from '@grp/node/api';
import { NodeClient, type NodeEvent } from '../../client/http-client.ts';
import { bringUp } from '../cluster/up.ts';
import type { actNames, Narrator } from './stage.ts';
import { type Act, type Stage, secondsText } from './act.ts';
import { chatAct } from './chat-act.ts';
import { filesAct } from './files-act.ts';
import { groupAct } from './group-act.ts';
import { jobAct } from './job-act.ts';
import { talkAct } from './talk-act.ts';

/** The roles that every node of the demo runs, in one process. */
const roles = ['swim', 'gms', 'kv', 'chat', 'dfs', 'tracker'] as const;
/** The timeout for starting the cluster. It is long enough for five processes on one busy core. */
const upTimeoutMs = 240_000;

interface StoryOptions {
  readonly dir: string;
  /** The number of nodes. The texts of the acts assume five. */
  readonly count: number;
  readonly signal: AbortSignal;
  readonly narrator: Narrator;
  /** The names of the acts to run. If it is empty, all acts run. */
  readonly only: readonly string[];
}

export interface Story extends Act {
  /** The URL of the first node's HTTP API, which also serves the console. */
  readonly http: string;
}

/**
 * Starts the cluster, runs the acts, and returns their combined results. The caller must stop the cluster.
 * @throws GrpError if the cluster cannot start, or a step takes too long
 */
export async function runStory(options: StoryOptions): Promise<Story> {
  const { only, signal } = options;
  const { stage, facts } = await startCluster(options);
  const acts: Readonly<Record<(typeof actNames)[number], (stage: Stage) => Promise<Act>>> = {
    group: groupAct,
    job: jobAct,
    chat: chatAct,
    files: filesAct,
    talk: talkAct,
  };
  const results: Act[] = [{ facts, promises: [] }];
  for (const [name, act] of Object.entries(acts)) {
    if (only.length > 0 && !only.includes(name)) continue;
    signal.throwIfAborted();
    results.push(await act(stage));
  }
  return {
    facts: results.flatMap((act) => act.facts),
    promises: results.flatMap((act) => act.promises),
    http: stage.nodes[0]?.http ?? '',
  };
}

/**
 * Starts the cluster, and subscribes to each node's `down` events to fill `Stage.downs`.
 * @throws GrpError if the cluster cannot start
 */
async function startCluster({ dir, count, signal, narrator }: StoryOptions) {
  narrator.chapter(`Starting ${count} nodes on this machine, with the roles ${roles.join(', ')}.`);
  const began = performance.now();
  const { nodes } = await bringUp({
    dir,
    count,
    basePort: 0, // use any free ports
    // The first node holds its receipts for three times `meetMs`, which must be over before the first act sends.
    template: {
      roles: [...roles],
      roleOptions: { gms: { member: { meetMs: 100 } } },
      raft: { leaderPatienceMs: 220, quorumTimeoutMs: 400 }, // so that nobody waits long for an election
    },
    logFormat: 'pretty',
    timeoutMs: upTimeoutMs,
    signal,
    onProgress: (event) =>
      narrator.progress(
        event.type === 'lists' ? `${event.complete} of ${count} lists complete` : `${event.id} ${event.type}`,
      ),
  });
  const formed = secondsText(performance.now() - began);
  narrator.line(`The cluster was ready after ${formed}, including the start of the processes.`);
  narrator.line(`Every node knows all ${count} nodes, and the groups have leaders. This is the list of n1:`);

  const downs: { observer: string; member: string; at: number }[] = [];
  const recordDowns = async (observer: string, events: AsyncIterable<NodeEvent>): Promise<void> => {
    for await (const { member } of events) downs.push({ observer, member: member?.name ?? '?', at: performance.now() });
  };
  for (const { id, http } of nodes) {
    const events = await NodeClient.local(http, 30_000).events({ kinds: ['down'], signal });
    recordDowns(id, events).catch(() => {}); // the stream breaks when an act crashes the node
  }
  narrator.members(await NodeClient.local(nodes[0]?.http ?? '', 30_000).ask(swimApi.members, {}));
  return {
    stage: { dir, nodes, downs, signal, narrator },
    facts: [{ what: 'all lists complete after the start', measured: formed }],
  };
}
