// The public types of @grp/gms, a group membership service with totally ordered multicast.
//
// The members of a group agree on a sequence of views, which are lists of members. The first member of a view is the
// leader. Members send their messages to the leader, which numbers them and forwards them to all, so every member
// delivers the same messages in the same order. A new member first receives the application's state from an existing
// member, and then delivers the messages that follow that state. PROTOCOL.md has the details.
//
// A node finds its group through "seeds", the addresses of nodes that may be members. To "found" a group is to create
// it. A member "installs" a view when it switches to it, and is "excluded" if the others install a view without it
// although it has not asked to leave.
//
// `Group` is the basic interface of a member. `GroupHandle`, `OpenedGroup` and `LocalGroup` each extend the previous
// interface, and group.ts implements them. `GroupPorts` lists what a member needs from its environment.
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
  /** The address at which the member receives the messages of the group. */
  readonly address: Address;
}

/**
 * The list of members on which the group has agreed. `members` is in the order of joining. The first member is the
 * leader, which decides the order of the messages.
 */
export interface View {
  /** Increases with every view. Views with the same id have the same members in the same order. */
  readonly id: number;
  readonly members: readonly GroupMember[];
}

/**
 * When a member delivers a message to its application.
 * - `agreed`: as soon as it has delivered all earlier messages.
 * - `safe`: only after all members of the view have received the message, too. So if a member delivers a message and
 *   then crashes, the remaining members still deliver it.
 */
export type DeliveryLevel = 'agreed' | 'safe';

/**
 * The status of a member.
 * - `joining`: it has not joined yet, or is still receiving the state.
 * - `joined`: it sends and delivers messages.
 * - `blocked`: it waits for the next view, for a majority to respond, or for the group to have enough members.
 * - `excluded`: the others have removed it from the group. It joins again automatically.
 * - `left`, `closed`: it has ended permanently.
 */
export type GroupStatus = 'joining' | 'joined' | 'blocked' | 'excluded' | 'left' | 'closed';

/** A delivered message. `payload` is bytes, or a value if the group has a codec. The receiver may keep it. */
export interface Delivery<Message = Uint8Array> {
  /**
   * The message's position in the order of the group. The numbers start at 1 and continue across views without gaps.
   */
  readonly sequence: number;
  /** The id of the view in which the message is delivered. It is the same on all members that deliver the message. */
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
  /** A hash, in 16 hexadecimal digits, of the sequence, sender and payload of every message since the group began. */
  readonly orderHash: string;
}

/** The result of `multicast`, which says where the message is in the order of the group. */
export interface Receipt {
  readonly sequence: number;
  readonly view: number;
}

/** An installed view, and its differences from the previous one. */
export interface ViewChange {
  readonly view: View;
  /**
   * The members that are new in this view. If this member has itself just joined or rejoined, these are all members.
   */
  readonly joined: readonly GroupMember[];
  /** The members of the previous view that are not in this one. */
  readonly gone: readonly GroupMember[];
}

/**
 * The events of a group, by name. Listeners are called in the order of the events, and may call methods of the group.
 */
export interface GroupEvents<Message = Uint8Array> {
  readonly view: ViewChange;
  readonly message: Delivery<Message>;
  /** All members of the view have received all messages up to this one. */
  readonly stable: { readonly sequence: number };
  /**
   * For now, this member's new messages have to wait or are refused. The reason is one of these:
   * - `flush`: the view is changing.
   * - `minority`: this member cannot reach a majority.
   * - `flow`: this member's send queue is full.
   * - `too-few`: the group needs more members, or has them and is about to start (see `JoinOptions.expect`).
   */
  readonly blocked: { readonly reason: 'flush' | 'minority' | 'flow' | 'too-few' };
  readonly unblocked: { readonly view: View };
  /** The others have continued without this member. It joins again automatically, and receives their state. */
  readonly excluded: { readonly view: number };
  /**
   * This group ends, because it has met another group of the same name that takes precedence. The messages of this
   * group are lost. This member joins the other group, which has a member at `to`, and receives its state. The event
   * `excluded` follows.
   */
  readonly yielded: { readonly view: number; readonly to: Address };
}

/** Any event of a group, with its name in `type`. */
export type GroupEvent<Message = Uint8Array> = {
  [Name in keyof GroupEvents]: { readonly type: Name } & GroupEvents<Message>[Name];
}[keyof GroupEvents];

/**
 * Transfers the application's state to new members. An existing member captures the state, and the new member restores
 * it. Before either call, the group waits for the iterators of `messages()` and `events()` to catch up.
 */
