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
} from '@grp/core/edge';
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
  /** See `FileServerOptions.incarnation`. */
  readonly incarnation: () => number;
  /** Sends a request to the leader of the metadata service. Never rejects. */
  readonly ask: (request: MetaRequest) => Promise<MetaReply | undefined>;
  readonly clock: Clock;
  /** Whether the stored replica is known to be corrupt. It is then written again, if the log still has its content. */
  readonly isCorrupt?: (blob: string) => boolean;
  /** Whether the disk may belong to another store. Content of which no replica counts then stays in the log. */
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

/** Files that arrive within this time share one sync. */
const gatherMs = 200;
/** This time is used instead if much content waits. */
const hurryMs = 50;
const hurryBytes = 2_097_152;
const blobsPerPass = 2_000;

/**
 * Stores the small files whose content came in log entries. Nobody waits for it, because the log has the content; when all
 * servers have stored a file, the log need not keep it.
 */
export class InlineWriter implements Closable {
  readonly #ending = new Ending();
  /** Resolves after `close`. */
  readonly closed: Promise<Error | undefined> = this.#ending.closed;
  readonly #options: InlineWriterOptions & { readonly logger: Logger };
  readonly #isCorrupt: (blob: string) => boolean;
  readonly #mayBeWrongDisk: () => boolean;
  readonly #unsubscribe: () => void;
  /** Replicas that were corrupt. They stay due until the master responds, or it would still count them as corrupt. */
  #unreported: ReadonlySet<string> = new Set();
  #cancel: (() => void) | undefined;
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
    this.#isCorrupt = guardSync({ what: 'isCorrupt', gives: is.flag, otherwise: false, report }, isCorrupt);
    this.#mayBeWrongDisk = guardSync(
      { what: 'mayBeWrongDisk', gives: is.flag, otherwise: true, report },
      mayBeWrongDisk,
    );
    this.#unsubscribe = options.meta.onApplied(() => this.#schedule());
  }

  /** Resolves when all writes have ended. */
  close(): Promise<void> {
    return this.#ending.end(() => {
      this.#unsubscribe();
      this.#cancel?.();
      return this.#writing;
    });
  }

  /** @deprecated It is called `close`. */
  stop(): Promise<void> {
    return this.close();
  }

  #schedule(): void {
    const { meta, clock } = this.#options;
    const { size, bytes } = meta.state.inline;
    if (this.#ending.isBegun || this.#cancel !== undefined || size === 0) return;
    this.#cancel = clock.wakeAt(clock.now() + (bytes < hurryBytes ? gatherMs : hurryMs), () => {
      this.#writing = this.#write().finally(() => {
        this.#cancel = undefined;
        this.#schedule();
      });
    });
  }

  async #write(): Promise<void> {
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
      // The disk is full, or the store was wiped. It is tried again, and the log keeps the content.
      logger.log('debug', 'dfs.inline-not-stored', { blob, problem: (cause as Error).message });
      return undefined;
    }
  }
}
