// Decides for request-machine.ts which file servers get the content of a put, and whether a put is bound to fail. It
// reads this node's replica of the metadata, which may be stale. The caller makes sure that the replica is current
// before it passes on a refusal.
//
// A "blob" is the content of one attempt to put a file. Normally the client asks where to upload it (`open-put`), and
// then commits the acknowledgements ("acks") of those file servers (`commit-put`). An ack has the server's
// "incarnation", the position at which it joined, and an "epoch", the position at which the put was ordered. A small
// file can be put "inline" instead, with its content in the log entry. A "tombstone" records that a blob was abandoned
// or deleted. See also "Rules" in PROTOCOL.md.
import type { Millis, Random } from '@grp/core';
import type { ServiceConfig } from '../config.ts';
import { failed, type MetaReply, type MetaRequest, type RequestOf } from '../messages.ts';
import { conflictOf, fullness } from '../meta/apply.ts';
import type { DfsMeta } from '../meta/meta.ts';
import { viewOf, type FreeBytes } from '../meta/reads.ts';
import { writeQuorumOf } from '../meta/records.ts';
import { type Ack, type ServerId, type ServerView, blobIdFrom } from '../model.ts';
import { placeReplicas } from '../placement.ts';
import { failureReply, fullReply } from './conversions.ts';
import type { RequestInput } from './requests.ts';

export interface PlannerOptions {
  readonly meta: DfsMeta;
  readonly config: ServiceConfig;
  readonly random: Random;
  /** Returns the free space of each file server, as far as this node's master knows it. */
  readonly free: () => FreeBytes;
  /** Whether this node's master has had a heartbeat from the server (default: from none). */
  readonly hasHeartbeat?: (server: ServerId) => boolean;
  /** Whether this incarnation of a server is retiring and expects no more puts (default: none is). */
  readonly isClosed?: (server: ServerId, incarnation: number) => boolean;
  /** Returns the file servers that are probably running, whether or not they have joined (default: none). */
  readonly running?: () => readonly ServerId[];
}

/** `serving` is false while this node is recovering. `leader` is the leader's address, if that is known. */
export type Leadership = Omit<Extract<RequestInput, { type: 'leadership' }>, 'type'>;

/** How long the leader tells puts to retry while it waits for the next running server to join. */
const joinTimeoutMs = 5_000;

export class PutPlanner {
  readonly #options: PlannerOptions;
  /** When puts began to wait for servers to join. Each change to the list of servers restarts the wait. */
  #joinWait: { readonly serversChangedAt: number; readonly since: Millis } | undefined;

  constructor(options: PlannerOptions) {
    this.#options = options;
  }

