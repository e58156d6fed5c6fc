// The effect of the options that `createNode`, `openKv` and `openDfs` have in addition to those of a host and its roles.
import { expect } from 'vitest';
import { dfs, type Dfs } from '../../../packages/dfs-server/src/index.ts';
import { defineRole } from '../../../packages/host/src/index.ts';
import { checksOf } from '../../../packages/host/src/internal.ts';
import { kv } from '../../../packages/kv-server/src/index.ts';
import type { Kv } from '../../../packages/kv/src/index.ts';
import type { Node } from '../../../packages/node/src/index.ts';
import { definitions } from '../../../packages/node/src/internal.ts';
import { dfsSubject, kvSubject, nodeSubject } from '../sweep/hosts.ts';
import { nothing, type Subject } from '../sweep/subject.ts';
import { shown, type Effect, type Effects } from './effect.ts';
import { pageFolder } from './hosts.ts';

const opensRole: Effect<unknown> = async ({ name, open }) => {
  let isOpen = false;
  const own = defineRole({ name: 'own', summary: 'A role of a program', open: () => ({ service: (isOpen = true) }) });
  await open({ [name]: [own()] });
  expect(isOpen).toBe(true);
};

/** The second server never comes. The default waits for a minute. */
const timeoutMs: Effect<unknown> = async ({ open }) => {
  const startedAt = performance.now();
  await expect(open({ expect: 2, timeoutMs: 50 })).rejects.toMatchObject({
    code: expect.stringMatching(/KV_UNAV|NOT_READY/),
  });
  expect(performance.now() - startedAt).toBeLessThan(30_000);
};

const ofNode: Effects<Node> = {
  roles: shown(['gms'], (node) => node.status().roles, ['gms']),
  extraRoles: opensRole,
  roleOptions: shown({ swim: { tags: { zone: 'a' } } }, (node) => node.swim?.self.tags['zone'], 'a'),
  console: (use) => shown<Node>(pageFolder(use.scene), async ({ http }) => (await fetch(http)).text(), 'the page')(use),
};

const ofKv: Effects<Kv> = {
  roles: opensRole,
  timeoutMs,
  thread: shown(true, (store) => store.backend.constructor.name, 'ThreadBackend'),
  async onFault({ open }) {
    let fail = (_cause: unknown): void => {};
    const oven = defineRole({ name: 'oven', summary: '', open: (context) => ({ service: void ({ fail } = context) }) });
    const fault = Promise.withResolvers();
    await open({ roles: [oven()], onFault: fault.resolve, onError: nothing });
    fail(new Error('disk on fire'));
    expect(await fault.promise).toMatchObject({ code: 'NODE_FAILED' });
  },
  async share({ open, scene }) {
    const same = { share: true, dataDir: scene.folder(), logger: { log: nothing } };
    await (await open(same)).put('a', 'b');
    expect(await (await open(same)).get('a')).toMatchObject({ value: 'b' });
  },
};

const ofDfs: Effects<Dfs> = { roles: opensRole, timeoutMs };

/** Each opener, the effects of its own options, and the options that it passes to roles. */
export const openerEffects: readonly (readonly [Subject, Effects<never>, readonly string[]])[] = [
  [nodeSubject, ofNode, definitions.flatMap(({ aliases = {} }) => Object.keys(aliases))],
  [kvSubject, ofKv, Object.keys(checksOf(kv.definition))],
  [dfsSubject, ofDfs, Object.keys(checksOf(dfs.definition))],
] as never;
