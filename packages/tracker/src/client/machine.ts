// The protocol logic of the tracker client, as a state machine without I/O. client.ts feeds it the application's calls
// and the tracker's lines, and performs the effects that it returns. PROTOCOL.md describes the messages.
//
// A line from the tracker is either a response to a request or a "notice", which the tracker sends on its own
// initiative. A "session" is the tracker's record of this client, with its id, nick and groups, and it survives
// reconnects. The field `link` holds the state of the connection:
// - `idle`: the client has not been started.
// - `greeting`: it has dialled, and waits for the tracker's greeting, which contains a nonce.
// - `registering`: it has signed the nonce and sent `hello` to get a new session, or `resume` to continue its session.
//   It waits for the response, called the "welcome".
// - `ready`: it sends requests and heartbeats.
// - `waiting`: the connection has failed. After a backoff, the client dials again and returns to `greeting`.
// - `stopped`: the client was refused permanently before its first session, or told to stop while it was not ready.
//
// After a `resume`, the tracker retransmits the notices that the client has missed. If the session has ended instead,
// the client registers with `hello`, gets a new id, and rejoins its groups (`restore`).
//
// A "view" is the numbered list of a group's members. Two more mechanisms concern views:
// - A client that was paused may read a view after the tracker has already removed it. So it uses new views only while
//   it has a "lease", which each successful response renews. Otherwise, it holds them back (lease.ts).
// - While the tracker is unreachable, the members can agree on a new view themselves, called a "succession" (`adopt`).
//
// requests.ts manages the pending requests, and groups.ts the state of the groups.
import {
  Deadlines,
  formatAddress,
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
import { fraction, tryParseAddress } from '@grp/core/internal';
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
  enqueue,
  expire,
  failAsLost,
  find,
  isTransient,
  leave,
  onGivenUp,
  remove,
  repeatLater,
  request,
  requestIfReady,
  respond,
  writeWaiting,
  type PendingRequest,
  type ClientEffect,
  type RequestState,
} from './requests.ts';

/** An input of the client's machine. */
export type ClientInput =
  /** Starts connecting. The caller receives the first session, or an error if the tracker refuses it permanently. */
  | { readonly type: 'start'; readonly caller: Caller }
  | { readonly type: 'line'; readonly connection: number; readonly decoded: DecodedReply }
  | { readonly type: 'closed'; readonly connection: number; readonly reason: string }
  | { readonly type: 'request'; readonly caller: Caller; readonly command: Command; readonly timeoutMs: number }
  /** The caller has aborted its request. */
  | { readonly type: 'cancel'; readonly caller: Caller }
  | { readonly type: 'adopt'; readonly succession: Succession }
  /** Ends the session. The caller is answered when the tracker has confirmed this or the connection is lost. */
  | { readonly type: 'bye'; readonly caller: Caller; readonly reason: string };

/** The options of a client. */
export interface TrackerClientOptions extends Pick<OpenOptions, 'onError'> {
  /** Opens the connection to the tracker: unencrypted (`openNetwork`), with TLS (`tlsStreams`), or simulated. */
  readonly streams: Pick<Streams, 'dial'>;
  /** The tracker's address, `host:port`. */
  readonly tracker: string;
  /**
   * This member's name: 1 to 32 letters and digits of one script. After the first character, `.`, `_` and `-` are
   * allowed too.
   */
  readonly nick: string;
  /** The address at which other members reach this one: an IP address with a UDP port. */
  readonly address: string;
  /** This member's key pair. A client with the same key can take its nick back from an older session. */
  readonly signer: Signer;
  readonly crypto: TrackerCrypto;
  readonly clock?: Clock | undefined;
  readonly random?: Random | undefined;
  readonly logger?: Logger | undefined;
  /** The `nickToken` of the session that reserved the nick. It lets a client with a different key use the nick. */
  readonly nickToken?: string | undefined;
  /** Reserves the nick for this key. By default, a reservation lasts for 30 days after the nick was last used. */
  readonly reserve?: boolean | undefined;
  /**
   * The tracker's public key, 32 bytes. The client refuses a tracker with a different key. If you omit this option, the
   * client trusts any tracker at the address, so use TLS.
   */
  readonly trackerKey?: Uint8Array | undefined;
  /**
   * Decides what happens if a connected client with the same key already has the nick. If true, this client is refused
   * with `TRACKER_NICK_TAKEN`. By default, it takes the nick over.
   */
  readonly yields?: boolean | undefined;
  /** Whether this client recreates its groups if the tracker has lost them (default true). */
  readonly recreate?: boolean | undefined;
  /**
   * Set this if your application itself drops the messages of members without a role in a moderated group. The tracker
   * then lets those members relay data to this client, which they need for acknowledgements.
   */
  readonly enforcesModeration?: boolean | undefined;
  readonly config?: Partial<TrackerClientConfig> | undefined;
}

