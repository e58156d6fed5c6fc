// Prevents the master from deleting a server's content when the disk and the metadata do not belong together.
//
// Each file server joins its file store through the metadata's replicated log, and then reports its "blobs" (contents
// of file versions) to the "master", the part of the log's leader that repairs and deletes replicas.
//
// A blob is "unnamed" if no file version in the metadata refers to it. Normally that makes it garbage, and the master
// has it deleted after the server reports it. But the metadata may have been lost, or the disk of file store A may have
// been attached to a server of store B. The master would then have good data deleted. In such cases, `Registration`
// leaves unnamed blobs out of its reports, and the node shows a warning.
//
// Two small files carry the decision across restarts:
// - The "record" is in the content directory, so it moves with the disk. It says which store the content belongs to.
// - The "mark" (`dfs-names-lost` in the node's data directory) is written when content is being kept. An operator
//   deletes it to give that content up.
//
// `UnnamedContent` has three phases:
// - `undecided`: the server has not joined yet, or does not know its store. Unnamed blobs are hidden. Once the server
//   has joined and knows its store, `mustKeep` chooses one of the other phases.
// - `keeping`: unnamed blobs are hidden, until every blob has a name or the operator deletes the mark.
// - `collecting`: all blobs are reported, so garbage is collected. This phase lasts until the process ends.
//
// Invariant: the master hears of an unnamed blob only if the content directory has served no other store and no names
// have been lost, or if an operator has given that content up.
import type { Logger } from '@grp/core';
import { causeText, isRecord, isFinalName, isExpectedStore, type StoreName } from '@grp/core/internal';
import type { DfsMeta } from '../../meta/meta.ts';
import type { BlobStore, StoredBlob } from '../store/blob-store.ts';

/** A warning about the disk, for the status of a node. */
export interface DamageWarning {
  readonly code: 'damage';
  readonly reason: string;
}

/** A small text file that is read and written as a whole. */
export interface SmallFile {
  /** Used only in warnings and log messages. */
  readonly path: string;
  /** Resolves with undefined if the file does not exist. */
  read(): Promise<string | undefined>;
  /** Replaces the file atomically and durably. */
  write(text: string): Promise<void>;
  /** Succeeds even if the file does not exist. */
  remove(): Promise<void>;
}

/** The record, which says which file store the content of a directory belongs to. */
interface StoreRecord {
  /**
   * The id of the store. It is absent if the directory has no record yet, or if
   * `renewStoreRecord` in @grp/host has removed the record so that a new store can adopt the content.
   */
  readonly store?: string | undefined;
  /**
   * The store name and server id of the server that has written a mark for this directory. If set, the directory may
   * hold content of both that server's store and `store`.
   */
  readonly markedBy?: string | undefined;
}

interface UnnamedPorts {
  /** Holds a `StoreRecord` as JSON. */
  readonly record: SmallFile;
  /** Holds `heading`, and then the ids of some unnamed blobs, one per line. */
  readonly mark: SmallFile;
  /**
   * Returns the name of the file store that this node's metadata belongs to, or '' if it has none yet. The name is the
   * store's id. It has a leading `?` while it is "provisional", for example because the id can still change.
   */
  readonly storeName: () => StoreName;
  /** Returns the id of this node's metadata server. A new data directory gets a new id. */
  readonly serverId: () => string | undefined;
  /** The blobs on this server's disk. Elsewhere in this file, "store" means the file store as a whole. */
  readonly store: Pick<BlobStore, 'list' | 'find'>;
  readonly meta: Pick<DfsMeta, 'state'>;
  readonly logger: Logger;
}

/** The inputs of `mustKeep`. */
interface Findings {
  readonly record: StoreRecord;
  readonly storeName: StoreName;
  /** What this server writes as `markedBy`. */
  readonly self: string;
  readonly hasMark: boolean;
  /**
   * Whether the content predates the metadata's log (see `joined`), or a mark from an earlier start lists a blob that
   * is still here and unnamed.
   */
  readonly isOlder: boolean;
}

/** The size of a sample of blobs, both for the check in `joined` and for the list in the mark. */
const sampleMax = 100;
const pageBlobs = 1_000;
/** The most pages of blobs that one check searches, so that a large store does not block the event loop. */
const pagesPerCheck = 20;
/** The first line of the mark, for the operator. */
const heading = 'The metadata has no names for this content, and maybe more. Delete this file to give it up.';
/** Stands in for a record that cannot be read or parsed. It matches no store, so the content is kept. */
const unreadable: StoreRecord = { store: 'unknown' };

