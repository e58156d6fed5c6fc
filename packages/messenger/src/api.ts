// The public types of the messenger: the `Messenger` interface, its events, and the state and metrics that it reports.
//
// A messenger is a member of any number of groups (also called channels), in which it is known by its "nick". A server
// called the "tracker" keeps each group's member list and publishes numbered versions of it, called "views". Messages
// travel directly between the members where possible. messenger.ts implements the interface.
//
// Each group has an "order". In FIFO order, the messages of each sender are delivered in the order in which they were
// sent. In total order, all members also deliver the messages of different senders in the same order.
import type { Closable, Listenable, Millis, NodeId } from '@grp/core';
import type { OrderingStatistics } from '@grp/ordering';
import type { GroupInfo, GroupOrder, LeaveReason, RequestOptions, TrackerClient, TrackerMember } from '@grp/tracker';

/** A delivered message. Its text is safe to print. */
export interface ChatMessage<Message = string> {
  readonly type: 'message';
  readonly group: string;
  /** The sender's nick. */
  readonly from: string;
  readonly fromId: NodeId;
  readonly text: string;
  /**
   * The decoded value, if the messenger has a codec. Undefined if the codec cannot decode the text, for example because
   * a person typed it.
   */
  readonly value?: Message | undefined;
  /**
   * In total order, the message's position in the group, which is the same at every member. In FIFO order, its position
   * among the messages of its sender.
   */
  readonly sequence: number;
  readonly order: GroupOrder;
  /** The number of the view in which the message was delivered. */
  readonly view: number;
  /**
   * When the message was sent, according to its sender, in milliseconds since 1970 by the tracker's clock. 0 if the
   * sender gave an invalid time.
   */
  readonly wallMs: number;
  /** True if this member sent the message. */
  readonly isOwn: boolean;
  /** True for a message from the history: it was sent while this member was absent, and another member replayed it. */
  readonly isReplay: boolean;
}

/** A member that has left a group, and why. */
export interface Departure {
  readonly nick: string;
  readonly reason: LeaveReason;
  /** The reason that the member gave, or who removed it. */
  readonly text: string;
}

/**
 * - `joining`: this member is waiting for its first view.
 * - `active`: messages are delivered normally.
 * - `flushing`: the members are finishing the messages of the old view before they install a new one.
 * - `blocked`: the tracker is unreachable, and the members that still respond are not a majority. In total order, no
 *   messages are delivered in this state.
 */
export type GroupStatus = 'joining' | 'active' | 'flushing' | 'blocked';

