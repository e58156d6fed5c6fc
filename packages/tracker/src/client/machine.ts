import {
  Deadlines,
  formatAddress,
  fraction,
  tryParseAddress,
  type Address,
  type Clock,
  type GrpError,
  type Logger,
  type Machine,
  type Millis,
  type NodeId,
  type OpenOptions,
  type Random,
  type Streams,
  type Wake,
} from '@grp/core';
import type { TrackerClientConfig } from '../config.ts';
import { fromBase64, sameBytes, statement, toBase64 } from '../encoding.ts';
import { fromWire, trackerError } from '../errors.ts';
import { isOwnAddress } from '../hosts.ts';
import { foldName } from '../names.ts';
import type { Body, Caller, Signer, TrackerCrypto } from '../ports.ts';
import { checkSuccession, helloDomain, welcomeDomain, type Succession } from '../succession.ts';
import {
  readResult,
  safeMotd,
  type Command,
  type CommandName,
  type DecodedReply,
  type GroupInfo,
  type Notice,
  type ResultOf,
} from '../wire/messages.ts';
import * as groups from './groups.ts';
import { admitLine, heldLinesMax, type Lease } from './lease.ts';
import {
  abandon,
  ask,
  enqueue,
  expire,
  find,
  isPassing,
  leave,
  lose,
  onGivenUp,
  remove,
  repeatLater,
  request,
  respond,
  writeWaiting,
  type PendingRequest,
  type ClientEffect,
  type RequestState,
} from './requests.ts';

/** An input of the client's machine. */
export type ClientInput =
  /** The caller gets the first session, or the error for which the client does not try again. */
  | { readonly type: 'start'; readonly caller: Caller }
  | { readonly type: 'line'; readonly connection: number; readonly decoded: DecodedReply }
  | { readonly type: 'closed'; readonly connection: number; readonly reason: string }
  | { readonly type: 'request'; readonly caller: Caller; readonly command: Command; readonly timeoutMs: number }
  | { readonly type: 'cancel'; readonly caller: Caller }
  | { readonly type: 'adopt'; readonly succession: Succession }
  /** The client stops. The caller gets a response when the tracker knows. */
  | { readonly type: 'bye'; readonly caller: Caller; readonly reason: string };

/** The options of a client. */
export interface TrackerClientOptions extends Pick<OpenOptions, 'onError'> {
  /** Connects to the tracker: without encryption (`openNetwork`), with TLS (`tlsStreams`), or simulated. */
  readonly streams: Pick<Streams, 'dial'>;
  /** The tracker's address, `host:port`. */
  readonly tracker: string;
  /** One to 32 letters and digits of one script, and `.`, `_`, `-` after the first. */
  readonly nick: string;
  /** The address for other members: an IP address with a UDP port. */
  readonly address: string;
  /** This member's key. With the same key, it gets its nick back from an older session. */
  readonly signer: Signer;
  readonly crypto: TrackerCrypto;
  readonly clock?: Clock | undefined;
  readonly random?: Random | undefined;
  readonly logger?: Logger | undefined;
  /** The token from an earlier `reserve`. */
  readonly nickToken?: string | undefined;
  /** Reserves the nick for this key, for 30 days after its last use. */
  readonly reserve?: boolean | undefined;
  /**
   * The tracker's public key, 32 bytes. Trackers with another key are refused. Without it, use TLS, because every
   * tracker at this address is trusted.
   */
  readonly trackerKey?: Uint8Array | undefined;
  /**
   * True: if a connected client with the same key has the nick, this one is refused with `TRACKER_NICK_TAKEN`. Default:
   * this one takes the nick.
   */
  readonly yields?: boolean | undefined;
  /** Whether this client creates its groups again if the tracker has lost them (default true). */
  readonly recreate?: boolean | undefined;
  /**
   * True: in a moderated group, this program drops the messages of members without a role. The tracker then relays their
   * bytes to it, such as acknowledgements.
   */
  readonly enforcesModeration?: boolean | undefined;
  readonly config?: Partial<TrackerClientConfig> | undefined;
}

