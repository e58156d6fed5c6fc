// What the `grp raft` commands (index.ts) have in common: choosing a Raft group, and sending a request to its leader.
//
// A node can run several Raft groups, such as chat and kv. Without `--group`, a command acts only on the node's first
// group. It then tells the user which groups it has left out, so that nobody takes, say, the backup of one group for a
// backup of all.
import { sanitizeText } from '@grp/core';
import { raftApi, type Fields, type Given, type Route } from '@grp/host/api';
import { nodeStatus } from '../../client/node-status.ts';
import { NodeClient } from '../../client/http-client.ts';
import { dirOf, GrpCommand, type GlobalFlags } from '../../frame/base.ts';
import { text } from '../../frame/flags.ts';
import { hasRaft, readState } from '../../client/cluster-state.ts';
import { isAlive } from '../../client/processes.ts';

/** The default of `--timeout` for a request to the leader, if its route has no default of its own. */
const changeTimeoutMs = 10_000;

/** The flag `--group`, which selects one of the Raft groups of a node. */
export const groupFlag = {
  group: text("Raft group: chat, dfs-meta, kv, raft or a custom role (default: the node's first group)", 'NAME'),
};

export interface RaftFlagValues extends GlobalFlags {
  readonly group?: string | undefined;
}

/** The base class of the commands that send a request of `raftApi`. */
export abstract class RaftCommand extends GrpCommand {
  /**
   * Sends a request, to the leader if the route requires that. Adds the field `leftOut` to the response if the node has
   * other groups and `--group` was not given.
   */
  override async request<Args extends Fields, Flags extends Fields, Result extends object>(
    route: Route<never, Args, Flags, Result>,
    input: Given<Args, Flags>,
    flags: RaftFlagValues,
  ): Promise<Result> {
    const response = await (route.asks === 'leader'
      ? this.#sendToLeader(route, input, flags)
      : super.request(route, input, flags));
    return { ...response, ...(await groupsLeftOut(this, flags)) };
  }

  /**
   * Sends a change to the leader. All attempts share one deadline, and a request that may have been executed is not
   * repeated.
   */
  async #sendToLeader<Args extends Fields, Flags extends Fields, Result extends object>(
    route: Route<never, Args, Flags, Result>,
    input: Given<Args, Flags>,
    flags: RaftFlagValues,
  ): Promise<Result> {
    const { timeout = route.waitMs ?? changeTimeoutMs, group } = flags;
    let deadline: number | undefined;
    let inFlight: Promise<Result> | undefined;
    const send = (client: NodeClient): Promise<Result> => {
      deadline ??= performance.now() + timeout;
      const leftMs = Math.max(1, Math.ceil(deadline - performance.now()));
      inFlight = client.ask(route, input, { timeoutMs: route.waitMs === undefined ? flags.timeout : leftMs });
      return inFlight.finally(() => {
        inFlight = undefined;
      });
    };

    try {
      return await this.askLeader(flags, send, { isRepeatable: false, timeoutMs: timeout, group });
    } catch (cause) {
      // `askLeader` can time out while a request is in flight. The node normally has the same deadline, so its response
      // is about to arrive. Wait for it, because only the node can say whether the change was made or a majority is
      // missing.
      if (inFlight === undefined) throw cause;
      return inFlight;
    }
  }

  /**
   * Resolves the name that the user gave for a server. For a running node of the local cluster (`grp cluster up`),
   * returns the id and the Raft address of its server. Any other name is taken to be a server id, with no known
   * address.
   */
  async serverOf(
    name: string,
    flags: RaftFlagValues,
  ): Promise<{ readonly id: string; readonly address: string | undefined }> {
    const node = (await readState(dirOf(flags)))?.nodes.find(({ id }) => id === name);
    if (node === undefined || !isAlive(node) || !hasRaft(node)) return { id: name, address: undefined };

    const client = NodeClient.local(node.http, 5_000);
    const { id } = await client.ask(raftApi.status, { group: flags.group });
    const { ports } = await nodeStatus(client);
    const { hostname } = new URL(node.http);
    return { id, address: `${hostname}:${ports['raft']}` };
  }
}

/**
 * Tells the user which of `groups` a command without `--group` has not acted on. Returns them as the field `leftOut`
 * for its JSON output, or an empty object if there are none.
 */
export function sayLeftOut(grp: GrpCommand, groups: readonly string[], taken: string | undefined, hint = '') {
  const leftOut = groups.filter((group) => group !== taken);
  if (leftOut.length === 0) return {};
  grp.say(
    sanitizeText(
      `This is only the Raft group ${taken}. Left out: ${leftOut.join(', ')}. Choose one with --group.${hint}`,
    ),
  );
  return { leftOut };
}

/**
 * Like `sayLeftOut`, but asks the node for its groups and for its default group. Does nothing if `--group` was given.
 * Errors are ignored, because the command's real work has already succeeded.
 */
export async function groupsLeftOut(grp: GrpCommand, flags: RaftFlagValues, hint?: string) {
  if (flags.group !== undefined) return {};
  try {
    const client = await grp.client(flags);
    const groups = (await nodeStatus(client)).raftGroups;
    if (groups.length < 2) return {};
    return sayLeftOut(grp, groups, (await client.ask(raftApi.status, {})).group, hint);
  } catch {
    return {};
  }
}