/** Names and short reasons from the tracker are truncated to this length. */
const nameLengthMax = 64;
/** The maximum number of times that the delay before a reconnect is doubled. */
const backoffDoublingsMax = 16;

/** The state of a tracker client. The fields are public because functions here and in requests.ts operate on them. */
export class ClientMachine implements Machine<ClientInput, ClientEffect> {
  readonly options: TrackerClientOptions;
  readonly config: TrackerClientConfig;
  readonly random: Random;
  /** The time of the current step. */
  now: Millis = 0;
  /** The effects of the current step, in order. */
  effects: ClientEffect[] = [];
  /** The timers. `step` says what each one does. */
  readonly deadlines: RequestState['deadlines'] = new Deadlines();
  link: RequestState['link'] = 'idle';
  /** The sequence number of the latest connection. Inputs from earlier connections are ignored. */
  connection = 0;
  /** How many connections have failed since the client was last ready. This determines the backoff. */
  attempts = 0;
  /** The sequence number of the last notice processed. Heartbeats and `resume` acknowledge it to the tracker. */
  seen = 0;
  readonly groups: groups.ClientGroups = new Map();
  /** The pending requests by id. `lastId` is the most recent id. */
  readonly requests = new Map<number, PendingRequest>();
  lastId = 0;

  /** The caller of `start`, which waits for the first session. */
  starter: Caller | undefined;

  /** This field and the next three come from the latest greeting. */
  trackerKey: Uint8Array = new Uint8Array(0);
  nonce: Uint8Array = new Uint8Array(0);
  greetedMotd = '';
  /** The address from which this client connects, as the tracker sees it. */
  observed: Address | undefined;
  /** The last message of the day that was reported to the application. */
  motd = '';
  /** The address that this client last advertised to the tracker. */
  address: Address | undefined;
  /** This member's status message, kept so that it can be set again in a new session. */
  away = '';
  /**
   * The token of the last successful `admin` command. The client repeats that command after each reconnect, because a
   * restarted tracker has forgotten who is an administrator.
   */
  adminToken: string | undefined;
  /** What `resume` needs. Undefined if there is no session to resume. */
  credentials: { readonly id: NodeId; readonly token: string } | undefined;
  session: groups.TrackerSession | undefined;
  /**
   * True after another client has taken the nick with its key or token. This client then registers with `yields`, so
   * that the two don't keep taking the nick from each other.
   */
  isYielding = false;