  /**
   * Returns the refusal for a put that would exceed the store's quota or file limit, or else undefined. Retries are not
   * checked, and neither are puts that have already begun and are asking for more servers (`avoid` is not empty).
   */
  limitRefusal(request: RequestOf<'open-put'>): MetaReply | undefined {
    const { name, bytesHint: bytes = 0, avoid } = request;
    const full = avoid.length > 0 || this.isRepeated(request) ? undefined : fullness(this.#state, { name, bytes });
    return full && fullReply(this.#state, full);
  }

  /**
   * Returns the conflict if the put's `ifVersion` or `ifAbsent` fails in this replica, or else undefined. A retry is
   * not checked, because it could conflict with the version that its own first attempt created.
   */
  conditionRefusal(request: RequestOf<'open-put' | 'commit-put'>): MetaReply | undefined {
    const { name, ifVersion, ifAbsent } = request;
    if (!isConditional(request) || this.isRepeated(request)) return undefined;
    return conflictOf(this.#state, name, { ifVersion, ifAbsent });
  }

  /**
   * Whether the log already knows this put, by its request id or its blob. Such a retry must get its outcome from the
   * log.
   */
  isRepeated(request: RequestOf<'open-put' | 'commit-put'>): boolean {
    const { requests, blobs, tombstones } = this.#state;
    if (requests.has(request.requestId)) return true;
    return request.kind === 'commit-put' && (blobs.has(request.blob) || tombstones.has(request.blob));
  }

  /** Answers `open-put`: creates a blob id, and chooses the servers to which the client should upload the content. */
  place(
    { replicas, bytesHint = 0, avoid }: RequestOf<'open-put'>,
    { leading, leader }: Leadership,
    now: Millis,
  ): MetaReply {
    const { random, config } = this.#options;
    const { epoch, servers } = this.view();
    const count = replicas ?? config.replicasDefault;
    const blob = blobIdFrom(random);
    const { reserveBytes } = config;
    const targets = placeReplicas({ blob, servers, count, bytes: bytesHint, reserveBytes, avoid });
    const writeQuorum = writeQuorumOf(count);

    // A placement with too few servers makes the client give up. So a follower redirects to the leader instead, in case
    // it has not yet learned of a server that has joined.
    // This does not apply to a put that asks for replacements, and so lists the servers that it has tried in `avoid`.
    const hasTooFew = targets.length < writeQuorum && avoid.length === 0;
    if (hasTooFew && !leading && leader !== undefined) return failureReply('not-leader', leader);
    if (hasTooFew && this.#waitsForJoins(writeQuorum - targets.length, { leading, now })) {
      return failed('DFS_BUSY', 'running file servers have not joined the store yet');
    }
    return { kind: 'placement', blob, epoch, targets, writeQuorum };
  }

  /**
   * Whether a put should be retried because at least `count` more servers are about to join. For example, three new
   * nodes are running, but the log has registered only the first one. On a lone node, there is nobody to wait for, and
   * the same put fails immediately.
   *
   * On the leader, the first such put starts a wait, and the result becomes false after `joinTimeoutMs`.
   */
  #waitsForJoins(count: number, { leading, now }: { readonly leading: boolean; readonly now: Millis }): boolean {
    const { servers, serversChangedAt } = this.#state;
    const joining = this.#options.running?.().filter((id) => servers.get(id)?.up !== true) ?? [];
    if (joining.length < count) return false;
    if (!leading) return true; // No server can join until a leader is elected.

    if (this.#joinWait?.serversChangedAt !== serversChangedAt) this.#joinWait = { serversChangedAt, since: now };
    return now - this.#joinWait.since < joinTimeoutMs;
  }

  get #state() {
    return this.#options.meta.state;
  }

  /** Returns the file servers as this replica knows them. */
  view(): ServerView {
    return viewOf(this.#state, this.#options.free());
  }

  /**
   * Chooses the servers for an inline put, and returns acks in their name, although they store the content only later.
   * Returns undefined if the put cannot be inline: too much inline content is waiting, a server that the log lists as
   * up has not sent this leader a heartbeat yet, or too few servers are available.
   */
  promisedAcks({ blob, bytes, replicas }: RequestOf<'commit-put'>): readonly Ack[] | undefined {
    const { config, hasHeartbeat = () => false } = this.#options;
    const { reserveBytes, replicasDefault: count } = config;
    const { epoch, servers } = this.view();
    if (this.#state.inline.bytes >= config.inlineBytesMax) return undefined;
    if (servers.some(({ id, up }) => up && !hasHeartbeat(id))) return undefined;
    const targets = placeReplicas({ blob, servers, count: replicas ?? count, bytes, reserveBytes });
    if (targets.length < writeQuorumOf(replicas ?? count)) return undefined;
    return targets.map(({ id: node, incarnation }) => ({ node, incarnation, epoch }));
  }

  /**
   * Returns the request without the acks of "closed" servers, which are retiring and expect no more puts. Such a server
   * may be shut down at any time, so no put may rely on it.
   */
  dropClosedAcks(request: MetaRequest): MetaRequest {
    const { isClosed } = this.#options;
    const isOpen = ({ node, incarnation }: Ack): boolean => isClosed?.(node, incarnation) !== true;
    if (request.kind === 'commit-put') return { ...request, acks: request.acks.filter(isOpen) };
    if (request.kind !== 'add-holders') return request;
    // `add-holders` registers replicas that were stored after the commit. Keep the ack of a server that the log already
    // lists as a holder of the blob, because that is how the server confirms that it has stored an inline put.
    const isHolder = (blob: string, { node }: Ack) => this.#state.blobs.copiesOf(blob)?.holders.includes(node) === true;
    return { ...request, items: request.items.filter(({ blob, ack }) => isOpen(ack) || isHolder(blob, ack)) };
  }
}

export function isConditional({ ifVersion, ifAbsent }: RequestOf<'open-put' | 'commit-put'>): boolean {
  return ifVersion !== undefined || ifAbsent === true;
}
