import { nodeError } from './errors.ts';
import { buildSwimRole } from './swim/role-swim.ts';
import type { RoleTable } from './role.ts';
import type { RoleName } from './ports.ts';

/** HTTP's offset from the base port. */
export const httpOffset = 7;

/**
 * All roles with their ports, in the order in which they are built. To add a role, add an entry with `build`. The code
 * of a role is loaded only if the node has this role.
 */
export const roles: RoleTable = {
  swim: { offset: 0, protocols: ['udp', 'tcp'], build: buildSwimRole },
  gms: {
    offset: 1,
    protocols: ['udp', 'tcp'],
    connects: true,
    build: async (context) => (await import('./gms/role-gms.ts')).buildGmsRole(context),
  },
  messenger: { offset: 2, protocols: ['udp'] },
  // The network's limits are at least those of the tracker, so the tracker's own limits apply.
  tracker: {
    offset: 3,
    protocols: ['tcp'],
    streams: { maxStreams: 16_384, maxStreamsPerPeer: 2_048 },
    build: async (context) => (await import('./tracker/role-tracker.ts')).buildTrackerRole(context),
  },
  raft: {
    offset: 4,
    protocols: ['tcp'],
    peers: true,
    build: async (context) => (await import('./raft/replicated-log.ts')).buildRaftRole(context),
  },
  chat: {
    offset: 5,
    protocols: ['tcp'],
    peers: true,
    opensPort: true,
    build: async (context) => (await import('./chat/role-chat.ts')).buildChatRole(context),
  },
  // Each client of the file store has two connections to each server.
  dfs: {
    offset: 6,
    protocols: ['tcp'],
    peers: true,
    streams: { maxStreams: 2_048, maxStreamsPerPeer: 1_024 },
    needs: ['swim'],
    build: async (context) => (await import('./dfs/role-dfs.ts')).buildDfsRole(context),
  },
  // Programs use it over HTTP (offset 7), or as etcd clients on its own port.
  kv: {
    offset: 8,
    protocols: ['tcp'],
    peers: true,
    opensPort: true,
    build: async (context) => (await (await import('./kv/role-kv.ts')).buildKv(context)).role,
  },
};

/**
 * Returns the requested roles and those that they need, each once and in the order of the table.
 * @throws GrpError NODE_ROLES_EMPTY, NODE_ROLE_UNKNOWN, NODE_ROLE_UNAVAILABLE
 */
export function checkRoles(names: readonly string[], table: RoleTable = roles): readonly RoleName[] {
  if (names.length === 0) throw nodeError('NODE_ROLES_EMPTY');
  const known = Object.keys(table) as RoleName[];
  const available = known.filter((role) => table[role].build !== undefined).join(', ');
  for (const role of names) {
    const context = { role: role.slice(0, 80), available };
    const level = /^gms[1-4]/.exec(role)?.[0];
    if (level !== undefined) {
      const hint = `To run this textbook protocol on real processes: grp gms workers --level ${level}. The role gms has the complete protocol.`;
      throw nodeError('NODE_ROLE_UNKNOWN', { context, hint });
    }
    if (!Object.hasOwn(table, role)) throw nodeError('NODE_ROLE_UNKNOWN', { context });
    if (table[role as RoleName].build === undefined) throw nodeError('NODE_ROLE_UNAVAILABLE', { context });
  }
  const wanted = new Set([...names, ...(names as RoleName[]).flatMap((role) => table[role].needs ?? [])]);
  return known.filter((role) => wanted.has(role));
}
