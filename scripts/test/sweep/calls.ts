// Calls a subject, and watches what the process reports meanwhile.
import { setImmediate, setTimeout } from 'node:timers/promises';
import { onTestFinished, vi } from 'vitest';
import { fresh, hasParts, nothing, Scene, type Args, type Subject } from './subject.ts';

export type Outcome = { readonly value: unknown } | { readonly error: unknown };
export type Path = readonly string[];
export type Methods = Record<string, (...args: Args) => unknown>;

/** Only a call that hangs takes this long. */
const timeoutMs = 30_000;

/** The result of a call, whether it throws or rejects. */
export async function outcomeOf(call: () => unknown, limitMs = timeoutMs): Promise<Outcome> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise((_, reject) => (timer = globalThis.setTimeout(reject, limitMs, new Error('It hangs.'))));
  try {
    return { value: await Promise.race([call(), late]) };
  } catch (error) {
    return { error };
  } finally {
    clearTimeout(timer);
  }
}

/** What has reached the process during a test. */
export interface Watch {
  readonly warnings: string[];
  /** Uncaught exceptions and unhandled rejections. */
  readonly escaped: unknown[];
}

export function watchProcess(): Watch {
  const watch: Watch = { warnings: [], escaped: [] };
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((message) => {
    // On a busy machine, this warning comes without a mistake in the call.
    if (!String(message).includes('is not open yet, because')) watch.warnings.push(String(message));
  });
  const note = (error: unknown): void => void watch.escaped.push(error);
  process.on('unhandledRejection', note).on('uncaughtException', note);
  onTestFinished(() => {
    spy.mockRestore();
    process.off('unhandledRejection', note).off('uncaughtException', note);
  });
  return watch;
}

export function open({ entry, refusal }: Subject, args: Args): unknown {
  if (refusal !== undefined) return refusedWith(refusal, Reflect.apply(entry, undefined, args) as Promise<unknown>);
  const isClass = Function.prototype.toString.call(entry).startsWith('class');
  return isClass ? Reflect.construct(entry, args) : Reflect.apply(entry, undefined, args);
}

async function refusedWith(code: string, call: Promise<unknown>): Promise<void> {
  try {
    await call;
  } catch (error) {
    if ((error as { code?: unknown }).code === code) return;
    throw error;
  }
  throw new Error(`It does not fail with ${code}.`);
}

/** A handle that works, with its peer. */
export interface Running {
  readonly scene: Scene;
  readonly handle: Methods;
  readonly peer: unknown;
}

export async function run(subject: Subject, options?: object, starts = true): Promise<Running> {
  const scene = new Scene();
  onTestFinished(() => scene.end());
  const [first, ...rest] = await subject.args(scene);
  const args = [options === undefined ? first : { ...(first as object), ...options }, ...rest];
  const handle = scene.own(await open(subject, args)) as Methods;
  return { scene, handle, peer: starts ? await subject.start?.(handle, scene) : undefined };
}

export function methodNames(handle: unknown): readonly string[] {
  const names = new Set<string>();
  if (typeof handle !== 'object' || Array.isArray(handle) || ArrayBuffer.isView(handle)) return [];
  for (let one = handle; one !== null && one !== Object.prototype; one = Object.getPrototypeOf(one) as object | null) {
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(one))) {
      if (typeof value === 'function' && name !== 'constructor') names.add(name);
    }
  }
  return [...names].toSorted();
}

export async function methodArgs(subject: Subject, name: string, { handle, peer }: Running): Promise<Args> {
  const given = typeof subject.methods === 'object' ? subject.methods[name] : undefined;
  if (given !== undefined && typeof given !== 'string') {
    return typeof given === 'function' ? given(handle, peer) : given;
  }
  if (name === 'on') return [subject.event, nothing];
  if (name === 'events') return [{}];
  throw new Error(`The table has no valid call of the method ${name}.`);
}

export function valueAt(root: unknown, path: Path): unknown {
  return path.reduce((value, name) => (value as Record<string, unknown> | undefined)?.[name], root);
}

/** A copy in which one place has another value. */
export function replaced<Root>(root: Root, [name, ...rest]: Path, value: unknown): Root {
  if (name === undefined) return value as Root;
  const copy = (Array.isArray(root) ? [...root] : { ...root }) as Record<string, unknown>;
  copy[name] = replaced(copy[name], rest, value);
  return copy as Root;
}

const probeName = 'zq9x';

/**
 * The names of the options at a place. They come from the function's own table of checks, which it lists when it
 * meets an unknown name. Without such a list, they are the names that the function reads.
 */
export async function optionNames(
  attempt: (change: (valid: object) => object) => Promise<Outcome>,
): Promise<{ readonly names: readonly string[]; readonly noticesUnknown: boolean }> {
  const outcome = await attempt((valid) => ({ ...valid, [probeName + fresh()]: 1 }));
  const said = 'error' in outcome ? `${textOf(outcome.error)} ${hintOf(outcome.error)}` : '';
  const noticesUnknown = said.includes(probeName);
  const listed = /The options (?:of \w+ )?are ([\w, ]+)\./.exec(said)?.[1]?.split(', ');
  if (listed !== undefined) return { names: listed, noticesUnknown };
  const read = new Set<string>();
  const get = (target: object, name: string | symbol): unknown => {
    if (typeof name === 'string' && !['then', 'toJSON', 'constructor'].includes(name)) read.add(name);
    return Reflect.get(target, name);
  };
  await attempt((valid) => new Proxy({ ...valid }, { get }));
  return { names: [...read], noticesUnknown };
}

export function textOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const { code = error.name, kind = 'no kind' } = error as { code?: string; kind?: string };
  return `${code} (${kind}): ${error.message.slice(0, 200)}`;
}

function hintOf(error: unknown): string {
  return (error as { hint?: string }).hint ?? '';
}

/** Takes the first item of an iterator or a download, because these may fail only then. */
export async function begun(result: unknown): Promise<unknown> {
  const { stream = result } = (hasParts(result) ? result : {}) as { stream?: unknown };
  const iterator = (stream as Partial<AsyncIterable<unknown>> | undefined)?.[Symbol.asyncIterator]?.();
  if (iterator === undefined) return result;
  const first = iterator.next();
  first.catch(nothing);
  await Promise.race([first, stream === result ? setImmediate() : first]);
  return result;
}

/** Waits until a report that is under way has arrived. */
export async function eventually(holds: () => boolean): Promise<boolean> {
  for (let waitedMs = 0; !holds() && waitedMs < timeoutMs / 10; waitedMs += 10) await setTimeout(10);
  return holds();
}