/** Names and short reasons from the tracker are cut to this length. */
const nameLengthMax = 64;
/** How often the pause before a new connection doubles at most. */
const backoffDoublingsMax = 16;

/** The client of a tracker, without its socket: everything that it knows. */
export class ClientMachine implements Machine<ClientInput, ClientEffect> {
  readonly options: TrackerClientOptions;
  readonly config: TrackerClientConfig;
  readonly random: Random;
  /** The time of this step. */
  now: Millis = 0;
  /** The effects of this step, in order. */
  effects: ClientEffect[] = [];
  readonly deadlines: RequestState['deadlines'] = new Deadlines();
  link: RequestState['link'] = 'idle';
  /** The number of the last connection. */
  connection = 0;
  /** Attempts to connect since the last session. */
  attempts = 0;
  /** The number of the last notice. */
  seen = 0;
  readonly groups: groups.ClientGroups = new Map();
  readonly requests = new Map<number, PendingRequest>();
  lastId = 0;

  /** Who waits for the first session. */
  starter: Caller | undefined;

  /** From the greeting of the last connection. */
  trackerKey: Uint8Array = new Uint8Array(0);
  nonce: Uint8Array = new Uint8Array(0);
  greetedMotd = '';
  observed: Address | undefined;
  /** The last message of the day that the program has got. */
  motd = '';
  /** The own address that this client has registered last. */
  address: Address | undefined;
  /** The status message, which a new session sets again. */
  away = '';
  /** The token of the last successful `admin`. The client repeats that command, because a restarted tracker has forgotten it. */
  adminToken: string | undefined;
  /** To resume the session. */
  credentials: { readonly id: NodeId; readonly token: string } | undefined;
  session: groups.TrackerSession | undefined;
  /**
   * Another client has taken the nick with the same key. This one does not take it back while the other one is
   * connected.
   */
  isYielding = false;

  /** The interval between heartbeats, as the tracker has sent it. */
  beatMs: Millis = 2_000;
  beatAt: Millis = 0;
  missedBeats = 0;
  readonly lease: Lease = { expiresAt: 0, held: [], heldAfterId: 0 };
  /** Smoothed; undefined before the first response. */
  rttMs: Millis | undefined;
  /** The tracker's wall clock minus this node's monotonic clock; undefined before the first session. */
  wallOffsetMs: Millis | undefined;

  constructor(options: TrackerClientOptions, config: TrackerClientConfig, random: Random) {
    this.options = options;
    this.config = config;
    this.random = random;
  }

  step(inputs: readonly (ClientInput | Wake)[], now: Millis): readonly ClientEffect[] {
    this.now = now;
    this.effects = [];
    for (const input of inputs) take(this, input);
    for (let due = this.deadlines.takeDue(now); due !== undefined; due = this.deadlines.takeDue(now)) {
      if (due === 'dial') dial(this);
      else if (due === 'beat') beat(this);
      else if (due === 'greet') hangUp(this, 'no greeting');
      else if (due !== 'repeat') expire(this, due);
    }
    writeWaiting(this);
    return this.effects;
  }

  nextDeadline(): Millis | undefined {
    return this.deadlines.earliest();
  }
}

function take(state: ClientMachine, input: ClientInput | Wake): void {
  if (input.type === 'start') {
    state.starter = input.caller;
    dial(state);
  } else if (input.type === 'line' || input.type === 'closed') {
    if (!isConnected(state) || input.connection !== state.connection) return;
    if (input.type === 'line') onLine(state, input.decoded);
    else onLost(state, input.reason);
  } else if (input.type === 'request') {
    const { command, caller, timeoutMs } = input;
    if (command.do === 'join') groups.expectGroup(state.groups, command);
    if (command.do === 'leave') leave(state, command, caller, timeoutMs);
    else request(state, command, caller, timeoutMs);
  } else if (input.type === 'cancel') {
    for (const pending of state.requests.values()) if (pending.caller === input.caller) abandon(state, pending);
  } else if (input.type === 'adopt') adopt(state, input.succession);
  else if (input.type === 'bye' && state.link === 'ready') {
    state.deadlines.delete('beat');
    request(state, { do: 'bye', reason: input.reason }, input.caller, undefined);
  } else if (input.type === 'bye') {
    respond(state, input.caller, {});
    stop(state);
  }
}

