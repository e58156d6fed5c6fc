// The limits of the Serf layer. Some are the defaults of Serf 0.9.4 to 0.10.x, which this node must share to work with
// Serf agents. The others keep a hostile peer from using up this node's memory or CPU.
import { encodeSerf } from '@grp/memberlist-wire';

/** For how many Lamport times events and queries are remembered, to detect duplicates. This is Serf's buffer size. */
export const recentTimesCount = 512;
/** The largest encoded user event that this node sends. */
export const eventBytesMax = 512;
/** The largest name plus payload of an event that this node accepts. Serf cannot be configured to send more. */
export const eventAcceptBytesMax = 9_216;
/** The largest encoded query that this node sends. */
export const queryBytesMax = 1_024;
/** The largest encoded response that this node sends. The limit also applies to a response wrapped for a relay. */
export const responseBytesMax = 1_024;
/** The longest objection to the removal of a key, in UTF-16 units. It fits into a response at 3 bytes for each. */
export const objectionLengthMax = 280;
/** The encoded size of a response from the member `from`, assuming the largest 32-bit time and id. */
export function responseBytes(from: string, payload: Uint8Array): number {
  return encodeSerf({ type: 'query-response', time: 0xffff_ffff, id: 0xffff_ffff, from, flags: 0, payload }).length;
}

/**
 * The largest message that this node gossips on. It fits into one datagram even with encryption and a label. A larger
 * message is handled locally but not passed on.
 */
export const passOnBytesMax = 1_100;
/** Serf's QueryTimeoutMult. A query's default timeout is the gossip interval × this factor × ⌈log10(n + 1)⌉. */
export const queryTimeoutFactor = 16;
/** The longest time that a query stays open, whether this node or a peer has asked it. */
export const queryTimeoutMsMax = 3_600_000;

/** The most events with the same Lamport time. Events share a time only if members send them concurrently. */
export const eventsPerTimeMax = 256;
/** The total size of all remembered events. Beyond it, the oldest events are discarded. */
export const eventMemoryBytesMax = 1_048_576;
/** The most queries with the same Lamport time. */
export const queriesPerTimeMax = 256;
/** The most received queries that may await the application's response. Beyond it, the oldest is evicted. */
export const unansweredMax = 1_024;
/** The most queries that may wait for their sender to become a known member. Beyond it, the oldest is evicted. */
export const earlyQueriesMax = 64;
/** The most queries that this node may have in flight. Further queries are refused. */
export const askedMax = 256;
/** The highest `relayCount` of this node's queries: how many members relay an extra copy of each response. */
export const relayCountMax = 5;
/** The most filters in one query. A query with more does not select this node. */
export const filtersMax = 16;
/**
 * The most steps that matching one query's patterns may take, which is about 10 ms of work. For comparison, matching
 * `^(web|db)-[0-9]+$` against `web-17` is charged 105 steps.
 */
export const filterStepsMax = 200_000;
/** The most intents that are buffered for members that have not joined yet. Beyond it, the oldest is evicted. */
export const recentIntentsMax = 1_024;
/** How long such an intent is buffered. This is Serf's RecentIntentTimeout. */
export const recentIntentMs = 300_000;
/** The longest member name in an intent. Serf itself limits names to 128 bytes. */
export const intentNameLengthMax = 255;
