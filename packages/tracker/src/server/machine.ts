import {
  GrpError,
  sanitizeText,
  tryParseAddress,
  type Address,
  type Machine,
  type Millis,
  type NodeId,
  type Wake,
} from '@grp/core';
import { utf8 } from '@grp/core/wire';
import { fromBase64, isSigned, randomBytes, sameBytes, statement, toBase64 } from '../encoding.ts';
import { toWire, trackerError } from '../errors.ts';
import { checkName } from '../names.ts';
import type { Body } from '../ports.ts';
import { helloDomain, welcomeDomain } from '../succession.ts';
import {
  lineBytesMax,
  safeMotd,
  textLimits,
  type Command,
  type CommandBody,
  type CommandName,
  type GroupInfo,
  type LeaveReason,
} from '../wire/messages.ts';
import * as groups from './groups.ts';
import { hostOf, isOwnAddress } from './hosts.ts';
import { motdKey, restore, saveNick, saveRunTime, saveSession } from './records.ts';
import * as reports from './reports.ts';
import {
  addSession,
  groupInfo,
  lineOf,
  Session,
  TrackerState,
  type Actor,
  type Connection,
  type Effect,
  type EvictReason,
  type Input,
  type MemberActor,
  type Nick,
  type Reply,
  type TrackerMachineOptions,
} from './state.ts';
import { commitViews, memberChanged, rejoin, removeMember, sendSnapshot, sendTickets } from './views.ts';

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
    const answer = (given: Extract<Effect, { type: 'answer' }>['answer']): void =>
      void tracker.effects.push({ type: 'answer', caller, answer: given });
    return handle(tracker, { connection: undefined, session: undefined, isAdmin: true, answer }, command, answer);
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

function open(tracker: TrackerState, number: number, peer: Connection['peer']): void {
  const nonce = randomBytes(tracker.options.random, 32);
  const connection: Connection = { number, peer, host: hostOf(peer), nonce, session: undefined, held: [] };
  tracker.connections.set(number, connection);
  tracker.counts.connections++;
  const { trackerKey: key, config, motd } = tracker;
  const greeting = { on: 'greeting', nonce: toBase64(nonce), key, beatMs: config.beatMs, motd };
  tracker.send(connection, lineOf(undefined, greeting));
}

const farewells = {
  line: 'TRACKER_LINE_TIMEOUT',
  hello: 'TRACKER_HELLO_TIMEOUT',
  'too-long': 'TRACKER_LINE_TOO_LONG',
  slow: 'TRACKER_RATE',
  flood: 'TRACKER_RATE',
} as const;

function evict(tracker: TrackerState, connection: Connection, why: EvictReason): void {
  const context = { max: lineBytesMax, what: 'bytes waiting', retryAfterMs: 1_000 };
  tracker.refuse(connection, undefined, trackerError(farewells[why], context));
  tracker.send(connection);
}

