import { defined, GrpError, type Machine, type Millis, type NodeId, type Wake } from '@grp/core';
import { randomBytes, toBase64 } from '../encoding.ts';
import { toWire, trackerError } from '../errors.ts';
import { foldName } from '../names.ts';
import type { Body } from '../ports.ts';
import {
  lineBytesMax,
  safeMotd,
  type Command,
  type CommandBody,
  type CommandName,
  type GroupInfo,
} from '../wire/messages.ts';
import * as groups from './groups.ts';
import { hostOf } from '../hosts.ts';
import { restore, saveRunTime } from './records.ts';
import * as reports from './reports.ts';
import { lostResponse } from './responses.ts';
import {
  groupInfo,
  lineOf,
  TrackerState,
  type Actor,
  type Connection,
  type Effect,
  type EvictReason,
  type Input,
  type MemberActor,
  type Reply,
  type Session,
  type TrackerMachineOptions,
} from './state.ts';
import { commitViews } from './views.ts';
import { address, admin, away, beat, bye, hello, onSilence, resume, setMotd } from './sessions.ts';

/** The tracker, without its sockets and its disk. */
export class TrackerMachine implements Machine<Input, Effect> {
  readonly #state: TrackerState;
  /** Keys of invalid journal entries. */
  readonly refusedKeys: readonly string[];

  constructor(options: TrackerMachineOptions) {
    const state = new TrackerState(options);
    this.#state = state;
    state.motd = safeMotd(options.motd ?? '');
    this.refusedKeys = restore(state, options.entries ?? new Map());
    for (const { folded, emptySince } of state.groups.values()) {
      if (emptySince === undefined) continue;
      const left = Math.max(0, emptySince.runMs + state.config.groupKeepMs - state.runMs);
      state.deadlines.set(`group/${folded}`, state.now + left);
    }
  }

  step(inputs: readonly (Input | Wake)[], now: Millis): readonly Effect[] {
    const state = this.#state;
    state.now = now;
    state.effects = [];
    for (const input of inputs) {
      state.causedBy = 0;
      take(state, input);
    }
    for (let key = state.deadlines.takeDue(now); key !== undefined; key = state.deadlines.takeDue(now)) {
      state.causedBy = 0;
      onDeadline(state, key);
    }
    return state.effects;
  }

  nextDeadline(): Millis | undefined {
    return this.#state.deadlines.earliest();
  }

