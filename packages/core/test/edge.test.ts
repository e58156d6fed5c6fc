import { runInNewContext } from 'node:vm';
import { GrpError } from '@grp/core';
import { ManualClock } from '@grp/testkit/manual-clock';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { causeText } from '../src/errors.ts';
import { Events } from '../src/events.ts';
import { systemErrorCode } from '../src/system-errors.ts';
import { checkOptions, checkValue, is, nearestName, notNull, required, secret } from '../src/edge/checks.ts';
import { callNow, guarded, guardedLogger, reporterOf } from '../src/edge/guard.ts';
import { Ending, opening, waitChecks, within } from '../src/edge/handle.ts';

let warnings: string[] = [];
beforeEach(() => {
  warnings = [];
  vi.spyOn(process, 'emitWarning').mockImplementation((message) => void warnings.push(String(message)));
});
afterEach(() => void vi.restoreAllMocks());

const turn = () => new Promise((resolve) => setImmediate(resolve));
const fail = () => {
  throw new Error('mine');
};

describe('a check of a value', () => {
  test.each([
    [is.duration, '2000', 'f: x must be a number of milliseconds, 0 or more, but it is "2000".'],
    [is.duration, Number.NaN, 'f: x must be a number of milliseconds, 0 or more, but it is NaN.'],
    [is.whole({ min: 1, max: 9 }), 1.5, 'f: x must be a whole number from 1 to 9, but it is 1.5.'],
    [is.whole(), Infinity, 'f: x must be a whole number of 0 or more, but it is Infinity.'],
    [is.oneOf('lan', 'wan'), 'WAN', 'f: x must be "lan" or "wan", but it is "WAN".'],
    [is.bytes, undefined, 'f: x must be a Uint8Array or Buffer, but it is missing.'],
    [is.string, Promise.resolve(''), 'f: x must be a string, but it is a promise (an await may be missing).'],
    [is.listOf(is.string), ['a', 1], 'f: x[1] must be a string, but it is 1.'],
    [is.recordOf(is.string), new Map(), 'f: x must be a plain object, but it is a Map.'],
    [is.either(is.string, is.listOf(is.name)), [''], 'f: x[0] must be a string that is not empty, but it is "".'],
    [secret(is.listOf(is.bytes)), ['hunter2'], 'f: x[0] must be a Uint8Array or Buffer, but it is a string.'],
  ])('says what it wants and what it got (%#)', (check, value, message) => {
    expect(() => checkValue('f', 'x', value, check)).toThrow(
      expect.objectContaining({ code: 'ARGUMENT_INVALID', message }),
    );
  });

  test('takes values of another realm', () => {
    expect(is.bytes.holds(runInNewContext('new Uint8Array(1)'))).toBe(true);
    expect(is.recordOf(is.string).holds(runInNewContext('({})'))).toBe(true);
  });
});

describe('values of another type:', () => {
  test('the text of a number has the range of the number, and an empty text is none', () => {
    const check = is.numeric(is.whole({ max: 10 }));
    expect([3, '3', '11', '1.5', '', 'three', null, true].filter((value) => check.holds(value))).toEqual([3, '3']);
  });

  const read = (options: unknown) =>
    checkOptions<object>('read', options as object, { ...waitChecks, isStale: is.boolean });

  test('a negative timeout counts as 0', () => {
    expect(read({ timeoutMs: -5 })).toEqual({ timeoutMs: 0 });
    expect(() => read({ timeoutMs: Number.NaN })).toThrow('timeoutMs must be a number of milliseconds');
  });

  test.each([
    [1, true],
    [0, false],
    ['true', true],
    ['false', false],
  ])('the flag %j counts as %s', (given, isStale) => {
    expect(read({ isStale: given })).toEqual({ isStale });
  });

  test.each([3, 'yes', 'disabled', 'off', ''])('the flag %j is refused', (isStale) => {
    expect(() => read({ isStale })).toThrow('isStale must be true or false');
  });

  test('false, the name of a signal and an event stand for no options', () => {
    expect([false, '', 'SIGTERM', new Event('abort')].map((given) => read(given))).toEqual([{}, {}, {}, {}]);
    expect(warnings).toEqual([]);
  });

  test('any other value in the place of the options is refused, because it may be meant as one', () => {
    for (const given of [60, true, 'utf8', new TypeError('a')]) expect(() => read(given)).toThrow('must be an object');
    for (const given of [[], new Map(), Promise.resolve({})]) expect(() => read(given)).toThrow('must be an object');
    expect(() => checkOptions<object>('open', 'data' as never, { keys: secret(is.anything) })).toThrow(
      'must be an object',
    );
  });

  test('the text of a number or a boolean counts as that, with a warning, unless the caller keeps its object', () => {
    const table = { timeoutMs: is.timeout, limit: is.whole({ max: 9 }), copy: is.boolean };
    const given = { timeoutMs: '-5', limit: 9n, copy: 'false' };
    expect(checkOptions<object>('list', given, table)).toEqual({ timeoutMs: 0, limit: 9, copy: false });
    expect(warnings).toHaveLength(3);
    for (const limit of ['10', '', ' ']) expect(() => checkOptions('list', { limit }, table)).toThrow('limit must be');
    expect(() => checkOptions('list', given, table, { isKept: true })).toThrow('timeoutMs must be');
  });

  test('the getters and methods of a class count', () => {
    class Settings {
      readonly #ms = -1;
      get timeoutMs() {
        return this.#ms;
      }
      onDone() {
        return this.#ms;
      }
    }
    const given = new Settings();
    const copy = { ...checkOptions<object>('read', given, { timeoutMs: is.timeout, onDone: is.function }) };
    expect([copy, (copy as Settings).onDone()]).toEqual([{ timeoutMs: 0, onDone: expect.any(Function) }, -1]);
  });
});

