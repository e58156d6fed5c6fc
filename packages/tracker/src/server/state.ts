import {
  Deadlines,
  defined,
  type Address,
  type GrpError,
  type LogFields,
  type LogLevel,
  type Millis,
  type NodeId,
  type Random,
} from '@grp/core';
import { TokenBucket, utf8 } from '@grp/core/wire';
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
import { flag, listOf, optional, text, whole, type ValueOf } from '../wire/fields.ts';

// What the tracker knows, and what goes into and out of its machine. The rules are functions in the other files: each takes
// this state first.

export interface TrackerMachineOptions {
  readonly config: TrackerConfig;
  readonly crypto: TrackerCrypto;
  readonly signer: Signer;
  readonly random: Random;
  /** Converts a time of the machine into wall-clock time. */
  readonly wallMs: (at: Millis) => number;
  /** Time of the start. */
  readonly now: Millis;
  /** The values from the journal; empty on the first start. */
  readonly entries?: ReadonlyMap<string, unknown> | undefined;
  /** Clients with this token are administrators. Without it, only this process is. */
  readonly adminToken?: string | undefined;
  /** The message for all clients. A later command `motd` replaces it. */
  readonly motd?: string | undefined;
}

/** The most rate limits that are kept by name. The least recently used one is removed first. */
const bucketsMax = 8_192;

/** Everything that the tracker knows, and what it does in this step. */
export class TrackerState {
  readonly options: TrackerMachineOptions;
  readonly config: TrackerConfig;
  readonly trackerKey: string;
  /** The time of this step. */
  now: Millis;
  /** The effects of this step, in order. */
  effects: Effect[] = [];
  readonly deadlines = new Deadlines<string>();
  readonly connections = new Map<number, Connection>();
  readonly sessions = new Map<NodeId, Session>();
  /** By folded nick. */
  readonly nicks = new Map<string, Nick>();
  /** By folded name. */
  readonly groups = new Map<string, Group>();
  /** By their key in the journal, oldest first. */
  readonly departures = new Map<string, Departure>();
  /**
   * New groups start above this view number, so that they never repeat numbers of an earlier group with the same name.
   */
  viewFloor = 0;
  motd = '';
  /** How long the tracker has run before this start. */
  ranMs = 0;
  readonly adminHash: string | undefined;
  /** Notices are numbered from here, so that they cannot be mistaken for notices from before a restart. */
  readonly noticesBefore: number;
  /** Rate limits by name, sorted by last use. */
  readonly #buckets = new Map<string, TokenBucket>();
  readonly counts = {
    /** Accepted connections, and sessions that started, were resumed, were lost, came back and ended. */
    connections: 0,
    hellos: 0,
    resumes: 0,
    lost: 0,
    back: 0,
    ended: 0,
    beats: 0,
    views: 0,
    /** Views on which members agreed without the tracker. */
    adopted: 0,
    notices: 0,
    tickets: 0,
    relayed: 0,
    relayedBytes: 0,
    reports: 0,
  };
  /** Refused commands, by error code. */
  readonly refused = new Map<string, number>();

  /** The last record, and the last one that is synced. */
  record = 0;
  durable = 0;
  /**
   * The last journal record that the current input has written. Lines that are sent from now on wait until it is
   * synced.
   */
  causedBy = 0;
  /** Connections with lines that wait until a record is synced. */
  readonly #holding = new Set<Connection>();

  constructor(options: TrackerMachineOptions) {
    const { config, signer, now, wallMs, adminToken } = options;
    this.options = options;
    this.config = config;
    this.now = now;
    this.trackerKey = toBase64(signer.publicKey);
    // This allows a thousand notices per millisecond, and stays below 2^53 for two centuries.
    this.noticesBefore = Math.round(wallMs(now)) * 1_000;
    this.adminHash = adminToken === undefined ? undefined : this.hashOf(adminToken);
  }

  /** The time of this step by the wall clock. */
  get wallMs(): number {
    return Math.round(this.options.wallMs(this.now));
  }

  /**
   * How long the tracker has run with this journal. Empty groups and reserved nicks age by this time, so a wrong wall
   * clock neither deletes them nor keeps them.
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

  /** Writes a value under a key, or removes it if it is undefined. */
  persist(key: string, value: unknown): void {
    this.causedBy = ++this.record;
    this.effects.push({ type: 'persist', record: this.record, key, value });
  }