/** Decides, once per start, whether unnamed content must be kept. */
function mustKeep({ record, storeName, self, hasMark, isOlder }: Findings): boolean {
  // This server has written a mark. If the mark is gone, an operator has given the content up.
  if (record.markedBy === self) return hasMark;
  // Keep content that another server has marked, even if `record.store` matches. For example, the metadata was lost,
  // and later an old copy of it was put back. That copy has the right store id, but lacks the newer names.
  if (record.markedBy !== undefined || isOlder) return true;
  // A directory can have a mark but no record.
  if (record.store === undefined) return hasMark;
  // If there is a mark, it was written for another disk, so only the store id matters.
  return !isExpectedStore(storeName, record.store);
}

/** Parses the record. A missing or empty file gives an empty record, and invalid text gives `unreadable`. */
function parseRecord(text: string | undefined): StoreRecord {
  if (text === undefined || text === '') return {};
  try {
    const parsed: unknown = JSON.parse(text);
    const { store, markedBy } = isRecord(parsed) ? parsed : {};
    if (typeof markedBy === 'string') return { store: typeof store === 'string' ? store : undefined, markedBy };
    return typeof store === 'string' ? { store } : unreadable;
  } catch {
    return unreadable;
  }
}

/** Decides which blobs a file server may report, and maintains the record and the mark. */
export class UnnamedContent {
  readonly #ports: UnnamedPorts;
  /** The record as it was last read or written. */
  #record: StoreRecord = {};
  #hasMark = false;
  /** A sample of the blobs that were on the disk at startup. The first join uses and clears it. */
  #startupSample: readonly StoredBlob[];
  /** Whether `joined` has concluded that the content comes from another log. */
  #predatesLog = false;
  #phase: 'undecided' | 'keeping' | 'collecting' = 'undecided';
  /**
   * The log position of the last join, or 0 before the first. Until the local metadata has reached this position, it
   * may lack names that the leader has.
   */
  #joinedAt = 0;
  /** Where `#verifyAllNamed` resumes. All blobs up to this id had a name when it passed them. '' is the start. */
  #namedThrough = '';
  /** Whether the search has found an unnamed blob, which turns the warning on. */
  #hasUnnamed = false;
  /** Whether a check has failed. Only the first failure is logged. */
  #hasFailed = false;
  /** The running check, which concurrent calls of `check` share. */
  #checking: Promise<void> | undefined;

  constructor(ports: UnnamedPorts) {
    this.#ports = ports;
    this.#startupSample = ports.store.list(sampleMax);
  }

  /** Whether unnamed content must be kept. This is also true while the decision is pending. */
  get isKeeping(): boolean {
    return this.#phase !== 'collecting';
  }

  /**
   * Call this after each join, before reporting any blob.
   *
   * The first call also detects content that predates the log. A blob's `epoch` is the log position at which its put or
   * copy was ordered, and `incarnation` is the position of this join. Within one log, the join comes after every blob
   * that was on the disk at startup. So if the server joins at position 5, but has a blob with epoch 9,000, and no
   * sampled blob has a name, the content is assumed to come from another log.
   */
  async joined(incarnation: number): Promise<void> {
    const sample = this.#startupSample;
    this.#startupSample = [];
    this.#joinedAt = incarnation;
    const isAhead = sample.some(({ epoch }) => epoch >= incarnation);
    this.#predatesLog ||= isAhead && !sample.some(({ blob }) => this.#isNamed(blob));
    await this.check();
  }

