// Keeps a file server registered with the master, which runs on the leader of the metadata's replicated log and repairs
// the store. A "blob" is the content of one file version, and a "replica" is one server's copy of a blob.
//
//   server                            master
//     join          ────────────────▶
//                   ◀──────────────── joined (incarnation)
//     hold-report   ────────────────▶                          one for each page of the server's blobs
//                   ◀──────────────── unwanted (blobs to delete)
//     heartbeat     ────────────────▶                          every second, also while the report runs
//                   ◀──────────────── alive, or expelled
//
// The "incarnation" is the log position of the join. The server includes it when it acknowledges a stored blob, and
// such an acknowledgement is valid only while the incarnation is current. The log forgets a server's replicas when the
// server joins, so the server then reports all its blobs. If the log has declared the server down, the master replies
// `expelled`, and the server joins again.
//
// An "epoch" is a log position that serves as a timestamp. A blob's epoch is the position at which its put or copy was
// ordered. The epoch in a reply is the master's position when it replied.
//
// The server deletes only the blobs that the master names. It cannot know by itself whether other servers still have
// their replicas, for example after a power failure.
//
// This file also reports corrupt replicas ("rot"), and announces the server's retirement, during which the master moves
// its replicas to other servers. See rules 2 and 12 in PROTOCOL.md.
import type { Clock, Logger, Millis, Random } from '@grp/core';
import { plural, sleep, sharedAbortController } from '@grp/core/internal';
import type { MetaReply, MetaRequest } from '../../messages.ts';
import { blobIdFrom } from '../../model.ts';
import type { BlobStore, StoredBlob } from '../store/blob-store.ts';
import type { DamageWarning, UnnamedContent } from './unnamed-content.ts';

/**
 * The replicas that this server has found corrupt, including those found before a restart. Heartbeats repeat them, so
 * that a new master learns of them. `CorruptReplicas` in @grp/dfs-server implements this.
 */
interface CorruptList {
  /** The write of the list to disk, if one is in progress. */
  readonly saving: Promise<void> | undefined;
  add(blob: string): void;
  /** See `Registration.scrubbed`. */
  scrubbed(): void;
  /** Drops the replicas that have been deleted or replaced, saves the list if it has changed, and returns its ids. */
  refresh(): readonly string[];
}

/** The settings and dependencies of a `Registration`. */
export interface RegistrationOptions {
  /** The node's name, which is also the file server's id in the metadata. */
  readonly node: string;
  /** The address for clients and other file servers. */
  readonly address: string;
  /** The server's failure domain, such as a rack. Replicas are spread over zones. */
  readonly zone: string;
  readonly store: BlobStore;
  /** Looks up a blob's SHA-256 in this node's replica of the metadata. */
  readonly sha256Of: (blob: string) => string | undefined;
  /**
   * Sends a request to the leader of the metadata. Resolves with undefined if there is no response, and never rejects.
   */
  readonly ask: (request: MetaRequest) => Promise<MetaReply | undefined>;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly onJoined: () => void;
  readonly corrupt?: CorruptList;
  /** Hides blobs from the reports if the master might delete them by mistake. */
  readonly unnamed?: UnnamedContent;
}

const heartbeatMs = 1_000;
/** The first pause before a request is sent again. Further pauses double, up to `retryMaxMs`. */
const retryMs = 100;
const retryMaxMs = 1_000;
/** The longest pause between attempts to join. It is short because the node is not ready until it has joined. */
const joinRetryMaxMs = 250;
/** The number of blobs in one page of a report. Larger pages would keep the leader busy for too long. */
const pageBlobs = 1_000;
/**
 * The first report after a join lists a blob of up to this size without opening it, provided that the metadata knows
 * the blob. Such a blob normally has no file of its own that could have gone missing.
 */
const trustedBytesMax = 65_536;
const concurrentRemovalsMax = 64;
/** Limits both the `rot-report`s in flight and the corrupt replicas that are counted for the warning. */
const rotReportsMax = 1_000;
const dayMs = 86_400_000;
/**
 * Clients may send new content to a server for this long after it has begun to retire. It takes two heartbeats until
 * all nodes know of the retirement, and 5 s until a client refreshes its list of servers.
 */
const drainMs = 8_000;
/**
 * How long another server is still treated as retiring after the master last said so. This bridges a change of leader:
 * a new master learns of a retirement only from the retiring server's next heartbeat.
 */
const retiringKnownMs = 3 * heartbeatMs;