  /** All records up to this one are synced, so lines that have waited for them are sent. */
  onDurable(record: number): void {
    this.durable = Math.max(this.durable, record);
    for (const connection of this.#holding) {
      const { held } = connection;
      while (held[0] !== undefined && held[0].after <= this.durable) this.#emit(connection, held.shift()?.line);
      if (held.length === 0) this.#holding.delete(connection);
    }
  }

  /**
   * Sends a line after the records on which it depends are synced. Later lines of the connection wait, too, so the order
   * stays the same. Without a line, closes the connection after the last one was sent.
   */
  send(connection: Connection, line?: string): void {
    if (connection.held.length === 0 && this.causedBy <= this.durable) return this.#emit(connection, line);
    connection.held.push({ after: this.causedBy, line });
    this.#holding.add(connection);
  }

  #emit({ number: connection }: Connection, line: string | undefined): void {
    this.effects.push(line === undefined ? { type: 'close', connection } : { type: 'send', connection, line });
  }

  /** The connection has closed. */
  forget(connection: Connection): void {
    connection.held.length = 0;
    this.#holding.delete(connection);
    this.connections.delete(connection.number);
  }

  /** Sends a notice to these sessions. It is repeated after a resume until the client confirms it. */
  notify(sessions: Iterable<Session>, on: NoticeName, body: Body): void {
    const notice = JSON.stringify({ on, ...body });
    const viewOf = on === 'view' || on === 'members' ? String(body['group']) : undefined;
    for (const { notices, connection } of sessions) {
      this.counts.notices++;
      const line = notices.add(notice, viewOf);
      if (connection !== undefined) this.send(connection, line);
    }
  }

  refuse(connection: Connection, re: number | undefined, error: GrpError): void {
    this.countRefusal(error);
    this.send(connection, lineOf(re, { error: toWire(error) }));
  }

  countRefusal({ code }: GrpError): void {
    this.refused.set(code, (this.refused.get(code) ?? 0) + 1);
  }

  /** 256 bits, base64url. */
  newSecret(): string {
    return toBase64(randomBytes(this.options.random, 32));
  }

  hashOf(secret: string): string {
    return toBase64(this.options.crypto.digest(utf8(secret)));
  }

  /** The rate limit of this name, such as a host. */
  bucketOf(name: string, burst: number): TokenBucket {
    const bucket = this.#buckets.get(name) ?? new TokenBucket(burst);
    this.#buckets.delete(name); // moves it to the end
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
  /** The peer's address without the port; for IPv6, the first 64 bits. */
  readonly host: string;
  readonly nonce: Uint8Array;
  session: Session | undefined;
  /** Lines that wait until a record is synced, in order. Undefined: the connection is closed then. */
  readonly held: { readonly after: number; readonly line: string | undefined }[];
}

/** A nick that is in use or reserved. */
export interface Nick {
  readonly nick: string;
  session: Session | undefined;
  reserved: { readonly tokenHash: string; readonly key: string; readonly usedAt: Stamp } | undefined;
}

/** A reservation ages only while the nick is not in use. */
export function isExpired({ config, runMs }: TrackerState, { session, reserved }: Nick): boolean {
  return session === undefined && reserved !== undefined && reserved.usedAt.runMs + config.nickKeepMs < runMs;
}

/** What the rules of a group know about somebody, with or without a session. */
export type Person = Pick<Session, 'id' | 'nick' | 'folded' | 'key' | 'host'>;

export const departureFields = {
  /** The folded name of the group, and the one that is shown. */
  group: text(512, 1),
  name: nameField,
  id: idField,
  nick: nameField,
  folded: text(512, 1),
  key: text(64),
  host: text(64),
  reason: leftField,
  by: text(256),
  text: text(256),
};

/**
 * Why somebody's last session is no longer in a group. After an outage, the person returns as a member. After a kick or
 * a ban, the client learns of it. In each case, a later ban finds the key and the host here.
 */
export type Departure = ValueOf<typeof departureFields>;

type Identity = Pick<Session, 'id' | 'nick' | 'folded' | 'key' | 'tokenHash' | 'address' | 'host'>;

