// What the raft commands have in common: the choice of a group, and requests that only its leader executes.
import { sanitizeText } from '@grp/core';
import { groupOfRole } from '@grp/core/judgement';
import { raftApi, type Fields, type Given, type Route } from '@grp/host/api';
import { nodeStatus, type NodeStatusDocument } from '../../client/node-status.ts';
import { NodeClient } from '../../client/http-client.ts';
import { dirOf, GrpCommand, type GlobalFlags } from '../../frame/base.ts';
import { text } from '../../frame/flags.ts';
import { hasRaft, isAlive, readState } from '../../client/cluster-state.ts';

const changeTimeoutMs = 10_000;

/** The flag for the group, for nodes with several groups. */
export const groupFlag = {
  group: text('Raft group: chat, dfs-meta, kv, raft or your role (default: the first one of the node)', 'NAME'),
};

export interface RaftFlagValues extends GlobalFlags {
  readonly group?: string | undefined;
}

/** The base of the commands that send a request of `raftApi`. */
export abstract class RaftCommand extends GrpCommand {
  /** The response also names the groups that were left out. */
  override async request<Args extends Fields, Flags extends Fields, Result extends object>(
    route: Route<never, Args, Flags, Result>,
    input: Given<Args, Flags>,
    flags: RaftFlagValues,
  ): Promise<Result> {
    const response = await (route.asks === 'leader'
      ? this.#change(route, input, flags)
      : super.request(route, input, flags));
    return { ...response, ...(await groupsLeftOut(this, flags)) };
  }

  async #change<Args extends Fields, Flags extends Fields, Result extends object>(
    route: Route<never, Args, Flags, Result>,
    input: Given<Args, Flags>,
    flags: RaftFlagValues,
  ): Promise<Result> {
    const { timeout = route.waitMs ?? changeTimeoutMs, group } = flags;
    let deadline: number | undefined;
    let underWay: Promise<Result> | undefined;
    const send = (client: NodeClient): Promise<Result> => {
      deadline ??= performance.now() + timeout;
      const leftMs = Math.max(1, Math.ceil(deadline - performance.now()));
      underWay = client.ask(route, input, { timeoutMs: route.waitMs === undefined ? flags.timeout : leftMs });
      return underWay.finally(() => (underWay = undefined));
    };

    try {
      return await this.askLeader(flags, send, { isRepeatable: false, timeoutMs: timeout, group });
    } catch (cause) {
      // The node's time ends with ours. Only its response says whether a majority is missing, or the change was made.
      if (underWay === undefined) throw cause;
      return underWay;
    }
  }

  /** A server by its id in the group, or a node of the local cluster by its name. */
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

/** The Raft groups of a node, the default one first. Nodes of 0.2.0 only report their roles. */
export function raftGroupsOf({ raftGroups, roles }: NodeStatusDocument): readonly string[] {
  return raftGroups ?? roles.flatMap((role) => groupOfRole(role) ?? []);
}

/** Says which groups a command without `--group` has not used, and returns them for its document. */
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

/** The same for a request to a node, which takes its first group. The work is done, so a failure here is no error. */
export async function groupsLeftOut(grp: GrpCommand, flags: RaftFlagValues, hint?: string) {
  if (flags.group !== undefined) return {};
  try {
    const client = await grp.client(flags);
    const groups = raftGroupsOf(await nodeStatus(client));
    if (groups.length < 2) return {};
    return sayLeftOut(grp, groups, (await client.ask(raftApi.status, {})).group, hint);
  } catch {
    return {};
  }
}
