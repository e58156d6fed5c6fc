// Checks that a recovery may replace the group of a stopped server, the "survivor". `recoverRaft` and `grp raft recover`
// call this before they change anything, because the old group stops permanently when it meets the recovered one.
import type { Millis } from '@grp/core';
import { raftError } from '../errors.ts';
import { wireGroup } from '../managed/lineage.ts';
import type { AskServer } from '../managed/rpc.ts';
import type { PeerRequests } from '../network/peer-requests.ts';
import { dialRequests } from './connect-raft.ts';
import type { KeyOptions } from './keys.ts';
import type { Remains } from './new-group.ts';
import type { ServerFolder } from './server-folder.ts';

const responseTimeoutMs: Millis = 2_000;
/** The maximum number of addresses that are contacted. */
const addressesMax = 256;

/** What the survivor has, and how to reach the other servers of its group. */
interface Survivor {
  readonly remains: Remains;
  readonly lineage: string | undefined;
  readonly addresses: readonly string[];
  /** The name of the calling function, for error messages. */
  readonly call: string;
  readonly keys: KeyOptions;
  /** Returns the function that sends a request in the format of this kind of server. */
  readonly askThrough: (requests: PeerRequests) => AskServer;
  /** Replaces the hint of RAFT_GROUP_RUNS. */
  readonly leaderHint?: string;
}

/** What the servers of the old group have said. */
interface OldGroup {
  /** The addresses at which nobody responds. */
  readonly silent: string[];
  leader?: { readonly leader: string; readonly address: string };
  /** A running server that has more data than the survivor. */
  ahead?: { readonly id: string; readonly address: string; readonly lastIndex: number };
}

/**
 * Asks the servers of the survivor's group, and returns the addresses at which nobody responds.
 * @throws GrpError RAFT_GROUP_RUNS if the group has a leader, RAFT_SURVIVOR_BEHIND if a running server has more data,
 * RAFT_OLD_GROUP_UNCHECKED if a running server refuses the key
 */
export function requireOldGroupGone(folder: ServerFolder, survivor: Survivor): Promise<readonly string[]> {
  const { call, keys, askThrough, remains, leaderHint } = survivor;
  const { group } = folder;
  return dialRequests(call, keys, async (requests, refusingKey) => {
    const { leader, ahead, silent } = await poll(folder, survivor, askThrough(requests));
    if (leader !== undefined) throw raftError('RAFT_GROUP_RUNS', { context: { group, ...leader }, hint: leaderHint });
    if (ahead !== undefined) {
      throw raftError('RAFT_SURVIVOR_BEHIND', { context: { ...ahead, ownIndex: remains.lastIndex } });
    }
    const [address] = refusingKey;
    if (address !== undefined) {
      const problem = `the server at ${address} refuses the key`;
      throw raftError('RAFT_OLD_GROUP_UNCHECKED', { context: { group, problem } });
    }
    return silent.toSorted();
  });
}

/**
 * Asks the given addresses for their status, and also follows the addresses of voters in the responses. The request says
 * nothing about its sender, so it changes nothing on those servers.
 */
async function poll(
  folder: ServerFolder,
  { remains, lineage, addresses }: Survivor,
  ask: AskServer,
): Promise<OldGroup> {
  const { groupId } = await folder.readMemory();
  const request = { ask: 'server', group: wireGroup(folder.group, lineage) } as const;
  const asked = new Set<string>();
  const found: OldGroup = { silent: [] };

  const follow = async (address: string): Promise<void> => {
    if (asked.has(address) || asked.size >= addressesMax) return;
    asked.add(address);
    const response = await ask(address, request, responseTimeoutMs).catch(() => undefined);
    if (response === undefined) return void found.silent.push(address);
    const { id, view } = response;
    // `view` is what the server reports about its group. Ignore a server that has no group, or that belongs to another
    // group which has taken over the address.
    if (view === undefined || (groupId?.state === 'final' && view.groupId?.value !== groupId.value)) return;
    if (id !== null && view.leader === id) found.leader = { leader: id, address };
    // As in an election, the later term counts first. If a server cannot report one, its index alone decides.
    const { lastIndex, lastTerm = remains.lastTerm } = view;
    const hasMore = (lastTerm - remains.lastTerm || lastIndex - remains.lastIndex) > 0;
    if (id !== null && hasMore) found.ahead = { id, address, lastIndex };
    await Promise.all(view.voters.map(follow));
  };
  await Promise.all(addresses.map(follow));
  return found;
}
