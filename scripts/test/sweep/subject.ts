// How a table describes the valid use of one export. `sweep.ts` derives the wrong calls from it.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';

const sharedHandles = new Map<string, Promise<unknown>>();

/** Owns what one valid call needs, such as peers and directories. */
export class Scene {
  readonly #ends: (() => unknown)[] = [];

  /** Closes the handle when the scene ends. */
  own<Handle>(handle: Handle): Handle {
    this.#ends.push(() => (handle as { close?: () => unknown } | undefined)?.close?.());
    return handle;
  }

  /** A server that all scenes of a test use. So the test also shows that no wrong call harms it. */
  shared<Handle>(name: string, open: (scene: Scene) => Promise<Handle>): Promise<Handle> {
    if (!sharedHandles.has(name)) {
      const scene = new Scene();
      sharedHandles.set(
        name,
        open(scene).then((handle) => scene.own(handle)),
      );
      onTestFinished(() => {
        sharedHandles.delete(name);
        return scene.end();
      });
    }
    return sharedHandles.get(name) as Promise<Handle>;
  }

  folder(): string {
    const folder = mkdtempSync(join(tmpdir(), 'grp-sweep-'));
    this.#ends.push(() => rmSync(folder, { recursive: true, force: true }));
    return folder;
  }

  async end(): Promise<void> {
    for (const end of this.#ends.splice(0).toReversed()) await end();
  }
}

export type Args = readonly unknown[];

/** An export, and how a program uses it correctly. */
export interface Subject<Handle = unknown, Peer = unknown> {
  /** Default: the name of `entry`. */
  readonly name?: string;
  /** A function or a class. */
  readonly entry: (abstract new (...args: never[]) => unknown) | ((...args: never[]) => unknown);
  /** `entry` is no export, but gets a handle from another one. Only the methods are swept. */
  readonly isPart?: boolean;
  /** The exported class, if `entry` is one of its static methods. */
  readonly of?: unknown;
  /** The code with which the valid call fails, because its success would start or end processes. */
  readonly refusal?: string;
  /** Valid arguments, with `{}` for options. Objects in them are swept name by name, unless they are `opaque`. */
  args(scene: Scene): Args | Promise<Args>;
  /** Makes the handle ready, and returns a peer that is connected to it. */
  start?(handle: Handle, scene: Scene): Peer | Promise<Peer>;
  /** Fails unless the handle and its peer work. It causes the `event`. */
  works?(handle: Handle, peer: Peer): unknown;
  /** A name for `on`. */
  readonly event?: string;
  /** Valid arguments for every method but `on` and `events`; or why a method, or all, are not swept here. */
  readonly methods?:
    | Readonly<Record<string, string | Args | ((handle: Handle, peer: Peer) => Args | Promise<Args>)>>
    | string;
  /** Methods that a program calls once, before `start` or instead of it. Each call gets a new handle. */
  readonly beforeStart?: readonly string[];
  /** Mistakes that are not tried, such as `at 1 rejects`, each with the reason. */
  readonly skipped?: Readonly<Record<string, string>>;
  /** Places that take a value of any type, or unknown names, such as `send 1` or `0.options`, each with the reason. */
  readonly lenient?: Readonly<Record<string, string>>;
}

export function subject<Handle, Peer = undefined>(described: Subject<Handle, Peer>): Subject {
  return described as Subject;
}

/** An export that returns a value without methods, or nothing. */
export function plain(entry: Subject['entry'], args: Args | Subject['args']): Subject {
  return { entry, args: typeof args === 'function' ? args : () => args };
}

/** A handle that is a member or a result of another one. */
export function part<Handle, Peer = undefined>(
  name: string,
  open: (scene: Scene) => Handle | Promise<Handle>,
  rest: Partial<Subject<Handle, Peer>>,
): Subject {
  return subject<Handle, Peer>({ name, entry: open, args: (scene) => [scene], isPart: true, ...rest });
}

/** The same arguments, or the same reason, for several methods. */
export function each<Value>(names: string, value: Value): Record<string, Value> {
  return Object.fromEntries(names.split(' ').map((name) => [name, value]));
}

const opaques = new WeakSet<object>();

/** Marks a port or a document, which is replaced only as a whole. */
export function opaque<Value extends object>(value: Value): Value {
  opaques.add(value);
  return value;
}

export function hasParts(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null || opaques.has(value)) return false;
  return Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype;
}

/** Stands for `{ signal, timeoutMs }`. The test of the convention finds the calls that wait by it. */
export const wait = {};

export const bind = '127.0.0.1:0';
export const bytes = new Uint8Array([1, 2, 3]);
export const nothing = (): void => {};

/** The next event with this name. */
export function next(handle: object, name: string): Promise<unknown> {
  const listenable = handle as { on(name: string, listener: (event: unknown) => void): () => void };
  return new Promise((resolve) => {
    const cancel = listenable.on(name, (event) => {
      cancel();
      resolve(event);
    });
  });
}

let count = 0;

/** A name that no earlier call has used. */
export function fresh(): string {
  return `n${count++}`;
}

/** Methods without arguments. */
export function without(...names: readonly string[]): Record<string, []> {
  return Object.fromEntries(names.map((name) => [name, []]));
}

/** The handle that an opener returns. */
export type Opened<Opener extends (...args: never[]) => unknown> = Awaited<ReturnType<Opener>>;
