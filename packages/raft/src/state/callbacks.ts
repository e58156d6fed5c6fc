// What stands between a server and the functions of a program: their errors, and their results.
import { causeText, GrpError, isRecord, parseRecord, type Clock, type Codec } from '@grp/core';
import {
  callbackError,
  callNow,
  checkValue,
  decodeCopy,
  is,
  isThenable,
  tagOf,
  within,
  type Report,
} from '@grp/core/edge';
import type { WaitOptions } from '../checks.ts';
import { raftError } from '../errors.ts';
import type { StateMachine } from './state-machine.ts';

/** An error of a state machine, as it travels to the caller. */
export interface Thrown {
  readonly message: string;
  readonly name?: string;
  readonly code?: string | number;
  readonly cause?: Thrown;
}

/** Sessions keep the responses of commands, so their errors are cut. */
const messageMax = 4_096;
const causesMax = 3;

/** Describes anything that was thrown. */
export function describeThrown(thrown: unknown, depth = 0): Thrown {
  const message = causeText(thrown).slice(0, messageMax);
  try {
    const { name, code, cause } = isRecord(thrown) ? thrown : ({} as Record<string, unknown>);
    return {
      message,
      ...(typeof name === 'string' && name !== 'Error' && { name: name.slice(0, 200) }),
      ...(typeof code === 'string' && { code: code.slice(0, 200) }),
      ...(typeof code === 'number' && { code }),
      ...(cause !== undefined && depth < causesMax && { cause: describeThrown(cause, depth + 1) }),
    };
  } catch {
    return { message }; // a getter has failed
  }
}

/** The `cause` for the caller: an `Error` with the name, message, code and cause of the original one. */
export function errorOfThrown({ message, name, code, cause }: Thrown): Error {
  const error = new Error(message, isRecord(cause) ? { cause: errorOfThrown(cause) } : {});
  return Object.assign(error, name === undefined ? {} : { name }, code === undefined ? {} : { code });
}

/** The message, and in a last line the rest as JSON. Clients of 0.1.0 show all of it as the reason. */
export function textOfThrown(thrown: unknown): string {
  const { message, ...rest } = describeThrown(thrown);
  return Object.keys(rest).length === 0 ? message : `${message}\n${JSON.stringify({ thrown: rest })}`;
}

/** Reads the result of `textOfThrown`. */
export function errorOfText(text: string): Error {
  const at = text.lastIndexOf('\n');
  const rest = at === -1 ? undefined : parseRecord(text.slice(at + 1))?.['thrown'];
  return errorOfThrown(isRecord(rest) ? { ...rest, message: text.slice(0, at) } : { message: text });
}

/**
 * Whether this server lacks memory. The others may have applied the command, so this is no refusal. A stack overflow
 * does not count: it is nearly always an endless recursion, which would stop all servers.
 */
export function isOutOfMemory(thrown: unknown): boolean {
  for (let one: Thrown | undefined = describeThrown(thrown); one !== undefined; one = one.cause) {
    if (one.code === 'ERR_MEMORY_ALLOCATION_FAILED' || one.code === 'ENOMEM') return true;
    if (one.name === 'RangeError' && /allocation failed|out of memory|not allocate/i.test(one.message)) return true;
  }
  return false;
}

/** The error for a caller whose function has thrown. Errors of grp keep their code. */
export function failureOf(what: string, thrown: unknown): GrpError {
  return thrown instanceof GrpError ? thrown : callbackError(what, thrown);
}

/** Checks the functions of a state machine. @throws GrpError ARGUMENT_INVALID */
export function checkMachine(call: string, name: string, machine: unknown): void {
  checkValue(call, name, machine, is.objectWith('apply'));
  const { apply, query } = machine as Record<string, unknown>;
  checkApply(call, `${name}.apply`, apply);
  if (query !== undefined && query !== null) checkValue(call, `${name}.query`, query, is.function);
}

/** Such a machine runs, but its log only grows. Undefined: it has both functions. */
export function lackOf(machine: { readonly snapshot?: unknown; readonly restore?: unknown }): GrpError | undefined {
  const names = (['snapshot', 'restore'] as const).filter((name) => typeof machine[name] !== 'function');
  return names.length === 0
    ? undefined
    : raftError('RAFT_MACHINE_INCOMPLETE', { context: { names: names.join(' or ') } });
}

/** The key of a function with which a server gives its `onError` to the result of `typedStateMachine`. */
export const reportsTo = Symbol('reportsTo');

/** @throws GrpError ARGUMENT_INVALID */
export function checkApply(call: string, name: string, apply: unknown): void {
  const wanted = 'a function that returns at once (no async function and no generator)';
  checkValue(
    call,
    name,
    apply,
    is.such(wanted, (value) => tagOf(value) === 'Function'),
  );
}

/** Stands for the response of a command that was applied, if `apply` has returned no bytes. */
export const lostResult: Uint8Array = new Uint8Array(0);
const noResult = new Uint8Array(0);

