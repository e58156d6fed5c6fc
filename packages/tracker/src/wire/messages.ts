// Defines the messages between the tracker and its clients, and decodes them. PROTOCOL.md describes what they do.
//
// Each message is one line of JSON, and is one of these:
//   command   {"v":1,"id":7,"do":"join","group":"tea"}    from a client
//   response  {"v":1,"re":7,…}                            from the tracker, to the command with the id 7
//   error     {"v":1,"re":7,"error":{"code":…}}           the same, if the command is refused
//   notice    {"v":1,"n":12,"on":"view",…}                from the tracker, on its own initiative
//
// The fields of each message are declared as a "shape" (fields.ts), which both validates the message and gives it its
// type. `text(max, min)` is a string of such a length, `whole(max, min)` an integer, and `listOf(field, max)` an array.
// The tracker reads lines with `decodeCommand`, and clients use `decodeReply` and `readResult`.
//
// A "session" is the tracker's record of one client, and a "view" is a numbered list of a group's members. Note that
// `key` means a public key where it describes a client or the tracker, but a password where it describes a group.
//
// A connection begins with the tracker's `greeting`. The client then creates a session with `hello`, or continues one
// with `resume`. A member that is silent for too long drops out of its views, and "returns" to them when it resumes its
// session or joins with a new one. The fields named `back` mark such returns.
import { type Address, type GrpError, type NodeId, sanitizeText } from '@grp/core';
import { parseRecord } from '@grp/core/internal';
import { trackerError, type WireError } from '../errors.ts';
import type { Body } from '../ports.ts';
import {
  base64,
  flag,
  isWrong,
  listOf,
  nested,
  oneOf,
  optional,
  pair,
  readShape,
  text,
  whole,
  type Field,
  type Shape,
  type ValueOf,
} from './fields.ts';

/** The value of the field `v` in every line. */
export const protocolVersion = 1;
/** The maximum length of a line, excluding its newline. */
export const lineBytesMax = 8_192;

/**
 * The order in which a group delivers messages. With `fifo`, each sender's messages arrive in the order in which it
 * sent them. With `total`, all members also receive all messages in the same order.
 */
export type GroupOrder = 'fifo' | 'total';
/**
 * Who may join a group: everybody (`open`), clients that know its password (`key`), invited clients (`invite`), or
 * clients on its allow list (`allow`). An invitation also admits a client under `key` and `allow`.
 */
export type GroupAccess = 'open' | 'key' | 'invite' | 'allow';
/** A member's role in a group, from highest to lowest. In a moderated group, only `voice` and above may speak. */
export type GroupRole = 'owner' | 'moderator' | 'voice' | 'member';
/**
 * Why a member is no longer in a group's view:
 * - `leave`: it left the group.
 * - `quit`: it ended its session at the tracker.
 * - `lost`: the tracker did not hear from it for too long.
 * - `kick`, `ban`: it was kicked or banned. `kick` is also used if the group was deleted, or was full on its return.
 * - `reclaimed`: another client took over its nick with the same key or the nick's token.
 * - `agreed`: the other members agreed to remove it, without the tracker.
 */
export type LeaveReason = 'leave' | 'quit' | 'lost' | 'kick' | 'ban' | 'reclaimed' | 'agreed';

export const nameField = text(256, 1);
export const idField = text(64, 1) as Field<NodeId>;
export const addressField = text(96, 1) as Field<Address>;
export const publicKeyField = base64(32);
export const signatureField = base64(64);
/** A random token or nonce, or its hash. */
export const secretField = base64(32);
export const reasonLengthMax = 256;
export const reasonField = text(reasonLengthMax);
export const numberField = whole();
export const orderField: Field<GroupOrder> = oneOf(['fifo', 'total']);
export const accessField: Field<GroupAccess> = oneOf(['open', 'key', 'invite', 'allow']);
export const roleField: Field<GroupRole> = oneOf(['owner', 'moderator', 'voice', 'member']);
/** Why a member has left a view. */
export const leftField: Field<LeaveReason> = oneOf(['leave', 'quit', 'lost', 'kick', 'ban', 'reclaimed', 'agreed']);
/** An allow or deny list. Each entry is a nick, `key:` followed by a public key, or `host:` followed by an address. */
export const patternsField = listOf(text(256, 1), 64);

