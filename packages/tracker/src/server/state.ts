// Defines the tracker's in-memory state, and the inputs and effects of its state machine (machine.ts). The command
// handlers are functions in the neighbouring files, which take a `TrackerState` as their first argument. They do no
// I/O. Instead, they append effects to the state, and server.ts performs those after the step.
//
// These terms are used throughout:
// - A "session" is the tracker's record of one client. It survives reconnects and restarts of the tracker.
// - A "view" is a numbered list of a group's members. Joins and leaves take effect with the next view (views.ts).
// - A "notice" is a message that the tracker sends on its own initiative. Like a response, it is one line of JSON.
// - The "journal" is the key-value store on disk (journal.ts). A "record" is a numbered change of one of its keys.
// - A "ticket" is a signed proof of membership, which a member shows to its peers (../ticket.ts).
// - A "folded" nick or group name is the form used for lookups. It is the same for names that look alike (../names.ts).
//
// A client should not be told about a change that a crash could still undo. `persist` therefore numbers each journal
// record, and `send` holds a line back until the records that the current input has written are "durable" (synced).
import {
  Deadlines,
  type Address,
  type GrpError,
  type LogFields,
  type LogLevel,
  type Millis,
  type NodeId,
  type Random,
} from '@grp/core';
import { defined, utf8 } from '@grp/core/internal';
import { TokenBucket } from '@grp/core/wire';
import type { TrackerConfig } from '../config.ts';
import { randomBytes, toBase64 } from '../encoding.ts';
import { toWire } from '../errors.ts';
import { LatencyHistogram } from '../histogram.ts';
import type { Body, Caller, Signer, TrackerCrypto } from '../ports.ts';
import {
  accessField,
  idField,
  leftField,
  nameField,
  patternsField,
  protocolVersion,
  type Command,
  type DecodedCommand,
  type GroupInfo,
  type GroupOrder,
  type GroupReport,
  type GroupRole,
  type LeaveReason,
  type NoticeName,
} from '../wire/messages.ts';
import { Responses } from './responses.ts';
import { flag, listOf, optional, pair, text, whole, type ValueOf } from '../wire/fields.ts';

export interface TrackerMachineOptions {
  readonly config: TrackerConfig;
  readonly crypto: TrackerCrypto;
  readonly signer: Signer;
  readonly random: Random;
  /** Converts a time of the monotonic clock, such as `now`, to wall-clock time. */
  readonly wallMs: (at: Millis) => number;
  /** The time at which the tracker starts. */
  readonly now: Millis;
  /** The journal's contents, from which the state is restored. Empty on the first start. */
  readonly entries?: ReadonlyMap<string, unknown> | undefined;
  /** Clients that present this token become administrators. Without it, only local commands have that right. */
  readonly adminToken?: string | undefined;
  /** The message of the day. A message set with the `motd` command takes precedence, even after a restart. */
  readonly motd?: string | undefined;
}

/** The maximum number of token buckets that `bucketOf` keeps. Beyond it, the least recently used bucket is dropped. */
const bucketsMax = 8_192;

