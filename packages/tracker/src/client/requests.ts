// Manages the client's pending requests: when they are sent, retried and given up. The client's state machine
// (machine.ts) calls these functions, and handles the responses itself.
//
// A request stays in `state.requests` until it is answered, times out or is cancelled. It is sent as soon as the client
// has a session on the current connection, unless it must wait for an earlier join or leave of the same group. There
// are two ways in which a request is sent again:
// - After a reconnect, it is retransmitted with the same id, so that the tracker can recognize it as a duplicate. Some
//   requests fail instead (see `notRepeated` and `dropOldRequests` in machine.ts).
// - After a temporary refusal, such as a rate limit, a few essential requests are retried with a new id
//   (`repeatLater`).
//
// A `leave` is special. It stays pending even after its caller has given up, because the other members would otherwise
// keep waiting for a client that no longer takes part.
import type { Deadlines, GrpError, Millis } from '@grp/core';
import { utf8 } from '@grp/core/internal';
import type { TrackerClientConfig } from '../config.ts';
import { trackerError } from '../errors.ts';
import { foldName } from '../names.ts';
import type { Body, Caller } from '../ports.ts';
import { lineBytesMax, protocolVersion, type Command } from '../wire/messages.ts';
import { joinedGroup, type ClientGroups, type TrackerEvent } from './groups.ts';

/** An action that the client's state machine asks its host (client.ts) to perform. Effects are performed in order. */
export type ClientEffect =
  | { readonly type: 'dial'; readonly connection: number }
  | { readonly type: 'write'; readonly line: string }
  | { readonly type: 'hang-up' }
  | { readonly type: 'answer'; readonly caller: Caller; readonly answer: Body | GrpError }
  | { readonly type: 'event'; readonly event: TrackerEvent };

/** The part of the client's state that its requests need. */
export interface RequestState {
  readonly options: { readonly tracker: string };
  readonly config: TrackerClientConfig;
  readonly now: Millis;
  readonly effects: ClientEffect[];
  /**
   * The timers:
   * - `dial` starts the next attempt to connect.
   * - `greet` aborts a connection whose handshake takes too long.
   * - `beat` sends the next heartbeat.
   * - `repeat` wakes the machine when a retry is due.
   * - A number is the timeout of the request with that id.
   */
  readonly deadlines: Deadlines<'dial' | 'beat' | 'greet' | 'repeat' | number>;
  /** The state of the connection (see machine.ts). Only in `ready` does the client have a session on it. */
  readonly link: 'idle' | 'greeting' | 'registering' | 'ready' | 'waiting' | 'stopped';
  /** The groups that the client is in or is joining, by `foldName`, which ignores case and look-alike letters. */
  readonly groups: ClientGroups;
  readonly requests: Map<number, PendingRequest>;
  /** The id of the most recent request. */
  lastId: number;
}

/** A request that waits for its response. */
export interface PendingRequest {
  readonly id: number;
  /** The id of the first attempt. A retry gets a new `id`, so this field preserves the order of the original calls. */
  readonly firstId: number;
  /** Undefined if the client made the request on its own behalf, or if the caller of a `leave` has given up. */
  caller: Caller | undefined;
  readonly command: Command;
  /** The command as it is sent, including `id`. */
  readonly line: string;
  timeoutMs: Millis | undefined;
  readonly createdAt: Millis;
  /** The request is not sent before this time. */
  readonly dueAt: Millis;
  /** Whether the request was sent on the current connection. */
  isSent: boolean;
  /** Whether the request was sent on any connection, so that the tracker may have executed it. */
  wasSent: boolean;
}

/** Settles the promise of the application's call, if there is one. */
export function respond({ effects }: RequestState, caller: Caller | undefined, outcome: Body | GrpError): void {
  if (caller !== undefined) effects.push({ type: 'answer', caller, answer: outcome });
}

/** Whether the command asks for a session: a new one (`hello`) or the previous one (`resume`). */
function isRegistration(command: Command): boolean {
  return command.do === 'hello' || command.do === 'resume';
}

/**
 * Sends a command, or queues it until it can be sent. Fails it with `TRACKER_CLIENT_BUSY` if too many are pending.
 * @param timeoutMs if undefined, the request does not time out
 */
