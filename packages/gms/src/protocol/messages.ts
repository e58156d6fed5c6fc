// Defines the control messages of the group protocol, and encodes and decodes all messages. Control messages are
// everything except the four "hot path" messages that carry multicasts, which are in frames.ts.
//
// A control message is one tag byte followed by Protocol Buffers. The tables in this file give the field numbers, and
// the TypeScript types are inferred from them. PROTOCOL.md describes when each message is sent.
//
// Terms used here:
// - A view is a numbered list of members. Its number is the epoch, and a member's index in the list is its rank.
// - A flush is the agreement on the next view, by single-decree Paxos. The cut is the last message before that view.
// - Each sender gives its messages request numbers. The leader then gives them group-wide sequence numbers.
// - The state is the application's state. A new member receives it from a donor, and is settled once it has it.
// - A candidate is a node that is looking for the group and may create it if it finds none. Its option `expect` is the
//   number of members that a new group needs before it accepts messages.
// - The lineage is a hash that is chosen when a group is created. Each message's header has the lineage and the epoch.
// - With the delivery level `agreed`, a member delivers a message as soon as it has delivered all earlier ones. With
//   `safe`, it waits until all members have received the message.
// - A kept state is one that a node still holds from an earlier view, for example from before it was excluded.
import type { Address, NodeId } from '@grp/core';
import {
  tryParseAddress,
  blob,
  bool,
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
} from '@grp/core/internal';
import { ByteReader, ByteWriter, type Field, type Shape, type ValueOf } from '@grp/core/wire';
import type { DeliveryLevel, GroupMember } from '../api.ts';
import { decodeHot, encodeHot, tags, type HotMessage, type Stamp } from './frames.ts';

/** Hot-path frames have 48 bits for sequence and request numbers, so larger numbers are invalid here, too. */
const numberMax = 2 ** 48 - 1;

const id = (number: number) => text(number) as Field<NodeId>;
const address = (number: number) => text(number) as Field<Address>;

/**
 * A field for an integer from 0 to `numberMax`, such as a sequence number. It is a double on the wire, because doubles
 * hold such integers exactly in every language.
 */
function counter(number: number): Field<number> {
  const field = double(number);
  const read = (reader: ByteReader): number => {
    const value = field.read(reader);
    return Number.isInteger(value) && value >= 0 && value <= numberMax ? value : reader.fail(0);
  };
  return { ...field, read };
}

/** An enum field. On the wire, `values` are numbered from 1. An unknown number makes the message invalid. */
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

/** Wraps `shape` for a message whose structure in memory differs from its structure on the wire. */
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

const delivery = (number: number) => choice<DeliveryLevel>(number, ['agreed', 'safe']);
/** A member's id changes with every start, whereas its name and address can stay the same. */
const member = message<GroupMember>({ id: id(1), name: text(2), address: address(3) });

const ballot = message({ round: uint(1), rank: uint(2) });
/**
 * The Paxos ballot of an attempt to flush a view. Ballots are compared by round and then by the proposer's rank, so two
 * proposers never have the same ballot.
 */
export type Ballot = ValueOf<typeof ballot>;

/** A member of a proposed view. */
export interface ProposedMember extends GroupMember {
  /** The number of the member's first request after the cut. Its earlier requests have been delivered. */
  readonly nextRequest: number;
  /** Whether the member joins with this view, and therefore still needs the state. */
  readonly isJoiner: boolean;
}
const proposedMember = converted(
  message({ member: nested(1, member), nextRequest: counter(2), isJoiner: bool(3) }),
  ({ nextRequest, isJoiner, ...who }: ProposedMember) => ({ member: who, nextRequest, isJoiner }),
  ({ member: who, ...rest }) => ({ ...who, ...rest }),
);

const proposal = message({
  epoch: uint(1),
  /** In the order of their ranks. */
  members: list(2, proposedMember),
  /** The sequence number of the last message of the previous view. */
  cut: counter(3),
  /** The members that have asked to leave or were declared dead, by their ranks in the previous view. */
  leavers: optional(nested(4, message({ ranks: uints(1) }))),
  /** Whether the new leader's application keeps no state, so that excluding this leader cannot lose the state. */
  isLeaderStateless: optional(bool(5)),
});
/** A proposal for the next view: its members, and the last message that is delivered before it. */
export type Proposal = ValueOf<typeof proposal>;

