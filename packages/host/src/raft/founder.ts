// Decides what a server with an empty directory becomes: a first voter, or a new server that waits to be added.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Address } from '@grp/core';
import type { RaftStatus } from '@grp/raft';
import { newcomer, type Identity } from '@grp/raft/internal';
import {
  answerAsMember,
  Founding,
  type FoundingAnswer,
  type FoundingMemory,
  type FoundingPeer,
  type FoundingQuestion,
  type GroupManager,
  type PeerRequests,
} from '@grp/raft/protocol';
import { readOwnText, writeAtomically } from '../data/data-dir.ts';
import { nodeError } from '../errors.ts';
import { addressesOfRole } from '../roles/membership.ts';
import type { RaftContext, ResolvedOptions } from '../options/options.ts';
import { askNode } from './rpc.ts';

const schema = 'grp.raft.founding/1';
const fileBytesMax = 262_144;
const responseTimeoutMs = 1_000;

/**
 * Decides the identity of a server with an empty directory. It can wait until the first voters are known. Undefined: the
 * options decide.
 */
export type Beginning = (self: { readonly name: string; readonly address: Address }) => Promise<Identity | undefined>;

/**
 * The identity of a server with an empty directory that does not found a group with others. The servers of the cluster file
 * are the first voters. Without this file, a node without seeds creates a group alone, and a node with seeds joins one.
 */
export function firstIdentity(
  { name, address }: Parameters<Beginning>[0],
  { cluster, seeds, given }: Pick<ResolvedOptions, 'cluster' | 'seeds' | 'given'>,
): Identity {
  if (given.bootstrap === false) return newcomer(name);
  if (cluster.some(({ id }) => id === name)) {
    const addresses = Object.fromEntries(cluster.map(({ id, peer }) => [id, peer]));
    return { id: name, bootstrap: { voters: cluster.map(({ id }) => id), addresses } };
  }
  return seeds.length > 0
    ? newcomer(name)
    : { id: name, bootstrap: { voters: [name], addresses: { [name]: address } } };
}

export type GroupFounder = Awaited<ReturnType<typeof openFounder>>;

/**
 * Creates a group together with the nodes that the membership knows, if there is no cluster file. This node's promises are stored
 * in `founding.json` next to the log, so that a crash in between does not lead to a second group.
 * @throws GrpError NODE_DATA_DIR_UNUSABLE if the stored promises cannot be read
 */
export async function openFounder(
  context: RaftContext,
  {
    group,
    folder,
    requests,
    manager,
  }: { group: string; folder: string; requests: PeerRequests; manager: GroupManager },
) {
  const { name, options, clock, random, logger, membership } = context;
  const { expect, bootstrap, neverVote } = options.given;
  const path = join(folder, 'founding.json');
  const hasLooked = existsSync(path);
  let memory = await readMemory(path, folder);
  let founding: Founding | undefined;
  const peers = (): readonly FoundingPeer[] => {
    // A seed may have the group although it does not run the membership.
    const members = manager.invitedMembers().map(({ node, peer }) => [node, peer] as const);
    return Array.from(new Map([...members, ...addressesOfRole(membership, 'raft')]), ([node, address]) => ({
      name: node,
      address,
    }));
  };
  const save = async (next: FoundingMemory | undefined): Promise<void> => {
    await writeAtomically(path, `${JSON.stringify({ schema, memory: next ?? null })}\n`);
    memory = next;
  };
  return {
    /** Whether the nodes must create the group themselves: `expect` is set, and there is no cluster file. */
    isNeeded: expect !== undefined && options.cluster.length === 0 && bootstrap !== false && neverVote !== true,
    /** Whether this node has already looked for the group, or has promised to create it. */
    hasLooked,
    /** Whether this node has promised to take part in a round and does not know the result yet. */
    isUnderWay: (): boolean => memory !== undefined,
    waitsFor: (): string | undefined => founding && `the Raft group is not founded yet: ${founding.waitsFor}`,
    /** Returns the identity of this node in the group: one of the first voters, or a new server that waits to be added. */
    async found(self: FoundingPeer): Promise<Identity> {
      const ask = (to: FoundingPeer, question: FoundingQuestion): Promise<FoundingAnswer | undefined> =>
        askNode(requests, to.address, { ask: 'founding', group, question }, responseTimeoutMs).catch(() => undefined);
      const chance = random.fork(`founding-${group}`);
      founding = new Founding({ clock, peers, save, ask }, { self, expect: expect ?? 1, random: chance, memory });
      founding.start();
      const result = await founding.result;
      if (result.type === 'found-group') {
        logger.log('info', 'raft.group-found', { group, through: result.through });
        await save(undefined);
        return newcomer(name);
      }
      const { members, founder: by } = result.round;
      const voters = members.map((member) => member.name);
      logger.log('info', 'raft.founded', { group, by, voters: voters.join(' ') });
      const addresses = Object.fromEntries(members.map((member) => [member.name, member.address]));
      return { id: name, bootstrap: { voters, addresses } };
    },
    /** Responds to another node that looks for the group. Undefined: this node cannot respond. */
    async respond(request: FoundingQuestion, status: RaftStatus | undefined): Promise<FoundingAnswer | undefined> {
      if (status === undefined) return founding?.answer(request);
      // A new server that has chosen its group is evidence that the group exists.
      const knowsGroup = status.configuration.voters.length > 0 || manager.finalId !== undefined;
      return knowsGroup ? answerAsMember(request, memory) : undefined;
    },
    stop: (): void => founding?.stop(),
  };
}

async function readMemory(path: string, folder: string): Promise<FoundingMemory | undefined> {
  const text = await readOwnText(path, fileBytesMax);
  if (text === undefined) return undefined;
  try {
    const document = JSON.parse(text) as { schema?: unknown; memory?: FoundingMemory | null };
    if (document.schema === schema) return document.memory ?? undefined;
  } catch {
    // An unreadable promise must not count as no promise.
  }
  throw nodeError('NODE_DATA_DIR_UNUSABLE', { context: { folder, problem: 'founding.json in it is corrupt' } });
}
