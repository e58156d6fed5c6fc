import { tryParseAddress, type Address, type NodeId } from '@grp/core';
import {
  blob,
  bool,
  ByteReader,
  ByteWriter,
  double,
  fixed32,
  list,
  message,
  nested,
  optional,
  text,
  uint,
  uints,
  union,
  type Field,
  type Shape,
  type ValueOf,
} from '@grp/core/wire';
import type { DeliveryLevel, GroupMember } from '../api.ts';
import { decodeHot, encodeHot, tags, type HotMessage, type Stamp } from './frames.ts';

/** The frames of the hot path have 48 bits for sequence and request numbers. */
const numberMax = 2 ** 48 - 1;

const id = (number: number) => text(number) as Field<NodeId>;
const address = (number: number) => text(number) as Field<Address>;

/** A sequence or request number. */
function count(number: number): Field<number> {
  const field = double(number);
  const read = (reader: ByteReader): number => {
    const value = field.read(reader);
    return Number.isInteger(value) && value >= 0 && value <= numberMax ? value : reader.fail(0);
  };
  return { ...field, read };
}

/** One of these values: the first one is 1 on the wire. */
function choice<Value extends string | boolean>(number: number, values: readonly [Value, ...Value[]]): Field<Value> {
  const field = uint(number);
  return {
    ...field,
    empty: values[0],
    isEmpty: () => false,
    write: (writer, value) => field.write(writer, values.indexOf(value) + 1),
    read: (reader) => values[field.read(reader) - 1] ?? reader.fail(values[0]),
  };
}

/** A message that has another form in memory. */
function converted<Value, Wire>(
  shape: Shape<Wire>,
  toWire: (value: Value) => Wire,
  fromWire: (wire: Wire) => Value,
): Shape<Value> {
  return {
    write: (writer, value) => shape.write(writer, toWire(value)),
    read: (reader) => fromWire(shape.read(reader)),
  };
}

// Control messages, in Protocol Buffers: `proto/grp/gms/v1/gms.proto` describes them. Their types follow from these tables.

const delivery = (number: number) => choice<DeliveryLevel>(number, ['agreed', 'safe']);
const member = message<GroupMember>({ id: id(1), name: text(2), address: address(3) });

const ballot = message({ round: uint(1), rank: uint(2) });
/**
 * Orders competing flushes of a view: by round, then by the proposer's rank. So two proposers never have the same
 * ballot.
 */
export type Ballot = ValueOf<typeof ballot>;

/** A member of a proposed view. */
export interface ProposedMember extends GroupMember {
  /** The number of its first request after the cut. Earlier ones have been delivered. */
  readonly nextRequest: number;
  /** It joins with this view and has no state yet. */
  readonly isJoiner: boolean;
}
const proposedMember = converted(
  message({ member: nested(1, member), nextRequest: count(2), isJoiner: bool(3) }),
  ({ nextRequest, isJoiner, ...who }: ProposedMember) => ({ member: who, nextRequest, isJoiner }),
  ({ member: who, ...rest }) => ({ ...who, ...rest }),
);

/** `members`: `places` in `gms.proto`. `cut`: sequence of the last message of the previous view. */
const proposal = message({
  epoch: uint(1),
  members: list(2, proposedMember),
  cut: count(3),
  /** The members that have asked to leave or were declared dead, by their ranks in the previous view. */
  leavers: optional(nested(4, message({ ranks: uints(1) }))),
  /** The application of the first member keeps no state, so none is lost without it. */
  isLeaderStateless: optional(bool(5)),
});
/** The next view, and the last message before it. */
export type Proposal = ValueOf<typeof proposal>;

export interface AcceptedProposal {
  readonly ballot: Ballot;
  readonly proposal: Proposal;
}
/** The promise of Paxos: the response to `propose`. */
interface FlushPromise {
  readonly ballot: Ballot;
  readonly received: number;
  readonly accepted: AcceptedProposal | undefined;
  readonly isSettled: boolean;
  /** Its application keeps no state. */
  readonly isStateless?: boolean | undefined;
  /** It is not settled, but the whole state has arrived. */
  readonly isRestoring?: boolean | undefined;
}
const promise = converted(
  message({
    ballot: nested(1, ballot),
    received: count(2),
    acceptedBallot: optional(nested(3, ballot)),
    accepted: optional(nested(4, proposal)),
    isSettled: bool(5),
    isStateless: optional(bool(6)),
    isRestoring: optional(bool(7)),
  }),
  ({ accepted, ...rest }: FlushPromise) => ({
    ...rest,
    acceptedBallot: accepted?.ballot,
    accepted: accepted?.proposal,
  }),
  ({ acceptedBallot, accepted, ...rest }) => ({
    ...rest,
    accepted: acceptedBallot && accepted && { ballot: acceptedBallot, proposal: accepted },
  }),
);

/** `next`: the number of the member's first request that has not been delivered. */
const requestCount = message({ id: id(1), next: count(2) });
export type RequestCount = ValueOf<typeof requestCount>;