  /** The tracker's health at `now`, or at its last step. */
  health(now?: Millis): reports.TrackerHealth {
    return reports.healthOf(this.#state, now);
  }

  groupMetrics(): readonly reports.GroupMetrics[] {
    return reports.groupMetrics(this.#state);
  }

  groups(): readonly GroupInfo[] {
    return [...this.#state.groups.values()].map((group) => groupInfo(group));
  }
}

function take(tracker: TrackerState, input: Input | Wake): void {
  if (input.type === 'open') return open(tracker, input.connection, input.peer);
  if (input.type === 'durable') return tracker.onDurable(input.record);
  if (input.type === 'local') {
    const { caller, command } = input;
    const respond = (given: Extract<Effect, { type: 'answer' }>['answer']): void =>
      void tracker.effects.push({ type: 'answer', caller, answer: given, after: tracker.causedBy });
    return handle(
      tracker,
      { connection: undefined, session: undefined, isAdmin: true, answer: respond },
      command,
      respond,
    );
  }
  if (input.type === 'stop') {
    for (const connection of tracker.connections.values()) {
      tracker.send(connection, lineOf(undefined, { on: 'bye', reason: 'shutdown' }));
      tracker.send(connection);
    }
    return saveRunTime(tracker);
  }
  const connection = input.type === 'wake' ? undefined : tracker.connections.get(input.connection);
  if (connection === undefined) return;
  if (input.type === 'evict') evict(tracker, connection, input.why);
  else if (input.type === 'line') {
    if (connection.session !== undefined) connection.session.heardAt = tracker.now;
    const { decoded } = input;
    if ('command' in decoded) return onCommand(tracker, connection, decoded.id, decoded.command);
    tracker.refuse(connection, decoded.id, decoded.refusal);
    // With another version, the next lines could have another meaning, too, so the connection is closed.
    if (decoded.refusal.code === 'TRACKER_VERSION') tracker.send(connection);
  } else {
    if (connection.session !== undefined) connection.session.connection = undefined;
    tracker.forget(connection);
  }
}

const nonceBytes = 32;

function open(tracker: TrackerState, number: number, peer: Connection['peer']): void {
  const nonce = randomBytes(tracker.options.random, nonceBytes);
  const connection: Connection = { number, peer, host: hostOf(peer), nonce, session: undefined, held: [] };
  tracker.connections.set(number, connection);
  tracker.counts.connections++;
  const { trackerKey: key, config, motd } = tracker;
  const greeting = { on: 'greeting', nonce: toBase64(nonce), key, beatMs: config.beatMs, motd, observed: peer };
  tracker.send(connection, lineOf(undefined, greeting));
}

const evictionCodes = {
  line: 'TRACKER_LINE_TIMEOUT',
  hello: 'TRACKER_HELLO_TIMEOUT',
  'too-long': 'TRACKER_LINE_TOO_LONG',
  slow: 'TRACKER_RATE',
  flood: 'TRACKER_RATE',
} as const;

function evict(tracker: TrackerState, connection: Connection, why: EvictReason): void {
  const context = { max: lineBytesMax, what: 'bytes waiting', retryAfterMs: 1_000 };
  tracker.refuse(connection, undefined, trackerError(evictionCodes[why], context));
  tracker.send(connection);
}

interface CommandRule<Name extends CommandName> {
  /**
   * The rate limit of the command. Commands with `join` or `change` are deduplicated: a repeated one gets the first
   * response again.
   */
  readonly limit: 'hello' | 'join' | 'change' | 'read' | 'none';
  readonly handle: (tracker: TrackerState, actor: Actor, command: CommandBody<Name>) => Reply;
}

/** For commands of members only. */
function asMember<Command>(
  run: (tracker: TrackerState, actor: MemberActor, command: Command) => Reply,
): (tracker: TrackerState, actor: Actor, command: Command) => Reply {
  return (tracker, actor, command) => {
    const { session } = actor;
    if (session === undefined) throw trackerError('TRACKER_NOT_REGISTERED');
    return run(tracker, { ...actor, session }, command);
  };
}

function join(tracker: TrackerState, actor: MemberActor, command: CommandBody<'join'>): Reply {
  reports.beginStay(tracker, actor.session, command.group);
  return groups.joinOrCreate(tracker, actor, command);
}

const commandRules: { readonly [Name in CommandName]: CommandRule<Name> } = {
  hello: { limit: 'hello', handle: hello },
  resume: { limit: 'hello', handle: resume },
  admin: { limit: 'hello', handle: asMember(admin) },
  beat: { limit: 'none', handle: asMember(beat) },
  bye: { limit: 'none', handle: asMember(bye) },
  relay: { limit: 'none', handle: asMember(groups.relay) },
  groups: { limit: 'read', handle: groups.groups },
  members: { limit: 'read', handle: groups.members },
  view: { limit: 'read', handle: asMember(groups.view) },
  metrics: { limit: 'read', handle: reports.metrics },
  join: { limit: 'join', handle: asMember(join) },
  leave: { limit: 'join', handle: asMember(groups.leave) },
  create: { limit: 'change', handle: groups.create },
  policy: { limit: 'change', handle: groups.policy },
  topic: { limit: 'change', handle: groups.topic },
  role: { limit: 'change', handle: groups.role },
  kick: { limit: 'change', handle: groups.kick },
  ban: { limit: 'change', handle: groups.ban },
  unban: { limit: 'change', handle: groups.unban },
  invite: { limit: 'change', handle: groups.invite },
  uninvite: { limit: 'change', handle: groups.uninvite },
  claim: { limit: 'change', handle: asMember(groups.claim) },
  drop: { limit: 'change', handle: groups.drop },
  away: { limit: 'change', handle: asMember(away) },
  address: { limit: 'change', handle: asMember(address) },
  adopt: { limit: 'change', handle: asMember(groups.adopt) },
  report: { limit: 'change', handle: asMember(reports.report) },
  motd: { limit: 'change', handle: setMotd },
};

/**
 * Undefined: the command must run. The first response to a join may be outdated. So a member's join runs again for the
 * present state, and keeps only its owner token. It does not undo a kick, a leave or a drop.
 */
function repeatedResponse(session: Session, id: number, command: Command): Body | undefined {
  if (!session.answers.has(id)) return undefined;
  const first = session.answers.get(id);
  if (command.do !== 'join') return first ?? lostResponse();
  if (first?.['error'] !== undefined) return first;
  if (session.groups.has(foldName(command.group))) return undefined;
  return { error: toWire(trackerError('TRACKER_NOT_MEMBER', { group: command.group })) };
}

function onCommand(tracker: TrackerState, connection: Connection, id: number, command: Command): void {
  const { session } = connection;
  const { limit } = commandRules[command.do];
  // The session that deduplicates this command, if any.
  const once = limit === 'join' || limit === 'change' ? session : undefined;
  if (once !== undefined) {
    const given = repeatedResponse(once, id, command);
    if (given !== undefined) tracker.send(connection, lineOf(id, given));
    if (given !== undefined || once.pending.has(id)) return;
    once.pending.add(id);
  }
  const respond: Actor['answer'] = (body) => {
    const { ownerToken } = once?.answers.get(id) ?? {};
    const response = { ...defined({ ownerToken }), ...body };
    once?.pending.delete(id);
    once?.answers.set(id, response);
    const target = session?.connection ?? tracker.connections.get(connection.number);
    if (target !== undefined) tracker.send(target, lineOf(id, response));
  };
  handle(tracker, { connection, session, isAdmin: session?.isAdmin === true, answer: respond }, command, (refusal) => {
    tracker.countRefusal(refusal);
    respond({ error: toWire(refusal) });
  });
}

function handle(tracker: TrackerState, actor: Actor, command: Command, onRefused: (refusal: GrpError) => void): void {
  const rule = commandRules[command.do] as CommandRule<CommandName>;
  let reply: Reply;
  try {
    if (actor.connection !== undefined) checkRate(tracker, actor, command);
    reply = rule.handle(tracker, actor, command);
  } catch (cause) {
    if (!(cause instanceof GrpError)) throw cause;
    return onRefused(cause);
  }
  if (reply !== 'later') actor.answer(reply);
}

/** Clients have rate limits, but this process has none. @throws GrpError TRACKER_RATE, TRACKER_NOT_REGISTERED */
function checkRate(tracker: TrackerState, { session, connection }: Actor, command: Command): void {
  const { config, now } = tracker;
  const { limit } = commandRules[command.do];
  if (limit !== 'hello' && session === undefined) throw trackerError('TRACKER_NOT_REGISTERED');
  if (limit === 'none') return;
  const rate = { perSecond: config[`${limit}sPerSecond` as const], burst: config[`${limit}sBurst` as const] };
  const bucket =
    limit === 'hello' || session === undefined
      ? tracker.bucketOf(`hello/${connection?.host ?? ''}`, rate.burst)
      : session[`${limit}s` as const];
  const retryAfterMs = bucket.take(now, rate);
  if (retryAfterMs > 0) throw trackerError('TRACKER_RATE', { what: `commands like ${command.do}`, retryAfterMs });
}

function onDeadline(tracker: TrackerState, key: string): void {
  if (key === 'run/') return saveRunTime(tracker);
  const slash = key.indexOf('/');
  const kind = key.slice(0, slash);
  const name = key.slice(slash + 1);
  const session = kind === 'session' ? tracker.sessions.get(name as NodeId) : undefined;
  const group = kind === 'session' ? undefined : tracker.groups.get(name);
  if (session !== undefined) onSilence(tracker, session);
  else if (group === undefined) return;
  else if (kind === 'view') commitViews(tracker, group);
  else if (group.members.size === 0 && group.joining.size === 0) groups.expireGroup(tracker, group);
}
