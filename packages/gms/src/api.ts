import type {
  Address,
  Cancel,
  Clock,
  Closable,
  Codec,
  FifoTransport,
  GrpError,
  IterateOptions,
  Listenable,
  Logger,
  NodeId,
  Random,
} from '@grp/core';
import type { GmsConfig } from './config.ts';

/** A member. After a restart it has a new `id`, even at the same address. */
export interface GroupMember {
  readonly id: NodeId;
  readonly name: string;
  /** The address of its group port. */
  readonly address: Address;
}

/**
 * The members of the group, as all of them have agreed. `members` is in the order of joining. The first one leads: it
 * numbers the messages.
 */
export interface View {
  /** Rises with every view. Views with the same id have the same members in the same order. */
  readonly id: number;
  readonly members: readonly GroupMember[];
}

/**
 * `agreed`: a message is delivered when all earlier ones have been delivered. `safe`: also, all members of the view
 * must have received it. Then the remaining members also deliver every message that a crashed member delivered.
 */
export type DeliveryLevel = 'agreed' | 'safe';

/**
 * `joining`: looks for the group. `joined`: sends and delivers messages. `blocked`: is cut off from the majority, or
 * waits for the next view. `excluded`: the others have removed this member, and it joins again. `left` and `closed` are
 * final.
 */
export type GroupStatus = 'joining' | 'joined' | 'blocked' | 'excluded' | 'left' | 'closed';

/** A delivered message. `payload` is bytes, or a value if the group has a codec. The receiver may keep it. */
export interface Delivery<Message = Uint8Array> {
  /** Counts all messages of the group from 1, without gaps, across all views. */
  readonly sequence: number;
  /** The view in which every member that delivers it does so. */
  readonly view: number;
  readonly sender: NodeId;
  readonly payload: Message;
}

/**
 * The last delivered message, and a hash over all delivered ones. Members with the same hash have delivered the same
 * messages in the same order.
 */
export interface DeliveredMark {
  readonly sequence: number;
  /** 16 hexadecimal digits over (sequence, sender, payload) of every message since the group began. */
  readonly orderHash: string;
}

/** The result of `multicast`, after this member has delivered the message. */
export interface Receipt {
  readonly sequence: number;
  readonly view: number;
}

/** An installed view, and its differences from the previous one. */
export interface ViewChange {
  readonly view: View;
  /** All members, if this one has joined or returned with this view. */
  readonly joined: readonly GroupMember[];
  readonly gone: readonly GroupMember[];
}

/** The typed events of a group. Listeners run after the step that caused them, in order, and may call the group. */
export interface GroupEvents<Message = Uint8Array> {
  readonly view: ViewChange;
  readonly message: Delivery<Message>;
  /** All members of the view have received all messages up to this one. */
  readonly stable: { readonly sequence: number };
  /** `too-few`: the group has fewer members than it was founded for. */
  readonly blocked: { readonly reason: 'flush' | 'minority' | 'flow' | 'too-few' };
  readonly unblocked: { readonly view: View };
  readonly excluded: { readonly view: number };
  /**
   * This group ends, because a stronger group with the same name exists. The messages of this group are lost. This
   * member joins the other group, which has a member at `to`, and gets its state. The event `excluded` follows.
   */
  readonly yielded: { readonly view: number; readonly to: Address };
}

/** Any event of a group, with its name in `type`. */
export type GroupEvent<Message = Uint8Array> = {
  [Name in keyof GroupEvents]: { readonly type: Name } & GroupEvents<Message>[Name];
}[keyof GroupEvents];

/**
 * The application's state, for new members. `capture` is called between two deliveries and must return the state after
 * exactly these deliveries. Its chunks are read while later messages are delivered, so copy a state that can change.
 * `restore` is called before the first delivery. Both wait until the readers of `messages()` and `events()` have caught up.
 */
export interface StateTransfer {
  capture(): Iterable<Uint8Array> | AsyncIterable<Uint8Array>;
  restore(chunks: AsyncIterable<Uint8Array>): Promise<void>;
  /**
   * Instead of `restore`, for a state that can be restored without promises. The first chunk of an attempt starts a new
   * state, and the last one may be empty. To reject the state, throw an error.
   */
  restoreChunk?(chunk: Uint8Array, position: { readonly isFirst: boolean; readonly isLast: boolean }): void;
}

/** The result of a comparison of the members' states. */
export interface GroupVerification {
  /** The states after this message were compared. */
  readonly sequence: number;
  /** True: all members were compared, and are equal. */
  readonly isEqual: boolean;
  /** The digest of each member, by its id; null: it has no state yet, cannot capture it, is silent, or has release 0.1.0. */
  readonly digests: Readonly<Record<string, string | null>>;
}