export interface AcceptedProposal {
  readonly ballot: Ballot;
  readonly proposal: Proposal;
}
/** A member's response to `propose`, which is the promise of Paxos. */
interface FlushPromise {
  readonly ballot: Ballot;
  /** The sequence number of the last message that the sender has. */
  readonly received: number;
  /** The last proposal that the sender has accepted for the next view, if any. */
  readonly accepted: AcceptedProposal | undefined;
  readonly isSettled: boolean;
  /** Whether the sender's application keeps no state. */
  readonly isStateless?: boolean | undefined;
  /** Whether the sender has received the whole state, but is not settled yet. */
  readonly isRestoring?: boolean | undefined;
}
const promise = converted(
  message({
    ballot: nested(1, ballot),
    received: counter(2),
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
const requestCount = message({ id: id(1), next: counter(2) });
export type RequestCount = ValueOf<typeof requestCount>;

const formerMember = message({ id: id(1) });

/** The donor's first message in a state transfer. It says where in the message order the state was captured. */
interface StateHead {
  /** The number of the `state-request` that this message answers. */
  readonly transfer: number;
  /** The sequence number of the last message that the state includes. */
  readonly sequence: number;
  /** The hash over all messages up to `sequence` (order-hash.ts). */
  readonly hash: readonly [high: number, low: number];
  /** Which requests of each member the state includes, so that none of them is delivered again. */
  readonly requests: readonly RequestCount[];
  /** Whether the group accepts messages. */
  readonly isOpen?: boolean | undefined;
  /** How long ago the group was founded. */
  readonly ageMs?: number | undefined;
  /**
   * Whether a kept state takes precedence over this one (kept-state.ts). Set if this state is blank, which means that
   * it did not come from the group and no message has been applied to it, or if the donor knows that it is outdated.
   */
  readonly isBlank?: boolean | undefined;
  /** The most recent members that have left or were declared dead. */
  readonly departed?: { readonly members: readonly { readonly id: NodeId }[] } | undefined;
  /** Set while a group that was created without seeds holds its receipts: how much longer it does so. */
  readonly receiptsInMs?: number | undefined;
}
const stateHead = converted(
  message({
    transfer: uint(1),
    sequence: counter(2),
    hashHigh: fixed32(3),
    hashLow: fixed32(4),
    requests: list(5, requestCount),
    isOpen: optional(bool(6)),
    ageMs: optional(counter(7)),
    isBlank: optional(bool(8)),
    departed: optional(nested(9, message({ members: list(1, formerMember) }))),
    receiptsInMs: optional(counter(10)),
  }),
  ({ hash: [hashHigh, hashLow], ...rest }: StateHead) => ({ ...rest, hashHigh, hashLow }),
  ({ hashHigh, hashLow, ...rest }) => ({ ...rest, hash: [hashHigh | 0, hashLow | 0] as const }),
);

const mark = message({ asker: id(1), round: uint(2), sequence: counter(3) });
/**
 * A position at which all members compare their states: after the message `sequence` (marks.ts). `asker` is the member
 * that wants the comparison, and `round` numbers its requests.
 */
export type Mark = ValueOf<typeof mark>;

/** A member's response to a `Mark`. A digest is a hash of its state, and `unable` means that it cannot provide one. */
const digestResponse = message({
  round: uint(1),
  sequence: counter(2),
  /** `pending` means that a second response will follow. `digest` is valid only with `done`. */
  status: choice(3, ['pending', 'done', 'unable']),
  digest: fixed32(4),
});
export type DigestResponse = ValueOf<typeof digestResponse>;

const statePosition = message({ view: uint(1), sequence: counter(2) });
/** How recent a state is: the last view and the last message that it includes. */
export type StatePosition = ValueOf<typeof statePosition>;

/** Decides which side of a partition continues. The fields have the same meaning as in `presence`. */
const sideStrength = message({ state: choice(1, ['open', 'waiting']), history: choice(2, ['empty', 'messages']) });

/** All control messages. Each entry maps a kind to its field number on the wire and its fields. */
export const controlBody = union({
  /** A node asks to be added to the group. It may send this to any member. */
  join: [
    10,
    message({
      member: nested(1, member),
      /** The number of the oldest request that the node still holds, or of its next one if it holds none. */
      nextRequest: counter(2),
      /** The group's name and delivery level. The join is refused unless both match. */
      group: text(3),
      delivery: delivery(4),
      /** Whether a member has passed this message on, so that it does not come from the node itself. */
      isForwarded: bool(5),
      /** Always true. Only nodes of 0.10.0 read it: without it, they don't let the sender take part in founding. */
      isCandidate: optional(bool(6)),
      /** Whether this candidate leaves it to another one to create the group. It still counts towards `expect`. */
      isJoinOnly: optional(bool(7)),
      /**
       * Detects join-only candidates that are all waiting for each other. A node "lists" the addresses in its option
       * `foundWith`, and sends this field only to them. It holds hashes of the sender's id and of the ids of the nodes
       * that list the sender, directly or indirectly. For example, if Ann lists Bob and Bob lists Ann, Ann receives
       * her own hash from Bob. She may then create the group despite `isJoinOnly`.
       */
      listedBy: optional(nested(8, message({ hashes: uints(1) }))),
      /** The label of the sender's cluster, if it has one. Members of another cluster drop the message. */
      label: optional(text(9)),
      /**
       * Set if the candidate still has the state of an earlier group. The newest state decides who creates the group.
       */
      position: optional(nested(10, statePosition)),
      // The number 11 is retired.
    }),
  ],
  /** Refuses a `join`. `not-a-member` means that the sender is not in a group itself. */
  'join-refused': [
    11,
    message({ reason: choice(1, ['not-a-member', 'other-group', 'other-delivery', 'full', 'name-taken']) }),
  ],
  /** Asks for a view without the member `id`. With `isGone`, the sender has already dropped out and will not vote. */
  leave: [12, message({ id: id(1), isGone: bool(2) })],
  /**
   * Starts a flush (Paxos phase 1). `received` is the last message that the proposer has. `current` is the current
   * view, for members that have not installed it yet.
   */
  propose: [13, message({ ballot: nested(1, ballot), received: counter(2), current: nested(3, proposal) })],
  promise: [14, promise],
  /** Refuses a `propose` or `sync`, because the sender has promised a higher ballot. */
  reject: [15, message({ promised: nested(1, ballot) })],
  /** Asks the members to accept the next view (Paxos phase 2). */
  sync: [16, message({ ballot: nested(1, ballot), proposal: nested(2, proposal) })],
  /** The response to `sync`: the sender has accepted the proposal of this ballot. */
  accepted: [17, message({ ballot: nested(1, ballot) })],
  /**
   * Announces a decided view. Also serves as a ping, because a member that already has the view responds with `ack`.
   */
  install: [18, message({ proposal: nested(1, proposal) })],
  /** Asks for the ordered messages after `received`, and for the next view if the receiver already has it. */
  need: [19, message({ received: counter(1) })],
  /** The leader has noticed a gap in a member's requests, and asks the member to retransmit them. */
  resend: [20, message({ nextRequest: counter(1) })],
  /**
   * Tells the receiver that it is not in the sender's view, which has `size` members and is led by `leader`. If
   * `survivor` is set, the whole group is ending, and its members should join the group of the same name whose leader
   * has that address. `strength` is sent only by groups with `quorum: 'none'`.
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
  /** A new member asks a donor for the state (state-transfer.ts). */
  'state-request': [
    22,
    message({
      /** Numbers the sender's attempts. All other messages of this transfer repeat the number. */
      transfer: uint(1),
      // The number 2 is retired.
      /** Whether a receiver that has no state must refuse, instead of sending only its position in the order. */
      needsState: optional(bool(3)),
      /**
       * One more than the last sequence number in the state that the sender has kept from an earlier view, or 0 if it
       * has no such state.
       */
      keptUntil: optional(counter(4)),
      /** Whether a receiver that has skipped a message must refuse, because another member may have skipped none. */
      needsAll: optional(bool(5)),
    }),
  ],
  'state-head': [23, stateHead],
  /** The next part of the state, which follows `state-head`. */
  'state-chunk': [24, message({ transfer: uint(1), bytes: blob(2), isLast: bool(3) })],
  /** Allows the donor to send `bytes` more bytes of the state. With `isAbandoned`, cancels the transfer instead. */
  'state-credit': [25, message({ transfer: uint(1), bytes: counter(2), isAbandoned: optional(bool(3)) })],
  /**
   * The donor refuses or aborts a transfer. `hasNone` means that it has no state to offer, so the receiver need not
   * wait for it to get one. `isFinal` is set in that case and after a failed capture, but receivers ignore it.
   * `hasSkipped` means that the donor's state lacks a message.
   */
  'state-refused': [
    26,
    message({
      transfer: uint(1),
      isFinal: choice(2, [false, true]),
      hasNone: optional(bool(3)),
      hasSkipped: optional(bool(4)),
    }),
  ],
  /**
   * Tells a node outside the view that the group exists. Two groups of the same name also use this message to decide
   * which of them continues (meeting.ts).
   */
  presence: [
    27,
    message({
      member: nested(1, member),
      group: text(2),
      delivery: delivery(3),
      /** The address of the first member that the sender does not consider failed. */
      leader: address(4),
      /** The number of members in the sender's view. */
      size: uint(5),
      /** How long ago the group was created. */
      ageMs: counter(6),
      /**
       * `open`: the group accepts messages. `waiting`: it has too few members. `minority`: it is blocked in a flush,
       * and may be cut off from the majority of its view.
       */
      state: choice(7, ['open', 'waiting', 'minority']),
      /**
       * `tell`: only announces the group. `offer`: the sender's group offers to end and join the receiver's. `accept`:
       * the sender accepts such an offer, so the receiver's group ends.
       */
      purpose: choice(8, ['tell', 'offer', 'accept']),
      /** Whether the group has ever ordered a message. */
      history: optional(choice(9, ['empty', 'messages'])),
      label: optional(text(10)),
      /** If the sender has created this group with the state of an earlier group, the age of that earlier group. */
      stateAgeMs: optional(counter(11)),
    }),
  ],
  /**
   * The three `verify` messages compare the members' states (marks.ts). A member sends the request to the leader, the
   * leader sends the mark to all members, and they send their answers to the member that asked.
   */
  'verify-request': [28, message({ round: uint(1) })],
  'verify-mark': [29, mark],
  'verify-answer': [30, digestResponse],
  /**
   * Measures the bandwidth to a member, which returns both fields in `echo`. `bytes` is padding that loads the link.
   * `number` matches the echo to its measurement, and is 0 if the sender only asks whether the member has the state.
   */
  probe: [31, message({ number: uint(1), bytes: blob(2) })],
  /** The response to `probe`. `hasState` says whether the sender can give the state to others. */
  echo: [32, message({ number: uint(1), bytes: blob(2), hasState: bool(3) })],
  /** Tells a survivor that the majority is lost permanently, and asks it to continue the group if it has the state. */
  recover: [33, message({})],
  /**
   * Announces that a member was declared dead. The receiver stops contacting a former member's address. If it has lost
   * its majority, it also stops waiting for a member of the view.
   */
  dead: [34, formerMember],
});

/** A control message without its `Stamp`, which identifies the sender's group and view. */
export type ControlBody = ValueOf<typeof controlBody>;
export type JoinRefusal = Extract<ControlBody, { kind: 'join-refused' }>['reason'];
export type PresenceBody = Extract<ControlBody, { kind: 'presence' }>;
export type PresenceState = PresenceBody['state'];

export type ControlMessage = ControlBody & Stamp;
export type GroupMessage = HotMessage | ControlMessage;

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

/**
 * Decodes any message. Returns undefined if the bytes are invalid, and never throws. Byte fields of the result share
 * memory with `bytes`.
 */
export function decode(bytes: Uint8Array): GroupMessage | undefined {
  return bytes[0] === tags.control ? decodeControl(bytes) : decodeHot(bytes);
}

/** A member drops control messages of any other version. */
const controlVersion = 1;
/** Proposals with more members are invalid. */
const proposedMembersMax = 4_096;
const textLengthMax = 512;

const header = message({ version: uint(1), lineage: fixed32(2), epoch: uint(3) });

function encodeControl(control: ControlMessage): Uint8Array {
  const writer = new ByteWriter().u8(tags.control);
  header.write(writer, { version: controlVersion, lineage: control.lineage, epoch: control.epoch });
  controlBody.write(writer, control);
  return writer.finish();
}

function decodeControl(bytes: Uint8Array): ControlMessage | undefined {
  // The header and the body are fields of the same Protocol Buffers message, so both readers start after the tag.
  const headerReader = new ByteReader(bytes, 1);
  const bodyReader = new ByteReader(bytes, 1);
  const { version, lineage, epoch } = header.read(headerReader);
  const content = controlBody.read(bodyReader);
  if (headerReader.isBroken || bodyReader.isBroken || version !== controlVersion) return undefined;
  return content !== undefined && isValid(content) ? { ...content, lineage, epoch } : undefined;
}

/** Checks the constraints that the field types cannot express. */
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

function isAddress(value: string): boolean {
  return value.length <= textLengthMax && tryParseAddress(value) !== undefined;
}