/** The lengths to which texts are truncated, in UTF-16 code units. The shapes accept longer texts than these. */
export const textLimits = { topic: 400, reason: 120, away: 80, motd: 1_000 } as const;

/** Makes a message of the day safe to print, keeping its line breaks. */
export function safeMotd(text: string): string {
  return sanitizeText(text, { lengthMax: textLimits.motd, lines: true });
}

/** The length of a short key, in characters (96 bits). Unlike full keys, `namedMembersMax` of them fit in a line. */
const shortKeyLength = 16;
/** The maximum number of members that a `join` command can list. */
export const namedMembersMax = 256;

/** Returns the "short key" that identifies a member in a `join` command: a prefix of its public key. */
export function shortKey(key: string): string {
  return key.slice(0, shortKeyLength);
}

export const policyShape = {
  access: optional(accessField),
  /** The group's password. Setting it also sets `access` to `key`, unless `access` is given too. */
  key: optional(text(128, 1)),
  /** Who may join if `access` is `allow`. */
  allow: optional(patternsField),
  /** Who may not join. This does not remove the members of the current view. */
  deny: optional(patternsField),
  /** The number of members at which the group refuses newcomers. */
  limit: optional(whole(1_000_000, 1)),
  /** If true, only members with the role `voice` or above may speak. */
  moderated: optional(flag),
  /** If true, the group is hidden from outsiders. */
  secret: optional(flag),
};

/** A change to a group's policy. Omitted fields keep their values. */
export type PolicyChange = ValueOf<typeof policyShape>;

/** Measurements of a group's traffic. `sent` and `received` count messages, and `latency` has [bucket, count] pairs. */
export const totalsShape = {
  sent: numberField,
  received: numberField,
  bytesSent: numberField,
  bytesReceived: numberField,
  durationMs: numberField,
  latency: listOf(pair(whole(1_023), numberField), 256),
};
const reportShape = { group: nameField, ...totalsShape };

/** The measurements of one member in one group since it joined. `latency` is `LatencyHistogram.toJSON()`. */
export type GroupReport = ValueOf<typeof reportShape>;

/**
 * The fields of each command. For nicks and group names, only the length is checked here. The command handlers check
 * the rest, so that their error can say what is wrong with the name.
 */