function isConnected({ link }: ClientMachine): boolean {
  return link === 'greeting' || link === 'registering' || link === 'ready';
}

function event({ effects }: ClientMachine, of: groups.TrackerEvent): void {
  effects.push({ type: 'event', event: of });
}

function dial(state: ClientMachine): void {
  state.link = 'greeting';
  state.deadlines.set('greet', state.now + state.config.dialTimeoutMs);
  state.effects.push({ type: 'dial', connection: ++state.connection });
}

function hangUp(state: ClientMachine, reason: string): void {
  if (!isConnected(state)) return;
  state.effects.push({ type: 'hang-up' });
  onLost(state, reason);
}

/** Connects again after a random pause that grows with each attempt, so that not all clients connect at once. */
function onLost(state: ClientMachine, reason: string): void {
  const { config, random } = state;
  const wasReady = state.link === 'ready';
  state.link = 'waiting';
  state.lease.held = [];
  state.deadlines.delete('beat');
  state.deadlines.delete('greet');
  for (const pending of state.requests.values()) {
    const { isSent, command } = pending;
    pending.isSent = false;
    if (isSent && notRepeated.has(command.do)) lose(state, pending);
  }
  const retryMs = Math.min(
    config.backoffMaxMs,
    config.backoffMinMs * 2 ** Math.min(state.attempts++, backoffDoublingsMax),
  );
  const backoffMs = state.isYielding ? config.reclaimedRetryMs : retryMs;
  state.deadlines.set('dial', state.now + backoffMs * (0.5 + fraction(random) / 2));
  if (wasReady) event(state, { type: 'lost', reason });
}

/** Commands that are not sent again on the next connection, because they would be useless there. */
const notRepeated: ReadonlySet<CommandName> = new Set(['beat', 'relay', 'bye', 'view', 'hello', 'resume']);
/** Commands that mean the same with a new session. */
const sessionless: ReadonlySet<CommandName> = new Set(['groups', 'members', 'join', 'metrics', 'away', 'admin']);

function onLine(state: ClientMachine, decoded: DecodedReply): void {
  const { lease, now, beatMs, lastId } = state;
  state.missedBeats = 0;

  const confirmed = decoded.type === 'answer' ? state.requests.get(decoded.re) : undefined;
  if (confirmed !== undefined) lease.expiresAt = Math.max(lease.expiresAt, confirmed.createdAt + 2 * beatMs);

  for (const line of admitLine(lease, decoded, now, lastId)) if (isConnected(state)) useLine(state, line);
  if (lease.held.length > heldLinesMax) hangUp(state, 'no response to heartbeats');
}

function useLine(state: ClientMachine, decoded: DecodedReply): void {
  if (decoded.type === 'malformed') return; // unknown notices come from a newer tracker
  if (decoded.type === 'notice') return onNotice(state, decoded.notice, decoded.n);
  const pending = state.requests.get(decoded.re ?? 0);
  if (pending !== undefined) remove(state, pending);
  if (decoded.type === 'error') onError(state, pending, fromWire(decoded.error));
  else if (pending !== undefined) onResponse(state, pending, decoded.body);
}