/** The tracker's whole state, together with the effects of the current step. */
export class TrackerState {
  readonly options: TrackerMachineOptions;
  readonly config: TrackerConfig;
  /** The tracker's public key, in base64url. */
  readonly trackerKey: string;
  /** The time of this step. */
  now: Millis;
  /** The effects of this step, in order. */
  effects: Effect[] = [];
  /**
   * The timers, by key:
   * - `session/ID` checks whether the session has been silent for too long.
   * - `view/GROUP` issues the group's next view.
   * - `group/GROUP` deletes the group, which has been empty for too long.
   * - `run/` saves `runMs` to the journal.
   */
  readonly deadlines = new Deadlines<string>();
  readonly connections = new Map<number, Connection>();
  readonly sessions = new Map<NodeId, Session>();
  /** The nicks that are in use or reserved, by folded nick. */
  readonly nicks = new Map<string, Nick>();
  /** The groups, by folded name. */
  readonly groups = new Map<string, Group>();
  /**
   * The groups whose journal entry is invalid, by folded name, each with the journal keys that it has left behind.
   * Their bans and access rules are unknown, so nobody may create them again until an administrator has dropped them.
   */
  readonly unreadableGroups = new Map<string, readonly string[]>();
  /** Why former members are no longer in their groups, by journal key, oldest first. */
  readonly departures = new Map<string, Departure>();
  /**
   * The highest view number of any deleted group. New groups start above it, so that they don't reuse the view numbers
   * of an earlier group with the same name.
   */
  viewFloor = 0;
  motd = '';
  /** The total time that the tracker had run before this start (see `runMs`). */
  ranMs = 0;
  /** The hash of `adminToken`, if there is one. */
  readonly adminHash: string | undefined;
  /**
   * Each session's notices are numbered from just above this value. It is derived from the start time, so that numbers
   * from before a restart are not reused.
   */
  readonly noticesBefore: number;
  /** The token buckets of `bucketOf`, least recently used first. */
  readonly #buckets = new Map<string, TokenBucket>();
  /** Counts of events since the tracker started. */
  readonly counts = {
    connections: 0,
    hellos: 0,
    resumes: 0,
    /** Sessions that timed out. */
    lost: 0,
    /** Sessions that were resumed after they had timed out. */
    back: 0,
    ended: 0,
    beats: 0,
    views: 0,
    /** Views that the members agreed on without the tracker, and that the tracker then accepted. */
    adopted: 0,
    notices: 0,
    tickets: 0,
    relayed: 0,
    relayedBytes: 0,
    reports: 0,
  };
  /** The number of refused commands, by error code. */
  readonly refused = new Map<string, number>();

  /** The number of the last journal record. */
  record = 0;
  /** The number of the last record that has been synced to disk. */
  durable = 0;
  /**
   * The record that must be durable before a line passed to `send` may go out. machine.ts resets it to 0 for each input
   * and timer, and `persist` advances it.
   */
  causedBy = 0;
  /** The connections that have lines in `held`. */
  readonly #holding = new Set<Connection>();

  constructor(options: TrackerMachineOptions) {
    const { config, signer, now, wallMs, adminToken } = options;
    this.options = options;
    this.config = config;
    this.now = now;
    this.trackerKey = toBase64(signer.publicKey);
    // The next start begins with higher numbers as long as a session gets fewer than 1,000 notices per millisecond. The
    // product stays below 2^53 for another two centuries.
    this.noticesBefore = Math.round(wallMs(now)) * 1_000;
    this.adminHash = adminToken === undefined ? undefined : this.hashOf(adminToken);
  }

  /** The time of this step by the wall clock. */
  get wallMs(): number {
    return Math.round(this.options.wallMs(this.now));
  }

  /**
   * The total time that the tracker has run with this journal, across restarts. Empty groups and reserved nicks expire
   * by this time, so that a wrong wall clock neither deletes them early nor keeps them for too long.
   */
  get runMs(): number {
    return this.ranMs + Math.round(this.now - this.options.now);
  }

  get stamp(): Stamp {
    return { runMs: this.runMs, wallMs: Math.max(0, this.wallMs) };
  }

  log(level: LogLevel, event: string, fields: LogFields): void {
    this.effects.push({ type: 'log', level, event, fields });
  }

  /** Writes a journal record that stores `value` under `key`, or deletes the key if `value` is undefined. */
  persist(key: string, value: unknown): void {
    this.causedBy = ++this.record;
    this.effects.push({ type: 'persist', record: this.record, key, value });
  }

  /** Notes that all records up to `record` are durable, and sends the lines that were waiting for them. */
  onDurable(record: number): void {
    this.durable = Math.max(this.durable, record);
    for (const connection of this.#holding) {
      const { held } = connection;
      while (held[0] !== undefined && held[0].after <= this.durable) this.#emit(connection, held.shift()?.line);
      if (held.length === 0) this.#holding.delete(connection);
    }
  }

  /**
   * Sends a line as soon as the record `causedBy` is durable. Later lines for the same connection queue up behind it,
   * which preserves their order. If `line` is omitted, closes the connection after the earlier lines have been sent.
   */
  send(connection: Connection, line?: string): void {
    if (connection.held.length === 0 && this.causedBy <= this.durable) return this.#emit(connection, line);
    connection.held.push({ after: this.causedBy, line });
    this.#holding.add(connection);
  }