  /** The heartbeat interval, which the tracker sets in its greeting. */
  beatMs: Millis = 2_000;
  /** When the last heartbeat was sent. */
  beatAt: Millis = 0;
  /** How many heartbeats were sent since the last line from the tracker. */
  missedBeats = 0;
  readonly lease: Lease = { expiresAt: 0, held: [], heldAfterId: 0 };
  /** The smoothed round-trip time of heartbeats. Undefined until the first heartbeat is answered. */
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
    for (const input of inputs) onInput(this, input);
    for (let due = this.deadlines.takeDue(now); due !== undefined; due = this.deadlines.takeDue(now)) {
      // `dial` ends the backoff, `beat` sends a heartbeat, `greet` limits the handshake, and a number is the timeout of
      // the request with that id. `repeat` only wakes the machine, so that `writeWaiting` sends a retry that is due.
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

function onInput(state: ClientMachine, input: ClientInput | Wake): void {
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

function emit({ effects }: ClientMachine, event: groups.TrackerEvent): void {
  effects.push({ type: 'event', event });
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

/**
 * Handles the end of a connection, and schedules a reconnect with exponential backoff. The delay has jitter, so that
 * clients don't all reconnect at the same moment.
 */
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
    if (isSent && notRepeated.has(command.do)) failAsLost(state, pending);
  }

  const retryMs = Math.min(
    config.backoffMaxMs,
    config.backoffMinMs * 2 ** Math.min(state.attempts++, backoffDoublingsMax),
  );
  const backoffMs = state.isYielding ? config.reclaimedRetryMs : retryMs;
  state.deadlines.set('dial', state.now + backoffMs * (0.5 + fraction(random) / 2));
  if (wasReady) emit(state, { type: 'lost', reason });
}

/** Commands that are not retransmitted on the next connection, because they would be useless there. */
const notRepeated: ReadonlySet<CommandName> = new Set(['beat', 'relay', 'bye', 'view', 'hello', 'resume']);
/** Commands that mean the same in a new session, so they can be retransmitted even if the old session has ended. */
const sessionless: ReadonlySet<CommandName> = new Set(['groups', 'members', 'join', 'metrics', 'away', 'admin']);

/** Renews the lease if the line is a successful response, and processes the lines that the lease allows (lease.ts). */
function onLine(state: ClientMachine, decoded: DecodedReply): void {
  const { lease, now, beatMs, lastId } = state;
  state.missedBeats = 0;

  // An `answer` is a successful response, and `re` is the id of its request. The tracker waits for more than two
  // heartbeat intervals before it removes a silent client, so that cannot happen within this time after the request.
  const confirmed = decoded.type === 'answer' ? state.requests.get(decoded.re) : undefined;
  if (confirmed !== undefined) lease.expiresAt = Math.max(lease.expiresAt, confirmed.createdAt + 2 * beatMs);

  for (const line of admitLine(lease, decoded, now, lastId)) if (isConnected(state)) processLine(state, line);
  if (lease.held.length > heldLinesMax) hangUp(state, 'no response to heartbeats');
}

function processLine(state: ClientMachine, decoded: DecodedReply): void {
  if (decoded.type === 'malformed') return; // this may be a notice that only newer trackers send
  if (decoded.type === 'notice') return onNotice(state, decoded.notice, decoded.n);
  const pending = state.requests.get(decoded.re ?? 0);
  if (pending !== undefined) remove(state, pending);
  if (decoded.type === 'error') onError(state, pending, fromWire(decoded.error));
  else if (pending !== undefined) onResponse(state, pending, decoded.body);
}

/** Handles a successful response: updates the client's own state, and passes the result to the caller. */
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
    state.rttMs = state.rttMs === undefined ? rttMs : state.rttMs * 0.875 + rttMs * 0.125; // as in RFC 6298
    state.wallOffsetMs = (result as ResultOf<'beat'>).wallMs - state.now;
    return;
  }

  // Remember what must be restored after a reconnect.
  if (command.do === 'join') onJoined(state, command, result as ResultOf<'join'>);
  else if (command.do === 'admin') state.adminToken = command.token;
  else if (command.do === 'away') state.away = command.text ?? '';
  else if (command.do === 'policy' && command.key !== undefined) {
    const group = groups.joinedGroup(state.groups, command.group);
    // Remember the new key for rejoining, unless it has been replaced again (`keyChanges` counts the replacements).
    // The response to a retransmitted request can be older than the latest change of the key.
    if (group !== undefined && group.info.keyChanges === (result as GroupInfo).keyChanges) group.key = command.key;
  }
  respond(state, caller, result);
}

