import { plural, sleep, type Clock, type Logger, type Millis, type Random } from '@grp/core';
import { sharedAbortController } from '@grp/core/compat';
import type { MetaReply, MetaRequest } from '../../messages.ts';
import { blobIdFrom } from '../../model.ts';
import type { BlobStore, StoredBlob } from '../store/blob-store.ts';
import type { DamageWarning, UnnamedContent } from './unnamed-content.ts';

/** The replicas that this server has found corrupt, also before its start. */
interface CorruptList {
  readonly saving: Promise<void> | undefined;
  add(blob: string): void;
  scrubbed(): void;
  refresh(): readonly string[];
}

/** What a `Registration` runs on. */
export interface RegistrationOptions {
  /** The node's name: that of the file server in the metadata. */
  readonly node: string;
  /** The address for clients and other file servers. */
  readonly address: string;
  readonly zone: string;
  readonly store: BlobStore;
  /** The digest of a blob in this node's replica of the metadata. */
  readonly sha256Of: (blob: string) => string | undefined;
  /** Sends a request to the leader of the metadata. Never rejects. Undefined: no response. */
  readonly ask: (request: MetaRequest) => Promise<MetaReply | undefined>;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly onJoined: () => void;
  readonly corrupt?: CorruptList;
  readonly unnamed?: UnnamedContent;
}

/** What servers of older releases cannot do. */
const abilities = { storesInline: true, keepsDetails: true };
const heartbeatMs = 1_000;
const retryMs = 100;
const retryMaxMs = 1_000;
/** The node is not ready until it has joined. */
const joinRetryMaxMs = 250;
/** A report of more blobs would keep the leader busy for too long. */
const pageBlobs = 1_000;
/** A smaller blob has no file of its own, which could be missing. */
const trustedBytesMax = 65_536;
const removalsAtOnce = 64;
const rotReportsMax = 1_000;
const dayMs = 86_400_000;
/**
 * Clients may send new content to a server for this long after it has begun to retire: two heartbeats until all nodes
 * know it, and 5 s until a client renews its view.
 */
const drainMs = 8_000;
/** A new master hears of a server that retires with its next heartbeat. Until then, its responses do not name it. */
const retiringKnownMs = 3 * heartbeatMs;

/**
 * Registers a file server in the metadata. When it joins, the log gives it an incarnation, which it uses in
 * acknowledgements. It sends heartbeats. If the log declares it failed, it joins again. Then it reports the content that
 * it has, so that these replicas count again. It deletes only what the master tells it to: the server itself cannot
 * know whether the others still have their replicas, for example after a power failure.
 */
export class Registration {
  readonly #options: RegistrationOptions;
  readonly #stop = sharedAbortController();
  readonly #rotten = new Set<string>();
  /** All corrupt replicas since the start. The same one can be found several times until it is replaced. */
  readonly #damaged = new Set<string>();
  #lostFiles = 0;
  #damagedAt: Millis = -Infinity;
  #incarnation = 0;
  #epoch = 0;
  /** The incarnation in which all content was reported. */
  #reportedIn = 0;
  /** `idleBeats`: heartbeats in a row at which nothing was written. Undefined: this server does not retire. */
  #retirement: { readonly since: Millis; idleBeats: number } | undefined;
  /** When the master last named each server that retires. */
  readonly #retiringAt = new Map<string, Millis>();
  /** Since when the leader owes a response. */
  #askedAt: Millis | undefined;
  /** How often the server has joined since the process started. */
  joinCount = 0;
  #running: Promise<void> | undefined;

  constructor(options: RegistrationOptions) {
    this.#options = options;
  }

  /** The current incarnation; 0: there is none, so acknowledgements do not count. */
  get incarnation(): number {
    return this.#incarnation;
  }