/** How long a multicast waits for its delivery. */
export interface MulticastOptions {
  /** Stops waiting. The message may still be delivered, because it cannot be taken back. */
  readonly signal?: AbortSignal;
  /** Like `signal`, after this many ms. */
  readonly timeoutMs?: number;
}

/** Options of `join`. */
export interface JoinOptions extends MulticastOptions {
  /**
   * Creates the group if no member of it is found. The group accepts no messages until it has this many members. If two
   * groups with the same name meet, one of them ends. Without `expect`, a member with seeds never creates a group, and
   * one without seeds creates it at once.
   */
  readonly expect?: number | undefined;
  /** How many nodes may join this group. Only used if `expect` is above 1. Default: this node and the other addresses of the seeds. */
  readonly nodes?: number | undefined;
  /**
   * With `expect`: this member leaves it to the others to create the group, even if no seed responds. In all other
   * respects, it follows the rules of `expect`.
   */
  readonly joinOnly?: boolean | undefined;
  /**
   * With `joinOnly`: those of the seeds, as `ip:port`, with which this member may create the group after all. It does so
   * if one of them looks for the group and lists this member in its own `foundWith`, directly or through others.
   */
  readonly foundWith?: readonly string[] | undefined;
}

/** One member of one group, in this process. Messages are bytes, or values when the group has a codec. */
export interface Group<Message = Uint8Array> {
  readonly self: GroupMember;
  readonly status: GroupStatus;
  /** The last view installed here. */
  readonly view: View | undefined;
  readonly delivered: DeliveredMark;
  /**
   * Joins the group through the first seed (`host:port`) that responds. Without seeds, creates the group. Resolves when
   * this member is in its first view and has restored the state. A listener that is added right then misses no message.
   * If it fails or is cancelled after the group has added this member, it first leaves, for at most `leaveTimeoutMs`.
   * @throws GrpError GMS_JOIN_TIMEOUT, GMS_JOIN_REFUSED, GMS_STATE_REFUSED, GMS_CLOSED
   */
  join(seeds?: readonly string[], options?: JoinOptions): Promise<View>;
  /**
   * Sends a message to all members, including this one. Resolves when it is delivered here. Between the events `excluded`
   * and `view`, it rejects with GMS_NOT_JOINED, because the rejoin may replace the state that the message is based on.
   * @throws GrpError GMS_PAYLOAD_TOO_LARGE, GMS_NOT_JOINED, GMS_NO_QUORUM, GMS_BUSY (the queue is full), GMS_TIMEOUT,
   * GMS_TOO_FEW (a new group first waits ten seconds for its `expect` members), GMS_OUTCOME_UNKNOWN (this member lost
   * the majority, was excluded or was closed before it knew)
   */
  multicast(payload: Message, options?: MulticastOptions): Promise<Receipt>;
  /**
   * Like `multicast`, but without a promise, for many messages. Returns false if the queue is full. In a new group, an
   * accepted message stays in the queue until the group opens, however long that takes.
   * @throws GrpError GMS_PAYLOAD_TOO_LARGE, GMS_NOT_JOINED, GMS_NO_QUORUM, GMS_CLOSED, GMS_TOO_FEW (a new group accepts
   * posts for ten seconds while it waits for its `expect` members)
   */
  post(payload: Message): boolean;
  on<Name extends keyof GroupEvents>(event: Name, listener: (value: GroupEvents<Message>[Name]) => void): Cancel;
  /**
   * Deliveries from now on, in order, until this member ends. Throws an error if the reader was too slow for one. After an
   * exclusion, it continues behind the received state, so `sequence` jumps.
   */
  messages(options?: IterateOptions): AsyncIterableIterator<Delivery<Message>>;
  /**
   * Leaves after all messages that this member has sent are delivered. Resolves when the others have a view without
   * this member. The last member with the state first finishes a transfer; if it cannot, `onError` gets
   * GMS_TRANSFER_UNFINISHED. If posted messages may be lost, it gets GMS_UNSENT. After the timeout or the signal, the
   * member may take one more second to vote for the view without itself. If that fails, `onError` gets
   * GMS_LEAVE_UNCONFIRMED.
   */
  leave(options?: MulticastOptions): Promise<void>;
  /** Ends at once, and drops waiting messages. To the others, it looks like a crash. Idempotent. */
  close(): Promise<void>;
}