export const commandShapes = {
  /** Registers a nick and creates a session. */
  hello: {
    nick: nameField,
    key: publicKeyField,
    /** A signature over the greeting's key and nonce, `nick` and `address`. It proves that the client holds `key`. */
    proof: signatureField,
    /** Where other members can reach the client. */
    address: addressField,
    /** The token of the nick's reservation, which lets a client with a different key use the nick. */
    nickToken: optional(secretField),
    /** If true, the tracker reserves the nick, which keeps it for this client between sessions. */
    reserve: optional(flag),
    /** If true, the command fails instead of taking the nick over from a client that is still connected. */
    yields: optional(flag),
    /**
     * If true, the client itself drops messages from members that may not speak in a moderated group. Only such a
     * client gets `relay` notices from those members. It has the same meaning in `resume`.
     */
    enforcesModeration: optional(flag),
  },
  /** Continues a session on a new connection. `session` and `token` come from the response to `hello`. */
  resume: {
    session: idField,
    token: secretField,
    /** The client's signature over the greeting's key and nonce, and `session`. */
    proof: signatureField,
    /** The number `n` of the last notice that the client has received. It has the same meaning in `beat`. */
    seen: numberField,
    enforcesModeration: optional(flag),
  },
  /** A heartbeat, which keeps the session alive and acknowledges notices. */
  beat: { seen: numberField },
  /** Ends the session. The other members see `reason`. */
  bye: { reason: optional(reasonField) },
  /** Lists one page of groups. `after` is the last group name of the previous page. */
  groups: { after: optional(nameField) },
  /** Lists one page of a group's members. `after` is the last member id of the previous page. */
  members: { group: nameField, after: optional(idField) },
  /** Creates a group that the sender owns, without joining it. See `groupInfoShape` for `isis`. */
  create: {
    group: nameField,
    order: optional(orderField),
    isis: optional(flag),
    topic: optional(text(2_000)),
    ...policyShape,
  },
  /** Joins a group. The response follows once a view contains the client. */
  join: {
    group: nameField,
    /** The group's password. */
    key: optional(text(128)),
    /** If true, a group that doesn't exist is created with the settings in this command. */
    create: optional(flag),
    order: optional(orderField),
    isis: optional(flag),
    access: optional(accessField),
    limit: policyShape.limit,
    /** The last view number that the client knows for this group. The tracker continues above it. */
    after: optional(numberField),
    secret: optional(flag),
    /** True if the client was in the group with an earlier session and, as far as it knows, has not been removed. */
    back: optional(flag),
    /**
     * `members` and `keyChanges` accompany `back`, in case the tracker has lost the group. They are the short keys of
     * the members that the client last knew, and the last value of `GroupInfo.keyChanges`.
     */
    members: optional(listOf(text(shortKeyLength), namedMembersMax)),
    keyChanges: optional(numberField),
  },
  leave: { group: nameField, reason: optional(reasonField) },
  /** Asks for the whole view again, which arrives in `members` notices. */
  view: { group: nameField },
  /** Reads or changes a group's policy. `after` is the index at which the lists in the response begin. */
  policy: { group: nameField, ...policyShape, after: optional(numberField) },
  /** Sets the topic, or only reads it if `text` is omitted. */
  topic: { group: nameField, text: optional(text(2_000)) },
  role: { group: nameField, nick: nameField, role: roleField },
  /** Removes a member, who may join again. */
  kick: { group: nameField, nick: nameField, reason: optional(reasonField) },
  /** Removes and keeps out a nick, together with the key and the host of its last user. */
  ban: { group: nameField, nick: nameField, reason: optional(reasonField) },
  unban: { group: nameField, nick: nameField },
  invite: { group: nameField, nick: nameField },
  uninvite: { group: nameField, nick: nameField },
  /** Makes the sender the group's only owner. The token is from the response that created the group. */
  claim: { group: nameField, ownerToken: secretField },
  /** Deletes a group. */
  drop: { group: nameField },
  /** Sets the member's status message, or clears it if `text` is omitted or empty. */
  away: { text: optional(text(500)) },
  /** Tells the other members the client's address as seen from outside its own network. */
  address: { reflexive: addressField },
  /** Sends bytes, in base64url, through the tracker to the member with the id `to`. */
  relay: { group: nameField, to: idField, payload: text(lineBytesMax) },
  /**
   * Hands the tracker a view that the members agreed on by Paxos while they could not reach it. The new view `number`
   * is the view `base` without the members in `removed`. `round` is the Paxos round of the decision. As proof,
   * `signatures` has [member id, signature] pairs from a majority of the view `base`.
   */
  adopt: {
    group: nameField,
    base: numberField,
    number: numberField,
    removed: listOf(idField, 256),
    round: numberField,
    signatures: listOf(pair(idField, signatureField), 256),
  },
  /** Submits the client's measurements. Each entry replaces its previous report on that group. */
  report: { groups: listOf(nested(reportShape), 16) },
  /** Makes the session an administrator of the tracker, if `token` is the tracker's `adminToken`. */
  admin: { token: text(256, 1) },
  /** Sets the message of the day. Only for administrators. */
  motd: { text: text(4_000) },
  /** Reads one page of metrics. `after` is the last group name of the previous page. Only for administrators. */
  metrics: { after: optional(nameField) },
} as const;

