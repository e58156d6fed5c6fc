// Keeps content for which the metadata has no name, if the metadata may not be the one that has named it.
//
// Invariant: the master hears of a blob without a name only if the directory of the content has served no other store, and no
// names are lost, or if a person has given that content up. For example, the disk of store A is attached to a server of
// store B. The master of B would have every blob on it deleted.
import { causeText, isRecord, type Logger } from '@grp/core';
import { isFinalName, isExpectedStore, type StoreName } from '@grp/core/internal';
import type { DfsMeta } from '../../meta/meta.ts';
import type { BlobStore, StoredBlob } from '../store/blob-store.ts';

/** A warning about the disk, for the status of a node. */
export interface DamageWarning {
  readonly code: 'damage';
  readonly reason: string;
}

/** A short text on a disk. */
export interface SmallFile {
  /** For messages. */
  readonly path: string;
  /** Undefined: there is no such file. */
  read(): Promise<string | undefined>;
  /** Replaces it atomically and durably. */
  write(text: string): Promise<void>;
  /** A missing file is no error. */
  remove(): Promise<void>;
}

/** Whose content a directory has. */
interface StoreRecord {
  /** The id of the store. Absent: the directory is new or of an earlier release, or `renewStoreRecord` has removed the file. */
  readonly store?: string | undefined;
  /** The store and the server that have written a mark for this directory. It may have content of both stores. */
  readonly markedBy?: string | undefined;
}

interface UnnamedPorts {
  /** A `StoreRecord` as JSON. It lies in the directory of the content, and moves with its disk. */
  readonly record: SmallFile;
  /** A person deletes it to give the content up. After its heading, it has the ids of some blobs without a name. */
  readonly mark: SmallFile;
  /** The store of this node's metadata. Empty: it has none yet. */
  readonly storeName: () => StoreName;
  /** The id of this node's metadata server. A new data directory has a new one. */
  readonly serverId: () => string | undefined;
  readonly store: Pick<BlobStore, 'list' | 'find'>;
  readonly meta: Pick<DfsMeta, 'state'>;
  readonly logger: Logger;
}

/** All that decides about content without a name. */
interface Findings {
  readonly record: StoreRecord;
  readonly storeName: StoreName;
  /** What this server writes as `markedBy`. */
  readonly self: string;
  readonly hasMark: boolean;
  /** The content is older than the log of the metadata, or the mark says that it was at an earlier start. */
  readonly isOlder: boolean;
}

const sampleMax = 100;
const pageBlobs = 1_000;
/** One check looks at no more pages, so that a large store does not block the process. */
const pagesPerCheck = 20;
const heading = 'The metadata has no names for this content, and maybe more. Delete this file to give it up.';
const unreadable: StoreRecord = { store: 'unknown' };

function mustKeep({ record, storeName, self, hasMark, isOlder }: Findings): boolean {
  if (record.markedBy === self) return hasMark;
  // For example, the metadata was lost, and an old copy of it is back. That lacks the newer names.
  if (record.markedBy !== undefined || isOlder) return true;
  if (record.store === undefined) return hasMark;
  // A mark is left from another disk, if there is one.
  return !isExpectedStore(storeName, record.store);
}

function parseRecord(text: string | undefined): StoreRecord {
  if (text === undefined || text === '') return {};
  try {
    const found: unknown = JSON.parse(text);
    const { store, markedBy } = isRecord(found) ? found : {};
    if (typeof markedBy === 'string') return { store: typeof store === 'string' ? store : undefined, markedBy };
    return typeof store === 'string' ? { store } : unreadable;
  } catch {
    return unreadable;
  }
}

/**
 * Compares the record of the content with the store of the metadata. After a mismatch or a loss of names, the node warns and
 * collects no garbage, until all content has a name or a person deletes the mark.
 */
export class UnnamedContent {
  readonly #ports: UnnamedPorts;
  /** As on the disk. */
  #record: StoreRecord = {};
  #hasMark = false;
  /** Some blobs from before the start, until the first join. */
  #before: readonly StoredBlob[];
  #isOlder = false;
  /** `undecided`: this server has no store yet. `collecting` is final. */
  #phase: 'undecided' | 'keeping' | 'collecting' = 'undecided';
  /** A replica of the metadata that is behind this position lacks names which the leader has. */
  #joinedAt = 0;
  /** The search for content without a name has passed all blobs up to this one. */
  #namedThrough = '';
  #hasUnnamed = false;
  #hasFailed = false;
  #checking: Promise<void> | undefined;

