import type { Deadlines, GrpError, Millis } from '@grp/core';
import { utf8 } from '@grp/core/wire';
import type { TrackerClientConfig } from '../config.ts';
import { trackerError } from '../errors.ts';
import { foldName } from '../names.ts';
import type { Body, Caller } from '../ports.ts';
import { lineBytesMax, protocolVersion, type Command } from '../wire/messages.ts';
import { joinedGroup, type ClientGroups, type TrackerEvent } from './groups.ts';

// The requests of a client: when they are sent, repeated and given up.

/** An effect of the client's machine. The host performs effects in order. */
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
  /** A number is the id of a request. */
  readonly deadlines: Deadlines<'dial' | 'beat' | 'greet' | 'repeat' | number>;
  /**
   * `greeting` and `registering`: the client waits for the greeting, and for the response to hello or resume. `waiting`: it
   * connects again later.
   */
  readonly link: 'idle' | 'greeting' | 'registering' | 'ready' | 'waiting' | 'stopped';
  readonly groups: ClientGroups;
  readonly requests: Map<number, PendingRequest>;
  lastId: number;
}

/** A request that waits for its response. */
export interface PendingRequest {
  readonly id: number;
  /** The id of its first attempt, which gives the order of the calls. */
  readonly firstId: number;
  /** Undefined for requests of the client itself. */
  caller: Caller | undefined;
  readonly command: Command;
  readonly line: string;
  timeoutMs: Millis | undefined;
  readonly createdAt: Millis;
  /** It is not sent before this time. */
  readonly dueAt: Millis;
  /** It was sent on the current connection. */
  isSent: boolean;
  wasSent: boolean;
}

export function respond({ effects }: RequestState, caller: Caller | undefined, given: Body | GrpError): void {
  if (caller !== undefined) effects.push({ type: 'answer', caller, answer: given });
}

function isRegistration(command: Command): boolean {
  return command.do === 'hello' || command.do === 'resume';
}

/** Sends a command, or keeps it until there is a session. @param timeoutMs undefined: the caller has its own timeout */
export function request(state: RequestState, command: Command, caller?: Caller, timeoutMs?: Millis): void {
  if (state.requests.size >= state.config.requestsMax && command.do !== 'bye' && !isRegistration(command)) {
    return respond(state, caller, trackerError('TRACKER_CLIENT_BUSY'));
  }
  enqueue(state, command, caller, timeoutMs);
}

/** Like `request`, but beyond `requestsMax`. For commands of which there is at most one for each joined group. */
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

/** Sends a request for which no caller waits. Without a session, it is dropped. */
export function ask(state: RequestState, command: Command): void {
  if (state.link === 'ready') request(state, command, undefined, state.config.requestTimeoutMs);
}

/** The client is out of the group regardless of the response. */
export function leave(
  state: RequestState,
  command: Extract<Command, { do: 'leave' }>,
  caller: Caller,
  timeoutMs: Millis,
): void {
  const wasJoined = joinedGroup(state.groups, command.group) !== undefined;
  state.groups.delete(foldName(command.group));
  for (const pending of state.requests.values()) {
    const isRejoin = pending.command.do === 'join' && pending.caller === undefined;
    if (isRejoin && !pending.isSent && haveSameGroup(pending.command, command)) remove(state, pending);
  }
  if (wasJoined) enqueue(state, command, caller, timeoutMs);
  else request(state, command, caller, timeoutMs);
}

function haveSameGroup(one: Command, other: Command): boolean {
  return 'group' in one && 'group' in other && foldName(one.group) === foldName(other.group);
}

/**
 * No command for a group overtakes a `join` or `leave` of it. A join also waits for the response to a leave: if that is
 * refused and repeated, it would undo the join.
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

/** Sends the requests whose turn has come. */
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
  pending.isSent = pending.wasSent = true;
  state.effects.push({ type: 'write', line: pending.line });
}

/** The tracker refuses only for the moment. */
export function isPassing({ code }: GrpError): boolean {
  return code === 'TRACKER_RATE' || code === 'TRACKER_BUSY';
}

/** Whether client and tracker would disagree permanently without this request. Callers can repeat the others. */
function isOwed({ groups }: RequestState, { command, caller }: PendingRequest): boolean {
  if (command.do === 'leave') return true;
  if (caller !== undefined) return false;
  if (command.do === 'join' || command.do === 'view') return joinedGroup(groups, command.group) !== undefined;
  return command.do === 'admin';
}

/** Repeats a refused request, with a new id, because the tracker remembers its response. False: it is not repeated. */
export function repeatLater(state: RequestState, pending: PendingRequest, { context }: GrpError): boolean {
  if (!isOwed(state, pending)) return false;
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

export function lose(state: RequestState, pending: PendingRequest): void {
  const { command, caller } = remove(state, pending);
  // After `bye`, the client has left in any case.
  respond(state, caller, command.do === 'bye' ? {} : trackerError('TRACKER_LOST', { address: state.options.tracker }));
}

export function expire(state: RequestState, id: number): void {
  const pending = state.requests.get(id);
  if (pending === undefined) return;
  const { command, caller, timeoutMs = 0 } = pending;
  const context = { address: state.options.tracker, command: command.do, timeoutMs };
  respond(state, caller, trackerError(state.link === 'ready' ? 'TRACKER_TIMEOUT' : 'TRACKER_LOST', context));
  abandon(state, pending);
}

/** A pending request of this kind for this group. */
export function find<Name extends 'join' | 'leave'>({ requests }: RequestState, name: Name, group: string) {
  const folded = foldName(group);
  for (const { command } of requests.values()) {
    if (command.do === name && 'group' in command && foldName(command.group) === folded) {
      return command as Extract<Command, { do: Name }>;
    }
  }
  return undefined;
}

/** The caller no longer waits, but the tracker must still learn that this client has left. Others would wait for it. */
export function abandon(state: RequestState, pending: PendingRequest): void {
  if (pending.command.do !== 'leave') return onGivenUp(state, remove(state, pending));
  state.deadlines.delete(pending.id);
  pending.caller = pending.timeoutMs = undefined;
  pending.wasSent = false; // so a new session sends it, too
}

/** If the join succeeds nevertheless, `isWanted` leaves the group again. */
export function onGivenUp(state: RequestState, { command }: PendingRequest): void {
  if (command.do !== 'join' || find(state, 'join', command.group) !== undefined) return;
  const folded = foldName(command.group);
  if (state.groups.get(folded)?.isJoined === false) state.groups.delete(folded);
}