export interface StateTransfer {
  /**
   * Called between two deliveries. It must return the state after exactly the messages that were delivered so far. The
   * chunks are read while later messages are delivered, so copy a state that can change.
   */
  capture(): Iterable<Uint8Array> | AsyncIterable<Uint8Array>;
  /**
   * Replaces the application's state. Called on a joining member before its first delivery, and again if the transfer
   * restarts or the member rejoins after an exclusion.
   */
  restore(chunks: AsyncIterable<Uint8Array>): Promise<void>;
  /**
   * A synchronous alternative to `restore`, which is called once for each chunk. A transfer can start again, so discard
   * any partial state when `isFirst` is true. The last chunk may be empty. To reject the state, throw an error.
   */
  restoreChunk?(chunk: Uint8Array, position: { readonly isFirst: boolean; readonly isLast: boolean }): void;
}

/** The result of a comparison of the members' states. */
export interface GroupVerification {
  /** The states after this message were compared. */
  readonly sequence: number;
  /** Whether all members have reported a digest, and all digests are equal. */
  readonly isEqual: boolean;
  /**
   * The digest of each member's state, by member id. It is null if the member has no state yet, cannot capture it, or
   * does not respond.
   */
  readonly digests: Readonly<Record<string, string | null>>;
}

/** How long a multicast waits for its receipt. `join`, `leave` and `verify` also accept these options. */
export interface MulticastOptions {
  /** Stops waiting. The message may still be delivered, because it cannot be taken back. */
  readonly signal?: AbortSignal;
  /** Stops waiting after this many milliseconds. As with `signal`, the message may still be delivered. */
  readonly timeoutMs?: number;
}

/** Options of `join`. */
export interface JoinOptions extends MulticastOptions {
  /**
   * Allows this member to create the group if it finds no existing member. The new group accepts no messages until it
   * has this many members. Without `expect`, a new member with seeds never creates a group, and one without seeds
   * creates it immediately. In either case, if two groups with the same name meet, one of them ends.
   */
  readonly expect?: number | undefined;
  /**
   * How many nodes may join this group in total. The group uses it to stop accepting messages when so few members are
   * left that the other nodes could create a second group. Only used if `expect` is above 1. By default, this node and
   * the seeds are counted.
   */
  readonly nodes?: number | undefined;
  /**
   * With `expect`: this member leaves it to the others to create the group, even if no seed responds. In all other
   * respects, it follows the rules of `expect`.
   */
  readonly joinOnly?: boolean | undefined;
  /**
   * An exception to `joinOnly`, which prevents nodes from waiting for each other for ever. List some of the seeds, as
   * `ip:port`. This member may create the group after all if one of them is also looking for the group and lists this
   * member in its own `foundWith`, directly or through other nodes. For example, if A and B both have `joinOnly` and
   * list each other, they can create the group. If only A lists B, both keep waiting.
   */
  readonly foundWith?: readonly string[] | undefined;
}

