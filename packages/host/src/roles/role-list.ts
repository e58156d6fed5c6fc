// Functions on the list of roles that a host was given: the order in which to open them, and the ports that they need.
import type { GrpError } from '@grp/core';
import { isRoleFactory } from './define-role.ts';
import { nodeError } from '../errors.ts';
import type { ListedRole } from '../options/options.ts';
import { httpOffset, raftPort, type RolePort } from '../network/ports.ts';
import { blamed } from './role-guard.ts';
import type { Role } from './role.ts';

/**
 * Returns the roles in the order in which they are opened: the membership first, front ends last, and within these
 * groups each role after those that it `needs`. Otherwise the given order is kept. A needed role that was not given is
 * added with its default options.
 * @throws GrpError NODE_ROLES_EMPTY, NODE_ROLE_INVALID
 */
export function arrangeRoles(given: readonly Role[]): readonly Role[] {
  if (given.length === 0) throw nodeError('NODE_ROLES_EMPTY');
  const byName = new Map<string, Role>();
  for (const role of given) {
    if (isRoleFactory(role)) throw unusable(role.definition.name, 'call its function, with its options or without');
    if (typeof role?.definition?.open !== 'function') {
      throw unusable(
        typeof role === 'string' ? JSON.stringify(role) : `of the type ${typeof role}`,
        'defineRole has not made it',
      );
    }
    if (byName.has(role.definition.name)) throw unusable(role.definition.name, 'it is given twice');
    byName.set(role.definition.name, role);
  }
  const arranged = new Map<string, Role>();
  const add = (role: Role): void => {
    for (const make of role.definition.needs ?? []) {
      const standard = blamed(role.definition.name, make);
      if (typeof standard?.definition?.open !== 'function') {
        throw unusable(role.definition.name, 'its needs must be results of defineRole');
      }
      add(byName.get(standard.definition.name) ?? standard);
    }
    if (!arranged.has(role.definition.name)) arranged.set(role.definition.name, role);
  };
  for (const role of given) add(role);
  return [...arranged.values()].toSorted((a, b) => rankOf(a) - rankOf(b));
}

function rankOf({ definition }: Role): number {
  if (definition.provides === 'membership') return 0;
  return definition.isFrontEnd === true ? 2 : 1;
}

/** Returns `roles` with `standard` in front, unless the list already has a role of that name. */
export function withDefault(roles: readonly Role[], standard: Role): readonly Role[] {
  return roles.some(({ definition }) => definition.name === standard.definition.name) ? roles : [standard, ...roles];
}

/** Returns the names of the roles that the node's status lists, which are all except the front ends. */
export function listedRoles({ roles }: { readonly roles: readonly ListedRole[] }): readonly string[] {
  return roles.flatMap(({ definition }) => (definition.isFrontEnd === true ? [] : definition.name));
}

/** Whether a role keeps a replicated log. */
export function isReplicated({ definition }: Pick<Role, 'definition'>): boolean {
  return definition.replicated !== undefined && definition.replicated !== false;
}

/**
 * Returns the ports that these roles need, by role name and in the order of their offsets. All replicated roles share
 * the entry `raft`.
 * @throws GrpError NODE_ROLE_INVALID if two roles use the same offset, or a role uses that of raft or the HTTP API
 */
export function collectPorts(roles: readonly Role[]): ReadonlyMap<string, RolePort> {
  const ports = new Map<string, RolePort>(roles.some(isReplicated) ? [['raft', raftPort]] : []);
  const offsetOwners = new Map([
    [raftPort.offset, 'raft'],
    [httpOffset, 'the HTTP API'],
  ]);
  for (const { name, port } of roles.map(({ definition }) => definition)) {
    if (port === undefined) continue;
    const user = offsetOwners.get(port.offset);
    if (user !== undefined) throw unusable(name, `the offset ${port.offset} of its port is that of ${user}`);
    offsetOwners.set(port.offset, name);
    ports.set(name, port);
  }
  return new Map([...ports].toSorted(([, a], [, b]) => a.offset - b.offset));
}

function unusable(role: string, problem: string): GrpError {
  return nodeError('NODE_ROLE_INVALID', { context: { role, problem } });
}