const formerMember = message({ id: id(1) });

interface StateHead {
  readonly transfer: number;
  readonly sequence: number;
  readonly hash: readonly [high: number, low: number];
  readonly requests: readonly RequestCount[];
  /** The group takes messages. */
  readonly isOpen?: boolean | undefined;
  /** How long ago the group was founded. */
  readonly ageMs?: number | undefined;
  /** A kept state beats this one: see `kept-state.ts`. */
  readonly isBlank?: boolean | undefined;
  /** The last members that have left or were declared dead. */
  readonly departed?: { readonly members: readonly { readonly id: NodeId }[] } | undefined;
}
const stateHead = converted(
  message({
    transfer: uint(1),
    sequence: count(2),
    hashHigh: fixed32(3),
    hashLow: fixed32(4),
    requests: list(5, requestCount),
    isOpen: optional(bool(6)),
    ageMs: optional(count(7)),
    isBlank: optional(bool(8)),
    departed: optional(nested(9, message({ members: list(1, formerMember) }))),
  }),
  ({ hash: [hashHigh, hashLow], ...rest }: StateHead) => ({ ...rest, hashHigh, hashLow }),
  ({ hashHigh, hashLow, ...rest }) => ({ ...rest, hash: [hashHigh | 0, hashLow | 0] as const }),
);

const mark = message({ asker: id(1), round: uint(2), sequence: count(3) });
/** The states after the message `sequence` are compared. `round` counts the requests of the member `asker`. */
export type Mark = ValueOf<typeof mark>;

const digestResponse = message({
  round: uint(1),
  sequence: count(2),
  /** `pending`: another response follows. Only `done` has a digest. */
  status: choice(3, ['pending', 'done', 'unable']),
  digest: fixed32(4),
});
export type DigestResponse = ValueOf<typeof digestResponse>;

const statePosition = message({ view: uint(1), sequence: count(2) });
/** The last view and the last message that a state contains. */
export type StatePosition = ValueOf<typeof statePosition>;

/** As in `presence`. */
const sideStrength = message({ state: choice(1, ['open', 'waiting']), history: choice(2, ['empty', 'messages']) });

/** By kind, the number on the wire and the fields. */
export const controlBody = union({
  join: [
    10,
    message({
      member: nested(1, member),
      nextRequest: count(2),
      group: text(3),
      delivery: delivery(4),
      isForwarded: bool(5),
      /** It would create the group if there is none. */
      isCandidate: optional(bool(6)),
      /** A candidate that counts for `expect`, but waits for another one to create the group. */
      isJoinOnly: optional(bool(7)),
      /** Set if the sender lists the receiver: hashes of the ids of the sender and of those that list it, also indirectly. */
      listedBy: optional(nested(8, message({ hashes: uints(1) }))),
      /** The cluster of the sender, if it names one. */
      label: optional(text(9)),
      /** Set if the candidate has the state of an earlier group. */
      position: optional(nested(10, statePosition)),
      /** Its response to `propose` names the view, so no other request confirms the join. Candidates need not say it. */
      namesViews: optional(bool(11)),
    }),
  ],
  'join-refused': [
    11,
    message({ reason: choice(1, ['not-a-member', 'other-group', 'other-delivery', 'full', 'name-taken']) }),
  ],
  /** `isGone`: the node is no longer a member and does not respond. */
  leave: [12, message({ id: id(1), isGone: bool(2) })],
  propose: [13, message({ ballot: nested(1, ballot), received: count(2), current: nested(3, proposal) })],
  promise: [14, promise],
  reject: [15, message({ promised: nested(1, ballot) })],
  sync: [16, message({ ballot: nested(1, ballot), proposal: nested(2, proposal) })],
  accepted: [17, message({ ballot: nested(1, ballot) })],
  install: [18, message({ proposal: nested(1, proposal) })],
  need: [19, message({ received: count(1) })],
  resend: [20, message({ nextRequest: count(1) })],
  /**
   * `survivor`: the group ends, and its members join another group with the same name. The address of that group's
   * leader. `strength`: only without a majority rule.
   */
  excluded: [
    21,
    message({
      size: uint(1),
      leader: id(2),
      survivor: optional(address(3)),
      strength: optional(nested(4, sideStrength)),
    }),
  ],
  'state-request': [
    22,
    message({
      transfer: uint(1),
      /** The newest format level of states that the sender reads. Members of 0.1.0 do not say it. */
      level: optional(uint(2)),
      /** A member whose application has no state must refuse. */
      needsState: optional(bool(3)),
      /** The sequence after the state that the sender has kept; 0 if it has none. Members up to 0.6.0 do not say it. */
      keptUntil: optional(count(4)),
    }),
  ],
  'state-head': [23, stateHead],
  'state-chunk': [24, message({ transfer: uint(1), bytes: blob(2), isLast: bool(3) })],
  /** `isAbandoned`: the sender no longer wants this state. */
  'state-credit': [25, message({ transfer: uint(1), bytes: count(2), isAbandoned: optional(bool(3)) })],
  /** `hasNone`: the application of the sender has no state, and the receiver need not wait for one. */
  'state-refused': [26, message({ transfer: uint(1), isFinal: choice(2, [false, true]), hasNone: optional(bool(3)) })],
  /**
   * Tells a node outside the view that the group exists. With it, leaders also decide which of two groups continues.
   */
  presence: [
    27,
    message({
      member: nested(1, member),
      group: text(2),
      delivery: delivery(3),
      leader: address(4),
      size: uint(5),
      ageMs: count(6),
      /**
       * `open`: accepts messages. `waiting`: has too few members. `minority`: cut off from the majority of its last
       * view.
       */
      state: choice(7, ['open', 'waiting', 'minority']),
      /**
       * `offer`: the sender's group offers to end and join the receiver's. `accept`: the sender accepts such an offer,
       * so the receiver's group ends.
       */
      purpose: choice(8, ['tell', 'offer', 'accept']),
      /** Whether the group has ever ordered a message. Members of 0.1.0 do not say it. */
      history: optional(choice(9, ['empty', 'messages'])),
      label: optional(text(10)),
      /** Set if the sender has created the group with the state of an earlier one: the age of that one. */
      stateAgeMs: optional(count(11)),
    }),
  ],
  'verify-request': [28, message({ round: uint(1) })],
  'verify-mark': [29, mark],
  'verify-answer': [30, digestResponse],
  /** The receiver returns both fields in `echo`. */
  probe: [31, message({ number: uint(1), bytes: blob(2) })],
  /** `hasState`: the sender can give the state to others. */
  echo: [32, message({ number: uint(1), bytes: blob(2), hasState: bool(3) })],
  /** The majority is lost permanently. The receiver continues the group, if it has the state. */
  recover: [33, message({})],
  /** A former member was declared dead, so the receiver forgets its address. */
  dead: [34, formerMember],
});