function onResponse(state: ClientMachine, { command, caller }: PendingRequest, body: Body): void {
  const isRegistration = command.do === 'hello' || command.do === 'resume';
  const result = readResult(command.do, body);
  if (result === undefined) {
    respond(state, caller, trackerError('TRACKER_ANSWER_INVALID', { command: command.do }));
    if (isRegistration) hangUp(state, 'a welcome that makes no sense');
    return;
  }
  if (isRegistration) return onWelcome(state, result as ResultOf<'hello' | 'resume'>, command.do === 'resume');
  if (command.do === 'beat' && caller === undefined) {
    const rttMs = state.now - state.beatAt;
    state.rttMs = state.rttMs === undefined ? rttMs : state.rttMs * 0.875 + rttMs * 0.125; // as RFC 6298
    state.wallOffsetMs = (result as ResultOf<'beat'>).wallMs - state.now;
    return;
  }
  if (command.do === 'join') onJoined(state, command, result as ResultOf<'join'>);
  else if (command.do === 'admin') state.adminToken = command.token;
  else if (command.do === 'away') state.away = command.text ?? '';
  else if (command.do === 'policy' && command.key !== undefined) {
    const group = groups.joinedGroup(state.groups, command.group);
    // A repeated response can be older than the last change of the key.
    if (group !== undefined && group.info.keyChanges === (result as GroupInfo).keyChanges) group.key = command.key;
  }
  respond(state, caller, result);
}

function onJoined(state: ClientMachine, command: Extract<Command, { do: 'join' }>, result: ResultOf<'join'>): void {
  // If the client has sent `leave` meanwhile, it does not need the group.
  if (find(state, 'leave', command.group) !== undefined) return;

  const { lacksKey = false, ...info } = result;
  const known = state.groups.get(foldName(command.group));
  const group = known ?? groups.expectGroup(state.groups, command);
  for (const missed of groups.setInfo(group, info)) event(state, missed);
  if (command.key !== undefined) group.key = lacksKey ? undefined : command.key;
  group.isJoined = true;
  if (known === undefined) ask(state, { do: 'view', group: command.group });
}

function onError(state: ClientMachine, pending: PendingRequest | undefined, error: GrpError): void {
  // The tracker closes the connection after this error.
  if (pending === undefined) return error.code === 'TRACKER_VERSION' ? refused(state, error) : undefined;
  const { command, caller } = pending;
  if (command.do === 'resume' && error.code === 'TRACKER_SESSION_UNKNOWN') {
    state.credentials = undefined;
    return register(state);
  }
  if (command.do === 'hello' || command.do === 'resume') return refused(state, error);
  if (isPassing(error) && repeatLater(state, pending, error)) return;
  onGivenUp(state, pending);
  if (caller !== undefined) return respond(state, caller, error);
  if (command.do === 'admin') {
    state.adminToken = undefined;
    return event(state, { type: 'refused', error });
  }
  if (command.do !== 'join') return;
  // A group that could not be joined again under a new session. A notice may have given the reason already.
  if (groups.joinedGroup(state.groups, command.group) === undefined) return;
  state.groups.delete(foldName(command.group));
  const group = groups.safe(command.group, nameLengthMax);
  event(state, { type: 'removed', group, reason: 'lost', by: '', text: error.message });
}

function onNotice(state: ClientMachine, notice: Notice, n: number | undefined): void {
  if (n !== undefined) {
    if (notice.on !== 'gap' && n <= state.seen) return; // repeated after a resume
    state.seen = n;
  }
  if (notice.on === 'greeting') return onGreeting(state, notice);
  if (notice.on === 'gap') return;
  if (notice.on === 'bye') {
    if (notice.reason !== 'reclaimed') return hangUp(state, groups.safe(notice.reason, nameLengthMax));
    state.credentials = undefined;
    state.isYielding = true;
    return refused(state, trackerError('TRACKER_RECLAIMED'));
  }
  if (notice.on === 'motd') {
    state.motd = safeMotd(notice.text);
    return event(state, { type: 'motd', text: state.motd });
  }
  if (notice.on === 'invite') {
    return event(state, {
      type: 'invite',
      group: groups.safe(notice.group, nameLengthMax),
      by: groups.safe(notice.by, nameLengthMax),
    });
  }
  if (notice.on === 'relay') {
    const payload = fromBase64(notice.payload);
    const group = groups.joinedGroup(state.groups, notice.group)?.info.group;
    if (payload === undefined || group === undefined) return;
    return event(state, { type: 'relay', group, from: notice.from, payload });
  }
  if (!state.groups.has(foldName(notice.group)) && !isWanted(state, notice)) return;
  const reported = groups.onGroupNotice(state.groups, notice);
  if (reported === 'resync') ask(state, { do: 'view', group: notice.group });
  else for (const one of reported) event(state, one);
}