describe('a check of options', () => {
  const table = {
    name: required(is.name),
    timeoutMs: is.duration,
    keyFile: secret(is.name),
    tls: secret(is.anything),
    tokenFile: secret(is.name),
  };
  const check = (options: object) => checkOptions<object>('open', { name: 'a', ...options }, table);

  test.each([
    ['timeout', 'Did you mean timeoutMs? It takes milliseconds, so multiply seconds by 1,000.'],
    ['timeoutms', 'Did you mean timeoutMs?'],
    ['key_file', 'Did you mean keyFile?'],
    ['ifAbsent', 'Correct or remove it. The options are name, timeoutMs, keyFile, tls, tokenFile.'],
  ])('refuses the unknown option %s with any value, and helps to find the right one', (name, hint) => {
    for (const value of ['x', 0, false, null]) {
      expect(() => check({ [name]: value })).toThrow(expect.objectContaining({ code: 'OPTION_UNKNOWN', hint }));
    }
  });

  test('gives the whole hint for an option that has no new name', () => {
    expect(() => checkOptions<object>('open', { names: 1 }, table, { instead: { names: 'Remove it.' } })).toThrow(
      expect.objectContaining({ code: 'OPTION_UNKNOWN', hint: 'Remove it.' }),
    );
  });

  test('explains the index that map passes in place of the options', () => {
    const get = (_key: string, options?: object) => checkOptions<object>('get', options, {});
    expect(() => ['a'].map(get as never)).toThrow(
      expect.objectContaining({ hint: expect.stringContaining('arrow function') }),
    );
  });

  test('refuses an unknown name in nested options and in an instance of a class', () => {
    const nested = { tls: is.options({ ca: is.string }) };
    expect(() => checkOptions<object>('open', { tls: { cert: 'a' } }, nested)).toThrow('has no option tls.cert');
    class Options {
      name = 'a';
      ttl = 1;
    }
    expect(() => checkOptions<object>('open', new Options(), table)).toThrow('has no option ttl');
  });

  test('refuses null where it is unclear, but still takes undefined as not given', () => {
    const condition = (exists: unknown) => checkOptions<object>('txn', { exists }, { exists: notNull(is.boolean) });
    expect(() => condition(null)).toThrow('exists must be true or false, but it is null');
    expect([condition(undefined), condition(false)]).toEqual([{}, { exists: false }]);
  });

  test('takes null and undefined as not given', () => {
    expect(check({ timeoutMs: null, keyfile: undefined })).toEqual({ name: 'a' });
    expect(() => check({ name: undefined })).toThrow('name must be a string that is not empty, but it is missing');
  });

  test('refuses a signal in the place of the options', () => {
    expect(() => checkOptions('get', new AbortController().signal as object, {})).toThrow('it is an AbortSignal');
  });

  test.each([new AbortController(), new Request('http://localhost')])('takes the signal of %s', (given) => {
    expect(checkOptions<{ signal: AbortSignal }>('get', given, { signal: is.signal }).signal).toBe(given.signal);
    expect(warnings).toEqual([]);
  });

  test('suggests nothing for a name that is like no other', () => {
    expect(nearestName('colour', Object.keys(table))).toBeUndefined();
  });
});

