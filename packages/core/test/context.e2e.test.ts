import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';

const module = new URL('../src/edge/context.ts', import.meta.url).href;

function runProgram(flags: readonly string[], code: string): string {
  return execFileSync(process.execPath, [...flags, '--input-type=module', '--eval', code], { encoding: 'utf8' });
}

/** With this flag, Node.js 24 keeps contexts as 20 and 22 do. */
const withAsyncHooks = ['--no-async-context-frame'];

test.for([[[]], [withAsyncHooks]])('detached work has no context, even if a request loads grp: %j', ([flags = []]) => {
  const program = `
    import { AsyncLocalStorage } from 'node:async_hooks';
    const tenant = new AsyncLocalStorage();
    const { detached } = await tenant.run('first', () => import('${module}'));
    detached(() => tenant.enterWith('entered'));
    console.log(tenant.run('second', () => detached(() => tenant.getStore())));`;

  expect(runProgram(flags, program)).toBe('undefined\n');
});

test('grp does not enable async hooks, which would slow down every promise', () => {
  const program = `
    import { bindContext, detached } from '${module}';
    detached(bindContext(() => {}));
    console.log(Object.getOwnPropertySymbols(Promise.resolve()).length);`;

  expect(runProgram(withAsyncHooks, program)).toBe('0\n');
});

test.for([[[]], [withAsyncHooks]])('async hooks see the end of each scope, and no open handle: %j', ([flags = []]) => {
  const program = `
    import { createHook } from 'node:async_hooks';
    import { setImmediate } from 'node:timers/promises';
    import { bindContext, detached } from '${module}';
    const open = new Set();
    const refs = new Set();
    const init = (id, type, _, resource) => type === 'grp' && open.add(id) && refs.add(resource.hasRef?.());
    createHook({ init, destroy: (id) => open.delete(id) }).enable();
    (() => detached(bindContext(() => {})))();
    const created = open.size;
    for (let turn = 0; turn < 100 && open.size > 0; turn++) await setImmediate(gc());
    console.log(created, open.size, ...refs);`;

  expect(runProgram([...flags, '--expose-gc'], program)).toBe('2 0 false\n');
});
