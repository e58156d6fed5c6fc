import type { Closable, Listenable, Millis, NodeId } from '@grp/core';
import type { OrderingStatistics } from '@grp/ordering';
import type { GroupInfo, GroupOrder, LeaveReason, RequestOptions, TrackerClient, TrackerMember } from '@grp/tracker';

/** A delivered message. Its text is safe to print. */
export interface ChatMessage<Message = string> {
  readonly type: 'message';
  readonly group: string;
  readonly from: string;
  readonly fromId: NodeId;
  readonly text: string;
  /** With a codec: the decoded value. Undefined if the text is no such value, for example because a person typed it. */
  readonly value?: Message | undefined;
  /**
   * In total order, the number of the message in the group, which is the same at every member. In FIFO order, its
   * number among the messages of the sender.
   */
  readonly sequence: number;
  readonly order: GroupOrder;
  readonly view: number;
  /**
   * When it was sent, according to its sender: ms since 1970 by the tracker's clock. 0 if the sender gave an invalid
   * time.
   */
  readonly wallMs: number;
  readonly isOwn: boolean;
  /** True for a message from before this member joined. Another member has sent it. */
  readonly isReplay: boolean;
}

/** Why a member is gone. */
export interface Departure {
  readonly nick: string;
  readonly reason: LeaveReason;
  /** The reason that the member gave, or who removed it. */
  readonly text: string;
}

/**
 * `blocked`: the tracker is lost, and the members that respond are no majority. In total order, no messages are
 * delivered then.
 */
export type GroupStatus = 'joining' | 'active' | 'flushing' | 'blocked';

/** The events of a messenger. */
export type MessengerEvent<Message = string> =
  | ChatMessage<Message>
  /** A new view. Later messages are delivered in it. */
  | {
      readonly type: 'view';
      readonly group: string;
      readonly number: number;
      readonly members: readonly string[];
      readonly joined: readonly string[];
      readonly left: readonly Departure[];
    }
  /** A member has joined or left. The event `view` follows when the members have installed the new view. */
  | { readonly type: 'joined'; readonly group: string; readonly nick: string; readonly isBack: boolean }
  | ({ readonly type: 'left'; readonly group: string } & Departure)
  | { readonly type: 'topic'; readonly group: string; readonly text: string; readonly by: string }
  | { readonly type: 'policy'; readonly group: string; readonly info: GroupInfo }
  | { readonly type: 'member'; readonly group: string; readonly member: TrackerMember }
  | { readonly type: 'invite'; readonly group: string; readonly by: string }
  | { readonly type: 'removed'; readonly group: string; readonly reason: LeaveReason; readonly text: string }
  | { readonly type: 'status'; readonly group: string; readonly status: GroupStatus }
  /** The path to a member has changed. */
  | { readonly type: 'path'; readonly group: string; readonly nick: string; readonly path: PeerPath }
  | { readonly type: 'motd'; readonly text: string }
  | { readonly type: 'tracker'; readonly state: 'lost' | 'back'; readonly reason: string }
  /**
   * `MESSENGER_UNKNOWN_FATE`: own messages may be lost, and are not sent again. `MESSENGER_GAP`: this member may have
   * missed messages, because it was out of the group, or the group was split. `MESSENGER_NO_HISTORY`: the earlier messages
   * have not arrived. `MESSENGER_NO_KEY`: `join` has got a key, but the group is open to all.
   */
  | {
      readonly type: 'trouble';
      readonly group: string;
      readonly code: string;
      readonly text: string;
      /** With `MESSENGER_UNKNOWN_FATE`: the texts of these messages, oldest first. With a codec, as it encoded them. */
      readonly messages?: readonly string[];
    };

/** How messages reach another member: directly, through the tracker, or not at all. */
export type PeerPath = 'direct' | 'relay' | 'none';

/** Another member, and the path to it. */
export interface PeerInfo {
  readonly nick: string;
  readonly id: NodeId;
  readonly path: PeerPath;
  /** The address from which its datagrams come. Without a path, the address that it has given. */
  readonly address: string;
  readonly rttMs: Millis | undefined;
  /** How long ago the last frame from it arrived. */
  readonly silentMs: Millis | undefined;
  readonly role: TrackerMember['role'];
  readonly away: string | undefined;
  readonly isIgnored: boolean;
  /** Frames that wait or were dropped, because it sends faster than this member accepts. */
  readonly flood: { readonly heldBytes: number; readonly delayed: number; readonly dropped: number };
}