/** The value of a command's field `do`, such as `join`. */
export type CommandName = keyof typeof commandShapes;
/** The fields of a command, apart from `v`, `id` and `do`. */
export type CommandBody<Name extends CommandName> = ValueOf<(typeof commandShapes)[Name]>;
/** Any command, in the form that `Tracker.execute` takes, such as `{ do: 'drop', group: 'tea' }`. */
export type Command = { [Name in CommandName]: { readonly do: Name } & CommandBody<Name> }[CommandName];

export const memberShape = {
  id: idField,
  nick: nameField,
  key: publicKeyField,
  address: addressField,
  /** The member's address as seen from outside its own network, if it has reported one. */
  reflexive: optional(addressField),
  /** The number of the view in which the member joined. */
  since: numberField,
  role: roleField,
  /** The member's status message. */
  away: optional(text(256)),
};

/** A member of a group, as the other members see it. */
export type TrackerMember = ValueOf<typeof memberShape>;

export const groupInfoShape = {
  group: nameField,
  order: orderField,
  /** If true, the members establish the total order with the ISIS algorithm. Otherwise, they may use a sequencer. */
  isis: optional(flag),
  access: accessField,
  /** How often the group's password has been replaced. Absent if it never has. */
  keyChanges: optional(numberField),
  moderated: flag,
  secret: flag,
  limit: numberField,
  members: numberField,
  topic: text(1_000),
};

/** A group's name, settings, topic and number of members. */
export type GroupInfo = ValueOf<typeof groupInfoShape>;

export const leaverShape = { id: idField, nick: nameField, reason: leftField, text: optional(text(256)) };

/**
 * The fields of each notice. All notices except `greeting`, `relay` and `bye` also carry a sequence number `n`, and are
 * retransmitted after a `resume` if the client has missed them.
 */
export const noticeShapes = {
  /** The first line on each connection. */
  greeting: {
    /** A random challenge, which the client signs in `hello` or `resume`. */
    nonce: secretField,
    /** The tracker's public key. */
    key: publicKeyField,
    /** How often the client must send `beat`. */
    beatMs: whole(60_000, 100),
    motd: text(4_000),
    /** The client's address as the tracker sees it. */
    observed: optional(addressField),
  },
  /**
   * A new view, as its difference from the previous view, whose number is `base`. A client that has missed that view
   * asks for the whole new one with the command `view`.
   */
  view: {
    group: nameField,
    number: numberField,
    base: numberField,
    /** `back` is true if the tracker has put the member's session back into the view, without a `join` command. */
    joined: listOf(nested({ member: nested(memberShape), back: flag }), 256),
    left: listOf(nested(leaverShape), 256),
  },
  /** A whole view, for a client that joins, returns or asks for it. It takes `parts` notices, numbered from 0. */
  members: {
    group: nameField,
    number: numberField,
    part: whole(100_000),
    parts: whole(100_000, 1),
    members: listOf(nested(memberShape), 256),
  },
  /** A new ticket: the tracker's signed proof of the client's membership, which it shows to other members. */
  ticket: { group: nameField, ticket: text(2_000) },
  /** A member's role, status message or address has changed. The view keeps its number. */
  member: { group: nameField, member: nested(memberShape) },
  /** The topic has changed. Here and below, `by` is the nick that sent the command, or 'the tracker'. */
  topic: { group: nameField, text: text(1_000), by: text(256) },
  /** The group's settings have changed. With `back`, they are sent to a returning member, changed or not. */
  policy: { group: nameField, info: nested(groupInfoShape), back: optional(flag) },
  /** This client has been invited. */
  invite: { group: nameField, by: text(256) },
  /** This client was kicked or banned. `text` is the explanation. It and `by` can be empty. */
  removed: { group: nameField, reason: leftField, by: text(256), text: text(256) },
  /** The bytes of another member's `relay` command. */
  relay: { group: nameField, from: idField, payload: text(lineBytesMax) },
  /** The message of the day has changed. */
  motd: { text: text(4_000) },
  /** After a `resume`: the missed notices are no longer available, so the full state of each group follows instead. */
  gap: {},
  /**
   * The tracker is closing the connection. The reasons are:
   * - `replaced`: the session was resumed on another connection, or has timed out.
   * - `reclaimed`: another client has taken over the nick, which ends the session.
   * - `shutdown`: the tracker is stopping.
   */
  bye: { reason: text(64) },
} as const;