/** The events of a messenger. */
export type MessengerEvent<Message = string> =
  | ChatMessage<Message>
  /** This member has installed a new view, and delivers the next messages in it. The strings are nicks. */
  | {
      readonly type: 'view';
      readonly group: string;
      readonly number: number;
      readonly members: readonly string[];
      readonly joined: readonly string[];
      readonly left: readonly Departure[];
    }
  /**
   * A member has joined or left. A `view` event follows once the new view is installed. `isBack` is true if the tracker
   * has put a returning member back into the group, without a new `join`.
   */
  | { readonly type: 'joined'; readonly group: string; readonly nick: string; readonly isBack: boolean }
  | ({ readonly type: 'left'; readonly group: string } & Departure)
  /**
   * The topic has changed. `by` is a nick, or 'the tracker'. It is empty if this member was disconnected from the
   * tracker at the time.
   */
  | { readonly type: 'topic'; readonly group: string; readonly text: string; readonly by: string }
  /** The group's settings have changed, for example who may join it. */
  | { readonly type: 'policy'; readonly group: string; readonly info: GroupInfo }
  /** A member's details have changed, such as its role or its address. */
  | { readonly type: 'member'; readonly group: string; readonly member: TrackerMember }
  /** This member has been invited to a group. `by` is the inviter's nick, or 'the tracker'. */
  | { readonly type: 'invite'; readonly group: string; readonly by: string }
  /** This member is no longer in the group, for example because of a kick, or because it lacks the group's `keys`. */
  | { readonly type: 'removed'; readonly group: string; readonly reason: LeaveReason; readonly text: string }
  | { readonly type: 'status'; readonly group: string; readonly status: GroupStatus }
  /** The path to a member has changed. */
  | { readonly type: 'path'; readonly group: string; readonly nick: string; readonly path: PeerPath }
  /** The tracker's message of the day. */
  | { readonly type: 'motd'; readonly text: string }
  /** The connection to the tracker was lost, or has been restored. The groups keep working in between. */
  | { readonly type: 'tracker'; readonly state: 'lost' | 'back'; readonly reason: string }
  /**
   * A problem that the user should know about. The most important codes are:
   * - `MESSENGER_UNKNOWN_FATE`: some messages that this member sent may be lost. They are not sent again.
   * - `MESSENGER_GAP`: this member may have missed messages, because it was out of the group or the group was split.
   * - `MESSENGER_NO_HISTORY`: no member sent the history in time, so the earlier messages are missing.
   * - `MESSENGER_OTHER_KEY`: a member lacks the same `keys`, and holds up the group until it leaves or is kicked.
   * - `MESSENGER_NO_KEY`: `join` was given a key, but the group is open to everybody.
   */
  | {
      readonly type: 'trouble';
      /** Empty if the problem does not concern a particular group. */
      readonly group: string;
      readonly code: string;
      readonly text: string;
      /**
       * For `MESSENGER_UNKNOWN_FATE`, the texts of the affected messages, oldest first. With a codec, they are in
       * encoded form.
       */
      readonly messages?: readonly string[];
    };

/** How messages reach another member: directly, through the tracker, or not at all. */
export type PeerPath = 'direct' | 'relay' | 'none';

/** Another member, and the path to it. */
export interface PeerInfo {
  readonly nick: string;
  readonly id: NodeId;
  readonly path: PeerPath;
  /** The address of the direct path to the member. Without a direct path, the address that it has registered. */
  readonly address: string;
  /** The smoothed round-trip time. Undefined until the member has answered a ping. */
  readonly rttMs: Millis | undefined;
  /** How long ago this member last heard from it. Undefined if it never has. */
  readonly silentMs: Millis | undefined;
  readonly role: TrackerMember['role'];
  /** The member's away message, if it has set one. */
  readonly away: string | undefined;
  /** True if `ignore` hides the member's messages. */
  readonly isIgnored: boolean;
  /**
   * Shows whether the member sends faster than this one accepts: the bytes that are queued now, and how many frames
   * (the units in which members exchange data) have been delayed or dropped so far.
   */
  readonly flood: { readonly heldBytes: number; readonly delayed: number; readonly dropped: number };
}

/** A group that this messenger is in. */
export interface GroupState {
  readonly group: string;
  readonly order: GroupOrder;
  /** True if the group was created with the order `isis` (see `JoinOptions.order`). Its `order` is then `total`. */
  readonly isis?: boolean;
  readonly status: GroupStatus;
  readonly topic: string;
  /** The number of the latest known view, and the nicks of its members. */
  readonly view: number;
  readonly members: readonly string[];
  /** How many new messages from other members have been delivered since the last call of `markRead`. */
  readonly unread: number;
  /** This member has a path to `reached` of the group's `others` other members. */
  readonly reached: number;
  readonly others: number;
}

/** Measurements in one group since this member joined it. */
export interface GroupMetricsReport {
  readonly group: string;
  readonly order: GroupOrder;
  /** True if the group was created with the order `isis`. */
  readonly isis?: boolean;
  readonly sent: number;
  /** The number of messages received from other members. */
  readonly received: number;
  /** The sum of `sent` and `received`. */
  readonly exchanged: number;
  readonly bytesSent: number;
  readonly bytesReceived: number;
  readonly durationMs: Millis;
  /** Exchanged messages per second since this member joined. */
  readonly throughputPerSecond: number;
  /** The time from another member's call of `send` to the delivery here. `count` is the number of samples. */
  readonly latencyMs: { readonly p50?: number; readonly p95?: number; readonly p99?: number; readonly count: number };
}