function onJoined(state: ClientMachine, command: Extract<Command, { do: 'join' }>, result: ResultOf<'join'>): void {
  // The application has asked to leave in the meantime, so don't mark the group as joined.
  if (find(state, 'leave', command.group) !== undefined) return;

  const { lacksKey = false, ...info } = result;
  const known = state.groups.get(foldName(command.group));
  const group = known ?? groups.expectGroup(state.groups, command);
  for (const event of groups.setInfo(group, info)) emit(state, event);
  // Keep the group's key (its password) for rejoining. `lacksKey` says that the client got in although the tracker did
  // not accept that password.
  if (command.key !== undefined) group.key = lacksKey ? undefined : command.key;
  group.isJoined = true;
  // If the group had no entry, the client has no view of it yet.
  if (known === undefined) requestIfReady(state, { do: 'view', group: command.group });
}

/** Handles an error response: registers again, schedules a retry, or reports the failure. */
function onError(state: ClientMachine, pending: PendingRequest | undefined, error: GrpError): void {
  // An error without a pending request concerns either a request that was given up, or the whole connection, which the
  // tracker then closes. Only a version mismatch is reported to the application, because a reconnect won't fix it.
  if (pending === undefined) return error.code === 'TRACKER_VERSION' ? onRefused(state, error) : undefined;
  const { command, caller } = pending;
  if (command.do === 'resume' && error.code === 'TRACKER_SESSION_UNKNOWN') {
    state.credentials = undefined;
    return register(state);
  }
  if (command.do === 'hello' || command.do === 'resume') return onRefused(state, error);

  // A few essential requests are retried if the refusal is temporary, such as a rate limit.
  if (isTransient(error) && repeatLater(state, pending, error)) return;
  onGivenUp(state, pending);
  if (caller !== undefined) return respond(state, caller, error);

  // The client made this request on its own behalf, so an event is the only way to report the failure.
  if (command.do === 'admin') {
    state.adminToken = undefined;
    return emit(state, { type: 'refused', error });
  }
  if (command.do !== 'join') return;
  // The automatic rejoin of a new session has failed. Report the removal, unless a `removed` notice already has.
  if (groups.joinedGroup(state.groups, command.group) === undefined) return;
  state.groups.delete(foldName(command.group));
  const group = groups.safe(command.group, nameLengthMax);
  emit(state, { type: 'removed', group, reason: 'lost', by: '', text: error.message });
}

/** Handles a notice. `n` is its sequence number in the session, if it has one. */
function onNotice(state: ClientMachine, notice: Notice, n: number | undefined): void {
  if (n !== undefined) {
    // Ignore duplicates after a resume. A `gap` says that the tracker cannot retransmit the missed notices. It always
    // sets `seen`, because a restarted tracker numbers its notices differently.
    if (notice.on !== 'gap' && n <= state.seen) return;
    state.seen = n;
  }

  if (notice.on === 'greeting') return onGreeting(state, notice);
  if (notice.on === 'gap') return;
  if (notice.on === 'bye') {
    // The tracker is closing the connection. `reclaimed` means that another client has taken the nick.
    if (notice.reason !== 'reclaimed') return hangUp(state, groups.safe(notice.reason, nameLengthMax));
    state.credentials = undefined;
    state.isYielding = true;
    return onRefused(state, trackerError('TRACKER_RECLAIMED'));
  }
  if (notice.on === 'motd') {
    state.motd = safeMotd(notice.text);
    return emit(state, { type: 'motd', text: state.motd });
  }
  if (notice.on === 'invite') {
    return emit(state, {
      type: 'invite',
      group: groups.safe(notice.group, nameLengthMax),
      by: groups.safe(notice.by, nameLengthMax),
    });
  }
  if (notice.on === 'relay') {
    const payload = fromBase64(notice.payload);
    const group = groups.joinedGroup(state.groups, notice.group)?.info.group;
    if (payload === undefined || group === undefined) return;
    return emit(state, { type: 'relay', group, from: notice.from, payload });
  }

  // All other notices change the state of a group. `resync` means that the client has missed a view.
  if (!state.groups.has(foldName(notice.group)) && !reconcileUnknownGroup(state, notice)) return;
  const reported = groups.onGroupNotice(state.groups, notice);
  if (reported === 'resync') requestIfReady(state, { do: 'view', group: notice.group });
  else for (const one of reported) emit(state, one);
}

