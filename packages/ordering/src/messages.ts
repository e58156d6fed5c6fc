import { ByteReader, ByteWriter } from '@grp/core/wire';

/** How a value is written and read. */
interface Field<Value> {
  write(writer: ByteWriter, value: Value): void;
  read(reader: ByteReader): Value;
}

type Fields = Readonly<Record<string, Field<unknown>>>;
type ValueOf<Any> = Any extends Field<infer Value> ? Value : never;
type RecordOf<Of extends Fields> = { readonly [Name in keyof Of]: ValueOf<Of[Name]> };

const number: Field<number> = { write: (writer, value) => writer.varint(value), read: (reader) => reader.varint() };
const bytes: Field<Uint8Array> = { write: (writer, value) => writer.bytes(value), read: (reader) => reader.bytes() };

/** @param bytesEach the fewest bytes of an item: a count that the message cannot hold is refused */
function list<Item>(item: Field<Item>, countMax: number, bytesEach = 1): Field<readonly Item[]> {
  return {
    write(writer, items) {
      writer.varint(items.length);
      for (const each of items) item.write(writer, each);
    },
    read(reader) {
      const items: Item[] = [];
      const count = reader.count(countMax, bytesEach);
      while (items.length < count && !reader.isBroken) items.push(item.read(reader));
      return items;
    },
  };
}

/** The fields, one after the other. */
function record<const Of extends Fields>(fields: Of): Field<RecordOf<Of>> {
  const entries = Object.entries(fields);
  return {
    write(writer, value) {
      for (const [name, field] of entries) field.write(writer, value[name]);
    },
    read(reader) {
      const value: Record<string, unknown> = {};
      for (const [name, field] of entries) value[name] = field.read(reader);
      return value as RecordOf<Of>;
    },
  };
}

/** The most members of a view, and so the greatest length of lists by member. */
export const membersMax = 256;
/** The most payloads of a round. */
const payloadsMax = 65_535;
/** The most rounds, keys and proposals in one message. The upper bound of `holdBackRoundsMax`. */
const roundsMax = 8_192;

/** `proposer` is a rank: the index of a member in the view. */
const key = { counter: number, proposer: number };
const keys = list(record(key), roundsMax, 2);
const payloads = list(bytes, payloadsMax);

const marks = {
  /** Received without a gap. */
  have: number,
  /** Rounds with an agreed number, without a gap. In FIFO and causal order, equal to `have`. */
  decided: number,
  delivered: number,
  /** Delivered by all members, so no longer kept. */
  floor: number,
};

const round = {
  /** From 1 in each view, for each sender. */
  round: number,
  /** The sender's number of the first payload. It counts from 1 after each start. */
  firstSequence: number,
  /** Total order: the sender's own proposal. Otherwise 0. */
  counter: number,
  /**
   * Causal order: how many rounds of each member the sender had delivered, by rank. With a sequencer: the senders of
   * the payloads, as triples of a rank, the sequence of its first message, and the number of messages. Otherwise empty.
   */
  vector: list(number, membersMax),
  payloads,
};

const senderState = {
  floor: number,
  floorKey: record(key),
  have: number,
  proposed: number,
  decided: number,
  /** For the rounds floor+1 … proposed: the agreed key up to `decided`, its own proposal after that. */
  keys,
};

const senderCut = {
  /** Rounds up to here. */
  count: number,
  /** The rank, in the next view, of a member that has all these rounds. */
  donor: number,
  /** The first round of `keys`: those before it are agreed on everywhere. */
  firstKey: number,
  keys,
};

/**
 * The body of each message. In front of it are the version, the number of the kind, and the number of the view, which is
 * the next view in the messages of a flush.
 */
