import { parseRecord, type Address, type GrpError, type NodeId, sanitizeText } from '@grp/core';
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

/** The `v` of every line. */
export const protocolVersion = 1;
/** A line without its newline. */
export const lineBytesMax = 8_192;

/**
 * `fifo`: the messages of one sender arrive in its order. `total`: in addition, all messages have the same order at
 * every member.
 */
export type GroupOrder = 'fifo' | 'total';
/** Who may join: everybody, clients with the key, invited clients, or clients on the list. */
export type GroupAccess = 'open' | 'key' | 'invite' | 'allow';
/** In a moderated group only `voice` and above may speak. */
export type GroupRole = 'owner' | 'moderator' | 'voice' | 'member';
/** Why a member left a view: it left the group or the tracker, was silent for too long, or was removed. */
export type LeaveReason = 'leave' | 'quit' | 'lost' | 'kick' | 'ban' | 'reclaimed' | 'agreed';

export const nameField = text(256, 1);
export const idField = text(64, 1) as Field<NodeId>;
export const addressField = text(96, 1) as Field<Address>;
export const publicKeyField = base64(32);
export const signatureField = base64(64);
export const secretField = base64(32);
export const reasonLengthMax = 256;
export const reasonField = text(reasonLengthMax);
export const numberField = whole();
export const orderField: Field<GroupOrder> = oneOf(['fifo', 'total']);
export const accessField: Field<GroupAccess> = oneOf(['open', 'key', 'invite', 'allow']);
export const roleField: Field<GroupRole> = oneOf(['owner', 'moderator', 'voice', 'member']);
export const leftField: Field<LeaveReason> = oneOf(['leave', 'quit', 'lost', 'kick', 'ban', 'reclaimed', 'agreed']);
/** An entry of a list: a nick, `key:` and a public key, or `host:` and an address. */
export const patternsField = listOf(text(256, 1), 64);

/** The limits of texts, in UTF-16 units. */
export const textLimits = { topic: 400, reason: 120, away: 80, motd: 1_000 } as const;

export function safeMotd(text: string): string {
  return sanitizeText(text, { lengthMax: textLimits.motd, lines: true });
}

/** With 96 bits of each public key, the members of the largest channel fit into one line. */
const shortKeyLength = 16;
export const namedMembersMax = 256;

export function shortKey(key: string): string {
  return key.slice(0, shortKeyLength);
}

export const policyShape = {
  access: optional(accessField),
  key: optional(text(128, 1)),
  allow: optional(patternsField),
  deny: optional(patternsField),
  limit: optional(whole(1_000_000, 1)),
  moderated: optional(flag),
  secret: optional(flag),
};

/** Changes of a policy. Missing fields stay unchanged. */
export type PolicyChange = ValueOf<typeof policyShape>;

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
 * All commands with their fields. The machine checks nicks and group names, so that the response contains the reason.
 */
export const commandShapes = {
  hello: {
    nick: nameField,
    key: publicKeyField,
    proof: signatureField,
    address: addressField,
    nickToken: optional(secretField),
    reserve: optional(flag),
    yields: optional(flag),
    enforcesModeration: optional(flag),
  },
  resume: {
    session: idField,
    token: secretField,
    proof: signatureField,
    seen: numberField,
    enforcesModeration: optional(flag),
  },
  beat: { seen: numberField },
  bye: { reason: optional(reasonField) },
  groups: { after: optional(nameField) },
  members: { group: nameField, after: optional(idField) },
  create: {
    group: nameField,
    order: optional(orderField),
    isis: optional(flag),
    topic: optional(text(2_000)),
    ...policyShape,
  },
  join: {
    group: nameField,
    key: optional(text(128)),
    create: optional(flag),
    order: optional(orderField),
    isis: optional(flag),
    access: optional(accessField),
    limit: policyShape.limit,
    after: optional(numberField),
    secret: optional(flag),
    /** True: the client was in the group with an earlier session, and knows of no removal. */
    back: optional(flag),
    /** With `back`, for a tracker that has lost the group: the short keys of the last view, and the last `keyChanges`. */
    members: optional(listOf(text(shortKeyLength), namedMembersMax)),
    keyChanges: optional(numberField),
  },
  leave: { group: nameField, reason: optional(reasonField) },
  view: { group: nameField },
  policy: { group: nameField, ...policyShape, after: optional(numberField) },
  topic: { group: nameField, text: optional(text(2_000)) },
  role: { group: nameField, nick: nameField, role: roleField },
  kick: { group: nameField, nick: nameField, reason: optional(reasonField) },
  ban: { group: nameField, nick: nameField, reason: optional(reasonField) },
  unban: { group: nameField, nick: nameField },
  invite: { group: nameField, nick: nameField },
  uninvite: { group: nameField, nick: nameField },
  claim: { group: nameField, ownerToken: secretField },
  drop: { group: nameField },
  away: { text: optional(text(500)) },
  address: { reflexive: addressField },
  relay: { group: nameField, to: idField, payload: text(lineBytesMax) },
  adopt: {
    group: nameField,
    base: numberField,
    number: numberField,
    removed: listOf(idField, 256),
    round: numberField,
    signatures: listOf(pair(idField, signatureField), 256),
  },
  report: { groups: listOf(nested(reportShape), 16) },
  admin: { token: text(256, 1) },
  motd: { text: text(4_000) },
  metrics: { after: optional(nameField) },
} as const;

