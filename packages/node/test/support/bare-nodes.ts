import { realParts, type HostParts } from '@grp/host/internal';
import { swim, type SwimRoleOptions } from '@grp/swim-server';
import { FakeSwim } from '@grp/testkit/fake-swim';
import { onTestFinished } from 'vitest';
import type { Node } from '../../src/node.ts';
import type { NodeOptions } from '../../src/options.ts';
import { assembleNode } from './assemble.ts';

/** A node with real sockets and a made-up swim. */
export async function openBareNode(
  options: Partial<NodeOptions> = {},
  change: { readonly swim?: FakeSwim; readonly parts?: Partial<HostParts> } = {},
): Promise<Node & { readonly fake: FakeSwim }> {
  const fake = change.swim ?? new FakeSwim();
  const node = await assembleNode(
    { roles: ['swim'], bind: '127.0.0.1:0', ...options },
    { ...realParts(), ...change.parts },
    (role) =>
      role.definition.name === 'swim' ? swim({ ...(role.options as SwimRoleOptions), create: () => fake }) : role,
  );
  onTestFinished(() => node.stop({ leave: false }));
  return { ...node, fake };
}