/** A group that this messenger is in. */
export interface GroupState {
  readonly group: string;
  readonly order: GroupOrder;
  /** True: the group was created with the order `isis`. Its `order` is `total`. */
  readonly isis?: boolean;
  readonly status: GroupStatus;
  readonly topic: string;
  readonly view: number;
  readonly members: readonly string[];
  /** Delivered since `markRead`. */
  readonly unread: number;
  /** How many other members have a path, and how many there are. */
  readonly reached: number;
  readonly others: number;
}

/** Measurements in one group since this member joined it. */
export interface GroupMetricsReport {
  readonly group: string;
  readonly order: GroupOrder;
  /** The total order is that of ISIS. */
  readonly isis?: boolean;
  readonly sent: number;
  /** Messages from other members. */
  readonly received: number;
  /** `sent` and `received` together. */
  readonly exchanged: number;
  readonly bytesSent: number;
  readonly bytesReceived: number;
  readonly durationMs: Millis;
  /** Exchanged messages per second since this member joined. */
  readonly throughputPerSecond: number;
  /** For messages of others: from `send` at the sender to the delivery here. */
  readonly latencyMs: { readonly p50?: number; readonly p95?: number; readonly p99?: number; readonly count: number };
}

/** Measurements of a messenger, by group. */
export interface MessengerMetrics {
  readonly nick: string;
  readonly durationMs: Millis;
  readonly groups: readonly GroupMetricsReport[];
  /** Refused frames and messages, by reason. */
  readonly refused: Readonly<Record<string, number>>;
}

/** Options of `join`. */
export interface JoinOptions extends RequestOptions {
  /** The key of a group that has one. A new group gets it. */
  readonly key?: string | undefined;
  /** Creates the group if it does not exist (default true). */
  readonly create?: boolean | undefined;
  /**
   * The order of a new group (default `fifo`). An existing group keeps its order. `isis` is total order on which all
   * members agree, without a sequencer.
   */
  readonly order?: GroupOrder | 'isis' | undefined;
}

/** Options of `close`. */
export interface StopOptions {
  /** The reason that the other members see. */
  readonly reason?: string | undefined;
  /**
   * How long to wait until all members have the own messages (default 50 ms). After that, members that have them pass
   * them on, and the event `trouble` names them.
   */
  readonly drainMs?: Millis | undefined;
}

/** One member of several groups. Messages are text, or values when the messenger has a codec. */
export interface Messenger<Message = string> extends Listenable<MessengerEvent<Message>>, Closable {
  readonly nick: string;
  /** For requests to the tracker: topic, away, policy, kick and lists. */
  readonly tracker: TrackerClient;
  /** Connects to the tracker. @throws GrpError TRACKER_LOST, TRACKER_NICK_TAKEN, … */
  start(options?: RequestOptions): Promise<void>;
  /** @throws GrpError MESSENGER_JOINED, TRACKER_* */
  join(group: string, options?: JoinOptions): Promise<GroupState>;
  /** @throws GrpError MESSENGER_NOT_JOINED, TRACKER_* */
  leave(group: string, reason?: string, options?: RequestOptions): Promise<void>;
  /**
   * Sends a message to all members of the group, including this one.
   * @throws GrpError MESSENGER_NOT_JOINED, MESSENGER_TEXT_EMPTY, MESSENGER_TEXT_TOO_LONG, MESSENGER_MUTED,
   * MESSENGER_BUSY
   */
  send(group: string, message: Message): void;
  groups(): readonly GroupState[];
  /** @throws GrpError MESSENGER_NOT_JOINED */
  group(group: string): GroupView<Message>;
  /** Hides the messages of a nick, or shows them again. */
  ignore(nick: string, isIgnored: boolean): void;
  metrics(): MessengerMetrics;
  /** Reports its metrics to the tracker, leaves all groups, and closes the messenger. Idempotent. */
  close(options?: StopOptions): Promise<void>;
  /** @deprecated Use `close`. */
  stop(options?: StopOptions): Promise<void>;
}

/** The state of one group in detail. */
export interface GroupView<Message = string> {
  readonly state: GroupState;
  readonly peers: readonly PeerInfo[];
  readonly ordering: OrderingStatistics;
  /** The number of own messages that not all members have acknowledged yet. */
  readonly unsettled: number;
  readonly metrics: GroupMetricsReport;
  readonly history: readonly ChatMessage<Message>[];
  markRead(): void;
}
