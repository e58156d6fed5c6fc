// Adds the application's functions to the stack of an error that a public call throws (see calls.ts). An error is often
// created in a socket or timer callback, so its own stack says nothing about the application.
//
// Calls are identified by numbers, which increase in the order in which the calls start.
import type { GrpError } from '../errors.ts';

/** For each error that has been thrown, the number of a call that threw it, and the error's original stack. */
const thrown = new WeakMap<GrpError, { readonly call: number; readonly ownStack: string }>();

/**
 * Appends the functions that await the current call to the error's stack, and returns the error or a copy of it. V8
 * reconstructs these frames from the chain of promises after an `await`. So nothing has to be captured when a call
 * starts, and a successful call pays nothing.
 *
 * Several calls can fail with the same error object:
 * - If a call that started earlier has thrown it, this call throws a copy, so that the earlier caller's stack stays
 *   intact. For example, when `close()` fails ten calls with one error, the first throws that error and the others
 *   throw copies.
 * - If a call that started later has thrown it, that call may have run inside a callback of this one, as in `withLock`.
 *   The application expects to catch the same object, so its stack is extended in place.
 */
export function withCallers(error: GrpError, call: number): GrpError {
  const callers = awaitingFrames();
  const stack = String(error.stack);
  const lastThrow = thrown.get(error);
  const ownStack = lastThrow?.ownStack ?? stack;
  // If the stack already has all the frames, leave it alone, and only remember the earliest call that threw it.
  if (callers.every((line) => stack.includes(line))) {
    thrown.set(error, { call: Math.min(call, lastThrow?.call ?? call), ownStack });
    return error;
  }

  const isShared = (lastThrow !== undefined && lastThrow.call < call) || Object.isFrozen(error);
  const result = isShared ? copyError(error) : error;
  const lines = (isShared ? ownStack : stack).split('\n');
  const value = [...lines, ...callers.filter((line) => !lines.includes(line))].join('\n');
  Reflect.defineProperty(result, 'stack', { value, writable: true, configurable: true });
  thrown.set(result, { call, ownStack });
  return result;
}

/** Returns the async frames of the current stack, which V8 finds by following promises. */
function awaitingFrames(): string[] {
  const lines = String(new Error('callers').stack).split('\n');
  return lines.filter((line) => line.startsWith('    at async '));
}

/** Returns a new error with the same class and properties, except for the stack. */
function copyError(error: GrpError): GrpError {
  const { stack: _stack, ...fields } = Object.getOwnPropertyDescriptors(error);
  const copy = Object.setPrototypeOf(new Error(error.message), Object.getPrototypeOf(error) as object) as GrpError;
  return Object.defineProperties(copy, fields as PropertyDescriptorMap);
}