/** Joins the file store, sends heartbeats and reports the stored blobs, from `start` until `stop`. */
export class Registration {
  readonly #options: RegistrationOptions;
  readonly #stop = sharedAbortController();
  /** The blobs whose `rot-report` the master has not confirmed yet. */
  readonly #rotInFlight = new Set<string>();
  /**
   * The replicas found corrupt since the process started. This is a set because the same replica can be found several
   * times before it is replaced.
   */
  readonly #damaged = new Set<string>();
  #lostFiles = 0;
  /** When a corrupt replica or a lost file was last found. */
  #damagedAt: Millis = -Infinity;
  #incarnation = 0;
  /** The latest log position that a reply to a join or a heartbeat has mentioned. */
  #masterPosition = 0;
  /** The last incarnation in which a report was completed, or 0 if there has been none. */
  #reportedIncarnation = 0;
  /**
   * Set while this server is retiring. `idleBeats` counts the consecutive heartbeats at which no blob was being
   * written.
   */
  #retirement: { readonly since: Millis; idleBeats: number } | undefined;
  /** For each retiring server, when a reply to a heartbeat last listed it. */
  readonly #retiringAt = new Map<string, Millis>();
  /** When the first request after the leader's last response was sent. Undefined if none has been sent since. */
  #unansweredSince: Millis | undefined;
  /** How often the server has joined since the process started. */
  joinCount = 0;
  #running: Promise<void> | undefined;

  constructor(options: RegistrationOptions) {
    this.#options = options;
  }

  /** The current incarnation, or 0 while the server is not joined. Acknowledgements with 0 are not valid. */
  get incarnation(): number {
    return this.#incarnation;
  }

  /** Whether requests have gone unanswered for longer than the interval between two heartbeats. */
  get isUnanswered(): boolean {
    return this.#unansweredSince !== undefined && this.#options.clock.now() - this.#unansweredSince > heartbeatMs;
  }

  start(): void {
    this.#running ??= this.#run();
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#running;
    await this.#options.corrupt?.saving;
    await this.#options.unnamed?.check();
    this.#incarnation = 0;
  }