/** Whether the client wants to be in this group. If not, a cancelled join has succeeded or a `leave` was lost. */
function isWanted(state: ClientMachine, { on, group }: { readonly on: string; readonly group: string }): boolean {
  const joining = find(state, 'join', group);
  if (joining !== undefined) groups.expectGroup(state.groups, joining);
  else if ((on === 'members' || on === 'view') && find(state, 'leave', group) === undefined) {
    ask(state, { do: 'leave', group });
  }
  return joining !== undefined;
}

function onGreeting(state: ClientMachine, greeting: Extract<Notice, { on: 'greeting' }>): void {
  const { nonce, key, motd, beatMs, observed } = greeting;
  if (state.link !== 'greeting') return;
  const { trackerKey: wanted } = state.options;
  const trackerKey = fromBase64(key) ?? new Uint8Array(0);
  if (wanted !== undefined && !sameBytes(wanted, trackerKey)) {
    return refused(state, trackerError('TRACKER_KEY_CHANGED', { found: key }));
  }
  state.trackerKey = trackerKey;
  state.nonce = fromBase64(nonce) ?? new Uint8Array(0);
  state.greetedMotd = safeMotd(motd);
  state.beatMs = beatMs;
  state.observed = observed;
  state.link = 'registering';
  register(state);
}

/** Sends `resume` if there is a session, otherwise `hello`. There is at most one such request on each connection. */
function register(state: ClientMachine): void {
  const { credentials, trackerKey, nonce, isYielding, seen } = state;
  const { nick, signer, nickToken, reserve, yields, enforcesModeration } = state.options;
  const address = presentAddress(state);
  const announced = enforcesModeration === true && { enforcesModeration };
  const proofOf = (...parts: readonly string[]): string =>
    toBase64(signer.sign(statement(helloDomain, [trackerKey, nonce, ...parts])));
  if (credentials !== undefined) {
    const { id: session, token } = credentials;
    return request(state, { do: 'resume', session, token, proof: proofOf(session), seen, ...announced });
  }
  request(state, {
    do: 'hello',
    nick,
    address,
    ...announced,
    key: toBase64(signer.publicKey),
    proof: proofOf(nick, address),
    ...(nickToken !== undefined && { nickToken }),
    ...(reserve === true && { reserve }),
    ...((isYielding || yields === true) && { yields: true }),
  });
}

/** If the host has lost the public address with which it began, the one that the tracker sees takes its place. */
function presentAddress({ options, session, observed }: ClientMachine): Address {
  const given = options.address as Address;
  if (session === undefined || observed === undefined || isOwnAddress(given, observed)) return given;

  const [host, port] = [tryParseAddress(observed)?.host, tryParseAddress(given)?.port];
  return host === undefined || port === undefined ? given : formatAddress(host, port);
}

type Welcome = ResultOf<'resume'> & Partial<ResultOf<'hello'>>;