  #emit({ number: connection }: Connection, line: string | undefined): void {
    this.effects.push(line === undefined ? { type: 'close', connection } : { type: 'send', connection, line });
  }

  /** Removes a connection that has closed, and discards the lines that were held for it. */
  forget(connection: Connection): void {
    connection.held.length = 0;
    this.#holding.delete(connection);
    this.connections.delete(connection.number);
  }

  /**
   * Sends a numbered notice to each session. The session keeps the notice until its client acknowledges it, so that a
   * client that is disconnected now receives it after `resume`.
   */
  notify(sessions: Iterable<Session>, on: NoticeName, body: Body): void {
    const notice = JSON.stringify({ on, ...body });
    // Mark the notices that describe a view, so that `NoticeLog.dropViews` can find them.
    const viewOf = on === 'view' || on === 'members' ? String(body['group']) : undefined;
    for (const { notices, connection } of sessions) {
      this.counts.notices++;
      const line = notices.add(notice, viewOf);
      if (connection !== undefined) this.send(connection, line);
    }
  }

  /**
   * Sends an error in response to the command with the id `re`. `re` is undefined if the error concerns the connection,
   * or a line that has no readable id.
   */
  refuse(connection: Connection, re: number | undefined, error: GrpError): void {
    this.countRefusal(error);
    this.send(connection, lineOf(re, { error: toWire(error) }));
  }

  countRefusal({ code }: GrpError): void {
    this.refused.set(code, (this.refused.get(code) ?? 0) + 1);
  }

  /** Returns 256 random bits in base64url. */
  newSecret(): string {
    return toBase64(randomBytes(this.options.random, 32));
  }

  hashOf(secret: string): string {
    return toBase64(this.options.crypto.digest(utf8(secret)));
  }

  /** Returns the token bucket for a rate limit that doesn't belong to a session, such as `hello/HOST`. */
  bucketOf(name: string, burst: number): TokenBucket {
    const bucket = this.#buckets.get(name) ?? new TokenBucket(burst);
    this.#buckets.delete(name); // reinserting moves the bucket to the end of the map
    this.#buckets.set(name, bucket);
    const [oldest] = this.#buckets.keys();
    if (this.#buckets.size > bucketsMax && oldest !== undefined) this.#buckets.delete(oldest);
    return bucket;
  }
}

/** One accepted connection. */
export interface Connection {
  readonly number: number;
  readonly peer: Address;
  /** The host to which rate limits and bans apply: the peer's IPv4 address, or its IPv6 /64 prefix. */
  readonly host: string;
  /** The random challenge from the tracker's greeting, which the client must sign in `hello` or `resume`. */
  readonly nonce: Uint8Array;
  session: Session | undefined;
  /** The lines that are waiting for the record `after` to become durable. An undefined `line` closes the connection. */
  readonly held: { readonly after: number; readonly line: string | undefined }[];
}

/** A nick that is in use or reserved. */
export interface Nick {
  readonly nick: string;
  session: Session | undefined;
  /** Keeps the nick between sessions, for a client that has this public key or the token with this hash. */
  reserved: { readonly tokenHash: string; readonly key: string; readonly usedAt: Stamp } | undefined;
}

/** Whether the nick's reservation has expired. It cannot expire while a session is using the nick. */
export function isExpired({ config, runMs }: TrackerState, { session, reserved }: Nick): boolean {
  return session === undefined && reserved !== undefined && reserved.usedAt.runMs + config.nickKeepMs < runMs;
}

/** The identity to which a group's roles, bans and lists apply. Both a `Session` and a `Departure` provide it. */
export type Person = Pick<Session, 'id' | 'nick' | 'folded' | 'key' | 'host'>;

/** The fields of a `Departure`, with the validators that check them when they are read from the journal. */
export const departureFields = {
  /** `group` is the group's folded name, and `name` is its name for display. */
  group: text(512, 1),
  name: nameField,
  /** `id` to `host` are copied from the person's session. */
  id: idField,
  nick: nameField,
  folded: text(512, 1),
  key: text(64),
  host: text(64),
  reason: leftField,
  /** Who removed the person, or empty. */
  by: text(256),
  /** The explanation given with the command, or empty. */
  text: text(256),
};