const snapshotCheck = is.such(
  'a Uint8Array, or an iterable of them',
  (value) => typeof value === 'object' && value !== null && (Symbol.iterator in value || Symbol.asyncIterator in value),
);

/**
 * Checks the results of a state machine for bytes. Its errors pass through: bytes cannot say that a command is refused,
 * so an error of `apply` stops the server.
 */
export function checkedMachine(machine: StateMachine, report: Report): StateMachine {
  const lack = lackOf(machine);
  if (lack !== undefined) report(lack);
  (machine as { readonly [reportsTo]?: (report: Report) => void })[reportsTo]?.(report);
  return {
    inPieces: machine.inPieces === true,
    apply(command, index) {
      const result: unknown = machine.apply(command, index);
      if (result === undefined) return noResult;
      try {
        return bytesFrom('apply', result);
      } catch (error) {
        report(error as GrpError);
        return lostResult;
      }
    },
    ...(machine.query && { query: (query: Uint8Array) => bytesFrom('query', machine.query?.(query) ?? noResult) }),
    snapshot() {
      if (lack !== undefined) throw lack;
      const state = callNow('snapshot', () => machine.snapshot());
      // Later commands are applied while the bytes are written.
      if (is.bytes.holds(state)) return new Uint8Array(state as Uint8Array);
      checkValue('snapshot', 'its result', state, snapshotCheck);
      return state;
    },
    restore: (piece, position) => machine.restore(piece, position),
  };
}

/** The result of a function that must return bytes. @throws GrpError CALLBACK_ASYNC, ARGUMENT_INVALID */
export function bytesFrom(what: string, result: unknown): Uint8Array {
  if (!(result instanceof Uint8Array)) {
    checkValue(
      what,
      'its result',
      callNow(what, () => result),
      is.bytes,
    );
  }
  return result as Uint8Array;
}

/** Calls a codec of the program. */
export function encoded(value: unknown, codec: Codec): Uint8Array {
  return bytesFrom('codec.encode', codec.encode(value));
}

/** Calls a codec of the program. */
export function decoded(bytes: Uint8Array, codec: Codec): unknown {
  return decodeCopy(bytes, codec);
}

/** A copy of the same class. `slice` of a `Buffer` would not copy. */
export function copyOfBytes(bytes: Uint8Array): Uint8Array {
  return Uint8Array.prototype.slice.call(bytes);
}

/**
 * Copies the result of a read, so that the caller cannot change the state through it. Instances of the program's
 * classes stay as they are, because their private fields cannot be copied.
 */
export function copyOfResult<Value>(value: Value): Value {
  return (isThenable(value) ? value.then((found) => copied(found, new Map())) : copied(value, new Map())) as Value;
}

function copied(value: unknown, known: Map<object, unknown>): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (known.has(value)) return known.get(value);
  const keep = <Copy>(copy: Copy): Copy => (known.set(value, copy), copy);
  const tag = tagOf(value);
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (isCopiedArray(value, tag, prototype)) return keep(copyOfBytes(value as Uint8Array));
  if (!isCopiedObject(tag, prototype)) return value;

  if (tag === 'Date') return keep(new (value.constructor as DateConstructor)(value as Date));
  if (tag === 'Array') {
    const items = keep<unknown[]>([]);
    for (const item of value as unknown[]) items.push(copied(item, known));
    return items;
  }
  if (tag === 'Set') {
    const set = keep(new Set());
    for (const item of value as Set<unknown>) set.add(copied(item, known));
    return set;
  }
  if (tag === 'Map') {
    const map = keep(new Map());
    for (const [key, item] of value as Map<unknown, unknown>) map.set(copied(key, known), copied(item, known));
    return map;
  }
  const fields: Record<string, unknown> = keep(
    prototype === null ? Object.assign(Object.create(null), value) : { ...value },
  );
  for (const key of Object.keys(fields)) fields[key] = copied(fields[key], known);
  return fields;
}

const copiedTags = new Set(['Object', 'Array', 'Map', 'Set', 'Date']);

function isCopiedObject(tag: string, prototype: object | null): boolean {
  return prototype === null || (prototype.constructor?.name === tag && copiedTags.has(tag));
}

/** Any `Uint8Array`, such as a `Buffer`, and the other typed arrays unless they are of a subclass. */
function isCopiedArray(value: object, tag: string, prototype: object | null): boolean {
  if (tag === 'Uint8Array') return true;
  return ArrayBuffer.isView(value) && tag !== 'DataView' && prototype?.constructor.name === tag;
}

/** Waits for a function of a read that has returned a promise. */
export function resultWithin<Value>(result: Value, wait: WaitOptions, clock: Clock): Value | Promise<Value> {
  if (!isThenable(result)) return result;
  const timedOut = (ms: number): Error => callbackError('The function of a read', `no result after ${ms} ms`);
  return within(wait, { clock, timedOut }, async () => result);
}
