// docs/conventions.md, for every opener and handle that it names.
import { setMaxListeners } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { GrpError, type Closable, type Listenable } from '../../packages/core/src/index.ts';
import {
  methodArgs,
  open,
  optionNames,
  outcomeOf,
  replaced,
  run,
  textOf,
  watchProcess,
  type Methods,
  type Outcome,
  type Running,
} from './sweep/calls.ts';
import { groupSubject, orderingSubject, swimSubject, udpSubject } from './sweep/groups.ts';
import * as hosts from './sweep/hosts.ts';
import { raftClientSubject, raftSubject, trackerClientSubject, trackerSubject } from './sweep/services.ts';
import { nothing, Scene, wait, type Subject } from './sweep/subject.ts';
import { titled } from './sweep/subjects.ts';

type Handle = Closable & Listenable<{ readonly type: string }> & AsyncDisposable;

const members = [udpSubject, swimSubject, groupSubject, orderingSubject];
const servers = [raftSubject, hosts.kvSubject, hosts.dfsSubject, hosts.hostSubject, hosts.nodeSubject];
/** They return at once, and connect with the first call. */
const clients = [raftClientSubject, hosts.dfsClientSubject, hosts.kvClientSubject, hosts.etcdClientSubject];
/** TLS protects these, or a token. */
const withoutKeys = [trackerClientSubject, hosts.kvClientSubject, hosts.etcdClientSubject];
const openers = [...members, ...servers, ...clients, trackerSubject, trackerClientSubject];
/** `start` and `works` of these cause their `event`. */
const eventful = new Set([
  ...members,
  raftSubject,
  raftClientSubject,
  trackerClientSubject,
  hosts.hostSubject,
  hosts.nodeSubject,
]);

async function opened(subject: Subject, options?: object): Promise<Handle> {
  return (await run(subject, options)).handle as unknown as Handle;
}