/**
 * Records why a person is no longer in a group. It outlives the person's session, and has three uses:
 * - A person who dropped out because of an outage is readmitted as a member, even with a new session.
 * - A person who was kicked or banned while disconnected is told so on returning.
 * - A later ban of the nick finds the person's key and host here.
 */
export type Departure = ValueOf<typeof departureFields>;

type Identity = Pick<Session, 'id' | 'nick' | 'folded' | 'key' | 'tokenHash' | 'address' | 'host'>;

/** One registered client. sessions.ts describes its life cycle. */
export class Session {
  readonly id: NodeId;
  readonly nick: string;
  readonly folded: string;
  /** The client's public key, in base64url. */
  readonly key: string;
  /** The SHA-256 hash, in base64url, of the token that `resume` requires. */
  readonly tokenHash: string;
  /** The address at which other members can reach the client, as given in `hello`. */
  readonly address: Address;
  /** The `host` of its latest connection. */
  host: string;
  /** Its address as seen from outside its own network, if the client has reported one. */
  reflexive: Address | undefined;
  /** The member's status message. */
  away: string | undefined;
  /**
   * `here` means that the client was heard from recently, even if it has no connection now. `lost` means that it was
   * taken out of its views, and returns to them if it resumes in time.
   */
  state: 'here' | 'lost' = 'here';
  connection: Connection | undefined;
  /** When the last line from the client arrived. */
  heardAt: Millis;
  isAdmin = false;
  /** Whether the client itself drops messages from members that may not speak in a moderated group. */
  enforcesModeration = false;
  /** The number of current views that contain the session. An ended session stays in the journal until this is 0. */
  viewCount = 0;
  /** The groups that the session is in, is joining or will return to, by folded name. */
  readonly groups = new Map<string, Group>();
  readonly notices: NoticeLog;
  /** The responses to commands that change something, so that a retransmitted command is not executed twice. */
  readonly answers = new Responses();
  /** The ids of such commands that have not been answered yet. */
  readonly pending = new Set<number>();
  /** The latest measurements that the client has reported for each group, by folded name. */
  readonly reports = new Map<string, GroupReport>();
  /**
   * When the session's ticket for each group was issued, by the wall clock. Deleting an entry makes `sendTickets` issue
   * a new ticket.
   */
  readonly ticketsAt = new Map<string, number>();
  /** This field and the next three are the session's rate limits. */
  readonly joins: TokenBucket;
  readonly changes: TokenBucket;
  readonly reads: TokenBucket;
  readonly relays: TokenBucket;

  constructor({ config, now, noticesBefore }: TrackerState, given: Identity, connection?: Connection) {
    this.id = given.id;
    this.nick = given.nick;
    this.folded = given.folded;
    this.key = given.key;
    this.tokenHash = given.tokenHash;
    this.address = given.address;
    this.host = given.host;
    this.connection = connection;
    this.heardAt = now;
    this.notices = new NoticeLog(config.noticesKeptBytesMax, noticesBefore);
    this.joins = new TokenBucket(config.joinsBurst);
    this.changes = new TokenBucket(config.changesBurst);
    this.reads = new TokenBucket(config.readsBurst);
    this.relays = new TokenBucket(config.relayBytesBurst);
  }
}

/** Indexes a session by its id and its nick, and starts its timeout. */
export function addSession({ sessions, nicks, deadlines, now, config }: TrackerState, session: Session): void {
  const { id, nick, folded } = session;
  sessions.set(id, session);
  const known = nicks.get(folded);
  if (known === undefined) nicks.set(folded, { nick, session, reserved: undefined });
  else known.session = session;
  deadlines.set(`session/${id}`, now + config.lostMs);
}

/** The membership of a session in a group. */
export interface Membership {
  readonly session: Session;
  /** The number of the view in which the session joined. */
  readonly since: number;
}