/** The body of a control message. */
export type ControlBody = ValueOf<typeof controlBody>;
export type JoinRefusal = Extract<ControlBody, { kind: 'join-refused' }>['reason'];
export type PresenceBody = Extract<ControlBody, { kind: 'presence' }>;
export type PresenceState = PresenceBody['state'];

export type ControlMessage = ControlBody & Stamp;
export type GroupMessage = HotMessage | ControlMessage;

/** The exact bytes of a message. */
export function encode(message: GroupMessage): Uint8Array {
  switch (message.kind) {
    case 'request':
    case 'ordered':
    case 'ack':
    case 'stable':
      return encodeHot(message);
    default:
      return encodeControl(message);
  }
}

/** Undefined: not a valid message. Never throws. The message shares memory with the bytes. */
export function decode(bytes: Uint8Array): GroupMessage | undefined {
  return bytes[0] === tags.control ? decodeControl(bytes) : decodeHot(bytes);
}

const controlVersion = 1;
/** Proposals with more members are invalid. */
const proposedMembersMax = 4_096;
const textLengthMax = 512;

const header = message({ version: uint(1), lineage: fixed32(2), epoch: uint(3) });

/** The exact bytes of a control message. */
function encodeControl(control: ControlMessage): Uint8Array {
  const writer = new ByteWriter().u8(tags.control);
  header.write(writer, { version: controlVersion, lineage: control.lineage, epoch: control.epoch });
  controlBody.write(writer, control);
  return writer.finish();
}

/** Undefined: no control message, or an invalid one. */
function decodeControl(bytes: Uint8Array): ControlMessage | undefined {
  const headerReader = new ByteReader(bytes, 1);
  const bodyReader = new ByteReader(bytes, 1);
  const { version, lineage, epoch } = header.read(headerReader);
  const content = controlBody.read(bodyReader);
  if (headerReader.isBroken || bodyReader.isBroken || version !== controlVersion) return undefined;
  return content !== undefined && isValid(content) ? { ...content, lineage, epoch } : undefined;
}

function isValid(content: ControlBody): boolean {
  switch (content.kind) {
    case 'join':
      return isMember(content.member);
    case 'presence':
      return isMember(content.member) && isAddress(content.leader) && content.size > 0;
    case 'excluded':
      return content.survivor === undefined || isAddress(content.survivor);
    case 'propose':
      return isProposal(content.current);
    case 'promise':
      return content.accepted === undefined || isProposal(content.accepted.proposal);
    case 'sync':
    case 'install':
      return isProposal(content.proposal);
    default:
      return true;
  }
}

function isProposal({ epoch, members }: Proposal): boolean {
  return epoch > 0 && members.length <= proposedMembersMax && members.every(isMember);
}

function isMember(who: GroupMember): boolean {
  return [who.id, who.name, who.address].every(({ length }) => length > 0 && length <= textLengthMax);
}

function isAddress(given: string): boolean {
  return given.length <= textLengthMax && tryParseAddress(given) !== undefined;
}