/** One registered client. A session survives lost connections and restarts of the tracker. */
export class Session {
  readonly id: NodeId;
  readonly nick: string;
  readonly folded: string;
  /** Base64url. */
  readonly key: string;
  /** Base64url of the SHA-256 of its token. */
  readonly tokenHash: string;
  readonly address: Address;
  host: string;
  reflexive: Address | undefined;
  away: string | undefined;
  /** `here`: heard recently, connected or not. `lost`: removed from its views, but can still return. */
  state: 'here' | 'lost' = 'here';
  connection: Connection | undefined;
  heardAt: Millis;
  isAdmin = false;
  /** Its client drops the messages of members that may not speak. */
  enforcesModeration = false;
  /** The number of current views that contain it. */
  viewCount = 0;
  /** The groups that it is in or will return to. */
  readonly groups = new Map<string, Group>();
  readonly notices: NoticeLog;
  /** Responses to commands that change something, so that a repeated command is executed only once. */
  readonly answers = new Responses();
  /** The ids of such commands that are still running. */
  readonly pending = new Set<number>();
  readonly reports = new Map<string, GroupReport>();
  /** When its ticket for each group was issued. In wall-clock time, like the ticket's expiry. */
  readonly ticketsAt = new Map<string, number>();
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

/** Stores a session by id and nick. Its timeout starts. */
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
  readonly since: number;
}

export interface Group {
  readonly name: string;
  readonly folded: string;
  readonly order: GroupOrder;
  readonly isis: boolean;
  readonly ownerHash: string;
  /** The short key of the client that has created it. Undefined: an administrator has, or a release up to 0.6.0. */
  readonly founder?: string | undefined;
  policy: ValueOf<typeof policyFields>;
  topic: string;
  /** By public key, so that a role belongs to a person, not to a nick. */
  readonly roles: Map<string, GroupRole>;
  bans: readonly ValueOf<typeof banFields>[];
  /** By folded nick. */
  readonly invited: Map<string, ValueOf<typeof invitationFields>>;
  /** The value of `number` before the first view. */
  readonly firstNumber: number;
  /** The number of the current view. */
  number: number;
  /** A view number that the tracker may have used and then forgotten. The next view gets a higher one. */
  forgottenNumber?: number;
  founding?: Founding;
  /** When the current view began; -Infinity before the first one. */
  viewedAt: Millis;
  /** How many members joined or left with the current view. */
  changes: number;
  /** The current view; those that joined first come first. */
  readonly members: Map<NodeId, Membership>;
  /** The changes for the next view. */
  readonly joining: Map<NodeId, Joining>;
  readonly leaving: Map<NodeId, Leaving>;
  readonly metrics: GroupTotals;
  emptySince: Stamp | undefined;
}

/** What the member knew that has recreated a group. It is not in the journal. */
interface Founding {
  /** The short keys of the members that have not returned yet. */
  readonly expected: string[];
  readonly view: number;
  readonly keyChanges: number;
  readonly keyHash: string | undefined;
}

/** When something began to age. */
export interface Stamp {
  /** Decides when it expires: see `TrackerState.runMs`. */
  readonly runMs: number;
  /** For releases that know only the wall clock. */
  readonly wallMs: number;
}

/** The rules of a group, as the journal has them. */
export const policyFields = {
  access: accessField,
  /** Base64url of a salted SHA-256. */
  keyHash: optional(text(64)),
  keyChanges: optional(whole()),
  allow: listOf(text(512), 64),
  deny: listOf(text(512), 64),
  /** The same lists before folding. Releases up to 0.5.0 do not store them. */
  allowTyped: optional(patternsField),
  denyTyped: optional(patternsField),
  limit: whole(),
  moderated: flag,
  secret: flag,
};

/** The host is absent for loopback, because it would ban everybody on this host. */
export const banFields = { nick: nameField, folded: text(512), key: text(64), host: optional(text(64)) };

/** `byMember`: the inviter, unless that was a moderator. Such an invitation ends when the group is closed. */
export const invitationFields = { nick: text(512), byMember: optional(nameField) };

export interface Joining {
  readonly session: Session;
  /** The member returns with the same session. */
  readonly isBack: boolean;
  /** It returns with the same session or a new one. */
  readonly isReturn: boolean;
  /** Called with the result of the join. */
  readonly done: ((refusal?: GrpError) => void)[];
}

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
/** The sum of the measurements of ended sessions. */
export type GroupTotals = ReturnType<typeof noTotals>;

/** A group without members. */
export function newGroup(
  given: Omit<Group, 'number' | 'viewedAt' | 'changes' | 'members' | 'joining' | 'leaving' | 'metrics'> & {
    readonly number?: number;
  },
): Group {
  const lists = { members: new Map(), joining: new Map(), leaving: new Map() };
  return { number: given.firstNumber, viewedAt: -Infinity, changes: 0, ...given, ...lists, metrics: noTotals() };
}

export function sessionsOf({ members }: Group): readonly Session[] {
  return [...members.values()].map(({ session }) => session);
}