function onWelcome(state: ClientMachine, welcome: Welcome, isResumed: boolean): void {
  const { options, nonce, trackerKey, greetedMotd: motd } = state;
  const { session: id, observed, token, nickToken = state.session?.nickToken, n = 0 } = welcome;
  if (state.link !== 'registering') return;
  const message = statement(welcomeDomain, [nonce, options.signer.publicKey, id]);
  if (!options.crypto.verify(trackerKey, message, fromBase64(welcome.proof) ?? new Uint8Array(0))) {
    return hangUp(state, 'the tracker does not hold its key');
  }
  if (token !== undefined) state.credentials = { id, token };
  const isFirst = state.session === undefined;
  const session = { id, nick: groups.safe(welcome.nick, nameLengthMax), observed, trackerKey, motd, nickToken };
  state.session = session;
  state.isYielding = false;
  if (!isResumed) state.seen = n;
  state.wallOffsetMs = welcome.wallMs - state.now;
  state.link = 'ready';
  state.attempts = 0;
  state.deadlines.delete('greet');
  state.deadlines.set('beat', state.now + state.beatMs);
  if (isFirst) respond(state, state.starter, session);
  else event(state, { type: 'back', session, isResumed });

  // A resumed session gets the notices that it has missed.
  if (!isResumed && motd !== state.motd) {
    state.motd = motd;
    if (!isFirst) event(state, { type: 'motd', text: motd });
  }
  restore(state, isResumed);
}

/** Tells the tracker what it may have missed or forgotten, and then sends the requests that have waited. */
function restore(state: ClientMachine, isResumed: boolean): void {
  if (!isResumed) dropOldRequests(state);
  if (state.adminToken !== undefined) {
    for (const pending of state.requests.values()) {
      if (pending.command.do === 'admin' && pending.caller === undefined) remove(state, pending);
    }
    enqueue(state, { do: 'admin', token: state.adminToken });
  }

  const address = presentAddress(state);
  if (isResumed && address !== state.address) request(state, { do: 'address', reflexive: address });
  state.address = address;

  if (!isResumed) joinAgain(state);
  else {
    for (const { successions } of groups.joinedGroups(state.groups)) {
      for (const succession of successions) ask(state, { do: 'adopt', ...succession });
    }
  }
  writeWaiting(state);
}

/** Requests that were sent and depend on the old session fail. */
function dropOldRequests(state: ClientMachine): void {
  for (const pending of state.requests.values()) {
    if (pending.caller === undefined && pending.command.do !== 'leave') remove(state, pending);
    else if (pending.wasSent && !sessionless.has(pending.command.do)) lose(state, pending);
  }
}

/** Joins the groups again with a new session. */
function joinAgain(state: ClientMachine): void {
  const again = groups.joinedGroups(state.groups).map((group) => groups.rejoinOf(group));
  for (const group of state.groups.values()) {
    Object.assign(group, { ticket: undefined, parts: undefined, successions: [] });
  }

  if (state.away !== '') request(state, { do: 'away', text: state.away });
  // Without a timeout, because nothing else would bring this client back into its groups.
  for (const join of again) enqueue(state, { ...join, do: 'join', create: state.options.recreate !== false });
}

/**
 * Before the first session, the client stops. Later, it tries again, because the reason may end (for example,
 * somebody has taken the nick).
 */
function refused(state: ClientMachine, error: GrpError): void {
  if (state.session !== undefined || isPassing(error)) {
    event(state, { type: 'refused', error });
    return hangUp(state, error.code);
  }
  if (isConnected(state)) state.effects.push({ type: 'hang-up' });
  stop(state);
  respond(state, state.starter, error);
}

function stop(state: ClientMachine): void {
  state.link = 'stopped';
  for (const key of ['dial', 'beat', 'greet', 'repeat', ...state.requests.keys()] as const) state.deadlines.delete(key);
}

function beat(state: ClientMachine): void {
  if (state.link !== 'ready') return;
  if (state.missedBeats >= state.config.missedBeatsMax) return hangUp(state, 'no response to heartbeats');
  state.missedBeats++;
  state.beatAt = state.now;
  state.deadlines.set('beat', state.now + state.beatMs);
  ask(state, { do: 'beat', seen: state.seen });
}

function adopt(state: ClientMachine, succession: Succession): void {
  const group = groups.joinedGroup(state.groups, succession.group);
  if (group === undefined || checkSuccession(succession, group.view, state.options.crypto) !== 'valid') return;
  event(state, groups.succeed(group, succession));
  ask(state, { do: 'adopt', ...succession });
}
