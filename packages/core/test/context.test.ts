import { AsyncLocalStorage } from 'node:async_hooks';
import { tracingChannel } from 'node:diagnostics_channel';
import { inspect } from 'node:util';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { withResolvers } from '../src/compat.ts';
import { traced } from '../src/edge/calls.ts';
import { bindContext, detached, nextTurn } from '../src/edge/context.ts';
import { edgeError } from '../src/edge/errors.ts';
import { GrpError, systemClock } from '../src/index.ts';

const tenant = new AsyncLocalStorage<string>();
const current = (): string | undefined => tenant.getStore();

describe('the async context', () => {
  it('of a bound function is that of its registration', () => {
    const [bound, boundOutside] = [tenant.run('a', () => bindContext(current)), bindContext(current)];

    expect(tenant.run('b', () => [bound(), boundOutside(), current()])).toEqual(['a', undefined, 'b']);
  });

  it('of detached work is empty, also inside other detached work that has entered one', () => {
    expect(tenant.run('a', () => detached(current))).toBeUndefined();
    expect(detached(() => tenant.run('a', () => detached(current)))).toBeUndefined();
  });

  it('of the next turn is empty, and fake timers do not discard that turn', async () => {
    const seen = withResolvers<string | undefined>();
    vi.useFakeTimers();
    tenant.run('a', () => nextTurn(() => seen.resolve(current())));
    vi.useRealTimers();

    expect(await seen.promise).toBeUndefined();
  });
});

describe('a timer of the system clock', () => {
  const clock = systemClock();

  it('has no async context', async () => {
    const seen = withResolvers<string | undefined>();
    tenant.run('a', () => clock.wakeAt(clock.now(), () => seen.resolve(current())));

    expect(await seen.promise).toBeUndefined();
  });

  it('does not call fake timers that have been removed', () => {
    vi.useFakeTimers();
    const clear = vi.fn<typeof clearTimeout>();
    globalThis.clearTimeout = clear;
    const cancel = clock.wakeAt(clock.now() + 10, () => {});
    vi.useRealTimers();
    cancel();

    expect(clear).not.toHaveBeenCalled();
  });

  it('follows fake timers, and fires once after they have discarded it, unless it is cancelled', async () => {
    const fired: string[] = [];
    const last = withResolvers<void>();
    vi.useFakeTimers();
    clock.wakeAt(clock.now() + 10, () => fired.push('advanced'));
    clock.wakeAt(clock.now() + 20, () => fired.push('cancelled'))();
    clock.wakeAt(clock.now() + 30, () => fired.push('discarded'));
    clock.wakeAt(clock.now() + 40, last.resolve);
    vi.advanceTimersByTime(15);
    expect(fired).toEqual(['advanced']);
    vi.useRealTimers();

    await last.promise;
    expect(fired).toEqual(['advanced', 'discarded']);
  });
});

describe('a traced call', () => {
  const secretError = (): GrpError => edgeError('CALLBACK_ASYNC', { context: { what: 'hunter2' } });
  const failLater = (error: unknown) => (): Promise<never> =>
    new Promise((_resolve, reject) => nextTurn(() => reject(error)));
  const caught = (call: Promise<unknown>): Promise<GrpError> => call.catch((error: unknown) => error) as never;
  async function firstRoute(work: () => Promise<unknown>, options?: object): Promise<void> {
    await traced('kv.get', options, work);
  }
  async function secondRoute(work: () => Promise<unknown>): Promise<void> {
    await traced('kv.get', undefined, work);
  }

  it('gives each caller of a shared error a stack with only its own function', async () => {
    const shared = secretError();
    const [first, second] = await Promise.all([
      caught(firstRoute(failLater(shared))),
      caught(secondRoute(failLater(shared))),
    ]);

    expect(first).toBe(shared);
    expect([first, second].map(({ stack }) => stack?.match(/\w+Route/g))).toEqual([['firstRoute'], ['secondRoute']]);
    expect(second).toBeInstanceOf(GrpError);
    expect(second).toEqual(shared);
  });

  it('names the caller of a frozen error', async () => {
    expect((await caught(firstRoute(failLater(Object.freeze(secretError()))))).stack).toContain('firstRoute');
  });

  it('keeps the identity of an error from a call inside it', async () => {
    const error = secretError();
    const inner = (): Promise<void> =>
      new Promise(
        (_resolve, reject) => void secondRoute(failLater(error)).catch((cause) => failLater(cause)().catch(reject)),
      );

    expect(await caught(firstRoute(inner))).toBe(error);
    expect(error.stack).toMatch(/secondRoute[^]*firstRoute/);
  });

  it.each([Object.freeze(new Error('stop')), secretError(), 'text', null])(
    'throws the abort reason %s unchanged',
    async (reason) => {
      const before = inspect(reason);

      expect(await caught(firstRoute(failLater(reason), { signal: AbortSignal.abort(reason) }))).toBe(reason);
      expect(inspect(reason)).toBe(before);
    },
  );

  it('is published in the order of tracePromise, without its result or the text of its error', async () => {
    const seen: string[] = [];
    const note = (event: string) => (message: object) => void seen.push(`${event} ${inspect(message)}`);
    const names = ['start', 'end', 'error', 'asyncStart', 'asyncEnd'];
    const subscribers = Object.fromEntries(names.map((name) => [name, note(name)])) as never;
    tracingChannel('grp.call').subscribe(subscribers);
    onTestFinished(() => tracingChannel('grp.call').unsubscribe(subscribers));

    expect(await traced('kv.get', undefined, () => Promise.resolve('hunter2'))).toBe('hunter2');
    await caught(firstRoute(failLater(secretError())));

    expect(seen.map((line) => line.split(' ')[0])).toEqual([...names.filter((name) => name !== 'error'), ...names]);
    expect(seen.at(-1)).toMatch(/kv\.get[^]*CALLBACK_ASYNC/);
    expect(seen.join()).not.toContain('hunter2');
  });
});