interface Trait<Name extends CommandName> {
  /** The rate limit of the command. If one with the limit `join` or `change` is repeated, it gets its first response again. */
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

const traits: { readonly [Name in CommandName]: Trait<Name> } = {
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
  join: { limit: 'join', handle: asMember(groups.joinOrCreate) },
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

/** Responses that are kept for repeated commands. */
const answersMax = 16;

function onCommand(tracker: TrackerState, connection: Connection, id: number, command: Command): void {
  const { session } = connection;
  const { limit } = traits[command.do];
  const once = limit === 'join' || limit === 'change' ? session : undefined;
  if (once !== undefined) {
    // If the session was lost meanwhile, the join no longer holds, so its old response is not sent again.
    const isUndone = command.do === 'join' && !groups.isInside(tracker, once, command.group);
    const given = isUndone ? undefined : once.answers.get(id);
    if (given !== undefined) tracker.send(connection, given);
    if (given !== undefined || once.pending.has(id)) return;
    once.pending.add(id);
  }
  const answer: Actor['answer'] = (body) => {
    const line = lineOf(id, body);
    once?.pending.delete(id);
    once?.answers.set(id, line);
    const [oldest = id] = once?.answers.keys() ?? [];
    if (once !== undefined && once.answers.size > answersMax) once.answers.delete(oldest);
    const target = session?.connection ?? tracker.connections.get(connection.number);
    if (target !== undefined) tracker.send(target, line);
  };
  handle(tracker, { connection, session, isAdmin: session?.isAdmin === true, answer }, command, (refusal) => {
    tracker.countRefusal(refusal);
    answer({ error: toWire(refusal) });
  });
}

function handle(tracker: TrackerState, actor: Actor, command: Command, onRefused: (refusal: GrpError) => void): void {
  const trait = traits[command.do] as Trait<CommandName>;
  let reply: Reply;
  try {
    if (actor.connection !== undefined) checkRate(tracker, actor, command);
    reply = trait.handle(tracker, actor, command);
  } catch (cause) {
    if (!(cause instanceof GrpError)) throw cause;
    return onRefused(cause);
  }
  if (reply !== 'later') actor.answer(reply);
}

/** Clients have rate limits, but this process has none. @throws GrpError TRACKER_RATE, TRACKER_NOT_REGISTERED */
function checkRate(tracker: TrackerState, { session, connection }: Actor, command: Command): void {
  const { config, now } = tracker;
  const { limit } = traits[command.do];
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
  else if (group.members.size === 0 && group.joining.size === 0) groups.forgetGroup(tracker, group, 'the tracker');
}

// The commands about sessions and nicks, and what happens when a client is silent.

function hello(tracker: TrackerState, { connection }: Actor, command: CommandBody<'hello'>): Reply {
  if (connection === undefined || connection.session !== undefined) throw trackerError('TRACKER_REGISTERED');
  const { key, proof, address: given, reserve: isAsked = false } = command;
  const name = checkName(command.nick);
  if (typeof name === 'string') throw trackerError('TRACKER_NICK_INVALID', { problem: name });
  if (!isOwnAddress(given, connection.peer)) throw foreign(given);
  if (!hasKey(tracker, connection, key, proof, [command.nick, given]))
    throw trackerError('TRACKER_PROOF_INVALID', { problem: 'hello' });
  const { name: nick, folded } = name;
  freeNick(tracker, folded, { ...command, nick });
  if (tracker.sessions.size >= tracker.config.sessionsMax && !makeRoom(tracker))
    throw trackerError('TRACKER_BUSY', { what: 'sessions' });
  const token = tracker.newSecret();
  const id = freshId(tracker);
  const identity = { id, nick, folded, key, tokenHash: tracker.hashOf(token), address: given, host: connection.host };
  const session = new Session(tracker, identity, connection);
  addSession(tracker, session);
  connection.session = session;
  const nickToken = reserve(tracker, session, isAsked);
  saveSession(tracker, session);
  tracker.counts.hellos++;
  tracker.log('info', 'tracker.hello', { nick, session: id, host: session.host });
  tracker.effects.push({ type: 'registered', connection: connection.number });
  const answer = { ...welcome(tracker, connection, session), token, n: session.notices.last };
  return nickToken === undefined ? answer : { ...answer, nickToken };
}

function resume(tracker: TrackerState, { connection, answer }: Actor, command: CommandBody<'resume'>): Reply {
  if (connection === undefined || connection.session !== undefined) throw trackerError('TRACKER_REGISTERED');
  const session = tracker.sessions.get(command.session);
  if (session === undefined || !sameBytes(utf8(tracker.hashOf(command.token)), utf8(session.tokenHash)))
    throw trackerError('TRACKER_SESSION_UNKNOWN');
  const { id, nick, key } = session;
  if (!hasKey(tracker, connection, key, command.proof, [id]))
    throw trackerError('TRACKER_PROOF_INVALID', { problem: 'resume' });
  const wasLost = session.state === 'lost';
  if (session.connection !== undefined) replaceConnection(tracker, session.connection);
  tracker.causedBy = tracker.record; // the notices that are sent again below may not be synced yet
  connection.session = session;
  session.connection = connection;
  session.heardAt = tracker.now;
  session.state = 'here';
  session.host = connection.host;
  tracker.deadlines.set(`session/${id}`, tracker.now + tracker.config.lostMs);
  tracker.counts.resumes++;
  if (wasLost) {
    saveSession(tracker, session);
    tracker.counts.back++;
  }
  tracker.log('info', 'tracker.resume', { nick, session: id, wasLost });
  tracker.effects.push({ type: 'registered', connection: connection.number });
  answer(welcome(tracker, connection, session));
  catchUp(tracker, session, connection, command.seen);
  return 'later';
}

/** Whether the client has signed these texts for this connection. */
function hasKey({ options }: TrackerState, { nonce }: Connection, key: string, proof: string, said: readonly string[]) {
  return isSigned(options.crypto, key, statement(helloDomain, [options.signer.publicKey, nonce, ...said]), proof);
}

function welcome(tracker: TrackerState, { nonce, peer }: Connection, { id, nick, key }: Session): Body {
  const message = statement(welcomeDomain, [nonce, fromBase64(key) ?? new Uint8Array(0), id]);
  const proof = toBase64(tracker.options.signer.sign(message));
  return { session: id, nick, observed: peer, wallMs: tracker.wallMs, proof };
}

/** Sends the missed notices again, and adds the session to the groups from which it was removed. */
function catchUp(tracker: TrackerState, session: Session, connection: Connection, seen: number): void {
  const missed = session.notices.after(seen);
  if (missed === 'gap') {
    tracker.notify([session], 'gap', {});
    for (const group of session.groups.values())
      if (group.members.has(session.id)) sendSnapshot(tracker, group, session);
    session.ticketsAt.clear();
  } else for (const line of missed) tracker.send(connection, line);
  for (const group of session.groups.values()) rejoin(tracker, group, session);
  sendTickets(tracker, session);
}

function replaceConnection(tracker: TrackerState, connection: Connection, reason = 'replaced'): void {
  const { session } = connection;
  if (session !== undefined) session.connection = undefined;
  connection.session = undefined;
  tracker.send(connection, lineOf(undefined, { on: 'bye', reason }));
  tracker.send(connection);
}

function beat(tracker: TrackerState, { session }: MemberActor, { seen }: CommandBody<'beat'>): Reply {
  tracker.counts.beats++;
  session.notices.confirm(seen);
  sendTickets(tracker, session);
  return { wallMs: tracker.wallMs };
}

function bye(tracker: TrackerState, actor: MemberActor, { reason }: CommandBody<'bye'>): Reply {
  endSession(tracker, actor.session, 'quit', groups.safeReason(reason));
  actor.answer({});
  if (actor.connection !== undefined) tracker.send(actor.connection);
  return 'later';
}

function away(tracker: TrackerState, { session }: MemberActor, { text = '' }: CommandBody<'away'>): Reply {
  const safe = sanitizeText(text, { lengthMax: textLimits.away }).trim();
  session.away = safe === '' ? undefined : safe;
  saveSession(tracker, session);
  memberChanged(tracker, session, session.groups.values());
  return {};
}

function address(tracker: TrackerState, actor: MemberActor, { reflexive }: CommandBody<'address'>): Reply {
  const { session, connection } = actor;
  if (connection === undefined || !isOwnAddress(reflexive, connection.peer)) throw foreign(reflexive);
  if (session.reflexive === reflexive) return {};
  session.reflexive = reflexive;
  session.ticketsAt.clear(); // tickets contain the address
  saveSession(tracker, session);
  memberChanged(tracker, session, session.groups.values());
  sendTickets(tracker, session);
  return {};
}

function foreign(given: Address): GrpError {
  const shown = tryParseAddress(given) === undefined ? 'given' : sanitizeText(given, { lengthMax: 64 });
  return trackerError('TRACKER_ADDRESS_FOREIGN', { address: shown });
}

function admin(tracker: TrackerState, { session }: MemberActor, { token }: CommandBody<'admin'>): Reply {
  if (tracker.hashOf(token) !== tracker.adminHash) throw trackerError('TRACKER_ADMIN_ONLY', { command: 'admin' });
  session.isAdmin = true;
  return {};
}

function setMotd(tracker: TrackerState, { isAdmin }: Actor, { text }: CommandBody<'motd'>): Reply {
  if (!isAdmin) throw trackerError('TRACKER_ADMIN_ONLY', { command: 'motd' });
  tracker.motd = safeMotd(text);
  tracker.persist(motdKey, tracker.motd);
  tracker.notify(tracker.sessions.values(), 'motd', { text: tracker.motd });
  return {};
}

/**
 * The session was silent for too long. Removes it from its views, and deletes it if the client does not return in time.
 */
function onSilence(tracker: TrackerState, session: Session): void {
  const { now, config, deadlines } = tracker;
  const { id, nick, heardAt, state } = session;
  const lostAt = heardAt + config.lostMs;
  const endAt = heardAt + config.sessionKeepMs;
  if (state === 'here' && now < lostAt) return deadlines.set(`session/${id}`, lostAt);
  if (state === 'lost' && now >= endAt) return endSession(tracker, session, 'lost', '');
  deadlines.set(`session/${id}`, Math.max(endAt, now + 1));
  if (state === 'lost') return;
  session.state = 'lost';
  tracker.counts.lost++;
  tracker.log('info', 'tracker.lost', { nick, session: id });
  saveSession(tracker, session);
  for (const group of session.groups.values())
    removeMember(tracker, group, session, { reason: 'lost', mayReturn: true });
  if (session.connection !== undefined) replaceConnection(tracker, session.connection);
}

/**
 * Ends a session: removes it from its groups, releases its nick unless it is reserved, and adds its measurements to the
 * totals.
 */
function endSession(tracker: TrackerState, session: Session, reason: LeaveReason, text: string): void {
  const { id, nick, folded } = session;
  reports.addReports(tracker, session);
  for (const group of session.groups.values()) removeMember(tracker, group, session, { reason, text });
  tracker.sessions.delete(id);
  tracker.deadlines.delete(`session/${id}`);
  saveSession(tracker, session);
  const known = tracker.nicks.get(folded);
  if (known?.session === session) {
    known.session = undefined;
    if (known.reserved === undefined) tracker.nicks.delete(folded);
  }
  if (session.connection !== undefined) session.connection.session = undefined;
  session.connection = undefined;
  tracker.counts.ended++;
  tracker.log('info', 'tracker.ended', { nick, session: id, reason });
}

/**
 * Releases a nick if another session has it and this client has its key or token.
 * @throws GrpError the nick is taken
 */
function freeNick(tracker: TrackerState, folded: string, command: CommandBody<'hello'>): void {
  const { key, nickToken: token, yields, nick } = command;
  const known = tracker.nicks.get(folded);
  if (known === undefined) return;
  const { session, reserved } = known;
  const hasToken = token !== undefined && reserved !== undefined && tracker.hashOf(token) === reserved.tokenHash;
  if (reserved !== undefined && !hasToken && reserved.key !== key && !isExpired(tracker, known))
    throw trackerError('TRACKER_NICK_OWNED', { nick });
  if (session === undefined) return;
  const hasRight = hasToken || session.key === key || reserved?.key === key;
  if (!hasRight || (yields === true && session.connection !== undefined))
    throw trackerError('TRACKER_NICK_TAKEN', { nick });
  const { connection } = session;
  endSession(tracker, session, 'reclaimed', '');
  if (connection !== undefined) replaceConnection(tracker, connection, 'reclaimed');
}

/**
 * Reserves the nick of a session. Returns a new token if it was not reserved before; otherwise, only updates the time of
 * its last use.
 */
function reserve(tracker: TrackerState, { folded, key }: Session, isAsked: boolean): string | undefined {
  const known = tracker.nicks.get(folded);
  if (known === undefined || (known.reserved === undefined && !isAsked)) return undefined;
  const usedAt = tracker.stamp;
  if (known.reserved !== undefined && !isExpired(tracker, known)) {
    known.reserved = { ...known.reserved, usedAt };
    saveNick(tracker, folded, known);
    return undefined;
  }
  known.reserved = undefined;
  if (!isAsked || !hasRoomForNick(tracker)) return undefined;
  const token = tracker.newSecret();
  known.reserved = { tokenHash: tracker.hashOf(token), key, usedAt };
  saveNick(tracker, folded, known);
  return token;
}

function hasRoomForNick(tracker: TrackerState): boolean {
  const { nicks, config } = tracker;
  if (nicks.size <= config.nicksMax) return true;
  for (const [folded, nick] of nicks) {
    if (nick.session !== undefined || !isExpired(tracker, nick)) continue;
    nicks.delete(folded);
    saveNick(tracker, folded, { ...nick, reserved: undefined });
  }
  return nicks.size <= config.nicksMax;
}

function isExpired(tracker: TrackerState, { reserved }: Nick): boolean {
  return reserved !== undefined && reserved.usedAt.runMs + tracker.config.nickKeepMs < tracker.runMs;
}

/** Ends the lost session that was silent for longest. */
function makeRoom(tracker: TrackerState): boolean {
  const lost = [...tracker.sessions.values()].filter(({ connection }) => connection === undefined);
  const [oldest] = lost.toSorted((a, b) => a.heardAt - b.heardAt);
  if (oldest !== undefined) endSession(tracker, oldest, 'lost', '');
  return oldest !== undefined;
}

const idLetters = 'abcdefghijkmnpqrstuvwxyz23456789';

/** A new session id: twelve random letters (60 bits), never used again. */
function freshId({ options, sessions }: TrackerState): NodeId {
  for (;;) {
    const letters = Array.from({ length: 12 }, () => idLetters.charAt(options.random.nextU32() >>> 27));
    const id = letters.join('') as NodeId;
    if (!sessions.has(id)) return id;
  }
}