/** Consecutive messages that were delivered together. */
export interface DeliveredBatch {
  /** Sequence of the first message. */
  readonly first: number;
  readonly count: number;
  readonly view: number;
  /**
   * Calls `visit` for each message, with its sequence, its sender, and the position of its payload in `bytes`. Do not keep
   * or change `bytes`. For applications that handle hundreds of thousands of messages per second, where an object for each
   * message costs too much.
   * @throws GrpError GMS_BATCH_FREED if all listeners read each batch only once (`BatchOptions`), and you read it later
   */
  each(visit: (sequence: number, sender: NodeId, bytes: Uint8Array, start: number, end: number) => void): void;
}

/**
 * `majority`: after a partition, only the side with more than half of the last view continues. `none`: every side
 * continues, even a single member.
 */
export type QuorumRule = 'majority' | 'none';

/** What a member runs on. */
export interface GroupPorts {
  readonly links: Links;
  readonly detector: FailureDetector;
  readonly clock?: Clock;
  readonly random?: Random;
  readonly logger?: Logger;
  /**
   * Calls back at the end of this turn of the event loop (`setImmediate` in Node), so that messages of one turn share
   * frames. Default: each message is sent at once, in its own frame.
   */
  readonly defer?: (callback: () => void) => void;
  /** Looks up the names in `join` and `learn`. Default: seeds are IP addresses with ports. */
  readonly resolve?: SeedResolver;
}

/** Options of `createGroup`. */
export interface GroupOptions {
  /** Shown to people; default: the address. */
  readonly name?: string | undefined;
  /**
   * The id of this member, which must be new after each start. The failure detector uses it, too. Default: the name,
   * `#`, the time, and a hash of the address.
   */
  readonly id?: string | undefined;
  /** Groups with different names never mix (default `default`). */
  readonly group?: string | undefined;
  /** The name of the cluster. Members with different labels ignore each other. A member without one fits any. */
  readonly label?: string | undefined;
  /** Must be the same for all members (default `agreed`). */
  readonly delivery?: DeliveryLevel | undefined;
  /**
   * With `none`, every side of a partition continues. Members stay consistent only if the failure detector is never
   * wrong.
   */
  readonly quorum?: QuorumRule | undefined;
  readonly state?: StateTransfer | undefined;
  /**
   * Every node has its own name. So a new member replaces a silent one with the same name, even if the address differs,
   * and is refused if that one responds. Default: only a new member at the same address replaces an old one.
   */
  readonly hasUniqueNames?: boolean | undefined;
  readonly config?: Partial<GmsConfig> | undefined;
  /** Gets errors that no call waits for, such as those of listeners and of `capture`. Default: a process warning. */
  readonly onError?: ((error: GrpError) => void) | undefined;
}

/** The same, for a group whose messages are values. All members need the same codec. */
export interface TypedGroupOptions extends GroupOptions {
  /** Turns messages into bytes and back: `jsonCodec`, or one of your own. */
  readonly codec: Codec;
}

/** How a listener reads batches. */
export interface BatchOptions {
  /**
   * The listener reads each batch while it runs, and not again later. Then the group can free the memory of the messages at
   * once. With messages of 1 KB, this saves half of the CPU time. Default: false.
   */
  readonly isReadOnce?: boolean;
}

/** A group, with more functions for tests, metrics and fast applications. */
export interface GroupHandle<Message = Uint8Array> extends Group<Message> {
  /** Calls the listener for each batch of deliveries, before the listeners of `message`. */
  onBatch(listener: (batch: DeliveredBatch) => void, options?: BatchOptions): Cancel;
  /** How many bytes wait, and how many messages were dropped, by reason. */
  figures(): {
    readonly rowBytes: number;
    readonly ownBytes: number;
    readonly earlyBytes: number;
    readonly outboxBytes: number;
    readonly dropped: Readonly<Record<string, number>>;
  };
  /**
   * Sets the addresses where members of this group, or of another one with the same name, may be. Replaces the seeds of
   * `join`, and takes the same forms. If none has an address, the old ones stay, and `onError` gets GMS_SEEDS_INVALID.
   */
  learn(addresses: readonly string[]): void;
  /**
   * Distinguishes groups of the same name: 8 hexadecimal digits, which are set when the group is created. Undefined
   * outside a group.
   */
  readonly foundingId: string | undefined;
  /** Whether this member is in a group, or a member of one has responded to its request to join. */
  readonly isGroupFound: boolean;
  /** Why this member accepts no messages now, or has stayed behind for 5 s, in words. Undefined if it works. */
  readonly trouble: string | undefined;
  /**
   * Fault injection: calls `crash` in the middle of a multicast, after the leader has sent frames of the log to `count`
   * more members (0: now). Nothing is sent after that.
   */
  crashAfterSends(count: number, crash: () => void): void;
}