/** The name of a command. */
export type CommandName = keyof typeof commandShapes;
/** The fields of a command. */
export type CommandBody<Name extends CommandName> = ValueOf<(typeof commandShapes)[Name]>;
/** A decoded command. */
export type Command = { [Name in CommandName]: { readonly do: Name } & CommandBody<Name> }[CommandName];

export const memberShape = {
  id: idField,
  nick: nameField,
  key: publicKeyField,
  address: addressField,
  reflexive: optional(addressField),
  since: numberField,
  role: roleField,
  away: optional(text(256)),
};

/** The data of a member for the others of its group. */
export type TrackerMember = ValueOf<typeof memberShape>;

export const groupInfoShape = {
  group: nameField,
  order: orderField,
  /** True: the members agree on the total order with ISIS. Otherwise, a sequencer may order the messages. */
  isis: optional(flag),
  access: accessField,
  /** How often the key was replaced since the group was created. Absent: never. */
  keyChanges: optional(numberField),
  moderated: flag,
  secret: flag,
  limit: numberField,
  members: numberField,
  topic: text(1_000),
};

/** The public data of a group. */
export type GroupInfo = ValueOf<typeof groupInfoShape>;

export const leaverShape = { id: idField, nick: nameField, reason: leftField, text: optional(text(256)) };

/** All notices with their fields. Notices that are sent again after a `resume` have a number `n`. */
export const noticeShapes = {
  greeting: {
    nonce: secretField,
    key: publicKeyField,
    beatMs: whole(60_000, 100),
    motd: text(4_000),
    observed: optional(addressField),
  },
  view: {
    group: nameField,
    number: numberField,
    base: numberField,
    joined: listOf(nested({ member: nested(memberShape), back: flag }), 256),
    left: listOf(nested(leaverShape), 256),
  },
  members: {
    group: nameField,
    number: numberField,
    part: whole(100_000),
    parts: whole(100_000, 1),
    members: listOf(nested(memberShape), 256),
  },
  ticket: { group: nameField, ticket: text(2_000) },
  member: { group: nameField, member: nested(memberShape) },
  topic: { group: nameField, text: text(1_000), by: text(256) },
  policy: { group: nameField, info: nested(groupInfoShape), back: optional(flag) },
  invite: { group: nameField, by: text(256) },
  removed: { group: nameField, reason: leftField, by: text(256), text: text(256) },
  relay: { group: nameField, from: idField, payload: text(lineBytesMax) },
  motd: { text: text(4_000) },
  gap: {},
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
  idleMs: optional(whole()),
};

/** A member in a list. Only members of the group get key and address. */
export type ListedMember = ValueOf<typeof listedShape>;

/** Clients refuse a response with a longer list, or with a longer entry in it. */
export const shownLimits = { count: 64, length: 256 } as const;
const textsField = optional(listOf(text(shownLimits.length), shownLimits.count));
const anything: Field<unknown> = { read: (value) => value };

const welcomeShape = { session: idField, nick: nameField, observed: addressField, wallMs: whole(), proof: base64(64) };

/** The fields of the tracker's responses, by command. Other fields are ignored. */
const resultShapes = {
  bye: {},
  leave: {},
  role: {},
  kick: {},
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
  hello: { ...welcomeShape, token: secretField, n: whole(), nickToken: optional(secretField) },
  resume: { ...welcomeShape },
  beat: { wallMs: whole() },
  groups: { groups: listOf(nested(groupInfoShape), 1_000), next: optional(nameField) },
  members: { group: nameField, number: whole(), members: listOf(nested(listedShape), 1_000), next: optional(idField) },
  create: { ...groupInfoShape, ownerToken: base64(32), unreserved: textsField },
  join: { ...groupInfoShape, number: whole(), ownerToken: optional(base64(32)), lacksKey: optional(flag) },
  view: { number: whole() },
  policy: {
    ...groupInfoShape,
    allow: textsField,
    deny: textsField,
    bans: textsField,
    invited: textsField,
    /** Members that are out of the view because of an outage, and may return. */
    absent: textsField,
    /** Allowed nicks that anybody can take while their people are away. */
    unreserved: textsField,
    /** The lists continue: pass this as `after`. */
    next: optional(numberField),
  },
  topic: { topic: text(1_000) },
  invite: { isHere: flag },
  adopt: { isAdopted: flag, number: whole() },
  report: { taken: whole() },
  metrics: { health: optional(anything), groups: listOf(anything, 1_000), next: optional(nameField) },
} as const;

/** The response to a command. */
export type ResultOf<Name extends CommandName> = ValueOf<(typeof resultShapes)[Name]>;

/** Reads the response to a command; undefined if it is invalid. */
export function readResult<Name extends CommandName>(name: Name, body: Body): ResultOf<Name> | undefined {
  const result = readShape(resultShapes[name] as Shape, body);
  return isWrong(result) ? undefined : (result as ResultOf<Name>);
}

/** A decoded line of a client: a command with its request id, or why it is refused. */
export type DecodedCommand =
  | { readonly id: number; readonly command: Command }
  | { readonly id: number | undefined; readonly refusal: GrpError };

/** Decodes one line of a client. Never throws; invalid bytes give an error. */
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

/** A decoded line of a tracker: a response, a notice, or a line to drop and count. */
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

/** Decodes one line of a tracker. Never throws. */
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