/** One member of one group, in this process. Messages are bytes, or values when the group has a codec. */
export interface Group<Message = Uint8Array> {
  readonly self: GroupMember;
  readonly status: GroupStatus;
  /** The last view that this member has installed. Undefined before it has joined. */
  readonly view: View | undefined;
  readonly delivered: DeliveredMark;
  /**
   * Joins the group through the first seed (`host:port`) that responds. Without seeds, creates the group. Resolves when
   * this member is in its first view and has restored the state. A listener that is added immediately afterwards misses
   * no message. If the join fails or is cancelled after the group has added this member, the member leaves before the
   * call rejects, which takes at most `leaveTimeoutMs`.
   *
   * A member that restarts cannot know that its group is still running. So a group that is created without seeds holds
   * its receipts for three times `meetMs`, unless this member is bound to port 0. It delivers messages immediately.
   * @throws GrpError GMS_JOIN_TIMEOUT, GMS_JOIN_REFUSED, GMS_STATE_REFUSED, GMS_CLOSED
   */
  join(seeds?: readonly string[], options?: JoinOptions): Promise<View>;
  /**
   * Sends a message to all members, including this one. Resolves when this member has delivered it, and a majority of
   * the view has it or the next view includes it. The message then survives the loss of any minority. Between the
   * events `excluded` and `view`, the call rejects with GMS_NOT_JOINED, because the rejoin may replace the state that
   * the message is based on.
   * @throws GrpError GMS_PAYLOAD_TOO_LARGE, GMS_NOT_JOINED, GMS_NO_QUORUM, GMS_BUSY (the queue is full), GMS_TIMEOUT,
   * GMS_TOO_FEW (a new group first waits ten seconds for its `expect` members), GMS_OUTCOME_UNKNOWN (this member lost
   * the majority, was excluded or was closed before it learned that a majority has the message, or its new group has
   * given way to a running one)
   */
  multicast(payload: Message, options?: MulticastOptions): Promise<Receipt>;
  /**
   * Like `multicast`, but gives no receipt, which is cheaper at high rates. Returns false, and does not send the
   * message, if the queue is full. In a new group, an accepted message stays in the queue until the group has its
   * `expect` members and starts to order messages, however long that takes.
   * @throws GrpError GMS_PAYLOAD_TOO_LARGE, GMS_NOT_JOINED, GMS_NO_QUORUM, GMS_CLOSED, GMS_TOO_FEW (a new group accepts
   * posts for ten seconds while it waits for its `expect` members)
   */
  post(payload: Message): boolean;
  /** Calls the listener for each event of this name. Returns a function that removes the listener. */
  on<Name extends keyof GroupEvents>(event: Name, listener: (value: GroupEvents<Message>[Name]) => void): Cancel;
  /**
   * Iterates over the messages that are delivered from now on, in order, until this member ends. The iterator throws
   * GMS_READER_BEHIND if it is read so slowly that it loses a message. After an exclusion, it continues with the first
   * message after the received state, so `sequence` jumps.
   */
  messages(options?: IterateOptions): AsyncIterableIterator<Delivery<Message>>;
  /**
   * Leaves the group after all messages that this member has sent are delivered. Resolves when the others have a view
   * without this member. If this is the last member with the state, it first finishes transferring it to a new member.
   * After the timeout or the signal, the member may take one more second to vote for the view without itself.
   *
   * An incomplete leave still resolves, and reports the problem to `onError`:
   * - GMS_TRANSFER_UNFINISHED: the new member has not received the state.
   * - GMS_UNSENT: posted messages may be lost.
   * - GMS_LEAVE_UNCONFIRMED: the others have not confirmed the leave, and may treat it as a crash.
   */
  leave(options?: MulticastOptions): Promise<void>;
  /** Ends this member immediately, and drops its queued messages. To the others, it looks like a crash. Idempotent. */
  close(): Promise<void>;
}

/** Consecutive messages that were delivered together. */
export interface DeliveredBatch {
  /** The sequence number of the first message. */
  readonly first: number;
  readonly count: number;
  readonly view: number;
  /**
   * Calls `visit` for each message, with its sequence, its sender, and the position of its payload in `bytes`. Do not
   * keep or change `bytes`. This is meant for applications that handle hundreds of thousands of messages per second,
   * where an object for each message costs too much.
   * @throws GrpError GMS_BATCH_FREED if all batch listeners have set `isReadOnce`, and the batch is read after its
   * memory was freed
   */
  each(visit: (sequence: number, sender: NodeId, bytes: Uint8Array, start: number, end: number) => void): void;
}

/**
 * `majority`: after a partition, only the side with more than half of the last view continues. `none`: every side
 * continues, even a single member.
 */
export type QuorumRule = 'majority' | 'none';

/** What a member needs from its environment. */
export interface GroupPorts {
  readonly links: Links;
  readonly detector: FailureDetector;
  readonly clock?: Clock;
  readonly random?: Random;
  readonly logger?: Logger;
  /**
   * Runs a callback at the end of the current turn of the event loop (`setImmediate` in Node.js), so that the messages
   * of one turn are sent in batches. By default, each message is sent immediately and on its own.
   */
  readonly defer?: (callback: () => void) => void;
  /** Resolves the host names that are passed to `join` and `learn`. Without it, seeds must have the form `ip:port`. */
  readonly resolve?: SeedResolver;
  /**
   * Set this if no earlier member can have had the address of the links, as when they are bound to port 0. No running
   * group is then looking for this member, so a group that it creates gives receipts from the start.
   */
  readonly isAddressNew?: boolean;
}