/** What `openGroup` and `createGroup` return. `leave()` and `close()` release the socket of `openGroup`. */
export interface OpenedGroup<Message = Uint8Array> extends GroupHandle<Message>, AsyncDisposable {
  on: Listenable<GroupEvent<Message>>['on'] & Group<Message>['on'];
  /** All events from now on. Without `onDropped`, it throws GMS_READER_BEHIND if the reader has lost one. */
  events(options?: IterateOptions): AsyncIterableIterator<GroupEvent<Message>>;
  /**
   * Lets all members capture their `state` after the same message, and compares it. Messages continue meanwhile. The default
   * of `timeoutMs` is 60 s.
   * @throws GrpError GMS_NOT_VERIFIED, GMS_NOT_JOINED, GMS_NO_QUORUM, GMS_CLOSED
   */
  verify(options?: MulticastOptions): Promise<GroupVerification>;
  /** Resolves when this member has ended: with GMS_STATE_REFUSED or GMS_BUG, or else with `undefined`. */
  readonly closed: Closable['closed'];
  /** Like `leave()`, at the end of a block with `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}

/** The member that `openGroup` and `createGroup` return. A wrapper or a fake only needs to be an {@link OpenedGroup}. */
export interface LocalGroup<Message = Uint8Array> extends OpenedGroup<Message> {
  /**
   * Declares members dead, so that a majority of the others continues with its state. One survivor's call is enough. Be sure
   * that they have ended, and that no member continues behind a partition: there would be two groups, which never merge.
   * All members stop calling their addresses, unless these are seeds. That also works for members that the view no longer has.
   * @param members ids, or names that only one member has
   * @returns those that the view still has
   * @throws GrpError ARGUMENT_INVALID if this member is among them
   */
  down(members: readonly string[]): readonly GroupMember[];
}

/**
 * The links that gms needs, such as `@grp/link`. Messages arrive exactly once and in order. If some are lost, or a node
 * restarts, both sides get a reset.
 */
export interface Links extends FifoTransport {
  /** A message of at most this size travels in one datagram. */
  readonly frameBytes: number;
  /**
   * `send` copies the message, and nobody else uses the bytes of a received one. So the group may free the memory of
   * both.
   */
  readonly copies?: boolean;
  /** False: the queue to this peer is full and nothing was queued; `onWritable` tells when there is room. */
  send(to: Address, message: Uint8Array): boolean;
  /** Sends queued messages at once, not at the end of this turn. */
  flush?(): void;
  onWritable(listener: (peer: Address) => void): Cancel;
  /** The peer's port was refused, or it has not acknowledged messages for some time. It may still be alive. */
  onTrouble(listener: (peer: Address, reason: 'refused' | 'silent') => void): Cancel;
  /** The function is true while a message that was sent to this peer before the call is unacknowledged. */
  track?(peer: Address): (() => boolean) | undefined;
  /** Leaves a stalled stream for datagrams, at the cost of a reset. */
  resetIfStalled?(peer: Address): void;
  /** Counts bytes, also those of unfinished messages. Without it, a peer is silent while its long message arrives. */
  progress?(peer: Address):
    | {
        readonly queuedBytes: number;
        readonly acknowledgedBytes: number;
        readonly receivedBytes: number;
        /** A message has arrived in part. */
        readonly isReceiving: boolean;
      }
    | undefined;
  /** Drops all data about a peer that will not return. */
  forget(peer: Address): void;
}

/** The failure detector that gms needs: swim, or `createHeartbeatDetector`. */
export interface FailureDetector {
  /** A restarted node is a new member. Suspicions of the old member do not affect it. */
  onSuspect(listener: (member: NodeId) => void): Cancel;
  onTrust(listener: (member: NodeId) => void): Cancel;
  /**
   * This member may have failed, so the detector should check it now. A group gives its reason: the member's port has
   * `refused` a datagram, or the member is only `silent`, as a busy one is, too.
   */
  hint(member: NodeId, reason?: 'refused' | 'silent'): void;
  /**
   * Sets the members to watch. Not needed by a detector that watches the whole cluster. The detector must end its
   * suspicion of members that it no longer watches. Otherwise, they could never come back.
   */
  watch?(members: readonly GroupMember[]): void;
}

/** Looks up the addresses of seeds, as `resolveSeeds` of transport-udp does. Never rejects, but lists the failures. */
export type SeedResolver = (seeds: readonly string[]) => Promise<{
  readonly addresses: readonly Address[];
  readonly failures: readonly { readonly seed: string; readonly message: string }[];
}>;