  /** Starts or cancels the retirement of this server. The retirement is not stored, so a restart also cancels it. */
  setRetiring(isRetiring: boolean): void {
    if (isRetiring === (this.#retirement !== undefined)) return;
    const { clock, logger } = this.#options;
    this.#retirement = isRetiring ? { since: clock.now(), idleBeats: 0 } : undefined;
    logger.log('info', isRetiring ? 'dfs.retiring' : 'dfs.retiring-ended');
  }

  /** Returns the ids of the servers that the master has recently listed as retiring. */
  retiring(): readonly string[] {
    const now = this.#options.clock.now();
    for (const [id, at] of this.#retiringAt) if (now - at > retiringKnownMs) this.#retiringAt.delete(id);
    return [...this.#retiringAt.keys()];
  }

  /** Reports a corrupt replica on this server to the master, which then has it replaced. */
  damaged(blob: string): void {
    this.#options.corrupt?.add(blob);
    if (this.#rotInFlight.has(blob) || this.#rotInFlight.size >= rotReportsMax) return;
    this.#rotInFlight.add(blob);
    if (this.#damaged.size < rotReportsMax) this.#damaged.add(blob);
    this.#damagedAt = this.#options.clock.now();
    void this.#reportRot(blob).finally(() => this.#rotInFlight.delete(blob));
  }

  /** Call this when a scrub, the periodic check of the disk, has read all replicas. */
  scrubbed(): void {
    this.#options.corrupt?.scrubbed();
  }

  /**
   * Records how many of the blob store's open files have been removed or replaced in total since the process started.
   */
  filesLost(count: number): void {
    this.#lostFiles = count;
    this.#damagedAt = this.#options.clock.now();
  }

  /**
   * Returns a warning if corruption or lost files were found in the last day, because the disk may be about to fail.
   */
  warning(): DamageWarning | undefined {
    if (this.#options.clock.now() - this.#damagedAt > dayMs) return undefined;
    const { size } = this.#damaged;
    if (size === 0) {
      const reason = `somebody has removed or replaced ${plural(this.#lostFiles, 'file')} in its directory; it writes the content again`;
      return { code: 'damage', reason };
    }
    const subject = `${plural(size, 'replica')} ${size === 1 ? 'was' : 'were'}`;
    return { code: 'damage', reason: `${subject} corrupt on its disk; "grp dfs repair" shows whether a file is lost` };
  }

  /**
   * Reports all stored blobs to the master, which has unneeded blobs deleted and missing replicas created again. Runs
   * after each join and each scrub. Resolves when the master has accepted the last page, or earlier if the server is
   * not joined, is expelled or stops.
   */
  async report(): Promise<void> {
    const { store, logger } = this.#options;
    // The report describes the disk as of the log position `asOf`. The master does not expect it to list a replica that
    // the log has recorded later.
    const [incarnation, asOf] = [this.#incarnation, this.#masterPosition];
    if (incarnation === 0) return;

    let reported = 0;
    // `after` is the last id of the previous page, or '' for the first page.
    for (let after = ''; ;) {
      const page = store.list(pageBlobs, after);
      const last = page.at(-1)?.blob;
      const isLast = page.length < pageBlobs;
      // The position equals the incarnation from the join until a heartbeat's reply brings a later one.
      const isFirstReport = asOf === incarnation;
      const blobs = await this.#describe(await this.#selectReportable(page, asOf), isFirstReport);
      // The page covers the ids with `after` < id ≤ `through`. If the master expects a blob in this range that is not
      // listed, it treats that replica as missing.
      const range = { ...(after !== '' && { after }), ...(!isLast && last !== undefined && { through: last }) };
      if (!(await this.#reportPage({ incarnation, asOf, ...range, blobs }))) return;
      reported += blobs.length;
      if (isLast || last === undefined) break;
      after = last;
    }
    this.#reportedIncarnation = incarnation;
    logger.log('debug', 'dfs.reported', { blobs: reported });
  }

  /** Sends a request to the leader, and keeps track of the wait for `isUnanswered`. */
  async #ask(request: MetaRequest): Promise<MetaReply | undefined> {
    this.#unansweredSince ??= this.#options.clock.now();
    const reply = await this.#options.ask(request);
    if (reply !== undefined) this.#unansweredSince = undefined;
    return reply;
  }

  /**
   * Returns the blobs of a page that may be reported. If `UnnamedContent` is hiding blobs, this waits until the node's
   * replica of the metadata has reached the position `asOf`.
   */
  async #selectReportable(page: readonly StoredBlob[], asOf: number): Promise<readonly StoredBlob[]> {
    const { unnamed, clock } = this.#options;
    const { signal } = this.#stop;
    if (unnamed === undefined) return page;
    for (;;) {
      const blobs = unnamed.reportable(page, asOf);
      // The empty list is harmless, because `#reportPage` sends nothing after a stop.
      if (blobs !== undefined || signal.aborted) return blobs ?? [];
      await sleep(clock, retryMs, signal);
    }
  }

  /**
   * Sends one page, and deletes the blobs that the reply lists as unwanted. Retries until the master accepts the page,
   * because the store cannot rely on replicas that the master does not know of. Returns false if the incarnation has
   * ended or the server stops.
   */
  async #reportPage(page: Omit<Extract<MetaRequest, { kind: 'hold-report' }>, 'kind' | 'node'>): Promise<boolean> {
    const { node, clock } = this.#options;
    const { signal } = this.#stop;
    for (let pauseMs = retryMs; !signal.aborted && page.incarnation === this.#incarnation;) {
      const reply = await this.#ask({ kind: 'hold-report', node, ...page });
      if (reply?.kind === 'expelled') return false;
      if (reply?.kind === 'unwanted') {
        await this.#remove(reply.blobs, reply.epoch);
        return true;
      }
      await sleep(clock, pauseMs, signal);
      pauseMs = Math.min(2 * pauseMs, retryMaxMs);
    }
    return false;
  }

  /** Joins, and then reports and sends heartbeats. Starts over each time the server is expelled. */
  async #run(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      const incarnation = await this.#join();
      if (incarnation === undefined) return;
      await this.#options.unnamed?.joined(incarnation);
      this.#masterPosition = incarnation;
      this.#incarnation = incarnation;
      this.joinCount++;
      const { store, logger, onJoined } = this.#options;
      logger.log('info', 'dfs.joined', { incarnation, kept: store.status().blobs });
      onJoined();

      const reporting = this.report();
      await this.#sendHeartbeats(incarnation);
      this.#incarnation = 0;
      await reporting;
    }
  }

  /** Retries until the server has joined, and returns its incarnation. Returns undefined if it is stopped first. */
  async #join(): Promise<number | undefined> {
    const { node, address, zone, store, random, clock } = this.#options;
    const { signal } = this.#stop;
    // Every retry carries the same random id (`life`), so that it gets the same incarnation if only the reply was lost.
    const runId = blobIdFrom(random);
    for (let pauseMs = retryMs; !signal.aborted; pauseMs = Math.min(2 * pauseMs, joinRetryMaxMs)) {
      const { freeBytes } = store.status();
      const reply = await this.#ask({ kind: 'join', node, life: runId, address, zone, freeBytes });
      if (reply?.kind === 'joined') return reply.incarnation;
      await sleep(clock, pauseMs, signal);
    }
    return undefined;
  }

  /** Sends heartbeats until the server is expelled or stopped. */
  async #sendHeartbeats(incarnation: number): Promise<void> {
    const { node, store, clock, logger } = this.#options;
    const { signal } = this.#stop;
    while (!signal.aborted) {
      const { freeBytes } = store.status();
      const blobs = this.#options.corrupt?.refresh() ?? [];
      void this.#options.unnamed?.check();
      const reply = await this.#ask({
        kind: 'heartbeat',
        node,
        incarnation,
        freeBytes,
        ...(blobs.length > 0 && { corrupt: { blobs } }),
        ...this.#advanceRetirement(),
      });
      if (reply?.kind === 'alive') {
        this.#masterPosition = Math.max(this.#masterPosition, reply.epoch);
        for (const id of reply.retiring?.ids ?? []) this.#retiringAt.set(id, clock.now());
      }
      if (reply?.kind === 'expelled') return logger.log('warn', 'dfs.expelled', { incarnation });
      await sleep(clock, heartbeatMs, signal);
    }
  }

  /**
   * Updates the state of the retirement, and returns its fields for the next heartbeat. Call it once per heartbeat.
   *
   * `isClosed` says that the server expects no more puts, and makes the leader ignore its acknowledgements. To let
   * running puts finish, the server sets that flag only after `drainMs` and two consecutive heartbeats without a write.
   * It must also have reported all its blobs, so that the master knows what to move.
   */
  #advanceRetirement(): { readonly isRetiring?: boolean; readonly isClosed?: boolean } {
    const { store, clock } = this.#options;
    const retirement = this.#retirement;
    if (retirement === undefined) return {};
    const isDrained = clock.now() - retirement.since >= drainMs && retirement.idleBeats >= 2;
    if (!isDrained) retirement.idleBeats = store.status().writing === 0 ? retirement.idleBeats + 1 : 0;
    return { isRetiring: true, isClosed: isDrained && this.#reportedIncarnation === this.#incarnation };
  }

  /** Sends a `rot-report` until the master confirms it, the incarnation ends or the server stops. */
  async #reportRot(blob: string): Promise<void> {
    const { node, clock, logger } = this.#options;
    const { signal } = this.#stop;
    const incarnation = this.#incarnation;
    if (incarnation === 0) return;
    logger.log('warn', 'dfs.rot', { blob });
    for (let pauseMs = retryMs; !signal.aborted && incarnation === this.#incarnation;) {
      const reply = await this.#ask({ kind: 'rot-report', node, incarnation, blob });
      if (reply?.kind === 'done') return;
      await sleep(clock, pauseMs, signal);
      pauseMs = Math.min(2 * pauseMs, retryMaxMs);
    }
  }

