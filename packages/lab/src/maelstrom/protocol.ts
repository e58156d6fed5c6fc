import { isRecord, type Clock, type Random, parseRecord } from '@grp/core';
import type { RaftPreset } from '@grp/raft';

/** A value of JSON. */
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
 * Maelstrom's own error codes (its doc/protocol.md, "Errors"). A definite error means that the request was certainly
 * not executed.
 */
export const maelstromErrors = {
  /** Indefinite: done, not done, or done later. */
  timeout: 0,
  notSupported: 10,
  temporarilyUnavailable: 11,
  malformedRequest: 12,
  keyDoesNotExist: 20,
  preconditionFailed: 22,
} as const;

/** Undefined: the line is no message. Never throws. */
export function parseMessage(line: string): MaelstromMessage | undefined {
  const { src, dest, body } = parseRecord(line) ?? {};
  if (typeof src !== 'string' || typeof dest !== 'string' || !isRecord(body)) return undefined;
  const { type, msg_id: id, in_reply_to: reply } = body;
  const isWhole = (number: unknown): boolean => number === undefined || Number.isSafeInteger(number);
  if (typeof type !== 'string' || !isWhole(id) || !isWhole(reply)) return undefined;
  return { src, dest, body: body as MaelstromBody };
}

/** Texts and nothing else. */
export function isTexts(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((item) => typeof item === 'string');
}

/** The same text for equal values, whatever the order of their fields. Keys and elements are compared by it. */
export function canonicalText(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(canonicalText).join(',')}]`;
  if (!isRecord(value)) return JSON.stringify(value) ?? 'null';
  const fields = Object.keys(value).toSorted();
  return `{${fields.map((name) => `${JSON.stringify(name)}:${canonicalText(value[name])}`).join(',')}}`;
}

/** Responds to a request, now or later. Only the first response counts. */
export interface Reply {
  /** `fields` are added to `type`, which is that of the request with `_ok` at the end. */
  ok(fields?: object): void;
  /** @param code one of `maelstromErrors` */
  error(code: number, text: string): void;
}

/** The parts of a node that a workload uses. */
export interface WorkloadContext {
  readonly self: string;
  /** All nodes, this one among them. */
  readonly nodes: readonly string[];
  readonly clock: Clock;
  readonly random: Random;
  /** Calls back after the present call. */
  readonly later: (callback: () => void) => void;
  /** Timings of raft. */
  readonly preset: RaftPreset;
  /** Sends a message to another node. It may be lost. */
  readonly send: (to: string, body: MaelstromBody) => void;
  /** A bug: the node has to end. */
  readonly onFatal: (cause: unknown) => void;
}

/** One of Maelstrom's exercises, on one node. */
export interface Workload {
  /** Responds to a request, by its type. */
  readonly requests: Readonly<Record<string, (body: MaelstromBody, reply: Reply) => void>>;
  /** Takes a message of another node that needs no response. */
  receive?(from: string, body: MaelstromBody): void;
  stop?(): void;
}