/** A group with its settings, its current view, and the changes that wait for the next view. */
export interface Group {
  readonly name: string;
  readonly folded: string;
  /** Whether the members deliver messages in each sender's order (`fifo`), or all in the same order (`total`). */
  readonly order: GroupOrder;
  /** Whether the members establish the total order with the ISIS algorithm instead of a sequencer. */
  readonly isis: boolean;
  /** The hash of the owner token, with which a client can `claim` the group. */
  readonly ownerHash: string;
  /**
   * The `shortKey` (a prefix of the public key) of the client that created the group. With it, the tracker can tell a
   * returning member's old group from a stranger's group with the same name. Undefined if an administrator created the
   * group, or if its stored record has no founder.
   */
  readonly founder?: string | undefined;
  policy: ValueOf<typeof policyFields>;
  topic: string;
  /** The roles above `member`, by public key, so that a role stays with the person instead of the nick. */
  readonly roles: Map<string, GroupRole>;
  bans: readonly ValueOf<typeof banFields>[];
  /** The invitations, by folded nick. */
  readonly invited: Map<string, ValueOf<typeof invitationFields>>;
  /** The value of `number` before the first view. */
  readonly firstNumber: number;
  /** The number of the current view. */
  number: number;
  /**
   * A view number that the tracker may have issued before it lost its data. The next view gets a higher number (see
   * `skipForgottenViews`).
   */
  forgottenNumber?: number;
  /** Set only if a returning member has recreated the group. */
  founding?: Founding;
  /** When the current view was issued, or -Infinity if none has been issued since the tracker started. */
  viewedAt: Millis;
  /** How many members joined or left with the current view. */
  changes: number;
  /** The members of the current view, in the order in which they joined. */
  readonly members: Map<NodeId, Membership>;
  /** `joining` and `leaving` collect the changes for the next view. */
  readonly joining: Map<NodeId, Joining>;
  readonly leaving: Map<NodeId, Leaving>;
  readonly metrics: GroupTotals;
  /** Undefined while the view has members. A group that stays empty for `groupKeepMs` is deleted. */
  emptySince: Stamp | undefined;
}

/**
 * Describes a group that the tracker had lost, as it was known to the returning member that recreated it. The other
 * former members are readmitted on this basis (see `takeExpected` in membership.ts). It is not stored in the journal.
 */
interface Founding {
  /** The `shortKey` of each former member that has not returned yet. */
  readonly expected: string[];
  /** The number of the last view that the recreating member knew. */
  readonly view: number;
  /** How often, as far as that member knew, the group's key (its password) had been replaced. */
  readonly keyChanges: number;
  /** The hash of the key with which the group was recreated. */
  readonly keyHash: string | undefined;
}

/** The time at which a group became empty or a reserved nick was last used. */
export interface Stamp {
  /** The value of `TrackerState.runMs` at that time, which determines the expiry. */
  readonly runMs: number;
  /** The wall-clock time. The journal's format requires it, and older records have no `runMs`. */
  readonly wallMs: number;
}

/** A group's policy, in the form in which the journal stores it. */
export const policyFields = {
  /** Who may join: everybody (`open`), or those with the password (`key`), an `invite`, or an entry on `allow`. */
  access: accessField,
  /** The SHA-256 hash of the group's key (its password), salted with the group's name, in base64url. */
  keyHash: optional(text(64)),
  /** How often the key has been replaced. A client that sees a new count knows that its key is stale. */
  keyChanges: optional(whole()),
  /** Each entry of `allow` and `deny` is a folded nick, `key:PUBLIC_KEY` or `host:ADDRESS`. */
  allow: listOf(text(512), 64),
  deny: listOf(text(512), 64),
  /** `allow` and `deny` as the user typed them, before folding. A stored record may lack them. */
  allowTyped: optional(patternsField),
  denyTyped: optional(patternsField),
  /** Pairs of a folded nick on `allow` and the public key of its first user, who is the only one that it admits. */
  allowKeys: optional(listOf(pair(text(512), text(64)), 64)),
  /** The number of members at which the group refuses newcomers. */
  limit: whole(),
  /** If true, only members with the role `voice` or above may speak. */
  moderated: flag,
  /** If true, the group is hidden from outsiders. */
  secret: flag,
};