export function request(state: RequestState, command: Command, caller?: Caller, timeoutMs?: Millis): void {
  if (state.requests.size >= state.config.requestsMax && command.do !== 'bye' && !isRegistration(command)) {
    return respond(state, caller, trackerError('TRACKER_CLIENT_BUSY'));
  }
  enqueue(state, command, caller, timeoutMs);
}

/**
 * Like `request`, but ignores `requestsMax`. This is for commands that must not be dropped and are few in number, such
 * as one for each joined group.
 */
export function enqueue(state: RequestState, command: Command, caller?: Caller, timeoutMs?: Millis): void {
  const id = ++state.lastId;
  const line = lineOf(id, command);
  if (utf8(line).length > lineBytesMax) {
    return respond(state, caller, trackerError('TRACKER_LINE_TOO_LONG', { max: lineBytesMax }));
  }
  const times = { timeoutMs, createdAt: state.now, dueAt: state.now };
  const pending = { id, firstId: id, caller, command, line, ...times, isSent: false, wasSent: false };
  add(state, pending);
  if (isRegistration(command) || (state.link === 'ready' && !mustWait(state, pending))) write(state, pending);
}

function lineOf(id: number, command: Command): string {
  return JSON.stringify({ v: protocolVersion, id, ...command });
}

function add({ requests, deadlines }: RequestState, pending: PendingRequest): void {
  requests.set(pending.id, pending);
  if (pending.timeoutMs !== undefined) deadlines.set(pending.id, pending.createdAt + pending.timeoutMs);
}

/** Sends a request on the client's own behalf, with no caller. Drops it if the connection is not ready. */
export function requestIfReady(state: RequestState, command: Command): void {
  if (state.link === 'ready') request(state, command, undefined, state.config.requestTimeoutMs);
}

/** Leaves a group. The client forgets the group immediately, whatever the tracker responds. */
export function leave(
  state: RequestState,
  command: Extract<Command, { do: 'leave' }>,
  caller: Caller,
  timeoutMs: Millis,
): void {
  const wasJoined = joinedGroup(state.groups, command.group) !== undefined;
  state.groups.delete(foldName(command.group));
  // Cancel an automatic rejoin of this group that has not been sent yet.
  for (const pending of state.requests.values()) {
    const isRejoin = pending.command.do === 'join' && pending.caller === undefined;
    if (isRejoin && !pending.isSent && haveSameGroup(pending.command, command)) remove(state, pending);
  }
  // A real member's leave must not fail because too many requests are pending.
  if (wasJoined) enqueue(state, command, caller, timeoutMs);
  else request(state, command, caller, timeoutMs);
}

function haveSameGroup(one: Command, other: Command): boolean {
  return 'group' in one && 'group' in other && foldName(one.group) === foldName(other.group);
}

/**
 * Whether a request must wait for an earlier `join` or `leave` of the same group. Any command waits until those have
 * been sent. A join also waits for the response to an earlier leave. Otherwise, the tracker might refuse the leave
 * because of a rate limit and accept the join, and the retry of the leave would then undo the join.
 */
function mustWait({ requests }: RequestState, { command, firstId }: PendingRequest): boolean {
  for (const earlier of requests.values()) {
    const name = earlier.command.do;
    if (name !== 'join' && name !== 'leave') continue;
    if (earlier.firstId >= firstId || !haveSameGroup(earlier.command, command)) continue;
    if (!earlier.isSent) return true;
    if (name === 'leave' && command.do === 'join') return true;
  }
  return false;
}

/** Sends the queued requests that may be sent now, and sets a timer for the earliest retry that is not due yet. */
export function writeWaiting(state: RequestState): void {
  if (state.link !== 'ready') return;
  let nextAt = Infinity;
  for (const pending of state.requests.values()) {
    if (pending.isSent) continue;
    if (pending.dueAt > state.now) nextAt = Math.min(nextAt, pending.dueAt);
    else if (!mustWait(state, pending)) write(state, pending);
  }
  if (nextAt < Infinity) state.deadlines.set('repeat', nextAt);
}