  /**
   * Builds the entries of a report. It opens each blob to get the SHA-256 from its header, but does not verify the
   * content.
   * @param isFirstReport the server has just joined. The SHA-256 of a small blob is then taken from the metadata if
   * possible, because a disk needs minutes or hours to open a million blobs. Readers and the scrub find corrupt blobs
   * later.
   */
  async #describe(page: readonly StoredBlob[], isFirstReport: boolean) {
    const { store, sha256Of } = this.#options;
    const held: { blob: string; epoch: number; bytes: number; sha256: string }[] = [];
    for (const stored of page) {
      const { blob } = stored;
      const knownSha256 = isFirstReport && stored.bytes <= trustedBytesMax ? sha256Of(blob) : undefined;
      if (knownSha256 !== undefined) {
        held.push({ blob, epoch: stored.epoch, bytes: stored.bytes, sha256: knownSha256 });
        continue;
      }
      try {
        // The first report is treated like a waiting client, so its reads may run on the main thread.
        const reader = await store.open(blob, isFirstReport);
        const { epoch, bytes, sha256 } = reader;
        reader.close();
        held.push({ blob, epoch, bytes, sha256 });
      } catch {
        // The blob has just been deleted or cannot be read. Leaving it out tells the master that it is missing.
      }
    }
    return held;
  }

  /**
   * Deletes these blobs, except any with an epoch above `upToEpoch`, which were stored after the master's decision.
   * Ignores errors. A blob that cannot be deleted, for example on a full disk, appears in the next report again.
   */
  async #remove(blobs: readonly string[], upToEpoch: number): Promise<void> {
    const { store } = this.#options;
    const remove = (blob: string): Promise<boolean> => store.remove(blob, upToEpoch).catch(() => false);
    for (let from = 0; from < blobs.length; from += concurrentRemovalsMax) {
      await Promise.all(blobs.slice(from, from + concurrentRemovalsMax).map(remove));
    }
  }
}
