// Helpers for calling the application's code: its state machine, its codec, and the functions that it passes to `read`.
// That code may throw anything, return the wrong type, or keep references to the data that it handles, so the server
// and the client go through the functions here. They fall into three groups:
//
// - Errors. `describeThrown` and `textOfThrown` serialize an error of the state machine, so that it can travel in a
//   response. `errorOfThrown` and `errorOfText` rebuild it for the caller.
// - Validation. `checkMachine` checks a state machine's functions, and `checkedMachine` checks what they return.
// - Copies. `copyOfResult` and `copyOfBytes` prevent a caller from changing the replicated state through a result.
import { GrpError, type Clock, type Codec, type Report } from '@grp/core';
import {
  causeText,
  isRecord,
  parseRecord,
  callbackError,
  callNow,
  checkValue,
  decodeCopy,
  is,
  isThenable,
  tagOf,
  within,
} from '@grp/core/internal';
import type { WaitOptions } from '../checks.ts';
import { raftError } from '../errors.ts';
import type { StateMachine } from './state-machine.ts';

/** An error of a state machine, in a form that can be serialized and sent to the caller. */
export interface Thrown {
  readonly message: string;
  readonly name?: string;
  readonly code?: string | number;
  readonly cause?: Thrown;
}

/**
 * An error's message and its chain of causes are truncated to these lengths. The error becomes a response, which the
 * client's session keeps in the server's memory in case the command is retried.
 */
const messageMax = 4_096;
const causesMax = 3;

/** Converts any thrown value into a `Thrown`, truncating long texts and long chains of causes. */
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
    return { message }; // a getter of the thrown value has itself thrown
  }
}

/** Rebuilds an `Error` with the name, message, code and cause of the original. */
export function errorOfThrown({ message, name, code, cause }: Thrown): Error {
  const error = new Error(message, isRecord(cause) ? { cause: errorOfThrown(cause) } : {});
  return Object.assign(error, name === undefined ? {} : { name }, code === undefined ? {} : { code });
}

/**
 * Serializes a thrown value as text: its message, followed by a line of JSON with its other fields, if it has any.
 */
export function textOfThrown(thrown: unknown): string {
  const { message, ...rest } = describeThrown(thrown);
  return Object.keys(rest).length === 0 ? message : `${message}\n${JSON.stringify({ thrown: rest })}`;
}

/** Rebuilds an `Error` from the result of `textOfThrown`. */
export function errorOfText(text: string): Error {
  const at = text.lastIndexOf('\n');
  const rest = at === -1 ? undefined : parseRecord(text.slice(at + 1))?.['thrown'];
  return errorOfThrown(isRecord(rest) ? { ...rest, message: text.slice(0, at) } : { message: text });
}

/**
 * Whether an error or one of its causes says that this server has run out of memory. Such an error must not be treated
 * as a refusal of the command, because the other servers may have applied it. A stack overflow is deliberately not
 * included: it nearly always comes from endless recursion, which would then stop every server.
 */
export function isOutOfMemory(thrown: unknown): boolean {
  for (let error: Thrown | undefined = describeThrown(thrown); error !== undefined; error = error.cause) {
    if (error.code === 'ERR_MEMORY_ALLOCATION_FAILED' || error.code === 'ENOMEM') return true;
    if (error.name === 'RangeError' && /allocation failed|out of memory|not allocate/i.test(error.message)) return true;
  }
  return false;
}

/** Wraps an error that the application's function `what` has thrown. A `GrpError` is returned unchanged. */
export function failureOf(what: string, thrown: unknown): GrpError {
  return thrown instanceof GrpError ? thrown : callbackError(what, thrown);
}

/**
 * Checks the functions of a state machine. For the error message, `call` names the public function that has received
 * the machine, and `name` its parameter.
 * @throws GrpError ARGUMENT_INVALID
 */
export function checkMachine(call: string, name: string, machine: unknown): void {
  checkValue(call, name, machine, is.objectWith('apply'));
  const members = machine as Record<string, unknown>;
  checkApply(call, `${name}.apply`, members['apply']);
  for (const member of ['query', 'snapshot', 'restore']) {
    const value = members[member];
    if (value !== undefined && value !== null) checkValue(call, `${name}.${member}`, value, is.function);
  }
}

/**
 * Returns an error if a state machine lacks `snapshot` or `restore`, and undefined if it has both. Such a machine can
 * still run, but its log is never compacted.
 */
export function lackOf(machine: { readonly snapshot?: unknown; readonly restore?: unknown }): GrpError | undefined {
  const names = (['snapshot', 'restore'] as const).filter((name) => typeof machine[name] !== 'function');
  return names.length === 0
    ? undefined
    : raftError('RAFT_MACHINE_INCOMPLETE', { context: { names: names.join(' or ') } });
}

/**
 * The key of a hidden method on the result of `typedStateMachine`. That machine is created before its server, which
 * later calls this method to have the machine's errors reported to the server's `onError`.
 */
export const reportsTo = Symbol('reportsTo');

/** Checks that `apply` is a plain, synchronous function. @throws GrpError ARGUMENT_INVALID */
export function checkApply(call: string, name: string, apply: unknown): void {
  const wanted = 'a function that returns at once (no async function and no generator)';
  checkValue(
    call,
    name,
    apply,
    is.such(wanted, (value) => tagOf(value) === 'Function'),
  );
}

/**
 * The placeholder response for a command that was applied, but for which `apply` returned something other than bytes or
 * undefined. Only its identity distinguishes it from an empty response, so it must not be copied.
 */