/**
 * A ban. `key` is empty if the tracker didn't know the person. `host` is absent if it is unknown or a loopback address,
 * because banning that would ban every client on the tracker's own host.
 */
export const banFields = { nick: nameField, folded: text(512), key: text(64), host: optional(text(64)) };

/**
 * An invitation. `byMember` is the inviter's nick if the inviter was not a moderator. Such an invitation is revoked
 * when the group's access stops being `open`. `key` is the public key of the first person who joined with this nick,
 * and is absent while the invitation is unused.
 */
export const invitationFields = { nick: text(512), byMember: optional(nameField), key: optional(text(64)) };

/** A join that is waiting for the next view. */
export interface Joining {
  readonly session: Session;
  /** True if the tracker is putting the session back into the view, without a `join` command. */
  readonly isBack: boolean;
  /** True if the member was in the group before an outage, either with this session or with an earlier one. */
  readonly isReturn: boolean;
  /** Called when the view has been issued, or with an error if the session is removed before that. */
  readonly done: ((refusal?: GrpError) => void)[];
}

/** A removal that is waiting for the next view. The `done` callbacks are called when that view has been issued. */
export interface Leaving {
  readonly reason: LeaveReason;
  readonly text: string;
  readonly done: (() => void)[];
}

const noTotals = () => ({
  reports: 0,
  sent: 0,
  received: 0,
  bytesSent: 0,
  bytesReceived: 0,
  durationMs: 0,
  latency: new LatencyHistogram(),
});
/** The sum of the final reports of a group's former members (see reports.ts). */
export type GroupTotals = ReturnType<typeof noTotals>;

/** Creates a group without members. */
export function newGroup(
  fields: Omit<Group, 'number' | 'viewedAt' | 'changes' | 'members' | 'joining' | 'leaving' | 'metrics'> & {
    readonly number?: number;
  },
): Group {
  const lists = { members: new Map(), joining: new Map(), leaving: new Map() };
  return { number: fields.firstNumber, viewedAt: -Infinity, changes: 0, ...fields, ...lists, metrics: noTotals() };
}

export function sessionsOf({ members }: Group): readonly Session[] {
  return [...members.values()].map(({ session }) => session);
}

/** Returns the description of a group that is sent to clients. */
export function groupInfo({ name, order, isis, policy, topic, members }: Group): GroupInfo {
  const { access, moderated, secret, limit, keyChanges } = policy;
  const rules = { access, ...defined({ keyChanges }), moderated, secret, limit };
  return { group: name, order, ...(isis && { isis }), ...rules, members: members.size, topic };
}

/**
 * The notices of one session that its client has not acknowledged, kept for retransmission after a `resume`. If they
 * exceed the size limit, all are dropped. A client that has missed any of them then gets its groups' full state
 * instead.
 */
class NoticeLog {
  readonly #bytesMax: number;
  #kept: { readonly n: number; readonly line: string; readonly viewOf: string | undefined }[] = [];
  #bytes = 0;
  /** The number of the last notice. */
  last: number;
  /** Notices up to this number cannot be retransmitted, because they were dropped or predate this start. */
  #forgotten: number;

  /** @param before the first notice gets the number `before + 1` (see `TrackerState.noticesBefore`) */
  constructor(bytesMax: number, before: number) {
    this.#bytesMax = bytesMax;
    this.last = before;
    this.#forgotten = before;
  }