const bodies = {
  /** `stable`: own rounds that all members have delivered. */
  data: record({ stable: number, ...round }),
  /** The proposals of one receiver for consecutive rounds, and its marks. */
  propose: record({ ...marks, round: number, counters: list(number, roundsMax) }),
  /** The agreed numbers of consecutive rounds, from their sender. */
  final: record({ stable: number, round: number, keys }),
  /** Marks without proposals. `ask` is the last missing round, or 0. */
  ack: record({ ...marks, ask: number }),
  stable: record({ stable: number }),
  /**
   * Messages for the sequencer, which sends them to all. `start`: the sequence of the first message that this member
   * submits in this view. `first`: that of the first payload.
   */
  submit: record({ start: number, first: number, payloads }),
  /** This member can work with a sequencer in the next view. Sent before its state. */
  able: record({}),
  state: record({
    /** The last view installed here; 0: none. */
    base: number,
    /** A view that is not installed yet, but whose cut is complete here; 0: none. */
    stored: number,
    /**
     * Messages delivered by the group before `base`, and before `stored`; 0: not known here. An excluded member has no
     * base, and gives the tag of its last view as `position`.
     */
    position: number,
    storedPosition: number,
    clock: number,
    /** By rank in `base`. */
    senders: list(record(senderState), membersMax, 7),
  }),
  request: record({}),
  prepare: record({
    /** The view that ends here. Members that were not in it start without earlier messages. 0: there was no view. */
    base: number,
    /** Messages delivered by the group before `base`. */
    position: number,
    clock: number,
    /** By rank in `base`; empty when `base` delivers nothing. */
    senders: list(record(senderCut), membersMax, 4),
  }),
  /** Asks for rounds of a sender, which is a rank in `base`. */
  fetch: record({ base: number, sender: number, from: number, to: number }),
  refill: record({ base: number, sender: number, rounds: list(record(round), roundsMax, 5) }),
  /** `position`: messages delivered by the group at the end of the cut; 0: not counted by this member. */
  ready: record({ position: number }),
  install: record({ position: number }),
  /** The last round of the sequencer that the sender has delivered. Only sent when one of the two closes. */
  delivered: record({ round: number }),
  /** The sender's members and settings for this view, so that differences are found: see `terms.ts`. */
  terms: record({
    isAnswer: number,
    memberSet: number,
    memberList: number,
    order: number,
    sequencer: number,
    settings: list(number, 64),
  }),
};

type Kind = keyof typeof bodies;

/** The second byte of a message. The number of a removed kind is never used again. */
const codes: Readonly<Record<Kind, number>> = {
  data: 1,
  propose: 2,
  final: 3,
  ack: 4,
  stable: 5,
  state: 8,
  request: 9,
  prepare: 10,
  fetch: 11,
  refill: 12,
  ready: 13,
  install: 14,
  able: 15,
  submit: 16,
  terms: 18,
  delivered: 20,
};
/** A `prepare` for a view with a sequencer. */
const sequencedPrepare = 17;
/** A `prepare` that is followed by `merge`. */
const mergingPrepare = 19;
const merge = record({ isSequenced: number, otherViews: list(number, membersMax) });
const kindOf = new Map<number, Kind>(Object.entries(codes).map(([kind, code]) => [code, kind as Kind]));
kindOf.set(sequencedPrepare, 'prepare').set(mergingPrepare, 'prepare');

/** Messages of these kinds between members. */
export type MessageOf<Type extends Kind> = Type extends Kind
  ? { readonly type: Type; readonly view: number } & ValueOf<(typeof bodies)[Type]>
  : never;
/** The cut of the last view. `isSequenced`: the first member of the next view is its sequencer. */
export type PrepareMessage = MessageOf<'prepare'> & {
  readonly isSequenced?: boolean | undefined;
  /** The tags of the last views of members that come from another side of a split. */
  readonly otherViews?: readonly number[] | undefined;
};
export type OrderMessage = MessageOf<'data' | 'propose' | 'final' | 'ack' | 'stable' | 'submit' | 'delivered'>;
export type FlushMessage = MessageOf<Exclude<Kind, OrderMessage['type'] | 'prepare' | 'terms'>> | PrepareMessage;
/** Any message between members. */
export type Message = OrderMessage | FlushMessage | MessageOf<'terms'>;

/** How many rounds of a sender a receiver has. The receiver sends this to the sender as an ack. */
export type Marks = RecordOf<typeof marks>;
/** Messages that a sender sends together. They are numbered, proposed and acknowledged as one. */
export type RoundBody = RecordOf<typeof round>;
/** What a member knows about one sender of its last view when the flush starts. */
export type SenderState = RecordOf<typeof senderState>;
/** What the last view delivers of one sender. */
export type SenderCut = RecordOf<typeof senderCut>;
/**
 * The position of a round in total order: the counter, then the rank of the member that proposed it (ISIS). Proposals of
 * one view are unique. Keys from a flush may be equal. Then the sender and the round number decide.
 */
export type Key = RecordOf<typeof key>;

export const noKey: Key = { counter: 0, proposer: 0 };

