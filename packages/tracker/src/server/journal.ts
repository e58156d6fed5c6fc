import { GrpError, type Disk, type Logger, parseRecord } from '@grp/core';
import { utf8, fromUtf8 } from '@grp/core/wire';
import { toBase64 } from '../encoding.ts';
import { trackerError } from '../errors.ts';
import type { TrackerCrypto } from '../ports.ts';
import { listOf, pair, text as textField, whole, type ValueIn } from '../wire/fields.ts';

const file = 'journal.jsonl';
const freshFile = 'journal.new';
/**
 * Records where the last synced line begins. Without it, a truncated or deleted journal could not be told from a new
 * one.
 */
const endFile = 'journal.end';
const format = 1;
/** Approximate length of the lines in a compacted journal. */
const dumpBytes = 65_536;
/** Smaller journals are not compacted. */
const smallBytes = 1_048_576;
const newline = 10;
/** Hashes are cut to this length, which gives 16 characters. */
const hashBytes = 12;
/** More than the text of `endFile` has. */
const endFileBytesMax = 128;

export interface JournalOptions {
  readonly disk: Disk;
  readonly crypto: TrackerCrypto;
  readonly logger: Logger;
  /** Records up to this one are synced. */
  readonly onDurable: (record: number) => void;
  /** A write or sync has failed, so later records are not stored. Called once. */
  readonly onFailure: (error: GrpError) => void;
}

/**
 * Stores values by key in a file of JSON lines. All values that are put during one sync share the next line and sync.
 * Values that are put in one event-loop turn are never in different lines, so a change is read completely or not at
 * all. After a crash, the last line can be incomplete; it was never confirmed. An invalid line before a valid one means
 * corruption. Each line contains a hash of the previous one, so that old lines cannot be mistaken for the following
 * ones.
 */
export class Journal {
  readonly #options: JournalOptions;
  /** The current values as JSON, for compaction. */
  readonly #live = new Map<string, string>();
  #liveBytes = 0;
  bytes = 0;
  #hash = '';
  #sequence = 0;
  /**
   * The hash of the first line. It shows whether `endFile` is about this file, which an older release may have
   * compacted since.
   */
  #firstHash = '';
  /** Where the last synced line begins. */
  #lastStart = 0;
  /** The text of `endFile`. */
  #noted = '';
  #wantedCheck: 'size' | 'content' | undefined;
  #waiting: { readonly record: number; readonly key: string; readonly json: string | undefined }[] = [];
  /** Resolves when all waiting values are synced. */
  #writing: Promise<void> | undefined;
  #isClosed = false;

  constructor(options: JournalOptions) {
    this.#options = options;
  }

  /** The number of records that are not synced yet. */
  get waitingCount(): number {
    return this.#waiting.length;
  }