export type NoticeName = keyof typeof noticeShapes;
export type Notice = { [Name in NoticeName]: { readonly on: Name } & ValueOf<(typeof noticeShapes)[Name]> }[NoticeName];

const listedShape = {
  id: idField,
  nick: nameField,
  role: roleField,
  since: whole(),
  key: optional(base64(32)),
  address: optional(addressField),
  reflexive: optional(addressField),
  away: optional(text(256)),
  /** How long ago the tracker last heard from the member. */
  idleMs: optional(whole()),
};

/** An entry in the response to `members`. Outsiders don't get the member's key, addresses or idle time. */
export type ListedMember = ValueOf<typeof listedShape>;

/**
 * The limits on the lists of texts in a response: the number of entries, and the length of each entry. Clients reject a
 * response that exceeds them.
 */
export const shownLimits = { count: 64, length: 256 } as const;
const textsField = optional(listOf(text(shownLimits.length), shownLimits.count));
const anything: Field<unknown> = { read: (value) => value };

/**
 * The fields that the responses to `hello` and `resume` share. `observed` is the client's address as the tracker sees
 * it, and `wallMs` is the tracker's wall-clock time. `proof` is the tracker's signature over the greeting's nonce, the
 * client's key and `session`, which proves that the tracker holds the key in its greeting.
 */
const welcomeShape = { session: idField, nick: nameField, observed: addressField, wallMs: whole(), proof: base64(64) };

/** The fields of the tracker's responses, by command. Other fields are ignored. */
const resultShapes = {
  bye: {},
  leave: {},
  role: {},
  kick: {},
  /** `host` is the address that was banned too, and `others` are the other nicks that were removed as a result. */
  ban: { host: optional(text(64)), others: textsField },
  unban: {},
  uninvite: {},
  claim: {},
  drop: {},
  away: {},
  address: {},
  relay: {},
  admin: {},
  motd: {},
  /**
   * `token` is the secret for `resume`. The session's first notice will have the number `n + 1`. `nickToken` is present
   * if the nick has just been reserved.
   */
  hello: { ...welcomeShape, token: secretField, n: whole(), nickToken: optional(secretField) },
  resume: { ...welcomeShape },
  beat: { wallMs: whole() },
  /** Here and in `members` and `metrics`, `next` is present if more pages follow. Pass it as `after`. */
  groups: { groups: listOf(nested(groupInfoShape), 1_000), next: optional(nameField) },
  members: { group: nameField, number: whole(), members: listOf(nested(listedShape), 1_000), next: optional(idField) },
  /** `ownerToken` is the secret for `claim`. See `policy` for `unreserved`. */
  create: { ...groupInfoShape, ownerToken: base64(32), unreserved: textsField },
  /**
   * `number` is the current view's number. `ownerToken` is present if the join has created the group. `lacksKey` means
   * that the client got in although its password was not accepted, and should forget that password.
   */
  join: { ...groupInfoShape, number: whole(), ownerToken: optional(base64(32)), lacksKey: optional(flag) },
  view: { number: whole() },
  /** Only moderators, owners and administrators get the lists. */
  policy: {
    ...groupInfoShape,
    allow: textsField,
    deny: textsField,
    bans: textsField,
    invited: textsField,
    /** The members that are out of the view because of an outage, and may return. */
    absent: textsField,
    /** The nicks on the allow list that anybody can take, because they are not reserved and nobody has used them. */
    unreserved: textsField,
    /** Present if the lists have more entries. Pass it as `after` to get the next page. */
    next: optional(numberField),
  },
  topic: { topic: text(1_000) },
  /** `isHere` says whether a session has the invited nick, and was therefore notified. */
  invite: { isHere: flag },
  /** `isAdopted` is false if the tracker already had this view or a newer one. `number` is its current view. */
  adopt: { isAdopted: flag, number: whole() },
  /** `taken` counts the accepted entries. The client must be in an entry's group, or have reported on it before. */
  report: { taken: whole() },
  metrics: { health: optional(anything), groups: listOf(anything, 1_000), next: optional(nameField) },
} as const;