/** Negative: `a` comes first. By counter, then by the member that proposed it (ISIS, Birman and Joseph 1987, §5.2). */
export function compareKeys(a: Key, b: Key): number {
  return a.counter - b.counter || a.proposer - b.proposer;
}

export function greaterKey(a: Key, b: Key): Key {
  return compareKeys(a, b) < 0 ? b : a;
}

/** The first byte of every message. Messages with a greater version are dropped and counted. */
const wireVersion = 1;

/** Encodes a message for the links. */
export function encodeMessage(message: Message): Uint8Array {
  const { type, view } = message;
  let size = 64; // more room than necessary costs less than a second buffer
  if (type === 'data' || type === 'submit') for (const { length } of message.payloads) size += length + 5;
  const writer = new ByteWriter(size).u8(wireVersion).u8(codeOf(message)).varint(view);
  (bodies[type] as Field<Message>).write(writer, message);
  if (type === 'prepare' && message.otherViews !== undefined) {
    merge.write(writer, { isSequenced: Number(message.isSequenced === true), otherViews: message.otherViews });
  }
  return writer.finish();
}

function codeOf(message: Message): number {
  if (message.type !== 'prepare') return codes[message.type];
  if (message.otherViews !== undefined) return mergingPrepare;
  return message.isSequenced === true ? sequencedPrepare : codes.prepare;
}

/** Why bytes are no valid message. The reason is a short word that stays the same in later versions. */
export interface Malformed {
  readonly type: 'malformed';
  readonly reason: 'version' | 'kind' | 'truncated' | 'trailing' | 'values';
}

const malformed = (reason: Malformed['reason']): Malformed => ({ type: 'malformed', reason });

/**
 * Decodes a message. Never throws, and allocates little more memory than the message has bytes. Payloads share memory
 * with `bytes`.
 */
export function decodeMessage(encoded: Uint8Array): Message | Malformed {
  if (encoded.length < 3) return malformed('truncated');
  if (encoded[0] !== wireVersion) return malformed('version');
  const type = kindOf.get(encoded[1] as number);
  if (type === undefined) return malformed('kind');
  const reader = new ByteReader(encoded, 2);
  const view = reader.varint();
  const body = bodies[type].read(reader) as { type: string; view: number };
  body.type = type;
  body.view = view;
  if (encoded[1] === mergingPrepare) {
    const { isSequenced, otherViews } = merge.read(reader);
    Object.assign(body, { otherViews }, isSequenced > 0 && { isSequenced: true });
  }
  const message = body as Message;
  if (reader.isBroken) return malformed('truncated');
  if (reader.remaining > 0) return malformed('trailing');
  if (!isPlausible(message)) return malformed('values');
  return encoded[1] === sequencedPrepare ? Object.assign(message, { isSequenced: true }) : message;
}

/** Checks that every honest message passes: numbers that start at 1 are not 0, and marks are in order. */
const rules: { readonly [Type in Kind]?: (message: MessageOf<Type>) => boolean } = {
  data: (message) => isRound(message) && message.stable < message.round,
  propose: (message) => message.round > 0 && message.counters.length > 0 && areMarks(message),
  final: (message) =>
    message.round > 0 && message.keys.length > 0 && message.keys.every((each) => each.proposer < membersMax),
  ack: areMarks,
  state: ({ view, base, stored, senders }) => base < view && stored < view && senders.every(isSenderState),
  prepare: ({ view, base, senders }) => base < view && senders.every(({ donor }) => donor < membersMax),
  fetch: ({ from, to, sender }) => from > 0 && from <= to && sender < membersMax,
  refill: ({ sender, rounds }) => sender < membersMax && rounds.every(isRound),
  submit: (message) => message.start > 0 && message.start <= message.first && message.payloads.length > 0,
};

function isPlausible(message: Message): boolean {
  const rule = rules[message.type] as ((message: Message) => boolean) | undefined;
  return message.view > 0 && (rule?.(message) ?? true);
}

function isRound(body: RoundBody): boolean {
  return body.round > 0 && body.firstSequence > 0 && body.payloads.length > 0;
}

function areMarks({ have, decided, delivered, floor }: Marks): boolean {
  return floor <= delivered && delivered <= decided && decided <= have;
}

function isSenderState({ floor, have, proposed, decided, keys: known }: SenderState): boolean {
  if (have - floor > roundsMax) return false;
  // FIFO and causal order have neither proposals nor keys.
  if (known.length === 0) return floor <= have;
  return floor <= decided && decided <= proposed && proposed <= have && known.length === proposed - floor;
}