/** The public data of a group. */
export function groupInfo({ name, order, isis, policy, topic, members }: Group): GroupInfo {
  const { access, moderated, secret, limit, keyChanges } = policy;
  const rules = { access, ...defined({ keyChanges }), moderated, secret, limit };
  return { group: name, order, ...(isis && { isis }), ...rules, members: members.size, topic };
}

/**
 * The notices of one session that its client has not confirmed. They are sent again after a `resume`. If there are too
 * many, all are dropped, and the client gets complete views instead.
 */
class NoticeLog {
  readonly #bytesMax: number;
  #kept: { readonly n: number; readonly line: string; readonly viewOf: string | undefined }[] = [];
  #bytes = 0;
  /** The number of the last notice. */
  last: number;
  /** Notices up to this number were dropped. */
  #forgotten: number;

  /** @param before the first notice has the next number. It is different after each start of the tracker. */
  constructor(bytesMax: number, before: number) {
    this.#bytesMax = bytesMax;
    this.last = before;
    this.#forgotten = before;
  }

  /**
   * Gives the notice its number. `body` is a JSON object; the line is without its newline.
   * @param viewOf the name of the group, if the notice is a view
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

  /** The client has seen everything up to this one. */
  confirm(seen: number): void {
    for (let [first] = this.#kept; first !== undefined && first.n <= seen; [first] = this.#kept) {
      this.#bytes -= first.line.length;
      this.#kept.shift();
    }
  }

  /** The client is out of this group. It must not get the views that still contain it when it returns. */
  dropViews(group: string): void {
    this.#kept = this.#kept.filter(({ viewOf }) => viewOf !== group);
    this.#bytes = this.#kept.reduce((sum, { line }) => sum + line.length, 0);
  }

  /** The notices after `seen`, or `gap` if some of them were dropped. */
  after(seen: number): readonly string[] | 'gap' {
    if (seen > this.last || seen < this.#forgotten) return 'gap';
    return this.#kept.filter(({ n }) => n > seen).map(({ line }) => line);
  }
}

/**
 * The result of a handler: the fields of the response, or `later` if it calls `answer` of the actor. It throws an error
 * to refuse.
 */
export type Reply = Body | 'later';

/** The sender of a command. */
export interface Actor {
  /** Absent for a command of this process. */
  readonly connection: Connection | undefined;
  readonly session: Session | undefined;
  readonly isAdmin: boolean;
  /** For a handler that has returned `later`. */
  readonly answer: (body: Body) => void;
}

/** A sender with a session. */
export interface MemberActor extends Actor {
  readonly session: Session;
}

/** @param re the id of the command that gets the response */
export function lineOf(re: number | undefined, body: Body): string {
  return JSON.stringify({ v: protocolVersion, ...(re !== undefined && { re }), ...body });
}

/** An input of the tracker's machine. `connection` is a number that is never used twice. */
export type Input =
  | { readonly type: 'open'; readonly connection: number; readonly peer: Address }
  | { readonly type: 'line'; readonly connection: number; readonly decoded: DecodedCommand }
  /** The connection was closed or has failed. */
  | { readonly type: 'closed'; readonly connection: number }
  /** The connection must be closed, and the client should learn the reason. */
  | { readonly type: 'evict'; readonly connection: number; readonly why: EvictReason }
  /** All records up to this one are synced. */
  | { readonly type: 'durable'; readonly record: number }
  /** A command of this process, as an administrator. */
  | { readonly type: 'local'; readonly caller: Caller; readonly command: Command }
  /** Ends all connections. Sessions are kept for the next start. */
  | { readonly type: 'stop' };

export type EvictReason = 'line' | 'hello' | 'slow' | 'too-long' | 'flood';

/** An effect of the machine. The host performs effects in order. */
export type Effect =
  /** One line without its newline. If the client reads too slowly, a droppable line is not sent. */
  | { readonly type: 'send'; readonly connection: number; readonly line: string; readonly isDroppable?: true }
  /** Closes the connection after all lines were sent. */
  | { readonly type: 'close'; readonly connection: number }
  | { readonly type: 'registered'; readonly connection: number }
  /** Writes a value under a key, or removes it. The numbers rise by one. */
  | { readonly type: 'persist'; readonly record: number; readonly key: string; readonly value: unknown }
  /** The caller gets it when the record `after` is synced. */
  | { readonly type: 'answer'; readonly caller: Caller; readonly answer: Body | GrpError; readonly after: number }
  | { readonly type: 'log'; readonly level: LogLevel; readonly event: string; readonly fields: LogFields };