/** The fields of the response to a successful command. */
export type ResultOf<Name extends CommandName> = ValueOf<(typeof resultShapes)[Name]>;

/** Validates the response to a command. Returns undefined if it is invalid. */
export function readResult<Name extends CommandName>(name: Name, body: Body): ResultOf<Name> | undefined {
  const result = readShape(resultShapes[name] as Shape, body);
  return isWrong(result) ? undefined : (result as ResultOf<Name>);
}

/** A decoded line from a client: a command with its request id, or the error with which to refuse it. */
export type DecodedCommand =
  | { readonly id: number; readonly command: Command }
  | { readonly id: number | undefined; readonly refusal: GrpError };

/** Decodes one line from a client. An invalid line yields a `refusal` instead of an exception. */
export function decodeCommand(bytes: Uint8Array): DecodedCommand {
  const object = parseRecord(bytes);
  if (object === undefined) return { id: undefined, refusal: trackerError('TRACKER_LINE_INVALID') };
  const id = whole().read(object['id']);
  if (object['v'] !== protocolVersion) {
    return { id, refusal: trackerError('TRACKER_VERSION', { version: protocolVersion }) };
  }
  if (id === undefined) return { id, refusal: trackerError('TRACKER_LINE_INVALID') };
  const name = object['do'];
  if (typeof name !== 'string' || !Object.hasOwn(commandShapes, name)) {
    return { id, refusal: trackerError('TRACKER_COMMAND_UNKNOWN') };
  }
  const body = readShape(commandShapes[name as CommandName] as Shape, object);
  const code = name === 'report' ? 'TRACKER_METRICS_INVALID' : 'TRACKER_COMMAND_INVALID';
  if (isWrong(body)) return { id, refusal: trackerError(code, { command: name, field: body.wrong }) };
  return { id, command: { do: name, ...body } as Command };
}

/**
 * A decoded line from the tracker. An `error` without `re` concerns the connection, or a line that had no readable id.
 * `malformed` includes notices that this version doesn't know, which the client ignores.
 */
export type DecodedReply =
  | { readonly type: 'answer'; readonly re: number; readonly body: Readonly<Record<string, unknown>> }
  | { readonly type: 'error'; readonly re: number | undefined; readonly error: WireError }
  | { readonly type: 'notice'; readonly n: number | undefined; readonly notice: Notice }
  | { readonly type: 'malformed' };

const errorField = nested({
  code: text(64, 1),
  message: text(2_000),
  hint: optional(text(2_000)),
  kind: optional(text(32)),
  retryAfterMs: optional(whole(86_400_000)),
});

/** Decodes one line from the tracker. An invalid line yields `malformed` instead of an exception. */
export function decodeReply(bytes: Uint8Array): DecodedReply {
  const object = parseRecord(bytes);
  if (object === undefined) return { type: 'malformed' };
  const re = whole().read(object['re']);
  if (Object.hasOwn(object, 'error')) {
    const error = errorField.read(object['error']);
    return error === undefined ? { type: 'malformed' } : { type: 'error', re, error };
  }
  if (re !== undefined) return { type: 'answer', re, body: object };
  const name = object['on'];
  if (typeof name !== 'string' || !Object.hasOwn(noticeShapes, name)) return { type: 'malformed' };
  const body = readShape(noticeShapes[name as NoticeName] as Shape, object);
  if (isWrong(body)) return { type: 'malformed' };
  return { type: 'notice', n: whole().read(object['n']), notice: { on: name, ...body } as Notice };
}
