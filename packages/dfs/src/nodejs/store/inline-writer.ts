// Writes the content of small files from the metadata log to this file server's disk.
//
// A small file is put "inline": its content (the "blob") travels inside the log entry, which also names the servers
// that are to store it (its "holders"). The put commits before any of them has done so. Until they have, every node
// keeps the content in its replica of the metadata (see meta/inline-content.ts).
//
// While such content is waiting, the `InlineWriter` of each file server runs one pass after another. A pass writes the
// blobs that this server is to store (see `inlineFor`), and confirms them to the leader with `add-holders`. Whatever
// fails is retried by a later pass.
import type { Clock, Closable, Logger, OpenOptions } from '@grp/core';
import {
  checkOptions,
  Ending,
  guardedLogger,
  is,
  openChecks,
  reporterOf,
  required,
  type OptionChecks,
} from '@grp/core/internal';
import type { MetaReply, MetaRequest } from '../../messages.ts';
import type { DfsMeta } from '../../meta/meta.ts';
import { inlineFor, type InlineBlob } from '../../meta/reads.ts';
import type { Ack, ServerId } from '../../model.ts';
import { guardSync, isClock, isMeta, isStore, resolving } from '../../port-checks.ts';
import type { BlobStore } from './blob-store.ts';
import { frameCrc } from './frame-buffers.ts';

/** Options of `InlineWriter`. */
export interface InlineWriterOptions extends OpenOptions {
  /** This file server's id. */
  readonly node: ServerId;
  /** This node's replica of the metadata. */
  readonly meta: DfsMeta;
  readonly store: BlobStore;
  /**
   * Returns the incarnation from this server's latest join, or 0 if it has not joined. Nothing is written before then.
   */
  readonly incarnation: () => number;
  /** Sends a request to the leader of the metadata service. Never rejects. */
  readonly ask: (request: MetaRequest) => Promise<MetaReply | undefined>;
  readonly clock: Clock;
  /**
   * Whether this server's replica of a blob is known to be corrupt. If so, it is written again, provided that the
   * metadata still has the content.
   */
  readonly isCorrupt?: (blob: string) => boolean;
  /**
   * Whether this server's disk may belong to another store. If so, blobs that have no holder are not written to it, so
   * that the metadata keeps their content.
   */
  readonly mayBeWrongDisk?: () => boolean;
}

const writerChecks: OptionChecks<InlineWriterOptions> = {
  ...openChecks,
  node: required(is.name),
  meta: required(isMeta),
  store: required(isStore),
  incarnation: required(is.function),
  ask: required(is.function),
  clock: required(isClock),
  isCorrupt: is.function,
  mayBeWrongDisk: is.function,
};

/** The delay before each pass. The files that arrive during it are written together, and share one fsync. */
const gatherMs = 200;
/** The shorter delay that is used while at least `hurryBytes` of content is waiting. */
const hurryMs = 50;
const hurryBytes = 2_097_152;
const blobsPerPass = 2_000;

/**
 * Stores the small files whose content arrived inside log entries. It works in the background: puts do not wait for it,
 * because the log already has the content. Once the servers chosen for a file have stored it, the metadata can release
 * the content.
 */
export class InlineWriter implements Closable {
  readonly #ending = new Ending();
  /** Resolves after `close`. */
  readonly closed: Promise<Error | undefined> = this.#ending.closed;
  readonly #options: InlineWriterOptions & { readonly logger: Logger };
  readonly #isCorrupt: (blob: string) => boolean;
  readonly #mayBeWrongDisk: () => boolean;
  readonly #unsubscribe: () => void;
  /**
   * Corrupt replicas whose repair the leader has not acknowledged yet. The next pass reports them again, even if they
   * are intact by now, because the leader would otherwise still treat them as corrupt.
   */
  #unreported: ReadonlySet<string> = new Set();
  /** Stays set until the scheduled pass has finished, which prevents passes from overlapping. */
  #cancelTimer: (() => void) | undefined;
  #writing: Promise<void> | undefined;

  /** @throws GrpError ARGUMENT_INVALID */
  constructor(given: InlineWriterOptions) {
    const options = checkOptions('new InlineWriter', given, writerChecks);
    options.signal?.throwIfAborted();
    const logger = guardedLogger(options.logger);
    const report = reporterOf({ onError: options.onError, logger });
    this.#options = {
      ...options,
      logger,
      incarnation: guardSync({ what: 'incarnation', gives: is.whole(), otherwise: 0, report }, options.incarnation),
      ask: resolving({ what: 'ask', gives: is.anything, otherwise: undefined, report }, options.ask),
    };
    const { isCorrupt = () => false, mayBeWrongDisk = () => false } = options;
    this.#isCorrupt = guardSync({ what: 'isCorrupt', gives: is.boolean, otherwise: false, report }, isCorrupt);
    this.#mayBeWrongDisk = guardSync(
      { what: 'mayBeWrongDisk', gives: is.boolean, otherwise: true, report },
      mayBeWrongDisk,
    );
    this.#unsubscribe = options.meta.onApplied(() => this.#schedule());
  }

  /** Stops writing. Resolves when the pass in progress, if any, has finished. */
  close(): Promise<void> {
    return this.#ending.end(() => {
      this.#unsubscribe();
      this.#cancelTimer?.();
      return this.#writing;
    });
  }

  #schedule(): void {
    const { meta, clock } = this.#options;
    const { size, bytes } = meta.state.inline;
    if (this.#ending.isBegun || this.#cancelTimer !== undefined || size === 0) return;
    this.#cancelTimer = clock.wakeAt(clock.now() + (bytes < hurryBytes ? gatherMs : hurryMs), () => {
      this.#writing = this.#runPass().finally(() => {
        this.#cancelTimer = undefined;
        this.#schedule();
      });
    });
  }

  async #runPass(): Promise<void> {
    const { meta, node, ask } = this.#options;
    const incarnation = this.#options.incarnation();
    if (incarnation === 0) return;
    const ack = { node, incarnation, epoch: meta.state.position };
    const needsRepair = (blob: string): boolean => this.#unreported.has(blob) || this.#isCorrupt(blob);
    const blobs = inlineFor(meta.state, node, blobsPerPass, needsRepair, this.#mayBeWrongDisk());
    const repaired = blobs.map(({ blob }) => blob).filter(needsRepair);

    const written = await Promise.all(blobs.map((blob) => this.#writeOne(blob, ack)));
    const items = written.flatMap((blob) => (blob === undefined ? [] : { blob, ack }));
    const reply = items.length > 0 ? await ask({ kind: 'add-holders', items }) : undefined;
    this.#unreported = new Set(reply?.kind === 'done' ? [] : repaired);
  }

  /** Stores one blob, unless it is already stored intact. Returns its id, or undefined if it could not be stored. */
  async #writeOne({ blob, content, sha256 }: InlineBlob, { epoch }: Ack): Promise<string | undefined> {
    const { store, logger } = this.#options;
    if (store.has(blob) && !this.#isCorrupt(blob)) return blob;
    try {
      const writer = store.create(blob, epoch, content.length);
      const bytes = content.length;
      if (bytes > 0) await writer.write({ crc: frameCrc(blob, 0, [content]), parts: [content], bytes });
      await writer.finish(sha256);
      return blob;
    } catch (cause) {
      // For example, the disk is full or the store was wiped. The metadata keeps the content, and a later pass retries.
      logger.log('debug', 'dfs.inline-not-stored', { blob, problem: (cause as Error).message });
      return undefined;
    }
  }
}