function write(state: RequestState, pending: PendingRequest): void {
  pending.isSent = true;
  pending.wasSent = true;
  state.effects.push({ type: 'write', line: pending.line });
}

/** Whether the tracker's refusal is temporary, so that the same request may succeed later. */
export function isTransient({ code }: GrpError): boolean {
  return code === 'TRACKER_RATE' || code === 'TRACKER_BUSY';
}

/**
 * Whether the client itself must retry a request that was refused temporarily, because it would otherwise stay out of
 * sync with the tracker. For other requests, retrying is up to the caller.
 */
function mustRetry({ groups }: RequestState, { command, caller }: PendingRequest): boolean {
  if (command.do === 'leave') return true;
  if (caller !== undefined) return false;
  // The client's own requests: a rejoin in a new session, a request for a group's full list of members (`view`), and
  // the renewal of its administrator rights.
  if (command.do === 'join' || command.do === 'view') return joinedGroup(groups, command.group) !== undefined;
  return command.do === 'admin';
}

/**
 * Schedules a retry of a refused request if `mustRetry` requires one, and returns whether it did. The retry gets a new
 * id, because the tracker would answer the old id with the refusal that it has cached.
 */
export function repeatLater(state: RequestState, pending: PendingRequest, { context }: GrpError): boolean {
  if (!mustRetry(state, pending)) return false;
  const { backoffMinMs, backoffMaxMs } = state.config;
  const waitMs = Math.max(backoffMinMs, Number(context['retryAfterMs'] ?? backoffMaxMs));
  const id = ++state.lastId;
  add(state, { ...pending, id, line: lineOf(id, pending.command), dueAt: state.now + waitMs, isSent: false });
  return true;
}

export function remove(state: RequestState, pending: PendingRequest): PendingRequest {
  state.requests.delete(pending.id);
  state.deadlines.delete(pending.id);
  return pending;
}

/** Gives up a request that cannot be retransmitted. The tracker may or may not have executed it. */
export function failAsLost(state: RequestState, pending: PendingRequest): void {
  const { command, caller } = remove(state, pending);
  // A `bye` succeeds even without a response, because the client stops either way.
  respond(state, caller, command.do === 'bye' ? {} : trackerError('TRACKER_LOST', { address: state.options.tracker }));
}

/** Handles the timeout of a request. */
export function expire(state: RequestState, id: number): void {
  const pending = state.requests.get(id);
  if (pending === undefined) return;
  const { command, caller, timeoutMs = 0 } = pending;
  const context = { address: state.options.tracker, command: command.do, timeoutMs };
  respond(state, caller, trackerError(state.link === 'ready' ? 'TRACKER_TIMEOUT' : 'TRACKER_LOST', context));
  abandon(state, pending);
}

/** Returns the command of a pending `join` or `leave` for this group, if there is one. */
export function find<Name extends 'join' | 'leave'>({ requests }: RequestState, name: Name, group: string) {
  const folded = foldName(group);
  for (const { command } of requests.values()) {
    if (command.do === name && 'group' in command && foldName(command.group) === folded) {
      return command as Extract<Command, { do: Name }>;
    }
  }
  return undefined;
}

/**
 * Drops a request that has timed out or was cancelled. A `leave` stays pending without a caller or a timeout, because
 * the tracker must still learn of it. Otherwise, the other members would keep waiting for this client.
 */
export function abandon(state: RequestState, pending: PendingRequest): void {
  if (pending.command.do !== 'leave') return onGivenUp(state, remove(state, pending));
  state.deadlines.delete(pending.id);
  pending.caller = undefined;
  pending.timeoutMs = undefined;
  pending.wasSent = false; // keeps `dropOldRequests` from discarding it when a new session starts
}

/**
 * Cleans up after a failed or abandoned `join`: forgets the group, unless it is already joined or another join is
 * pending. If the tracker executes the join after all, `reconcileUnknownGroup` in machine.ts leaves the group again.
 */
export function onGivenUp(state: RequestState, { command }: PendingRequest): void {
  if (command.do !== 'join' || find(state, 'join', command.group) !== undefined) return;
  const folded = foldName(command.group);
  if (state.groups.get(folded)?.isJoined === false) state.groups.delete(folded);
}