/** Options of `createGroup`. */
export interface GroupOptions {
  /** The name under which people see this member. Default: its address. */
  readonly name?: string | undefined;
  /**
   * The id of this member, which must be new after each start. The failure detector uses it, too. Default: the name,
   * `#`, the time, and a hash of the address.
   */
  readonly id?: string | undefined;
  /** Groups with different names never mix (default `default`). */
  readonly group?: string | undefined;
  /** The name of the cluster. Members with different labels ignore each other. A member without a label matches any. */
  readonly label?: string | undefined;
  /** Must be the same for all members (default `agreed`). */
  readonly delivery?: DeliveryLevel | undefined;
  /**
   * Which sides of a partition continue (default `majority`). With `none`, all do, so members stay consistent only if
   * the failure detector is never wrong.
   */
  readonly quorum?: QuorumRule | undefined;
  /**
   * Transfers the application's state to new members. Without it, this member has no state to give or receive. With it,
   * the member needs every message: if one finds no listener or reader, the member leaves with GMS_STATE_INCOMPLETE.
   */
  readonly state?: StateTransfer | undefined;
  /**
   * Set this if no two nodes share a name. A new member then replaces an unresponsive member of the same name, even at
   * a different address, and is refused if that member still responds. By default, a new member replaces an old member
   * only if it has the same address.
   */
  readonly hasUniqueNames?: boolean | undefined;
  readonly config?: Partial<GmsConfig> | undefined;
  /**
   * Receives errors that have no caller to go to, such as those of listeners and of `capture`. By default, they become
   * process warnings.
   */
  readonly onError?: ((error: GrpError) => void) | undefined;
}

/** Options of `createGroup` for a group whose messages are values. All members need the same codec. */
export interface TypedGroupOptions extends GroupOptions {
  /** Turns messages into bytes and back: `jsonCodec`, or one of your own. */
  readonly codec: Codec;
}

/** How a listener reads batches. */
export interface BatchOptions {
  /**
   * Set this if the listener reads each batch only while it is being called. The group can then free the memory of the
   * messages without waiting for the garbage collector. With messages of 1 KB, this saves half of the CPU time.
   * Default: false.
   */
  readonly isReadOnce?: boolean;
}

/** A group, with more functions for tests, metrics and fast applications. */
export interface GroupHandle<Message = Uint8Array> extends Group<Message> {
  /** Calls the listener for each batch of deliveries, before the listeners of `message`. */
  onBatch(listener: (batch: DeliveredBatch) => void, options?: BatchOptions): Cancel;
  /** Returns the sizes of this member's queues, and how many received messages it has dropped, by reason. */
  figures(): {
    /** Ordered messages that are kept until this member has delivered them and all members have received them. */
    readonly rowBytes: number;
    /** This member's messages that the leader has not ordered yet. */
    readonly ownBytes: number;
    /** Messages of a view that this member has not installed yet. */
    readonly earlyBytes: number;
    /** Outgoing messages for which the links have no room yet. */
    readonly outboxBytes: number;
    readonly dropped: Readonly<Record<string, number>>;
  };
  /**
   * Sets the addresses at which to look for members of this group, or of another group with the same name. They replace
   * the seeds of `join`, and have the same format. If none of them can be resolved, the old seeds stay, and `onError`
   * receives GMS_SEEDS_INVALID.
   */
  learn(addresses: readonly string[]): void;
  /**
   * Distinguishes groups of the same name: 8 hexadecimal digits, which are set when the group is created. Undefined
   * outside a group.
   */
  readonly foundingId: string | undefined;
  /** Whether this member is in a group, or a member of one has responded to its request to join. */
  readonly isGroupFound: boolean;
  /**
   * Says in words why this member accepts no messages now, or why it has made no progress for 5 s. Undefined if the
   * member is healthy.
   */
  readonly trouble: string | undefined;
  /**
   * Injects a crash in the middle of a multicast, for tests. As the leader, this member sends each of its broadcasts to
   * one member after the other. After `count` more of these sends, it closes itself in place of the next send, and
   * calls `crash`. If `count` is 0, it only calls `crash`, immediately.
   */
  crashAfterSends(count: number, crash: () => void): void;
}

