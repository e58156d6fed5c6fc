// Maelstrom's message format, and the interfaces between a `MaelstromNode` (index.ts) and the workload that it serves.
import type { Clock, Random } from '@grp/core';
import { isRecord, parseRecord } from '@grp/core/internal';
import type { RaftPreset } from '@grp/raft';

/** Any JSON value. */
export type Json = null | boolean | number | string | readonly Json[] | { readonly [name: string]: Json };

/** The payload of a message. Its other fields depend on its type. */
export interface MaelstromBody {
  readonly type: string;
  readonly msg_id?: number;
  readonly in_reply_to?: number;
  readonly [field: string]: unknown;
}

/** One message of Maelstrom's network: a line of JSON on stdin or stdout. */
export interface MaelstromMessage {
  readonly src: string;
  readonly dest: string;
  readonly body: MaelstromBody;
}

/**
 * Maelstrom's error codes (see "Errors" in its doc/protocol.md). All except `timeout` are "definite": they promise that
 * the request has had no effect and never will.
 */
export const maelstromErrors = {
  /** The outcome is unknown. The request may have been executed, or may still be executed later. */
  timeout: 0,
  notSupported: 10,
  temporarilyUnavailable: 11,
  malformedRequest: 12,
  keyDoesNotExist: 20,
  preconditionFailed: 22,
} as const;

/** Parses one line of input. Returns undefined if it is not a valid message. */
export function parseMessage(line: string): MaelstromMessage | undefined {
  const { src, dest, body } = parseRecord(line) ?? {};
  if (typeof src !== 'string' || typeof dest !== 'string' || !isRecord(body)) return undefined;
  const { type, msg_id: id, in_reply_to: reply } = body;
  const isWhole = (number: unknown): boolean => number === undefined || Number.isSafeInteger(number);
  if (typeof type !== 'string' || !isWhole(id) || !isWhole(reply)) return undefined;
  return { src, dest, body: body as MaelstromBody };
}

/** Whether the value is an array of strings. */
export function isTexts(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((item) => typeof item === 'string');
}

/**
 * Serializes a value as JSON with sorted object keys, so that equal values give the same string. The workloads use this
 * to compare keys and set elements, which can be any JSON.
 */
export function canonicalText(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(canonicalText).join(',')}]`;
  if (!isRecord(value)) return JSON.stringify(value) ?? 'null';
  const fields = Object.keys(value).toSorted();
  return `{${fields.map((name) => `${JSON.stringify(name)}:${canonicalText(value[name])}`).join(',')}}`;
}

/** Responds to a request, immediately or later. Any response after the first is ignored. */
export interface Reply {
  /** Reports success with these fields. The type of the response is that of the request, followed by `_ok`. */
  ok(fields?: object): void;
  /** @param code one of `maelstromErrors` */
  error(code: number, text: string): void;
}

/** The parts of a node that a workload uses. */
export interface WorkloadContext {
  readonly self: string;
  /** The names of all nodes, including this one. */
  readonly nodes: readonly string[];
  readonly clock: Clock;
  readonly random: Random;
  /** Defers a callback until the current call has returned. */
  readonly later: (callback: () => void) => void;
  /** The Raft timeouts. */
  readonly preset: RaftPreset;
  /** Sends a message to another node. It may be lost. */
  readonly send: (to: string, body: MaelstromBody) => void;
  /** Reports a bug after which the node cannot continue. */
  readonly onFatal: (cause: unknown) => void;
}

/** One node's implementation of a Maelstrom workload. */
export interface Workload {
  /** The handler for each type of request. */
  readonly requests: Readonly<Record<string, (body: MaelstromBody, reply: Reply) => void>>;
  /** Handles a message from another node. */
  receive?(from: string, body: MaelstromBody): void;
  stop?(): void;
}