  /**
   * Numbers a notice and keeps it. Returns the line to send, without a newline.
   * @param body the notice as a serialized JSON object. The number is spliced into this text, so that a notice for many
   * sessions is serialized only once.
   * @param viewOf the group's name, if the notice describes a view
   */
  add(body: string, viewOf: string | undefined): string {
    const n = ++this.last;
    const line = `{"v":1,"n":${n},${body.slice(1)}`;
    this.#kept.push({ n, line, viewOf });
    this.#bytes += line.length;
    if (this.#bytes <= this.#bytesMax) return line;
    this.#kept = [];
    this.#bytes = 0;
    this.#forgotten = n;
    return line;
  }

  /** Discards the notices up to number `seen`, which the client has acknowledged. */
  confirm(seen: number): void {
    for (let [first] = this.#kept; first !== undefined && first.n <= seen; [first] = this.#kept) {
      this.#bytes -= first.line.length;
      this.#kept.shift();
    }
  }

  /**
   * Discards the notices that describe views of a group from which the session was removed. Otherwise, a resuming
   * client would receive stale views that still list it as a member.
   */
  dropViews(group: string): void {
    this.#kept = this.#kept.filter(({ viewOf }) => viewOf !== group);
    this.#bytes = this.#kept.reduce((sum, { line }) => sum + line.length, 0);
  }

  /** Returns the notices after number `seen`, or `gap` if some are unavailable or `seen` is not from this log. */
  after(seen: number): readonly string[] | 'gap' {
    if (seen > this.last || seen < this.#forgotten) return 'gap';
    return this.#kept.filter(({ n }) => n > seen).map(({ line }) => line);
  }
}

/**
 * The result of a command handler: the fields of the response, or `later` if the handler itself calls `Actor.answer`,
 * now or later. To refuse a command, a handler throws a `GrpError`.
 */
export type Reply = Body | 'later';

/** The sender of a command. */
export interface Actor {
  /** Undefined for a local command, which comes from `Tracker.execute`. */
  readonly connection: Connection | undefined;
  readonly session: Session | undefined;
  readonly isAdmin: boolean;
  /** Sends the response. Only a handler that returns `later` needs to call this. */
  readonly answer: (body: Body) => void;
}

/** A sender with a session. */
export interface MemberActor extends Actor {
  readonly session: Session;
}

/** Encodes a line for a client. `re` is the id of the command that the line responds to, if any. */
export function lineOf(re: number | undefined, body: Body): string {
  return JSON.stringify({ v: protocolVersion, ...(re !== undefined && { re }), ...body });
}

/** An input of the tracker's machine. `connection` is a number that is never used twice. */
export type Input =
  | { readonly type: 'open'; readonly connection: number; readonly peer: Address }
  | { readonly type: 'line'; readonly connection: number; readonly decoded: DecodedCommand }
  /** The connection was closed or has failed. */
  | { readonly type: 'closed'; readonly connection: number }
  /** The connection has exceeded a limit. The machine tells the client why, and closes it. */
  | { readonly type: 'evict'; readonly connection: number; readonly why: EvictReason }
  /** All journal records up to `record` have been synced. */
  | { readonly type: 'durable'; readonly record: number }
  /** A command from `Tracker.execute`, which runs with administrator rights. */
  | { readonly type: 'local'; readonly caller: Caller; readonly command: Command }
  /** Ends all connections. Sessions are kept for the next start. */
  | { readonly type: 'stop' };

/**
 * Why a connection is evicted:
 * - `line`: it took too long to finish a line.
 * - `hello`: it took too long to register, or was the oldest of more than `strangersMax` unregistered connections.
 * - `too-long`: it sent an oversized line.
 * - `flood`: it kept sending while it was rate-limited.
 * - `slow` is unused, because connections.ts aborts a slow reader without telling it why.
 */
export type EvictReason = 'line' | 'hello' | 'slow' | 'too-long' | 'flood';

/** An effect of the machine. server.ts performs the effects in order. */
export type Effect =
  /** Sends a line, given without its newline. A droppable line is discarded if the client reads too slowly. */
  | { readonly type: 'send'; readonly connection: number; readonly line: string; readonly isDroppable?: true }
  /** Closes the connection after all earlier lines have been sent. */
  | { readonly type: 'close'; readonly connection: number }
  /** The connection now has a session, so its `helloTimeoutMs` no longer applies. */
  | { readonly type: 'registered'; readonly connection: number }
  /** Stores a value in the journal, or deletes the key if the value is undefined. Record numbers are consecutive. */
  | { readonly type: 'persist'; readonly record: number; readonly key: string; readonly value: unknown }
  /** Answers a local command as soon as the record `after` is durable. */
  | { readonly type: 'answer'; readonly caller: Caller; readonly answer: Body | GrpError; readonly after: number }
  | { readonly type: 'log'; readonly level: LogLevel; readonly event: string; readonly fields: LogFields };