export const lostResult: Uint8Array = new Uint8Array(0);
const noResult = new Uint8Array(0);

const snapshotCheck = is.such(
  'a Uint8Array, or an iterable of them',
  (value) => typeof value === 'object' && value !== null && (Symbol.iterator in value || Symbol.asyncIterator in value),
);

/**
 * Wraps a byte-level state machine so that the results of its functions are validated. Errors that it throws pass
 * through. A response of raw bytes has no way to express a refusal, so an error from `apply` stops the server.
 */
export function checkedMachine(machine: StateMachine, report: Report): StateMachine {
  const incompleteError = lackOf(machine);
  if (incompleteError !== undefined) report(incompleteError);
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
      if (incompleteError !== undefined) throw incompleteError;
      const state = callNow('snapshot', () => machine.snapshot());
      // Copy the bytes, because later commands may change them while the snapshot is being written.
      if (is.bytes.holds(state)) return new Uint8Array(state as Uint8Array);
      checkValue('snapshot', 'its result', state, snapshotCheck);
      return state;
    },
    restore: (piece, position) => machine.restore(piece, position),
  };
}

/**
 * Checks that the function `what` has returned bytes, and returns them.
 * @throws GrpError CALLBACK_ASYNC, ARGUMENT_INVALID
 */
export function bytesFrom(what: string, result: unknown): Uint8Array {
  // `callNow` throws CALLBACK_ASYNC for a promise, which is more helpful than the error about a wrong type.
  if (!(result instanceof Uint8Array)) {
    callNow(what, () => result);
    try {
      checkValue(what, 'its result', result, is.bytes);
    } catch (cause) {
      // The usual hint says that nothing was done, but the function has already run, and may have applied a command.
      const { code, kind, message, context } = cause as GrpError;
      throw new GrpError({ code, kind, message, context, hint: `Let ${what} return a Uint8Array.` });
    }
  }
  return result as Uint8Array;
}

/** Encodes a value with the application's codec, and checks that the result is bytes. */
export function encoded(value: unknown, codec: Codec): Uint8Array {
  return bytesFrom('codec.encode', codec.encode(value));
}

/** Decodes bytes with the application's codec. A custom codec gets a copy, because it may return views of its input. */
export function decoded(bytes: Uint8Array, codec: Codec): unknown {
  return decodeCopy(bytes, codec);
}

/** Returns a copy of the same class as `bytes`. For a `Buffer`, `bytes.slice()` would only return a view. */
export function copyOfBytes(bytes: Uint8Array): Uint8Array {
  return Uint8Array.prototype.slice.call(bytes);
}

/**
 * Makes a deep copy of a read's result, so that the caller cannot change the state through it. Instances of the
 * application's own classes are returned as they are, because their private fields cannot be copied.
 */
export function copyOfResult<Value>(value: Value): Value {
  return (
    isThenable(value) ? value.then((result) => deepCopy(result, new Map())) : deepCopy(value, new Map())
  ) as Value;
}

/** `copies` maps each object seen so far to its copy, which preserves cycles and shared references. */
function deepCopy(value: unknown, copies: Map<object, unknown>): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (copies.has(value)) return copies.get(value);
  const keep = <Copy>(copy: Copy): Copy => {
    copies.set(value, copy);
    return copy;
  };
  const tag = tagOf(value); // the built-in kind of the object, such as 'Map'
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (isCopiedTypedArray(value, tag, prototype)) return keep(copyOfBytes(value as Uint8Array));
  if (!isCopiedObject(tag, prototype)) return value;

  if (tag === 'Date') return keep(new (value.constructor as DateConstructor)(value as Date));
  if (tag === 'Array') {
    const items = keep<unknown[]>([]);
    for (const item of value as unknown[]) items.push(deepCopy(item, copies));
    return items;
  }
  if (tag === 'Set') {
    const set = keep(new Set());
    for (const item of value as Set<unknown>) set.add(deepCopy(item, copies));
    return set;
  }
  if (tag === 'Map') {
    const map = keep(new Map());
    for (const [key, item] of value as Map<unknown, unknown>) map.set(deepCopy(key, copies), deepCopy(item, copies));
    return map;
  }
  const fields: Record<string, unknown> = keep(
    prototype === null ? Object.assign(Object.create(null), value) : { ...value },
  );
  for (const key of Object.keys(fields)) fields[key] = deepCopy(fields[key], copies);
  return fields;
}

const copiedTags = new Set(['Object', 'Array', 'Map', 'Set', 'Date']);

/** Whether an object has no prototype, or is a direct instance of a class in `copiedTags` rather than of a subclass. */
function isCopiedObject(tag: string, prototype: object | null): boolean {
  return prototype === null || (prototype.constructor?.name === tag && copiedTags.has(tag));
}

/** Whether a value is a typed array to copy. Subclasses are left alone, except those of `Uint8Array`, like `Buffer`. */
function isCopiedTypedArray(value: object, tag: string, prototype: object | null): boolean {
  if (tag === 'Uint8Array') return true;
  return ArrayBuffer.isView(value) && tag !== 'DataView' && prototype?.constructor.name === tag;
}

/** If a read's function has returned a promise, applies the timeout and signal of `wait` to it. */
export function resultWithin<Value>(result: Value, wait: WaitOptions, clock: Clock): Value | Promise<Value> {
  if (!isThenable(result)) return result;
  const timedOut = (ms: number): Error => callbackError('The function of a read', `no result after ${ms} ms`);
  return within(wait, { clock, timedOut }, async () => result);
}
