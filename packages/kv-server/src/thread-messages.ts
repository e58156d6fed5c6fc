// The messages between a program (open-thread.ts) and the thread that runs its server (serve-thread.ts). The program
// sends a `Call` and gets a `Reply`. The thread also sends `News` on its own initiative.
import type { MessagePort } from 'node:worker_threads';
import { GrpError, type GrpErrorInit, type Logger } from '@grp/core';
import { causeText } from '@grp/core/internal';
import type { HostNews } from '@grp/host/internal';
import type { ExecuteOptions, Kv } from '@grp/kv';
import type { Method } from './thread-packing.ts';

/** A role as plain data, from which the thread recreates it. */
export interface RoleData {
  readonly name: string;
  /** The URL of the module that exports the role. Undefined if the program's own file passes it to `serveKvThread`. */
  readonly module: string | undefined;
  readonly options: unknown;
}

/** The `workerData` of the thread. */
export interface ThreadData {
  /** Distinguishes this thread from other worker threads of the program. */
  readonly kvThread: true;
  /** The URL of the file that the thread runs. */
  readonly file: string;
  readonly port: MessagePort;
  /** The name of the `BroadcastChannel` on which the threads that renew leases reach the server. */
  readonly channel: string;
  /** The options of `openKv` that are plain data. */
  readonly options: object;
  readonly roles: readonly RoleData[];
  /** If the program follows the host's feed, the role whose port it wants to reach. */
  readonly feed: string | undefined;
  /** A shared counter of the log lines that the program has not received yet. Undefined if it has no logger. */
  readonly waitingLines: Int32Array | undefined;
  /** The thread sets this when `serveKvThread` is called. */
  isServed?: boolean;
}

/**
 * A message to the server. `id` identifies a call or a watch. `watch` opens a watch and requests its first batch of
 * changes, `next` requests a further batch, `cancel` ends a call or a watch, and `close` stops the server.
 */
export type Call =
  | {
      readonly type: 'call';
      readonly id: number;
      readonly method: Method;
      /** The request, packed by thread-packing.ts. Undefined if the method takes only options. */
      readonly request: unknown;
      /** Omitted if the call has no options, which is usual. A signal cannot be sent, so `cancel` stands in for it. */
      readonly options?: Omit<ExecuteOptions, 'signal'> & { readonly hasSignal: boolean };
    }
  | { readonly type: 'watch'; readonly id: number; readonly range: Parameters<Kv['backend']['watch']>[0] }
  | { readonly type: 'next' | 'cancel'; readonly id: number }
  | { readonly type: 'close' };

/** The response to a call. */
export type Reply =
  | { readonly type: 'value'; readonly id: number; readonly value: unknown }
  | { readonly type: 'error'; readonly id: number; readonly error: ErrorData };

/**
 * A message that the thread sends without being asked. `reported` carries an error for `onError`, and `ended` is the
 * last message.
 */
export type News =
  | { readonly type: 'opened' }
  | { readonly type: 'feed'; readonly news: HostNews }
  | { readonly type: 'ended'; readonly error: ErrorData | undefined }
  | { readonly type: 'reported'; readonly error: ErrorData }
  | { readonly type: 'warning'; readonly message: string; readonly options: NodeJS.EmitWarningOptions }
  | { readonly type: 'log'; readonly line: Parameters<Logger['log']> };

/** One end of a `MessageChannel`, or a `BroadcastChannel`. */
export interface Channel {
  postMessage(message: unknown): void;
}

export function send(channel: Channel, message: Call | Reply | News): void {
  // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a port of a thread has no origin
  channel.postMessage(message);
}

/** An error as plain data. Sending the error itself would lose its class and its code. */
export interface ErrorData extends Partial<Omit<GrpErrorInit, 'cause'>> {
  readonly name: string;
  readonly message: string;
  readonly stack?: string | undefined;
  readonly cause?: ErrorData | undefined;
}

const causesMax = 4;

export function dataOfError(error: unknown, depth = 0): ErrorData {
  const { name = 'Error', stack, code, cause } = Object(error) as Partial<NodeJS.ErrnoException>;
  return {
    name,
    message: causeText(error),
    stack,
    ...(typeof code === 'string' && { code }),
    ...(error instanceof GrpError && { kind: error.kind, hint: error.hint, context: error.context }),
    cause: cause === undefined || depth === causesMax ? undefined : dataOfError(cause, depth + 1),
  };
}

export function errorOfData({ name, message, stack, code, kind, hint, context, cause: first }: ErrorData): Error {
  const cause = first && errorOfData(first);
  if (code !== undefined && kind !== undefined) return new GrpError({ code, kind, message, hint, context, cause });
  return Object.assign(new Error(message, { cause }), { name, stack }, code !== undefined && { code });
}