/**
 * Handles a notice about a group that has no entry, and returns whether to apply the notice. If a join is pending, it
 * creates the entry. Otherwise, a view of that group means that the tracker wrongly considers this client a member,
 * because a cancelled join has succeeded or a `leave` was lost. The client then leaves the group.
 */
function reconcileUnknownGroup(
  state: ClientMachine,
  { on, group }: { readonly on: string; readonly group: string },
): boolean {
  const joining = find(state, 'join', group);
  if (joining !== undefined) groups.expectGroup(state.groups, joining);
  else if ((on === 'members' || on === 'view') && find(state, 'leave', group) === undefined) {
    requestIfReady(state, { do: 'leave', group });
  }
  return joining !== undefined;
}

function onGreeting(state: ClientMachine, greeting: Extract<Notice, { on: 'greeting' }>): void {
  const { nonce, key, motd, beatMs, observed } = greeting;
  if (state.link !== 'greeting') return;
  const { trackerKey: expectedKey } = state.options;
  const trackerKey = fromBase64(key) ?? new Uint8Array(0);
  if (expectedKey !== undefined && !sameBytes(expectedKey, trackerKey)) {
    return onRefused(state, trackerError('TRACKER_KEY_CHANGED', { found: key }));
  }
  state.trackerKey = trackerKey;
  state.nonce = fromBase64(nonce) ?? new Uint8Array(0);
  state.greetedMotd = safeMotd(motd);
  state.beatMs = beatMs;
  state.observed = observed;
  state.link = 'registering';
  register(state);
}

/**
 * Sends `resume` if there is a session to resume, and otherwise `hello`. Both contain a signature over the greeting's
 * nonce, which proves that the client holds its key and cannot be replayed on another connection.
 */
function register(state: ClientMachine): void {
  const { credentials, trackerKey, nonce, isYielding, seen } = state;
  const { nick, signer, nickToken, reserve, yields, enforcesModeration } = state.options;
  const address = addressToAdvertise(state);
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

/**
 * Returns the address to advertise, which is normally `options.address`. If that is a public address and the client
 * later connects from a different host, the tracker would refuse it. In that case, the result combines the host that
 * the tracker sees with the configured port.
 */
function addressToAdvertise({ options, session, observed }: ClientMachine): Address {
  const configured = options.address as Address;
  if (session === undefined || observed === undefined || isOwnAddress(configured, observed)) return configured;

  const [host, port] = [tryParseAddress(observed)?.host, tryParseAddress(configured)?.port];
  return host === undefined || port === undefined ? configured : formatAddress(host, port);
}

type Welcome = ResultOf<'resume'> & Partial<ResultOf<'hello'>>;

/** Completes the handshake. The tracker's signature over the nonce proves that it holds the key from its greeting. */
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
  if (!isResumed) state.seen = n; // the notices of a new session follow the number in its welcome
  state.wallOffsetMs = welcome.wallMs - state.now;
  state.link = 'ready';
  state.attempts = 0;
  state.deadlines.delete('greet');
  state.deadlines.set('beat', state.now + state.beatMs);

  if (isFirst) respond(state, state.starter, session);
  else emit(state, { type: 'back', session, isResumed });

  // A resumed session learns of a new message of the day from a notice. A new session must take it from the greeting.
  if (!isResumed && motd !== state.motd) {
    state.motd = motd;
    if (!isFirst) emit(state, { type: 'motd', text: motd });
  }
  restore(state, isResumed);
}

