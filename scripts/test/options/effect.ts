// How a table says what an option does, and the effects that several openers share.
import { createSocket } from 'node:dgram';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { expect, vi } from 'vitest';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { parseAddress } from '../../../packages/core/src/address.ts';
import { systemClock, systemRandom } from '../../../packages/core/src/index.ts';
import { nothing, type Scene } from '../sweep/subject.ts';
import { arrivalsAt, ignored, unusualValues, type Table, type Values } from './settings.ts';

export type Options = Readonly<Record<string, unknown>>;

/** What an effect can do. Both functions add the options to the valid call of the opener. */
export interface Use<Handle> {
  readonly scene: Scene;
  /** The name of the option. */
  readonly name: string;
  readonly open: (options: Options) => Promise<Handle>;
  /** Also starts the handle, and lets it work once. */
  readonly work: (options: Options) => Promise<Handle>;
}

/** Passes an option, and fails unless it has its effect. */
export type Effect<Handle> = (use: Use<Handle>) => Promise<unknown>;
export type Effects<Handle> = Readonly<Record<string, Effect<Handle>>>;

export const keys = [new Uint8Array(32).fill(7)];
export const soon = <Value>(observe: () => Value): ReturnType<typeof expect.poll<Value>> =>
  expect.poll(observe, { interval: 10, timeout: 20_000 });

/** The effect of `keys`, which must also arise from a file with these keys. */
function throughKeyFile<Handle>(ofKeys: Effect<Handle>): Effect<Handle> {
  return ({ scene, open, work }) => {
    const keyFile = join(scene.folder(), 'cluster.key');
    writeFileSync(keyFile, keys.map((key) => Buffer.from(key).toString('base64')).join('\n'), { mode: 0o600 });
    const withFile = (given: Options): Options => ({ ...given, keys: undefined, keyFile });
    return ofKeys({
      scene,
      name: 'keys',
      open: (given) => open(withFile(given)),
      work: (given) => work(withFile(given)),
    });
  };
}

/** The effects of `keys` and `keyFile`. */
export function keyEffects<Handle>(ofKeys: Effect<Handle>): Effects<Handle> {
  return { keys: ofKeys, keyFile: throughKeyFile(ofKeys) };
}

/** The open handle shows the value. */
export function shown<Handle>(value: unknown, observe: (handle: Handle) => unknown, expected = value): Effect<Handle> {
  return async ({ name, open }) => {
    const handle = await open({ [name]: value });
    await soon(() => observe(handle)).toEqual(expected);
  };
}

/** The handle calls one of the methods of the given object while it works. */
export function called<Handle>(make: () => object, cause?: (handle: Handle) => unknown): Effect<Handle> {
  return async ({ name, work }) => {
    const given = { ...make() } as Record<string, () => unknown>;
    const spies = Object.keys(given).flatMap((key) => (typeof given[key] === 'function' ? [vi.spyOn(given, key)] : []));
    const handle = await work({ [name]: given });
    await cause?.(handle);
    expect(spies.some(({ mock }) => mock.calls.length > 0)).toBe(true);
  };
}

export const clock = called<never>(systemClock) as Effect<unknown>;
export const random = called<never>(systemRandom) as Effect<unknown>;

export const signal: Effect<unknown> = async ({ open }) => {
  const reason = new Error('enough');
  await expect(open({ signal: AbortSignal.abort(reason) })).rejects.toBe(reason);
};

/** Linux connects a client of this host to its own machine, but grp doesn't count it as loopback. */
export const anyHost = '0.0.0.0';

/** The call is refused with this code, unless it has `insecure`. @param act makes the call, if opening is not enough */
export function lifts<Handle>(code: string, options: Options, act?: (handle: Handle) => unknown): Effect<Handle> {
  return async ({ open }) => {
    const call = async (insecure: boolean): Promise<void> => {
      const handle = await open({ ...options, insecure });
      await act?.(handle);
    };
    await expect(call(false)).rejects.toMatchObject({ code });
    await call(true);
  };
}

/** The option `insecure` of an opener that listens. */
export const insecure: Effect<unknown> = lifts('PORT_UNPROTECTED', { bind: `${anyHost}:0`, advertise: '127.0.0.1' });

export const dataDir: Effect<unknown> = async ({ scene, work }) => {
  const folder = scene.folder();
  await work({ dataDir: folder });
  expect(readdirSync(folder)).not.toEqual([]);
};

/** `logger` and `onError` both get the error of a listener. @param cause makes the handle emit the event */
export function reporting<Handle>(event: string, cause: (handle: Handle, scene: Scene) => unknown): Effects<Handle> {
  const failing = async ({ open, scene }: Use<Handle>, options: Options): Promise<void> => {
    const handle = await open(options);
    (handle as { on(name: string, listener: () => void): unknown }).on(event, () => JSON.parse('a mistake'));
    await cause(handle, scene);
  };
  return {
    async onError(use) {
      const onError = vi.fn<() => void>();
      await failing(use, { onError });
      await soon(() => onError.mock.calls[0]).toMatchObject([{ code: 'CALLBACK_FAILED' }]);
    },
    async logger(use) {
      const logger = recordingLogger();
      await failing(use, { logger, onError: nothing });
      await soon(() => logger.lines).toContainEqual(
        expect.objectContaining({ level: expect.stringMatching(/warn|error/) }),
      );
    },
  };
}

/** The effects of another opener, for a handle that contains one of its kind. */
export function through<Handle, Inner>(
  innerOf: (handle: Handle) => Inner | Promise<Inner>,
  effects: Effects<Inner>,
  names: readonly string[] = Object.keys(effects),
): Effects<Handle> {
  const effectOf =
    (name: string): Effect<Handle> =>
    ({ open, work, ...use }) =>
      (effects[name] as Effect<Inner>)({
        ...use,
        open: (options) => open(options).then(innerOf),
        work: (options) => work(options).then(innerOf),
      });
  return Object.fromEntries(names.map((name) => [name, effectOf(name)]));
}

/** The machines of the handle have these values. */
export function arrives(table: { readonly table: object }, options: Options, values: Values): Effect<unknown> {
  return async ({ open }) => {
    const arrivals = arrivalsAt(table as Table);
    await open(options);
    expect(ignored(arrivals, values)).toEqual([]);
  };
}

/** Each setting of the table arrives. */
export function settings(table: { readonly table: object }): Effect<unknown> {
  return (use) => {
    const values = unusualValues(table);
    return arrives(table, { [use.name]: values }, values)(use);
  };
}

/** Another test shows the effect, because that needs much of its own. @param word how that test names the option */
export function shownIn(file: string, options: Options, word?: string): Effect<unknown> {
  return async ({ name, open }) => {
    expect(readFileSync(new URL(`../../../packages/${file}`, import.meta.url), 'utf8')).toContain(word ?? name);
    await open(options);
  };
}

/** Sends a datagram and a stream to a port of this test. Resolves with whether the stream gets a response. */
export function poke(address: string, bytes: Uint8Array = new Uint8Array(64).fill(1)): Promise<boolean> {
  const { host, port } = parseAddress(address);
  const udp = createSocket('udp4');
  udp.send(bytes, port, host, () => udp.close());
  return new Promise((resolve) => {
    const socket = connect(port, host).on('error', nothing);
    socket.on('data', () => resolve(true)).on('close', () => resolve(false));
    socket.once('data', () => socket.destroy()).write(bytes);
  });
}