describe('a function of the program', () => {
  test('that throws or rejects is reported with its error as the cause', async () => {
    const errors: GrpError[] = [];
    const report = reporterOf({ onError: (error) => errors.push(error) });
    guarded(report, 'onProgress', fail)();
    guarded(report, 'onProgress', async () => fail())();
    await turn();
    const expected = ['CALLBACK_FAILED', 'onProgress failed: mine.', new Error('mine')];
    expect(errors.map(({ code, message, cause }) => [code, message, cause])).toEqual([expected, expected]);
  });

  test('causes a warning if there is no onError, or if that fails, too', () => {
    guarded(reporterOf({}), 'A listener', fail)();
    guarded(reporterOf({ onError: fail }), 'A listener', fail)();
    expect(warnings).toEqual(['A listener failed: mine.', 'onError failed: mine.']);
  });

  test('must not return a promise where the result is needed at once', () => {
    expect(() => callNow('apply', async () => fail())).toThrow(expect.objectContaining({ code: 'CALLBACK_ASYNC' }));
  });

  test('may throw a value that has no text', () => {
    expect(causeText(Object.create(null))).toBe('a value that has no text');
  });

  test('that logs and throws causes one warning', () => {
    const logger = guardedLogger({ log: fail });
    logger.log('info', 'one');
    logger.log('info', 'two');
    expect(warnings).toEqual(['The logger failed: mine.']);
  });
});

describe('errors', () => {
  test('of another copy of this package are instances of GrpError, but not of its subclasses', async () => {
    const copy = (await import(new URL('../src/errors.ts?copy', import.meta.url).href)) as {
      GrpError: typeof GrpError;
    };
    class Special extends GrpError {}
    const init = { code: 'X', kind: 'usage', message: 'x' } as const;
    expect(copy.GrpError).not.toBe(GrpError);
    expect(new copy.GrpError(init) instanceof GrpError).toBe(true);
    expect([new GrpError(init) instanceof Special, new Special(init) instanceof Special]).toEqual([false, true]);
    expect(new Error('x') instanceof GrpError).toBe(false);
  });

  test('of another realm have their code and message', () => {
    const error: unknown = runInNewContext('Object.assign(new Error("gone"), { code: "ENOENT" })');
    expect([systemErrorCode(error), causeText(error)]).toEqual(['ENOENT', 'gone']);
  });
});

describe('events', () => {
  type Event = { type: 'up' } | { type: 'down' };

  test('reach the listeners for their name, and an unknown name is refused', () => {
    const events = new Events<Event>(undefined, ['up', 'down']);
    const heard: Event[] = [];
    events.on('up', (event) => heard.push(event));
    events.emit({ type: 'down' });
    events.emit({ type: 'up' });
    expect(heard).toEqual([{ type: 'up' }]);
    expect(() => events.on('Up' as 'up', () => {})).toThrow('the name must be "up" or "down", but it is "Up"');
    expect(() => events.on('up' as never)).toThrow('the listener must be a function, but it is missing');
    expect(() => events.on('error' as 'up', () => {})).toThrow('but it is "error"');
    expect(() => events.on('error' as 'up', () => {})).toThrow(
      expect.objectContaining({ hint: expect.stringContaining('onError') }),
    );
  });

  test('cause a warning if a listener rejects', async () => {
    const events = new Events<number>();
    events.on(async () => fail());
    events.emit(1);
    await turn();
    expect(warnings).toEqual(['A listener failed: mine.']);
  });

  test('of a burst all reach a quick reader, while a slow one keeps 1,024', async () => {
    const events = new Events<number>();
    let [readCount, droppedCount] = [0, 0];
    events.iterate({ onDropped: (count) => (droppedCount += count) });
    const reading = (async () => {
      for await (const _ of events.iterate()) readCount++;
    })();
    await turn();
    for (let event = 0; event < 5_000; event++) events.emit(event);
    await turn();
    events.emit(5_000);
    events.close();
    await reading;
    expect([readCount, droppedCount]).toEqual([5_001, 5_001 - 1_024]);
  });

  test('of a burst have a limit, too', async () => {
    const events = new Events<number>();
    let droppedCount = 0;
    void events.iterate({ onDropped: (count) => (droppedCount += count) }).next();
    await turn();
    for (let event = 0; event < 1_024 + 1_048_576 + 3; event++) events.emit(event);
    expect(droppedCount).toBe(3);
  });
});

describe('a handle', () => {
  test('ends once, for the first reason', async () => {
    const ending = new Ending();
    const release = vi.fn<() => void>();
    await Promise.all([ending.end(release, new Error('first')), ending.end(release)]);
    expect([await ending.closed, release.mock.calls.length]).toEqual([new Error('first'), 1]);
  });

  test('is closed again if the signal aborts while it opens', async () => {
    const controller = new AbortController();
    const close = vi.fn<() => void>();
    const opened = opening(controller.signal, async () => ({ close }));
    controller.abort(new Error('enough'));
    await expect(opened).rejects.toThrow('enough');
    expect(close).toHaveBeenCalledOnce();
  });

  test('stops waiting at the timeout, and tells the work', async () => {
    const clock = new ManualClock();
    let signal: AbortSignal | undefined;
    const waiting = within({ timeoutMs: 50 }, { clock, timedOut: (ms) => new Error(`${ms} ms`) }, (given) => {
      signal = given;
      return new Promise(() => {});
    });
    clock.advanceSync(50);
    await expect(waiting).rejects.toThrow('50 ms');
    expect(signal?.aborted).toBe(true);
  });
});
