import { sanitizeText } from '@grp/core';
import { anySignal } from '@grp/core/compat';
import { raftApi, type Fields, type Given, type RaftStatusDocument, type Route, type Field } from '@grp/node/api';
import type { Command, Interfaces } from '@oclif/core';
import { Args } from './oclif.ts';
import { dirOf, GrpCommand, type GlobalFlags, command } from './base.ts';
import { probeMs } from '../client/failure.ts';
import { GroupClient } from '../client/group-client.ts';
import { NodeClient, type NodeStatusDocument } from '../client/http-client.ts';
import { hasRaft, isAlive, readState } from '../commands/cluster/state.ts';
import { flagOf, text, valueOf } from './flags.ts';

const changeTimeoutMs = 10_000;

/** The flag for the group, for nodes with several groups. */
export const groupFlag = {
  group: text('Raft group: chat, dfs-meta, kv, raft or your role (default: the first one of the node)', 'NAME'),
};

export interface RaftFlagValues extends GlobalFlags {
  readonly group?: string | undefined;
}

/** The base of the raft commands. It selects the group and finds the leader. */
export abstract class RaftCommand extends GrpCommand {
  async status(client: NodeClient, group: string | undefined, signal?: AbortSignal): Promise<RaftStatusDocument> {
    return client.get<RaftStatusDocument>(
      `/v1/raft/status${group === undefined ? '' : `?group=${encodeURIComponent(group)}`}`,
      signal,
    );
  }

  /** The leader among the nodes that the flags name, or in the local cluster. Without a leader, one that responds. */
  async leaderClient(flags: RaftFlagValues): Promise<NodeClient> {
    const node = flags.node ?? (await this.localNodes(flags)).map(({ http }) => http).join(',');
    const clients = node.includes(',') ? await this.namedClients({ ...flags, node }) : [];
    const found = new AbortController();
    const signal = anySignal([found.signal, AbortSignal.timeout(probeMs)]);
    // Asks all at once, because a frozen node accepts the request and never responds.
    const roles = await Promise.all(
      clients.map(async (client) => {
        const status = await this.status(client, flags.group, signal).catch(() => undefined);
        if (status?.role === 'leader') found.abort();
        return status?.role;
      }),
    );
    return clients[roles.indexOf('leader')] ?? clients[roles.findIndex(Boolean)] ?? this.client(flags);
  }

  override async request<Args extends Fields, Flags extends Fields, Answer extends object>(
    route: Route<never, Args, Flags, Answer>,
    input: Given<Args, Flags>,
    flags: RaftFlagValues,
  ): Promise<Answer> {
    const { timeout = route.waitMs ?? changeTimeoutMs, group } = flags;
    const servers = new GroupClient([await this.leaderClient(flags)]);
    const deadline = performance.now() + timeout;
    let underWay: Promise<Answer> | undefined;
    const question = (client: NodeClient): Promise<Answer> => {
      const leftMs = Math.max(1, Math.ceil(deadline - performance.now()));
      underWay = client.ask(route, input, { timeoutMs: route.waitMs === undefined ? flags.timeout : leftMs });
      return underWay.finally(() => (underWay = undefined));
    };
    try {
      return await servers.ask(question, { isRepeatable: false, timeoutMs: timeout, group });
    } catch (cause) {
      // The node's time ends with ours. Only its response says whether a majority is missing, or the change was made.
      if (underWay === undefined) throw cause;
      return underWay;
    }
  }

  async localNodes(flags: RaftFlagValues): Promise<readonly { readonly id: string; readonly http: string }[]> {
    const nodes = (await readState(dirOf(flags)))?.nodes ?? [];
    return nodes.filter((node) => isAlive(node) && hasRaft(node));
  }

  /** A server by its id in the group, or a node of the local cluster by its name. */
  async serverOf(
    name: string,
    flags: RaftFlagValues,
  ): Promise<{ readonly id: string; readonly address: string | undefined }> {
    const node = (await this.localNodes(flags)).find(({ id }) => id === name);
    if (node === undefined) return { id: name, address: undefined };
    const { id } = await this.status(NodeClient.local(node.http, 5_000), flags.group);
    const { ports } = await NodeClient.local(node.http, 5_000).get<{ readonly ports: Record<string, number> }>(
      '/v1/node/status',
    );
    const { hostname } = new URL(node.http);
    return { id, address: `${hostname}:${ports['raft']}` };
  }
}

