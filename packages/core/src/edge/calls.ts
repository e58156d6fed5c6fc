// Wrappers for the public calls of grp's clients, such as `kv.get`.
// - `namingCaller` adds the functions that await a call to the stack of its error (caller-stack.ts). It also keeps a
//   loop of calls that settle immediately from starving the event loop (turn-limit.ts).
// - `traced` does the same, and publishes the call on a diagnostics channel.
//
// See docs/adr/0036-one-edge-for-all-calls.md.
import { GrpError } from '../errors.ts';
import { withCallers } from './caller-stack.ts';
import { nodeProcess } from './context.ts';
import { TurnLimit } from './turn-limit.ts';

/** The message on the tracing channel. It omits the call's arguments and result, because they may contain secrets. */
interface CallMessage {
  readonly name: string;
  error?: Error;
}

const channels = nodeProcess
  ?.getBuiltinModule?.('node:diagnostics_channel')
  .tracingChannel<unknown, CallMessage>('grp.call');

/** How many calls have started. Each call takes the next number, so a lower number means an earlier start. */
let callCount = 0;
/**
 * How many calls may succeed or fail in one turn of the event loop (see `TurnLimit`). All clients in a thread share
 * these limits, because they share its event loop. The limit for failures is lower, because building a stack trace
 * makes a failure far more expensive than a success.
 */
const successes = new TurnLimit({ callsMax: 2_000, unwatchedMax: 500 });
const failures = new TurnLimit({ callsMax: 100, unwatchedMax: 0 });

/**
 * Runs a public call. If it fails with a `GrpError`, the functions that await the call are appended to the error's
 * stack. `work` starts synchronously, in the caller's async context.
 * @param options the call's options, which need not be valid. If the call fails with the abort reason of their
 *   `signal`, that reason is rethrown unchanged, because it belongs to the application.
 */
export async function namingCaller<Result>(
  options: unknown,
  work: () => Result | PromiseLike<Result>,
): Promise<Result> {
  const call = ++callCount;
  try {
    const result = await work();
    const turn = successes.admit(call, callCount);
    if (turn !== undefined) await turn;
    return result;
  } catch (cause) {
    const turn = failures.admit(call, callCount);
    if (turn !== undefined) await turn;

    const { signal } = Object(options) as { readonly signal?: unknown };
    const isAbortReason = cause === (signal as Partial<AbortSignal> | null | undefined)?.reason;
    throw cause instanceof GrpError && !isAbortReason ? withCallers(cause, call) : cause;
  }
}

/**
 * Like `namingCaller`, and publishes the call on the tracing channel `grp.call`.
 * @param name the name of the call, such as `kv.get`
 */
export function traced<Result>(
  name: string,
  options: unknown,
  work: () => Result | PromiseLike<Result>,
): Promise<Result> {
  return namingCaller(
    options,
    channels?.hasSubscribers === true ? () => runAndPublish(channels, { name }, work) : work,
  );
}

/**
 * Runs `work` and publishes the same events as Node's `tracePromise`. That method is not used because it would publish
 * the result and the whole error, which may contain secrets.
 */
async function runAndPublish<Result>(
  { start, end, error, asyncStart, asyncEnd }: NonNullable<typeof channels>,
  message: CallMessage,
  work: () => Result | PromiseLike<Result>,
): Promise<Result> {
  const begin = async (): Promise<Result> => {
    try {
      return work();
    } finally {
      end.publish(message);
    }
  };

  try {
    return await start.runStores(message, begin);
  } catch (cause) {
    message.error = redacted(cause);
    error.publish(message);
    throw cause;
  } finally {
    asyncStart.publish(message);
    asyncEnd.publish(message);
  }
}

/** Returns an error that has only a code, because the real error's message, context and cause may quote user data. */
function redacted(cause: unknown): Error {
  const name = (cause as { readonly name?: unknown } | null | undefined)?.name;
  const otherCode = name === 'AbortError' || name === 'TimeoutError' ? name : 'Error';
  const code = cause instanceof GrpError ? cause.code : otherCode;
  return Object.assign(new Error(code), { code, stack: `Error: ${code}` });
}