  /**
   * Reads all values, and removes an incomplete last line.
   * @throws GrpError TRACKER_JOURNAL_CORRUPT, TRACKER_JOURNAL_NEWER, DISK_IO
   */
  async load(): Promise<ReadonlyMap<string, unknown>> {
    const { disk, logger } = this.#options;
    const entries = new Map<string, unknown>();
    await this.#finishCompaction();

    const names = await disk.list('');
    const bytes = names.includes(file) ? await disk.read(file, 0, await disk.size(file)) : undefined;
    const end = bytes === undefined ? 0 : this.#replay(bytes, entries);
    const isLastLineLost = names.includes(endFile) && (await this.#refuseShort(bytes === undefined ? -1 : end));
    if (names.includes(freshFile)) await disk.remove(freshFile); // it is incomplete
    if (bytes === undefined) return entries;

    if (isLastLineLost) {
      const hint =
        'The last line was safely written, but is now corrupt or missing. The tracker starts without it. Check the latest bans and roles, and the disk.';
      logger.log('error', 'tracker.damage', { file, hint });
    }
    if (end < bytes.length) {
      if (!isLastLineLost) logger.log('warn', 'tracker.journal-torn', { bytes: bytes.length - end });
      await disk.truncate(file, end);
      await disk.sync(file);
    }
    this.bytes = end;
    for (const [key, value] of entries) this.#note(key, JSON.stringify(value));
    return entries;
  }

  /**
   * Stores a value, or removes it if it is undefined. `onDurable` reports when it is synced. Record numbers rise by
   * one.
   */
  put(record: number, key: string, value: unknown): void {
    if (this.#isClosed) return;
    this.#waiting.push({ record, key, json: JSON.stringify(value) });
    this.#writing ??= this.#write();
  }

  /** Writes the file again from memory if it was removed, replaced or cut short; with `content`, also if a line is corrupt. */
  check(what: 'size' | 'content'): void {
    if (this.#isClosed || this.bytes === 0) return;
    if (this.#wantedCheck !== 'content') this.#wantedCheck = what;
    this.#writing ??= this.#write();
  }

  /** Resolves when all writes have ended. Later values are ignored. */
  async close(): Promise<void> {
    await this.#writing;
    if (this.#isClosed) return;
    this.#isClosed = true;
    await this.#noteEnd();
  }

  /** The file of an interrupted compaction may be the only good copy. It is used if it is complete, or all that is left. */
  async #finishCompaction(): Promise<void> {
    const { disk, logger } = this.#options;
    const names = await disk.list('');
    if (!names.includes(freshFile)) return;

    if (!this.#isCompacted(await disk.read(freshFile, 0, await disk.size(freshFile)))) {
      if (names.includes(file) || names.includes(endFile)) return;
      const hint = `The file is missing. The tracker starts from ${freshFile}, which may be incomplete. Check channels, bans and roles.`;
      logger.log('error', 'tracker.damage', { file, hint });
    }
    await this.#replaceFile();
  }

  /** A complete compaction begins and ends with a line without entries. */
  #isCompacted(bytes: Uint8Array): boolean {
    const copy = new Journal(this.#options);
    try {
      if (copy.#replay(bytes, new Map()) < bytes.length) return false;
    } catch {
      return false; // a power failure can leave holes in a file that was not synced
    }
    return copy.#sequence > 1 && fromUtf8(bytes.subarray(copy.#lastStart))?.endsWith('"e":[]}\n') === true;
  }

  /**
   * Compares the journal with `endFile`. True: exactly the last synced line is missing.
   * @param end the offset after the valid lines; -1: there is no file
   * @throws GrpError TRACKER_JOURNAL_CORRUPT if more is missing
   */
  async #refuseShort(end: number): Promise<boolean> {
    const text = fromUtf8(await this.#options.disk.read(endFile, 0, endFileBytesMax)) ?? '';
    const [firstHash = '', offset = ''] = text.split(' ');
    if (text !== this.#endText(firstHash, Number(offset))) return false; // it is corrupt itself
    const isSameFile = end <= 0 || firstHash === this.#firstHash;
    if (end < Number(offset) && isSameFile) {
      const hint = `Restore the data directory from a copy. To continue without these records, delete ${endFile} in it.`;
      const { code, kind, message, context } = trackerError('TRACKER_JOURNAL_CORRUPT', { offset: Math.max(0, end) });
      throw new GrpError({ code, kind, message, context, hint });
    }
    this.#noted = text;
    return end === Number(offset) && isSameFile;
  }

  /** Always of the same length, so that it can be overwritten in place. */
  #endText(firstHash: string, offset: number): string {
    const body = `${firstHash} ${String(offset).padStart(16, '0')}`;
    return `${body} ${this.#digest(body)}\n`;
  }

  async #noteEnd(): Promise<void> {
    const { disk } = this.#options;
    const text = this.#endText(this.#firstHash, this.#lastStart);
    if (this.bytes === 0 || text === this.#noted) return;
    try {
      await disk.write(endFile, 0, utf8(text));
      await disk.sync(endFile);
      if (this.#noted === '') await disk.syncDirectory('');
      this.#noted = text;
    } catch {
      // The journal works without it, and the next check tries again.
    }
  }

  async #check(what: 'size' | 'content'): Promise<void> {
    const { disk, logger } = this.#options;
    let isWhole: boolean;
    try {
      isWhole = (await disk.size(file)) === this.bytes;
      if (isWhole && what === 'content') {
        isWhole = new Journal(this.#options).#replay(await disk.read(file, 0, this.bytes), new Map()) === this.bytes;
      }
    } catch (cause) {
      // With ESTALE, the whole directory is gone, and may belong to another process by now.
      if (!(cause instanceof GrpError) || cause.context['problem'] === 'ESTALE') throw cause;
      if (cause.code !== 'DISK_NOT_FOUND' && cause.code !== 'TRACKER_JOURNAL_CORRUPT') return;
      isWhole = false;
    }
    if (!isWhole) {
      const hint =
        'The file was corrupt, missing, or not the one that the tracker wrote. The tracker writes it again. Check the disk for errors.';
      logger.log('error', 'tracker.damage', { file, hint });
      await this.#compact();
    }
    await this.#noteEnd();
  }

  async #write(): Promise<void> {
    await Promise.resolve(); // waits for further values of this event-loop turn
    try {
      while ((this.#waiting.length > 0 || this.#wantedCheck !== undefined) && !this.#isClosed) {
        const wanted = this.#wantedCheck;
        this.#wantedCheck = undefined;
        if (wanted !== undefined) await this.#check(wanted);
        if (this.#waiting.length === 0) continue;
        const batch = this.#waiting;
        this.#waiting = [];
        await this.#append(batch.map(({ key, json }) => [key, json] as const));
        const last = batch.at(-1);
        if (last !== undefined) this.#options.onDurable(last.record);
        if (this.bytes > 2 * this.#liveBytes + smallBytes) await this.#compact();
      }
    } catch (cause) {
      this.#isClosed = true;
      const problem = cause instanceof GrpError ? cause.code : 'unknown';
      this.#options.onFailure(trackerError('TRACKER_DISK', { problem }, cause));
    }
    this.#writing = undefined;
  }

  async #append(batch: readonly (readonly [key: string, json: string | undefined])[]): Promise<void> {
    const { disk } = this.#options;
    const isNew = this.bytes === 0;
    const line = this.#line(batch);
    await disk.append(file, line);
    await disk.sync(file);
    if (isNew) await disk.syncDirectory('');
    this.#lastStart = this.bytes;
    this.bytes += line.length;
    for (const [key, json] of batch) this.#note(key, json);
  }

  /** Writes all current values to a new file, which then replaces the old one by a rename. */
  async #compact(): Promise<void> {
    const { disk, logger } = this.#options;
    const before = this.bytes;
    [this.#hash, this.#sequence] = ['', 0];
    let [batch, size, bytes]: [[string, string][], number, number] = [[], 0, 0];
    const flush = async (): Promise<void> => {
      const line = this.#line(batch);
      await disk.append(freshFile, line);
      this.#lastStart = bytes;
      bytes += line.length;
      [batch, size] = [[], 0];
    };
    await flush(); // Begins with a line without entries. The compactions of older releases never do.
    for (const [key, json] of this.#live) {
      batch.push([key, json]);
      size += key.length + json.length;
      if (size > dumpBytes) await flush();
    }
    if (batch.length > 0) await flush();
    await flush(); // marks the file as complete
    await this.#replaceFile();
    this.bytes = bytes;
    logger.log('info', 'tracker.journal-compacted', { before, after: bytes });
  }

  async #replaceFile(): Promise<void> {
    const { disk } = this.#options;
    await disk.sync(freshFile);
    if ((await disk.list(endFile)).length > 0) {
      await disk.remove(endFile);
      await disk.syncDirectory('');
    }
    this.#noted = '';
    await disk.rename(freshFile, file);
    await disk.syncDirectory('');
  }

  #line(batch: readonly (readonly [key: string, json: string | undefined])[]): Uint8Array {
    const entries = batch.map(([key, json]) => `[${JSON.stringify(key)},${json ?? 'null'}]`).join();
    const body = `{"f":${format},"s":${++this.#sequence},"e":[${entries}]}`;
    this.#hash = this.#chain(body);
    if (this.#sequence === 1) this.#firstHash = this.#hash;
    return utf8(`${this.#hash} ${body}\n`);
  }

  #chain(body: string): string {
    return this.#digest(`${this.#hash}\n${body}`);
  }

  #digest(text: string): string {
    return toBase64(this.#options.crypto.digest(utf8(text)).subarray(0, hashBytes));
  }

  /** Reads the valid lines from the start, and returns the offset after them. */
  #replay(bytes: Uint8Array, entries: Map<string, unknown>): number {
    let start = 0;
    while (start < bytes.length) {
      const end = bytes.indexOf(newline, start);
      const batch = end < 0 ? undefined : this.#open(bytes.subarray(start, end));
      if (batch === undefined) {
        if (end >= 0 && hasLine(bytes, end + 1)) throw trackerError('TRACKER_JOURNAL_CORRUPT', { offset: start });
        return start;
      }
      for (const [key, value] of batch) {
        if (value === null) entries.delete(key);
        else entries.set(key, value);
      }
      if (start === 0) this.#firstHash = this.#hash;
      this.#lastStart = start;
      start = end + 1;
    }
    return start;
  }

  /** The entries of one line; undefined if it is invalid. */
  #open(line: Uint8Array): ValueIn<typeof entriesField> | undefined {
    const text = fromUtf8(line) ?? '';
    const space = text.indexOf(' ');
    const body = text.slice(space + 1);
    const hash = this.#chain(body);
    if (text.slice(0, space) !== hash) return undefined;
    const { f: found, e: entries, s: number } = parseRecord(body) ?? {};
    if (typeof found === 'number' && found > format) throw trackerError('TRACKER_JOURNAL_NEWER', { format: found });
    const batch = entriesField.read(entries);
    const sequence = whole().read(number);
    if (batch === undefined || sequence !== this.#sequence + 1) return undefined;
    [this.#hash, this.#sequence] = [hash, sequence];
    return batch;
  }

  #note(key: string, json: string | undefined): void {
    const old = this.#live.get(key);
    if (old !== undefined) this.#liveBytes -= key.length + old.length;
    if (json === undefined) this.#live.delete(key);
    else {
      this.#live.set(key, json);
      this.#liveBytes += key.length + json.length;
    }
  }
}

const entriesField = listOf(pair(textField(Infinity), { read: (value) => value }), Infinity);

/**
 * Whether there is a line of the journal after this offset. After an incomplete write, there is nothing or only zeros.
 */
function hasLine(bytes: Uint8Array, from: number): boolean {
  let start = from;
  while (start < bytes.length) {
    const end = bytes.indexOf(newline, start);
    if (end < 0) return false;
    const text = new TextDecoder().decode(bytes.subarray(start, Math.min(end, start + 32)));
    if (/^[\w-]{16} \{"f":\d/.test(text)) return true;
    start = end + 1;
  }
  return false;
}
