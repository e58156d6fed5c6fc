// What a program and the thread of its server say to each other.
import type { MessagePort } from 'node:worker_threads';
import { causeText, GrpError, type GrpErrorInit, type Logger } from '@grp/core';
import type { ExecuteOptions, Kv } from '@grp/kv';
import type { Method } from './thread-packing.ts';

/** A role, as it crosses to the thread. */
export interface RoleData {
  readonly name: string;
  /** The file that exports it. Undefined: the file of the thread names it. */
  readonly module: string | undefined;
  readonly options: unknown;
}

/** The `workerData` of the thread. */
export interface ThreadData {
  /** Marks the thread of a store. */
  readonly kvThread: true;
  /** The URL of the file that the thread runs. */
  readonly file: string;
  readonly port: MessagePort;
  /** The name of the `BroadcastChannel` on which the threads that renew leases reach the server. */
  readonly channel: string;
  /** Those of `openKv` that are data. */
  readonly options: object;
  readonly roles: readonly RoleData[];
  /** The number of log lines that the program has not taken yet. Undefined: it has no logger. */
  readonly waitingLines: Int32Array | undefined;
  /** The thread sets this when `serveKvThread` is called. */
  isServed?: boolean;
}

/** A message to the server. `id` names a call or a watch, whose `next` returns its next changes. */
export type Call =
  | {
      readonly type: 'call';
      readonly id: number;
      readonly method: Method;
      /** Packed. Undefined: the method takes only options. */
      readonly request: unknown;
      /** Most calls have none. */
      readonly options?: Omit<ExecuteOptions, 'signal'> & { readonly hasSignal: boolean };
    }
  | { readonly type: 'watch'; readonly id: number; readonly range: Parameters<Kv['backend']['watch']>[0] }
  | { readonly type: 'next' | 'cancel'; readonly id: number }
  | { readonly type: 'close' };

/** The response to a call. */
export type Reply =
  | { readonly type: 'value'; readonly id: number; readonly value: unknown }
  | { readonly type: 'error'; readonly id: number; readonly error: ErrorData };

/** What the thread tells the program by itself. `ended` is its last message. */
export type News =
  | { readonly type: 'opened' }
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

/** An error, which would lose its class and its code on the way. */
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