/** Measurements of a messenger, by group. */
export interface MessengerMetrics {
  readonly nick: string;
  readonly durationMs: Millis;
  readonly groups: readonly GroupMetricsReport[];
  /** How many incoming frames and messages were rejected, by reason. */
  readonly refused: Readonly<Record<string, number>>;
}

/** Options of `join`. */
export interface JoinOptions extends RequestOptions {
  /** The group's key (a password), if it has one. If this call creates the group, it sets the key. */
  readonly key?: string | undefined;
  /** Creates the group if it does not exist (default true). */
  readonly create?: boolean | undefined;
  /**
   * The order of a new group (default `fifo`). An existing group keeps its order. With `total`, the oldest member acts
   * as a sequencer and orders all messages. `isis` is also a total order, but the members agree on it without a
   * sequencer.
   */
  readonly order?: GroupOrder | 'isis' | undefined;
}

/** Options of `close`. */
export interface StopOptions {
  /** The reason that the other members see. */
  readonly reason?: string | undefined;
  /**
   * How long to wait for all members to acknowledge the messages that this member has sent (default 50 ms). Messages
   * that are still unacknowledged then are reported in a `trouble` event, although members that have received them pass
   * them on.
   */
  readonly drainMs?: Millis | undefined;
}

/** One member of several groups. Messages are text, or values when the messenger has a codec. */
export interface Messenger<Message = string> extends Listenable<MessengerEvent<Message>>, Closable {
  readonly nick: string;
  /** The tracker client. Use it to set a topic, an away message or a policy, to kick members, and to get lists. */
  readonly tracker: TrackerClient;
  /**
   * Connects to the tracker. Call this before `join`.
   * @throws GrpError TRACKER_LOST, TRACKER_NICK_TAKEN, …
   */
  start(options?: RequestOptions): Promise<void>;
  /**
   * Joins a group, and by default creates it if it does not exist. Resolves once the tracker has admitted this member.
   * @throws GrpError MESSENGER_JOINED, TRACKER_*
   */
  join(group: string, options?: JoinOptions): Promise<GroupState>;
  /**
   * Leaves a group, after a short wait for this member's messages to be acknowledged. The other members see `reason`.
   * @throws GrpError MESSENGER_NOT_JOINED, TRACKER_*
   */
  leave(group: string, reason?: string, options?: RequestOptions): Promise<void>;
  /**
   * Sends a message to all members of the group, including this one.
   * @throws GrpError MESSENGER_NOT_JOINED, MESSENGER_TEXT_EMPTY, MESSENGER_TEXT_TOO_LONG, MESSENGER_MUTED,
   * MESSENGER_BUSY
   */
  send(group: string, message: Message): void;
  /** Returns the state of each group that this messenger is in. */
  groups(): readonly GroupState[];
  /**
   * Returns a snapshot of one group, with its peers, history and statistics.
   * @throws GrpError MESSENGER_NOT_JOINED
   */
  group(group: string): GroupView<Message>;
  /** Hides the messages of a nick, or shows them again. */
  ignore(nick: string, isIgnored: boolean): void;
  /** Returns the measurements of the current groups, and of groups that this member has left. */
  metrics(): MessengerMetrics;
  /** Reports the metrics to the tracker, leaves all groups, and closes the messenger. Idempotent. */
  close(options?: StopOptions): Promise<void>;
}

/** A detailed snapshot of one group, as `Messenger.group` returns it. Despite its name, it is not a member list. */
export interface GroupView<Message = string> {
  readonly state: GroupState;
  readonly peers: readonly PeerInfo[];
  /** The statistics of `@grp/ordering`, the protocol that delivers the group's messages. */
  readonly ordering: OrderingStatistics;
  /** How many of this member's messages have not yet been acknowledged by all members. */
  readonly unsettled: number;
  readonly metrics: GroupMetricsReport;
  /** The group's most recent messages, oldest first. */
  readonly history: readonly ChatMessage<Message>[];
  /** Resets the group's count of unread messages to 0. */
  markRead(): void;
}