/** What `openGroup` and `createGroup` return. `leave()` and `close()` release the socket of `openGroup`. */
export interface OpenedGroup<Message = Uint8Array> extends GroupHandle<Message>, AsyncDisposable {
  on: Listenable<GroupEvent<Message>>['on'] & Group<Message>['on'];
  /**
   * Iterates over all events from now on. If the iterator is read so slowly that it loses an event, it throws
   * GMS_READER_BEHIND, unless you pass `onDropped`.
   */
  events(options?: IterateOptions): AsyncIterableIterator<GroupEvent<Message>>;
  /**
   * Checks that the members' states are equal. Each member captures its `state` after the same message, and reports a
   * digest of it. Deliveries continue meanwhile. The default of `timeoutMs` is 60 s.
   * @throws GrpError GMS_NOT_VERIFIED, GMS_NOT_JOINED, GMS_NO_QUORUM, GMS_CLOSED
   */
  verify(options?: MulticastOptions): Promise<GroupVerification>;
  /**
   * Resolves when this member has ended. The value is the error if GMS_STATE_REFUSED, GMS_STATE_INCOMPLETE or GMS_BUG
   * has ended it, and otherwise `undefined`.
   */
  readonly closed: Closable['closed'];
  /** Leaves the group and closes the member, at the end of a block with `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * The member that `openGroup` and `createGroup` return. A wrapper or a fake only needs to be an {@link OpenedGroup}.
 */
export interface LocalGroup<Message = Uint8Array> extends OpenedGroup<Message> {
  /**
   * Declares members dead, so that they no longer count towards the majority. This lets a group that has lost its
   * majority continue with its state. It is enough to call it on one survivor.
   *
   * Be sure that these members have ended, and that no member is still running behind a partition. Otherwise there
   * would be two groups, which never merge.
   *
   * All members also stop contacting the addresses of the dead members, unless these are seeds. For that purpose, you
   * can also pass former members that are no longer in the view.
   * @param members ids, or names that only one member has
   * @returns those of the given members that are still in the view
   * @throws GrpError ARGUMENT_INVALID if this member is among them
   */
  down(members: readonly string[]): readonly GroupMember[];
}

/**
 * The transport that a member needs, such as `@grp/link`. A link is the connection to one peer, on which messages
 * arrive exactly once and in order. If some are lost, or a node restarts, the link is reset, and both sides are
 * notified through `onReset`.
 */
export interface Links extends FifoTransport {
  /** A message of at most this size travels in one datagram. */
  readonly frameBytes: number;
  /**
   * Set if `send` copies each message, and the links do not use a received message after passing it on. The group may
   * then free the memory of sent and received messages.
   */
  readonly copies?: boolean;
  /**
   * Returns false, and queues nothing, if the queue to this peer is full. `onWritable` reports when it has room again.
   */
  send(to: Address, message: Uint8Array): boolean;
  /** Sends queued messages immediately, instead of at the end of this turn of the event loop. */
  flush?(): void;
  onWritable(listener: (peer: Address) => void): Cancel;
  /**
   * Reports that a peer's port is closed (`refused`), or that the peer has not acknowledged messages for some time
   * (`silent`). The peer may still be alive.
   */
  onTrouble(listener: (peer: Address, reason: 'refused' | 'silent') => void): Cancel;
  /** Returns a function that tells whether any message sent to this peer before `track` is still unacknowledged. */
  track?(peer: Address): (() => boolean) | undefined;
  /** If the link to this peer uses a stream that has stalled, falls back to datagrams. This resets the link. */
  resetIfStalled?(peer: Address): void;
  /**
   * Returns the byte counts of the link to this peer, which include partly transferred messages. Without this method, a
   * peer appears to be silent while a long message from it is arriving.
   */
  progress?(peer: Address):
    | {
        readonly queuedBytes: number;
        readonly acknowledgedBytes: number;
        readonly receivedBytes: number;
        /** Whether a message has partly arrived. */
        readonly isReceiving: boolean;
      }
    | undefined;
  /** Drops all data about a peer that will not return. */
  forget(peer: Address): void;
}

/** The failure detector that a member needs, such as `@grp/swim` or the result of `createHeartbeatDetector`. */
export interface FailureDetector {
  /** Reports that a member seems to have failed. A restarted node has a new id, so old suspicions do not affect it. */
  onSuspect(listener: (member: NodeId) => void): Cancel;
  /** Reports that a member is no longer suspected. */
  onTrust(listener: (member: NodeId) => void): Cancel;
  /**
   * Tells the detector that `member` may have failed, so that it can check it now. The reason is `refused` if the
   * member's port is closed. It is `silent` if the member just has not responded, which also happens when it is busy.
   */
  hint(member: NodeId, reason?: 'refused' | 'silent'): void;
  /**
   * Sets the members to watch. A detector that watches the whole cluster does not need this method. The detector must
   * end its suspicion of members that it no longer watches, because otherwise they could never rejoin.
   */
  watch?(members: readonly GroupMember[]): void;
}

/**
 * Looks up the addresses of seeds, as `resolveSeeds` of `@grp/transport-udp` does. It must not reject, but list the
 * seeds that it could not resolve in `failures`.
 */
export type SeedResolver = (seeds: readonly string[]) => Promise<{
  readonly addresses: readonly Address[];
  readonly failures: readonly { readonly seed: string; readonly message: string }[];
}>;