/** Tells the tracker what it may have missed or forgotten, and then sends the queued requests. */
function restore(state: ClientMachine, isResumed: boolean): void {
  if (!isResumed) dropOldRequests(state);

  // Become an administrator again, replacing any such request that is left from an earlier connection.
  if (state.adminToken !== undefined) {
    for (const pending of state.requests.values()) {
      if (pending.command.do === 'admin' && pending.caller === undefined) remove(state, pending);
    }
    enqueue(state, { do: 'admin', token: state.adminToken });
  }

  const address = addressToAdvertise(state);
  if (isResumed && address !== state.address) request(state, { do: 'address', reflexive: address });
  state.address = address;

  if (!isResumed) joinAgain(state);
  else {
    for (const { successions } of groups.joinedGroups(state.groups)) {
      for (const succession of successions) requestIfReady(state, { do: 'adopt', ...succession });
    }
  }
  writeWaiting(state);
}

/**
 * Cleans up the pending requests when a new session starts.
 * - Requests without a caller are dropped, because `restore` sends whatever the new session needs. A `leave` is exempt.
 * - Of the rest, those that were already sent fail, unless they are `sessionless`. The tracker detects duplicates only
 *   within a session, so it might execute a retransmitted request a second time.
 */
function dropOldRequests(state: ClientMachine): void {
  for (const pending of state.requests.values()) {
    if (pending.caller === undefined && pending.command.do !== 'leave') remove(state, pending);
    else if (pending.wasSent && !sessionless.has(pending.command.do)) failAsLost(state, pending);
  }
}

/** Restores the status message and rejoins all groups in a new session. */
function joinAgain(state: ClientMachine): void {
  const rejoins = groups.joinedGroups(state.groups).map((group) => groups.rejoinOf(group));
  for (const group of state.groups.values()) {
    Object.assign(group, { ticket: undefined, parts: undefined, successions: [] });
  }

  if (state.away !== '') request(state, { do: 'away', text: state.away });
  // These joins have no timeout, because nothing else would bring the client back into its groups.
  for (const join of rejoins) enqueue(state, { ...join, do: 'join', create: state.options.recreate !== false });
}

/**
 * Handles a refused registration, a tracker with the wrong key or version, or the loss of the nick. Before the first
 * session, a permanent error stops the client and fails `start`. Otherwise, the client keeps reconnecting, because the
 * cause may go away. For example, whoever has taken the nick may leave.
 */
function onRefused(state: ClientMachine, error: GrpError): void {
  if (state.session !== undefined || isTransient(error)) {
    emit(state, { type: 'refused', error });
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

/** Sends a heartbeat, or gives up the connection if the tracker has been silent for too many of them. */
function beat(state: ClientMachine): void {
  if (state.link !== 'ready') return;
  if (state.missedBeats >= state.config.missedBeatsMax) return hangUp(state, 'no response to heartbeats');
  state.missedBeats++;
  state.beatAt = state.now;
  state.deadlines.set('beat', state.now + state.beatMs);
  requestIfReady(state, { do: 'beat', seen: state.seen });
}

/**
 * Applies a view that the members agreed on without the tracker. If the tracker is unreachable now, `restore` sends it
 * the succession when the session is resumed.
 */
function adopt(state: ClientMachine, succession: Succession): void {
  const group = groups.joinedGroup(state.groups, succession.group);
  if (group === undefined || checkSuccession(succession, group.view, state.options.crypto) !== 'valid') return;
  emit(state, groups.applySuccession(group, succession));
  requestIfReady(state, { do: 'adopt', ...succession });
}
