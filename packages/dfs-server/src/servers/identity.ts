// Decides how a node with an empty directory enters the Raft group of the file store's metadata:
// - At the cluster's first start, an initial voter bootstraps the group, with the node's name as its server id. It
//   first waits until it knows the addresses of all initial voters.
// - Any other node becomes a learner with a new id, and the leader adds it. This includes an initial voter that has
//   lost its directory, which must not reuse its id because it has forgotten its votes and its log. It also includes
//   any node that still has the content of a store.
import { setTimeout as pause } from 'node:timers/promises';
import type { Address, Clock } from '@grp/core';
import { sleep } from '@grp/core/internal';
import type { MetaReply, MetaRequest } from '@grp/dfs/internal';
import type { ResolvedOptions } from '@grp/host/internal';
import { newcomer, type Beginning } from '@grp/host/internal/raft';
import type { DfsRoleOptions } from '../options.ts';
import type { DfsPeers } from './peers.ts';

const votersDefault = 3;
const pollIntervalMs = 50;
/** How long `isRemembered` waits for the other nodes. */
const rememberedTimeoutMs = 1_000;

/** The fields of `DfsContext` that the decision needs. */
interface OwnNode {
  readonly name: string;
  readonly options: ResolvedOptions;
  readonly own: DfsRoleOptions;
  readonly clock: Clock;
  /** Set if the node has content, and may therefore join a store but not create one. */
  readonly joinAdvice?: string | undefined;
}

interface OtherNodes {
  readonly peers: DfsPeers;
  askAt(address: string, request: MetaRequest): Promise<MetaReply | undefined>;
}

/**
 * If no initial voters are configured and the option `expect` is set, this returns undefined, and the running nodes
 * create the group in the host's usual way. If neither is set, a node that has no seeds is the only initial voter.
 * @param signal aborts when the node stops. A node that is still waiting then throws instead of choosing an identity.
 */
export async function chooseIdentity(
  { name, address }: Parameters<Beginning>[0],
  { name: node, options, own, clock, joinAdvice }: OwnNode,
  others: OtherNodes,
  signal: AbortSignal,
): ReturnType<Beginning> {
  if (joinAdvice !== undefined) return newcomer(name);
  const { given, seeds } = options;
  const configuredVoters = firstVoters(own, options);
  if (configuredVoters === undefined && given.expect !== undefined) return undefined;
  const names = configuredVoters ?? (seeds.length === 0 ? [name] : []);
  const mayBootstrap = given.bootstrap !== false && names.includes(name);
  if (!mayBootstrap || (await isRemembered(node, others, signal))) return newcomer(name);

  // This node is an initial voter. Wait for the addresses of the others.
  for (;;) {
    const addresses = names.map((one) => (one === name ? address : addressOf(one, options, others.peers)));
    if (!addresses.includes(undefined)) {
      const entries = names.map((one, index) => [one, addresses[index] as Address] as const);
      return { id: name, bootstrap: { voters: [...names], addresses: Object.fromEntries(entries) } };
    }
    await sleep(clock, pollIntervalMs, signal);
    signal.throwIfAborted();
  }
}

/**
 * Whether another node's metadata lists a file server with this node's name, which means that this node has lost its
 * directory. Ignores nodes that have not responded after `rememberedTimeoutMs`.
 */
async function isRemembered(node: string, others: OtherNodes, signal: AbortSignal): Promise<boolean> {
  let isListed = false;
  const requests = others.peers.others().map(async (address) => {
    const reply = await others.askAt(address, { kind: 'servers' });
    isListed ||= reply?.kind === 'servers-listed' && reply.view.servers.some(({ id }) => id === node);
  });
  await Promise.race([Promise.allSettled(requests), pause(rememberedTimeoutMs, [], { signal })]);
  return isListed;
}

/**
 * Returns the names of the metadata's initial voters: the option `voters`, or else the first three nodes of the option
 * `cluster`. Returns undefined if neither is set.
 */
function firstVoters({ voters }: DfsRoleOptions, { cluster }: ResolvedOptions): readonly string[] | undefined {
  if (voters !== undefined && voters.length > 0) return voters;
  return cluster.length === 0 ? undefined : cluster.slice(0, votersDefault).map(({ id }) => id);
}

function addressOf(name: string, { cluster }: ResolvedOptions, peers: DfsPeers): string | undefined {
  return cluster.find(({ id }) => id === name)?.peer ?? peers.address(name, 'raft');
}
