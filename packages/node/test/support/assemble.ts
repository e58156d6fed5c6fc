import type { Role } from '@grp/host';
import { assembleHost, type HostParts } from '@grp/host/internal';
import { nodeOf, type Node } from '../../src/node.ts';
import type { NodeOptions } from '../../src/options.ts';
import { hostOptions } from '../../src/roles.ts';

/** A node with other parts than the real ones. @param change replaces roles */
export async function assembleNode(
  options: NodeOptions,
  parts: HostParts,
  change = (role: Role): Role => role,
): Promise<Node> {
  const given = hostOptions(options);
  return nodeOf(await assembleHost({ ...given, roles: given.roles.map((role) => change(role)) }, parts));
}