/** The Raft groups of a node, the default one first. Nodes of 0.2.0 only tell their roles. */
export function raftGroupsOf({ raftGroups, roles }: NodeStatusDocument): readonly string[] {
  return raftGroups ?? roles.flatMap((role) => (hasRaft({ roles: [role] }) ? groupOfRole(role) : []));
}

function groupOfRole(role: string): string {
  return role === 'dfs' ? 'dfs-meta' : role;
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
    const groups = raftGroupsOf(await client.get<NodeStatusDocument>('/v1/node/status'));
    if (groups.length < 2) return {};
    return sayLeftOut(grp, groups, (await client.ask(raftApi.status, {})).group, hint);
  } catch {
    return {};
  }
}

/** Any entry of the table. Its arguments and flags are only known when the program runs. */
// eslint-disable-next-line typescript/no-explicit-any
type AnyRoute = Route<never, any, any, any>;

/**
 * The commands of a part of the API, by id: one for each route that has a text for people.
 * @param Base sends the requests, except those that only a leader handles
 */
export function routeCommands(
  api: Readonly<Record<string, AnyRoute>>,
  Base: typeof GrpCommand = GrpCommand,
): Record<string, Command.Class> {
  const shown = Object.values(api).filter((route) => route.text !== undefined);
  return Object.fromEntries(
    shown.map((route) => [route.path.slice('/v1/'.length).replace('/', ':'), commandOf(route, Base)]),
  );
}

/**
 * `/v1/raft/promote` as `grp raft promote`: sends the request and prints the response.
 * @param exitCodeOf undefined: success
 */
export function commandOf(
  route: AnyRoute,
  Base: typeof GrpCommand = GrpCommand,
  exitCodeOf?: (answer: never) => number | undefined,
): Command.Class {
  const { summary, description = '', examples = {}, args = {}, flags = {}, text = () => '' } = route;
  return command(route.asks === 'leader' ? RaftCommand : Base, {
    summary,
    description,
    examples,
    args: Object.fromEntries(typed(args).map(([name, field]) => [name, argumentOf(field)])),
    flags: flagsOf<Fields>(flags),
    async run(given) {
      const values: Readonly<Record<string, unknown>> = { ...given.args, ...given.flags };
      const input = typed({ ...args, ...flags }).map(([name, field, key]) => [key, valueOf(field, values[name])]);
      const answer: object = await this.request(route, Object.fromEntries(input), given.flags);
      const exitCode = exitCodeOf?.(answer as never);
      if (exitCode !== undefined) process.exitCode = exitCode;
      const isChosen = 'group' in flags && route.path.startsWith('/v1/raft/');
      const noted = isChosen ? { ...answer, ...(await groupsLeftOut(this, given.flags)) } : answer;
      return this.show(noted, () => text(answer, this.terminal));
    },
  });
}

/** The fields that people can type: the name on the command line, the field, and the name in the request. */
function typed(fields: Fields): readonly (readonly [string, Field<unknown>, string])[] {
  const helped = Object.entries(fields).filter(([, { help }]) => help !== '');
  return helped.map(([key, field]) => [field.typedAs ?? key, field, key]);
}

function argumentOf({ help, isOptional, schema }: Field<unknown>) {
  return Args.string({
    description: help,
    required: !isOptional,
    ignoreStdin: true,
    multiple: schema.type === 'array',
  });
}

/** Flags for the fields of a request. */
export function flagsOf<Taken extends Fields>(fields: Taken): FlagsOf<Taken> {
  return Object.fromEntries(typed(fields).map(([name, field]) => [name, flagOf(field)])) as FlagsOf<Taken>;
}

type FlagsOf<Taken extends Fields> = {
  [Name in keyof Taken]: Taken[Name] extends Field<boolean>
    ? Interfaces.BooleanFlag<boolean>
    : Interfaces.OptionFlag<NonNullable<Taken[Name]['value']> | undefined>;
};