  /** Advances the phase, and updates the record and the mark. Call it regularly after a join. It never rejects. */
  check(): Promise<void> {
    this.#checking ??= this.#check()
      .catch((cause: unknown) => this.#noteProblem(cause))
      .finally(() => (this.#checking = undefined));
    return this.#checking;
  }

  /** Returns advice for the operator, if an unnamed blob has been found and is being kept. */
  warning(): DamageWarning | undefined {
    if (!this.#hasUnnamed) return undefined;
    const { record, mark } = this.#ports;
    const parts = [
      `it has content that the metadata does not name, because the metadata was lost, or the disk with ${record.path} has served another file store`,
      'if a disk is wrong or missing, stop the node and attach the right one, but never start with an old copy of raft/dfs-meta',
      'otherwise, run "grp dfs restore" with a backup',
      `the content stays until you delete ${mark.path}`,
    ];
    return { code: 'damage', reason: parts.join('; ') };
  }

  /**
   * Returns the blobs of `page` that may be reported to the master.
   * @param asOf the log position of the report. While content is being kept, the result is undefined until the local
   * metadata has reached this position. Otherwise, a blob with a recent name would be left out and seem to be missing.
   */
  reportable(page: readonly StoredBlob[], asOf: number): readonly StoredBlob[] | undefined {
    if (!this.isKeeping || page.length === 0) return page;
    return this.#ports.meta.state.position < asOf ? undefined : page.filter(({ blob }) => this.#isNamed(blob));
  }

  async #check(): Promise<void> {
    const storeName = this.#ports.storeName();
    if (storeName === '' || this.#joinedAt === 0) return;
    const self = `${storeName} ${this.#ports.serverId()}`;

    if (this.#phase === 'undecided') {
      // A file that cannot be read is a reason to keep content.
      this.#record = await this.#ports.record.read().then(parseRecord, () => unreadable);
      this.#hasMark = await isPresent(this.#ports.mark);
      const isOlder = this.#predatesLog || (await this.#isContentInMark());
      const findings = { record: this.#record, storeName, self, hasMark: this.#hasMark, isOlder };
      this.#phase = mustKeep(findings) ? 'keeping' : 'collecting';
    }
    if (this.#phase === 'keeping') await this.#keep(self);
    if (this.#phase === 'collecting') await this.#adoptDirectory(storeName);
  }

  /** Ends the phase `keeping` if possible. Otherwise, makes sure that the mark and the record are written. */
  async #keep(self: string): Promise<void> {
    const { mark, store } = this.#ports;
    const isMarked = this.#record.markedBy === self;
    const isGivenUp = isMarked && !(await isPresent(mark));
    if (isGivenUp || this.#verifyAllNamed()) {
      this.#phase = 'collecting';
      this.#hasUnnamed = false;
      return;
    }
    if (isMarked) return;

    // Write the mark before the record. In the opposite order, a crash in between would leave a record that names this
    // server, but no mark. The next start would conclude that the operator has given the content up.
    const sample = store.list(sampleMax).flatMap(({ blob }) => (this.#isNamed(blob) ? [] : blob));
    if (!(await this.#isContentInMark())) await mark.write([heading, ...sample, ''].join('\n'));
    this.#hasMark = true;
    await this.#save({ store: this.#record.store, markedBy: self });
  }

  /**
   * Whether the mark lists a blob that is in this directory and still unnamed. Such a mark applies whatever the record
   * says, and must not be rewritten. For example, it may have been written without a record.
   */
  async #isContentInMark(): Promise<boolean> {
    const { mark, store } = this.#ports;
    try {
      // Skip the heading, and the empty string after the last newline.
      const blobs = (await mark.read())?.split('\n').slice(1, -1) ?? [];
      return blobs.some((blob) => store.find(blob) !== undefined && !this.#isNamed(blob));
    } catch {
      return false; // the mark is unreadable or has a line that is not a blob id, so the record decides
    }
  }

  /**
   * Removes the mark, and records that the directory belongs to this store alone. A store name that is still
   * provisional is not recorded, because it may change.
   */
  async #adoptDirectory(storeName: StoreName): Promise<void> {
    if (this.#hasMark) await this.#ports.mark.remove();
    this.#hasMark = false;
    const { store, markedBy } = this.#record;
    const isCurrent = store === storeName && markedBy === undefined;
    if (!isCurrent && isFinalName(storeName)) await this.#save({ store: storeName });
  }

  async #save(record: StoreRecord): Promise<void> {
    await this.#ports.record.write(`${JSON.stringify(record)}\n`);
    this.#record = record;
  }

  /**
   * Continues the search for an unnamed blob, and logs a warning when it first finds one. Returns true only if the
   * search has reached the end without finding any, which can take several calls.
   */
  #verifyAllNamed(): boolean {
    const { store, meta, logger } = this.#ports;
    if (meta.state.position < this.#joinedAt) return false;

    for (let pages = 0; pages < pagesPerCheck; pages++) {
      const page = store.list(pageBlobs, this.#namedThrough);
      for (const { blob } of page) {
        if (this.#isNamed(blob)) {
          this.#namedThrough = blob;
          continue;
        }
        const isFirstFind = !this.#hasUnnamed;
        this.#hasUnnamed = true;
        if (isFirstFind) logger.log('warn', 'dfs.names-lost', { hint: this.warning()?.reason ?? '' });
        return false;
      }
      if (page.length < pageBlobs) return true;
    }
    return false;
  }

  #isNamed(blob: string): boolean {
    return this.#ports.meta.state.blobs.copiesOf(blob) !== undefined;
  }

  /** Logs the first failed check. The next check tries again. */
  #noteProblem(cause: unknown): void {
    const { record, mark, logger } = this.#ports;
    const fields = { file: mark.path, record: record.path, problem: causeText(cause) };
    if (!this.#hasFailed) logger.log('warn', 'dfs.mark-not-written', fields);
    this.#hasFailed = true;
  }
}

/** A file that cannot be read is treated as present, so that a read error does not give content up. */
function isPresent(file: SmallFile): Promise<boolean> {
  return file.read().then(
    (text) => text !== undefined,
    () => true,
  );
}