  /** The leader has not responded for longer than the time between two heartbeats. */
  get isUnanswered(): boolean {
    return this.#askedAt !== undefined && this.#options.clock.now() - this.#askedAt > heartbeatMs;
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

  /** Has the replicas of this server moved to others, or ends that. A restart ends it, too. */
  setRetiring(isRetiring: boolean): void {
    if (isRetiring === (this.#retirement !== undefined)) return;
    const { clock, logger } = this.#options;
    this.#retirement = isRetiring ? { since: clock.now(), idleBeats: 0 } : undefined;
    logger.log('info', isRetiring ? 'dfs.retiring' : 'dfs.retiring-ended');
  }

  /** All servers that retire. */
  retiring(): readonly string[] {
    const now = this.#options.clock.now();
    for (const [id, at] of this.#retiringAt) if (now - at > retiringKnownMs) this.#retiringAt.delete(id);
    return [...this.#retiringAt.keys()];
  }

  /** Reports a corrupt replica on this server to the metadata, which then creates a new replica. */
  damaged(blob: string): void {
    this.#options.corrupt?.add(blob);
    if (this.#rotten.has(blob) || this.#rotten.size >= rotReportsMax) return;
    this.#rotten.add(blob);
    if (this.#damaged.size < rotReportsMax) this.#damaged.add(blob);
    this.#damagedAt = this.#options.clock.now();
    void this.#reportRot(blob).finally(() => this.#rotten.delete(blob));
  }

  /** A scrub has read all replicas. */
  scrubbed(): void {
    this.#options.corrupt?.scrubbed();
  }

  /** So many files were removed or replaced since the start. */
  filesLost(count: number): void {
    this.#lostFiles = count;
    this.#damagedAt = this.#options.clock.now();
  }

  /** Corruption found in the last day, because the disk may be about to fail. */
  warning(): DamageWarning | undefined {
    if (this.#options.clock.now() - this.#damagedAt > dayMs) return undefined;
    const { size } = this.#damaged;
    if (size === 0) {
      const reason = `somebody has removed or replaced ${plural(this.#lostFiles, 'file')} in its directory; it writes the content again`;
      return { code: 'damage', reason };
    }
    const found = `${plural(size, 'replica')} ${size === 1 ? 'was' : 'were'}`;
    return { code: 'damage', reason: `${found} corrupt on its disk; "grp dfs repair" shows whether a file is lost` };
  }

  /**
   * Reports all stored content now. Content that is not needed is deleted, and missing replicas are created again. Resolves
   * when the log knows all replicas, or when the server has to join again.
   */
  async report(): Promise<void> {
    const { store, logger } = this.#options;
    const [incarnation, asOf] = [this.#incarnation, this.#epoch];
    if (incarnation === 0) return;
    let reported = 0;
    for (let after = ''; ;) {
      const page = store.list(pageBlobs, after);
      const last = page.at(-1)?.blob;
      const isLast = page.length < pageBlobs;
      const blobs = await this.#described(await this.#reportable(page, asOf), asOf === incarnation);
      const range = { ...(after !== '' && { after }), ...(!isLast && last !== undefined && { through: last }) };
      if (!(await this.#reportPage({ incarnation, asOf, ...range, blobs }))) return;
      reported += blobs.length;
      if (isLast || last === undefined) break;
      after = last;
    }
    this.#reportedIn = incarnation;
    logger.log('debug', 'dfs.reported', { blobs: reported });
  }

  async #ask(request: MetaRequest): Promise<MetaReply | undefined> {
    this.#askedAt ??= this.#options.clock.now();
    const reply = await this.#options.ask(request);
    if (reply !== undefined) this.#askedAt = undefined;
    return reply;
  }

  async #reportable(page: readonly StoredBlob[], asOf: number): Promise<readonly StoredBlob[]> {
    const { unnamed, clock } = this.#options;
    const { signal } = this.#stop;
    if (unnamed === undefined) return page;
    for (;;) {
      const blobs = unnamed.reportable(page, asOf);
      // After a stop, no page is sent.
      if (blobs !== undefined || signal.aborted) return blobs ?? [];
      await sleep(clock, retryMs, signal);
    }
  }

  /** Repeated until the master has responded: replicas that it does not know do not count. False: the incarnation is over. */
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

  async #run(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      const incarnation = await this.#join();
      if (incarnation === undefined) return;
      await this.#options.unnamed?.joined(incarnation);
      this.#epoch = incarnation;
      this.#incarnation = incarnation;
      this.joinCount++;
      const { store, logger, onJoined } = this.#options;
      logger.log('info', 'dfs.joined', { incarnation, kept: store.status().blobs });
      onJoined();
      const reporting = this.report();
      await this.#beat(incarnation);
      this.#incarnation = 0;
      await reporting;
    }
  }

  async #join(): Promise<number | undefined> {
    const { node, address, zone, store, random, clock } = this.#options;
    const { signal } = this.#stop;
    const runId = blobIdFrom(random);
    for (let pauseMs = retryMs; !signal.aborted; pauseMs = Math.min(2 * pauseMs, joinRetryMaxMs)) {
      const { freeBytes } = store.status();
      const reply = await this.#ask({ kind: 'join', node, life: runId, address, zone, freeBytes });
      if (reply?.kind === 'joined') return reply.incarnation;
      await sleep(clock, pauseMs, signal);
    }
    return undefined;
  }

  /** Sends heartbeats until the log declares this server failed. */
  async #beat(incarnation: number): Promise<void> {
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
        ...abilities,
        ...(blobs.length > 0 && { corrupt: { blobs } }),
        ...this.#stage(),
      });
      if (reply?.kind === 'alive') {
        this.#epoch = Math.max(this.#epoch, reply.epoch);
        for (const id of reply.retiring?.ids ?? []) this.#retiringAt.set(id, clock.now());
      }
      if (reply?.kind === 'expelled') return logger.log('warn', 'dfs.expelled', { incarnation });
      await sleep(clock, heartbeatMs, signal);
    }
  }

  /** What a heartbeat says about the retirement. Puts that have begun can finish before the server is closed. */
  #stage(): { readonly isRetiring?: boolean; readonly isClosed?: boolean } {
    const { store, clock } = this.#options;
    const retirement = this.#retirement;
    if (retirement === undefined) return {};
    const isDrained = clock.now() - retirement.since >= drainMs && retirement.idleBeats >= 2;
    if (!isDrained) retirement.idleBeats = store.status().writing === 0 ? retirement.idleBeats + 1 : 0;
    return { isRetiring: true, isClosed: isDrained && this.#reportedIn === this.#incarnation };
  }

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
   * @param isFirst the server has just joined. Then it does not read the small blobs that the metadata knows, because a disk
   * needs minutes or hours for a million of them. Readers and the regular check find corrupt ones
   */
  async #described(page: readonly StoredBlob[], isFirst: boolean) {
    const { store, sha256Of } = this.#options;
    const held: { blob: string; epoch: number; bytes: number; sha256: string }[] = [];
    for (const stored of page) {
      const { blob } = stored;
      const known = isFirst && stored.bytes <= trustedBytesMax ? sha256Of(blob) : undefined;
      if (known !== undefined) {
        held.push({ blob, epoch: stored.epoch, bytes: stored.bytes, sha256: known });
        continue;
      }
      try {
        const reader = await store.open(blob, isFirst);
        const { epoch, bytes, sha256 } = reader;
        reader.close();
        held.push({ blob, epoch, bytes, sha256 });
      } catch {
        // The blob was deleted meanwhile or cannot be read. It is not in the report, so it counts as missing.
      }
    }
    return held;
  }

  /** A blob that cannot be deleted, because the disk is full, is in the next report again. */
  async #remove(blobs: readonly string[], upToEpoch: number): Promise<void> {
    const { store } = this.#options;
    const remove = (blob: string): Promise<boolean> => store.remove(blob, upToEpoch).catch(() => false);
    for (let from = 0; from < blobs.length; from += removalsAtOnce) {
      await Promise.all(blobs.slice(from, from + removalsAtOnce).map(remove));
    }
  }
}
