// The public table `roles`, which summarises the ports and dependencies of the built-in roles for tools such as
// `grp doctor`. It is derived from the roles' real definitions, and the node itself does not read it.
import { defined } from '@grp/core/internal';
import type { Role, RoleContext } from '@grp/host';
import { isReplicated, raftPort } from '@grp/host/internal';
import type { RoleName } from './options.ts';
import { builtIn } from './roles.ts';

/** The port and the dependencies of a built-in role. To write a custom role, see `defineRole` of `@grp/host`. */
export interface RoleDefinition {
  /** The role's port is the node's base port plus this offset. */
  readonly offset: number;
  readonly protocols: readonly ('udp' | 'tcp')[];
  /** The role uses a connected socket for each peer, which suits heavy traffic between few peers. */
  readonly connects?: boolean;
  /** Limits for incoming streams, in total and from one IP address (default: those of the network). */
  readonly streams?: { readonly maxStreams: number; readonly maxStreamsPerPeer: number };
  /** The role keeps a Raft log. The node opens one Raft port for all such roles. */
  readonly peers?: boolean;
  /** The role opens its port itself, so simulated faults do not affect it. */
  readonly opensPort?: boolean;
  /** Roles that this one needs. They are started, too. */
  readonly needs?: readonly RoleName[];
  /** Opens the role. Absent if this version cannot run the role. Applications should not call it. */
  // eslint-disable-next-line typescript/no-explicit-any
  readonly build?: (context: any) => any;
}

/** Every role with its definition. */
export type RoleTable = Readonly<Record<RoleName, RoleDefinition>>;

function entryOf(make: () => Role, protocols: RoleDefinition['protocols']): RoleDefinition {
  const role = make();
  const { definition } = role;
  const { offset, connects, streams, isOpenedByRole: opensPort } = definition.port ?? raftPort;
  const needs = definition.needs?.map((needed) => needed().definition.name as RoleName);
  return {
    offset,
    protocols,
    ...defined({ connects, streams, opensPort, needs, peers: isReplicated(role) || undefined }),
    build: (context: RoleContext) => definition.open(context, role.options as never),
  };
}

/** All roles of grp with their ports. */
export const roles: RoleTable = {
  swim: entryOf(builtIn.swim, ['udp', 'tcp']),
  gms: entryOf(builtIn.gms, ['udp', 'tcp']),
  messenger: { offset: 2, protocols: ['udp'] },
  tracker: entryOf(builtIn.tracker, ['tcp']),
  raft: entryOf(builtIn.raft, ['tcp']),
  chat: entryOf(builtIn.chat, ['tcp']),
  dfs: entryOf(builtIn.dfs, ['tcp']),
  kv: entryOf(builtIn.kv, ['tcp']),
};