  constructor(ports: UnnamedPorts) {
    this.#ports = ports;
    this.#before = ports.store.list(sampleMax);
  }

  /** Whether content without a name must stay. */
  get isKeeping(): boolean {
    return this.#phase !== 'collecting';
  }

  /** Incarnations and epochs are positions in the log. So its own log gives a server an incarnation above all its epochs. */
  async joined(incarnation: number): Promise<void> {
    const before = this.#before;
    this.#before = [];
    this.#joinedAt = incarnation;
    const isAhead = before.some(({ epoch }) => epoch >= incarnation);
    this.#isOlder ||= isAhead && !before.some(({ blob }) => this.#isNamed(blob));
    await this.check();
  }

  /** Decides, and brings the files up to date. Call it regularly after a join. Never rejects. */
  check(): Promise<void> {
    this.#checking ??= this.#check()
      .catch((cause: unknown) => this.#noteProblem(cause))
      .finally(() => (this.#checking = undefined));
    return this.#checking;
  }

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
   * The blobs that the master may hear of, because it has all without a name deleted.
   * @param asOf the position of the report. Undefined is returned until this node's metadata has reached it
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
      const isOlder = this.#isOlder || (await this.#isContentInMark());
      const findings = { record: this.#record, storeName, self, hasMark: this.#hasMark, isOlder };
      this.#phase = mustKeep(findings) ? 'keeping' : 'collecting';
    }
    if (this.#phase === 'keeping') await this.#keep(self);
    if (this.#phase === 'collecting') await this.#renew(storeName);
  }

  async #keep(self: string): Promise<void> {
    const { mark, store } = this.#ports;
    const isMarked = this.#record.markedBy === self;
    const isGivenUp = isMarked && !(await isPresent(mark));
    if (isGivenUp || this.#isAllNamed()) {
      this.#phase = 'collecting';
      this.#hasUnnamed = false;
      return;
    }
    if (isMarked) return;

    // The mark comes first. A record that names this server without a mark says that the content was given up.
    const sample = store.list(sampleMax).flatMap(({ blob }) => (this.#isNamed(blob) ? [] : blob));
    if (!(await this.#isContentInMark())) await mark.write([heading, ...sample, ''].join('\n'));
    this.#hasMark = true;
    await this.#save({ store: this.#record.store, markedBy: self });
  }

  /**
   * Whether the mark lists a blob of this directory that has no name. Such a mark stays in force and unchanged, whatever the
   * record says. Example: 0.7.0 has written it, and needs its ids again after a rollback.
   */
  async #isContentInMark(): Promise<boolean> {
    const { mark, store } = this.#ports;
    try {
      const blobs = (await mark.read())?.split('\n').slice(1, -1) ?? [];
      return blobs.some((blob) => store.find(blob) !== undefined && !this.#isNamed(blob));
    } catch {
      return false; // the mark is unreadable, or a line is no id, so the record decides
    }
  }

  /** The directory belongs to this store alone. */
  async #renew(storeName: StoreName): Promise<void> {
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

  /** Continues the search for a blob without a name, and warns when it finds one. */
  #isAllNamed(): boolean {
    const { store, meta, logger } = this.#ports;
    if (meta.state.position < this.#joinedAt) return false;

    for (let pages = 0; pages < pagesPerCheck; pages++) {
      const page = store.list(pageBlobs, this.#namedThrough);
      for (const { blob } of page) {
        if (this.#isNamed(blob)) {
          this.#namedThrough = blob;
          continue;
        }
        const isNews = !this.#hasUnnamed;
        this.#hasUnnamed = true;
        if (isNews) logger.log('warn', 'dfs.names-lost', { hint: this.warning()?.reason ?? '' });
        return false;
      }
      if (page.length < pageBlobs) return true;
    }
    return false;
  }

  #isNamed(blob: string): boolean {
    return this.#ports.meta.state.blobs.copiesOf(blob) !== undefined;
  }

  /** The next check tries again. */
  #noteProblem(cause: unknown): void {
    const { record, mark, logger } = this.#ports;
    const fields = { file: mark.path, record: record.path, problem: causeText(cause) };
    if (!this.#hasFailed) logger.log('warn', 'dfs.mark-not-written', fields);
    this.#hasFailed = true;
  }
}

function isPresent(file: SmallFile): Promise<boolean> {
  return file.read().then(
    (text) => text !== undefined,
    () => true,
  );
}