describe.for(titled(openers))('%s', ([, subject]) => {
  test('takes the common options', async () => {
    watchProcess();
    const scene = new Scene();
    onTestFinished(() => scene.end());
    const args = await subject.args(scene);
    const { names } = await optionNames((change) =>
      outcomeOf(async () => scene.own(await open(subject, replaced(args, ['0'], change(args[0] as object))))),
    );
    expect(['signal', 'logger', 'onError'].filter((name) => !names.includes(name))).toEqual([]);
    expect(names.includes('keys')).toBe(!withoutKeys.includes(subject));
    expect(names.includes('dataDir') || !servers.includes(subject)).toBe(true);
  });

  test('refuses a misspelt option for keys, tokens or TLS', async () => {
    await expect(run(subject, { ssl: true })).rejects.toMatchObject({ kind: 'usage' });
  });

  test('does not open after its signal has aborted', async () => {
    const reason = new Error('enough');
    await expect(run(subject, { signal: AbortSignal.abort(reason) })).rejects.toBe(reason);
  });

  test('works with console as its logger, and after its signal has aborted', async () => {
    for (const level of ['info', 'warn', 'error'] as const) {
      const spy = vi.spyOn(console, level).mockImplementation(nothing);
      onTestFinished(() => spy.mockRestore());
    }
    const controller = new AbortController();
    const { handle, peer } = await run(subject, { signal: controller.signal, logger: console });
    controller.abort();
    await subject.works?.(handle, peer);
    expect(await Promise.race([(handle as unknown as Handle).closed, Promise.resolve('open')])).toBe('open');
  });

  test('ends its iterations and resolves closed when it is closed, also twice', async () => {
    const handle = await opened(subject);
    const all = collected(handle.events());
    await Promise.all([handle.close(), handle.close()]);
    expect(await handle.closed).toBeUndefined();
    for (const event of await all) expect(event.type).toBeTypeOf('string');
    expect(await collected(handle.events())).toEqual([]);
  });

  test('is closed by await using', async () => {
    const handle = await opened(subject);
    await handle[Symbol.asyncDispose]();
    expect(await handle.closed).toBeUndefined();
  });

  test('refuses a listener for an event that it does not have', async () => {
    const handle = await opened(subject);
    expect(handle.on(subject.event ?? '', nothing)).toBeTypeOf('function');
    expect(() => handle.on('mesage', nothing)).toThrow(GrpError);
  });

  test.runIf(eventful.has(subject))('gives an event to listeners and iterations, and errors to onError', async () => {
    const errors: GrpError[] = [];
    const { handle, scene } = await run(subject, { onError: (error: GrpError) => errors.push(error) }, false);
    const own = handle as unknown as Handle;
    const [name, mistake] = [subject.event ?? '', new Error('mine')];
    const [heard, cancelled] = [vi.fn<() => void>(), vi.fn<() => void>()];
    own.on(name, () => {
      throw mistake;
    });
    own.on(name, heard);
    own.on(name, cancelled)();
    const all = collected(own.events());
    await subject.works?.(handle, await subject.start?.(handle, scene));
    await expect.poll(() => errors[0], { interval: 10 }).toMatchObject({ code: 'CALLBACK_FAILED', cause: mistake });
    await own.close();
    expect((await all).filter(({ type }) => type === name)).toHaveLength(heard.mock.calls.length);
    expect(cancelled).not.toHaveBeenCalled();
  });

  test.runIf(typeof subject.methods === 'object')(
    'takes { signal, timeoutMs } last in each call that waits',
    async () => {
      const { warnings } = watchProcess();
      const ignoring: string[] = [];
      for (const name of Object.keys(subject.methods ?? {})) {
        const given = (subject.methods as Record<string, unknown>)[name];
        if (typeof given === 'string' || (Array.isArray(given) && given.at(-1) !== wait)) continue;
        const running = await run(subject, undefined, subject.beforeStart?.includes(name) !== true);
        const args = await methodArgs(subject, name, running);
        const call = (options: object) =>
          outcomeOf(() => finished(running.handle[name]?.(...args.slice(0, -1), options)));
        if (args.at(-1) === wait) {
          const outcome = await call({ signal: AbortSignal.abort(), timeoutMs: 20_000 });
          if (name === 'leave') await (running.handle as unknown as Handle).closed;
          else if (!('error' in outcome) || (outcome.error as GrpError).kind === 'usage') ignoring.push(name);
        }
        await running.scene.end();
      }
      expect({ ignoring, warnings }).toEqual({ ignoring: [], warnings: [] });
    },
  );

  test.runIf(typeof subject.methods === 'object')(
    'lets calls share a signal, takes a deadline that has passed, and refuses calls after close',
    async () => {
      const { warnings } = watchProcess();
      const running = await run(subject);
      const calls = await waitingCalls(subject, running);
      const problems: string[] = [];
      for (const [name, call] of calls) {
        if (subject.beforeStart?.includes(name) === true) continue;
        const controller = new AbortController();
        setMaxListeners(10, controller.signal); // as on Node.js 20
        const all = Promise.all(Array.from({ length: 11 }, () => call({ signal: controller.signal })));
        await setImmediate();
        controller.abort();
        await all;
        const late = await call({ timeoutMs: -1 });
        if ('error' in late && textOf(late.error).includes('timeoutMs must')) problems.push(`${name} refuses -1`);
      }
      await (running.handle as unknown as Handle).close();
      for (const [name, call] of calls) {
        const outcome = await call({});
        const error = 'error' in outcome ? outcome.error : undefined;
        if (!(error instanceof GrpError) || /unknown|may (?:still|have)/.test(error.message)) {
          problems.push(`${name} after close: ${'error' in outcome ? textOf(outcome.error) : 'resolves'}`);
        }
      }
      expect({ problems, warnings }).toEqual({ problems: [], warnings: [] });
    },
  );
});

test('a join at the tracker that close interrupts says so', async () => {
  const client = await opened(trackerClientSubject);
  const joined = outcomeOf(() => (client as unknown as Methods)['join']?.('milk', { create: true }));
  await client.close();
  expect(await joined).toMatchObject({ error: { code: 'TRACKER_CLIENT_STOPPED' } });
});

/** By name, the calls that wait, except `leave`. Each takes the options of the wait. */
async function waitingCalls(subject: Subject, running: Running) {
  const calls = new Map<string, (options: object) => Promise<Outcome>>();
  for (const [name, given] of Object.entries(subject.methods ?? {})) {
    const args = typeof given === 'string' || name === 'leave' ? [] : await methodArgs(subject, name, running);
    if (args.at(-1) === wait) {
      calls.set(name, (options) => outcomeOf(() => finished(running.handle[name]?.(...args.slice(0, -1), options))));
    }
  }
  return calls;
}

/** A download or a list fails only while it is read. */
async function finished(result: unknown): Promise<unknown> {
  const value = await result;
  const { stream = value } = Object(value) as { stream?: unknown };
  return Symbol.asyncIterator in Object(stream) ? collected(stream as AsyncIterable<unknown>) : value;
}

async function collected<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all: Item[] = [];
  for await (const item of items) all.push(item);
  return all;
}
