// The tracker's storage: a key-value store in an append-only file. server.ts calls `load` at the start, and `put` for
// each "record", a numbered change of one key. See also "The journal" in PROTOCOL.md.
//
// Each line of `journal.jsonl` holds one batch of changes, where the value `null` deletes a key:
//
//   HASH {"f":FORMAT,"s":SEQUENCE,"e":[[KEY,VALUE],…]}
//
// The hash covers the line and the previous line's hash, so leftovers of an older file cannot pass as the next line.
// Values that are put while a write is in flight share the next line and its sync (group commit). Values that are put
// without an `await` between them always share a line, so a change of several keys is atomic.
//
// A line is written only after the previous line is synced, so a crash can tear only the last line. That line was never
// confirmed, and `load` discards it. An invalid line that is followed by further lines means corruption.
//
// The journal also keeps all current values in memory. When most of the file is outdated, or `check` finds it damaged,
// the journal writes these values to `journal.new` and renames that over the old file (compaction).
//
// A small second file, `journal.end`, records where the last synced line begins. Without it, a truncated or deleted
// journal would look like a valid shorter or new one.
import { GrpError, type Disk, type Logger } from '@grp/core';
import { parseRecord, utf8, fromUtf8 } from '@grp/core/internal';
import { toBase64 } from '../encoding.ts';
import { trackerError } from '../errors.ts';
import type { TrackerCrypto } from '../ports.ts';
import { listOf, pair, text as textField, whole, type ValueIn } from '../wire/fields.ts';

const file = 'journal.jsonl';
/** The output of a compaction, until it is renamed to `file`. */
const freshFile = 'journal.new';
/** Holds `#firstHash` and `#lastStart`. It is updated only by `check` and `close`, so it can lag behind the journal. */
const endFile = 'journal.end';
const format = 1;
/** The approximate length of each line in a compacted journal. */
const compactedLineBytes = 65_536;
/** The journal is compacted when it exceeds twice the size of its current values by this many bytes. */
const compactionSlackBytes = 1_048_576;
const newline = 10;
/** Hashes are truncated to this many bytes, which is 16 characters of base64url. */
const hashBytes = 12;
/** How many bytes to read from `endFile`. Its text is always shorter. */
const endFileBytesMax = 128;

export interface JournalOptions {
  readonly disk: Disk;
  readonly crypto: TrackerCrypto;
  readonly logger: Logger;
  /** Called when all records up to and including this number are synced. */
  readonly onDurable: (record: number) => void;
  /** Called once if a write or sync fails. The journal stores nothing after that. */
  readonly onFailure: (error: GrpError) => void;
}

/** A durable map from keys to JSON values. Call `load` before any other method. */
export class Journal {
  readonly #options: JournalOptions;
  /** The current value of each key as JSON, from which a compaction writes the new file. */
  readonly #live = new Map<string, string>();
  #liveBytes = 0;
  /** The size of the journal's file. */
  bytes = 0;
  /** The hash and the sequence number of the last line that was read or written. */
  #hash = '';
  #sequence = 0;
  /**
   * The hash of the first line, which identifies the file that `endFile` describes. A stored directory may have a
   * stale `endFile`, which describes the journal before its last compaction.
   */
  #firstHash = '';
  /** The offset at which the last synced line begins. */
  #lastStart = 0;
  /** The text that `endFile` is known to contain, or '' if it is missing or corrupt. */
  #endFileText = '';
  /** The check that the write loop will run next, if `check` has requested one. */
  #wantedCheck: 'size' | 'content' | undefined;
  /** The records for the next line. An undefined `json` deletes the key. */
  #waiting: { readonly record: number; readonly key: string; readonly json: string | undefined }[] = [];
  /** The running write loop, if any. It resolves when no values and no check are waiting, or a write has failed. */
  #writing: Promise<void> | undefined;
  #isClosed = false;

  constructor(options: JournalOptions) {
    this.#options = options;
  }

  /** The number of records that are queued for the next line. The line that is being written is not included. */
  get waitingCount(): number {
    return this.#waiting.length;
  }

  /**
   * Reads the journal and returns the current value of each key. Finishes an interrupted compaction first, and
   * truncates a torn last line.
   * @throws GrpError TRACKER_JOURNAL_CORRUPT, TRACKER_JOURNAL_NEWER, DISK_IO
   */
  async load(): Promise<ReadonlyMap<string, unknown>> {
    const { disk, logger } = this.#options;
    const entries = new Map<string, unknown>();
    await this.#finishCompaction();

    const names = await disk.list('');
    const bytes = names.includes(file) ? await disk.read(file, 0, await disk.size(file)) : undefined;
    const end = bytes === undefined ? 0 : this.#replay(bytes, entries);
    if (names.includes(endFile)) await this.#compareWithEndFile(end);
    if (names.includes(freshFile)) await disk.remove(freshFile); // A usable file would have been renamed above.
    if (bytes === undefined) return entries;

    if (end < bytes.length) {
      logger.log('warn', 'tracker.journal-torn', { bytes: bytes.length - end });
      await disk.truncate(file, end);
    }
    // If the process crashed, its last line may not be synced yet. It must be before `endFile` records it.
    await disk.sync(file);
    this.bytes = end;
    for (const [key, value] of entries) this.#updateLive(key, JSON.stringify(value));
    return entries;
  }

  /**
   * Queues a value to be stored, or deletes the key if `value` is undefined. The caller numbers its records
   * consecutively, and `onDurable` reports these numbers as they are synced.
   */
  put(record: number, key: string, value: unknown): void {
    if (this.#isClosed) return;
    this.#waiting.push({ record, key, json: JSON.stringify(value) });
    this.#writing ??= this.#write();
  }

  /**
   * Schedules a check of the file, which is rewritten from memory if it turns out to be damaged. `size` detects a file
   * that was removed, replaced or truncated. `content` also reads the whole file, to detect corrupt lines.
   */
  check(what: 'size' | 'content'): void {
    if (this.#isClosed || this.bytes === 0) return;
    if (this.#wantedCheck !== 'content') this.#wantedCheck = what;
    this.#writing ??= this.#write();
  }

  /** Waits for the pending writes, and updates `endFile`. Values that are put after that are ignored. */
  async close(): Promise<void> {
    await this.#writing;
    if (this.#isClosed) return;
    this.#isClosed = true;
    await this.#writeEndFile();
  }

  /**
   * Recovers from a crash during a compaction. If that compaction was repairing a damaged journal, `freshFile` may be
   * the only good copy. A complete `freshFile` therefore replaces the journal. An incomplete one is ignored.
   * @throws GrpError TRACKER_JOURNAL_CORRUPT if an incomplete `freshFile` is all that is left
   */
  async #finishCompaction(): Promise<void> {
    const { disk } = this.#options;
    const names = await disk.list('');
    if (!names.includes(freshFile)) return;

    if (!this.#isCompacted(await disk.read(freshFile, 0, await disk.size(freshFile)))) {
      if (names.includes(file) || names.includes(endFile)) return;
      throw recordsLost(0, `rename ${freshFile} to ${file}`);
    }
    await this.#replaceFile();
  }

  /** Whether `bytes` are the complete output of a compaction, which begins and ends with a line without entries. */
  #isCompacted(bytes: Uint8Array): boolean {
    // `#replay` changes the journal's position in the hash chain, so run it on a scratch instance.
    const copy = new Journal(this.#options);
    try {
      if (copy.#replay(bytes, new Map()) < bytes.length) return false;
    } catch {
      return false; // A power failure can leave holes in a file that was not synced.
    }
    return copy.#sequence > 1 && fromUtf8(bytes.subarray(copy.#lastStart))?.endsWith('"e":[]}\n') === true;
  }

  /**
   * Uses `endFile` to detect that synced lines, which may hold a ban, are missing from the end of the journal.
   * @param end the offset after the journal's last valid line, or 0 if it has none or does not exist
   * @throws GrpError TRACKER_JOURNAL_CORRUPT
   */
  async #compareWithEndFile(end: number): Promise<void> {
    const text = fromUtf8(await this.#options.disk.read(endFile, 0, endFileBytesMax)) ?? '';
    const [firstHash = '', offset = ''] = text.split(' ');
    if (text !== this.#formatEndFile(firstHash, Number(offset))) return; // `endFile` itself is corrupt.
    const isSameFile = end === 0 || firstHash === this.#firstHash;
    if (end <= Number(offset) && isSameFile) throw recordsLost(end, `delete ${endFile}`);
    this.#endFileText = text;
  }

  /** Returns the text of `endFile`, with a checksum. Its length is fixed, so that it can be overwritten in place. */
  #formatEndFile(firstHash: string, offset: number): string {
    const body = `${firstHash} ${String(offset).padStart(16, '0')}`;
    return `${body} ${this.#digest(body)}\n`;
  }

  async #writeEndFile(): Promise<void> {
    const { disk } = this.#options;
    const text = this.#formatEndFile(this.#firstHash, this.#lastStart);
    if (this.bytes === 0 || text === this.#endFileText) return;
    try {
      await disk.write(endFile, 0, utf8(text));
      await disk.sync(endFile);
      if (this.#endFileText === '') await disk.syncDirectory('');
      this.#endFileText = text;
    } catch {
      // The journal works without it, and the next check tries again.
    }
  }

  /** Performs the check that `check` has requested, repairs the file if necessary, and updates `endFile`. */
  async #check(what: 'size' | 'content'): Promise<void> {
    const { disk, logger } = this.#options;
    let isIntact: boolean;
    try {
      isIntact = (await disk.size(file)) === this.bytes;
      if (isIntact && what === 'content') {
        isIntact = new Journal(this.#options).#replay(await disk.read(file, 0, this.bytes), new Map()) === this.bytes;
      }
    } catch (cause) {
      // ESTALE means that the whole directory was removed or replaced. Another process may own it by now, so fail
      // instead of writing into it.
      if (!(cause instanceof GrpError) || cause.context['problem'] === 'ESTALE') throw cause;
      // Other disk errors do not prove that the file is damaged. The next check tries again.
      if (cause.code !== 'DISK_NOT_FOUND' && cause.code !== 'TRACKER_JOURNAL_CORRUPT') return;
      isIntact = false;
    }
    if (!isIntact) {
      const hint =
        'The file was corrupt, missing, or not the one that the tracker wrote. The tracker writes it again. Check the disk for errors.';
      logger.log('error', 'tracker.damage', { file, hint });
      await this.#compact();
    }
    await this.#writeEndFile();
  }

  /** The write loop, of which only one runs at a time. It serializes checks, appends and compactions. */
  async #write(): Promise<void> {
    // Let the caller finish its synchronous run of `put` calls, so that they all go into the same line.
    await Promise.resolve();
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
        if (this.bytes > 2 * this.#liveBytes + compactionSlackBytes) await this.#compact();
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
    const line = this.#encodeLine(batch);
    await disk.append(file, line);
    await disk.sync(file);
    if (isNew) await disk.syncDirectory('');
    this.#lastStart = this.bytes;
    this.bytes += line.length;
    for (const [key, json] of batch) this.#updateLive(key, json);
  }

  /** Writes all current values to a new file, which then replaces the old one by a rename. */
  async #compact(): Promise<void> {
    const { disk, logger } = this.#options;
    const before = this.bytes;
    this.#hash = '';
    this.#sequence = 0;
    let batch: [string, string][] = [];
    let size = 0;
    let bytes = 0;
    const flush = async (): Promise<void> => {
      const line = this.#encodeLine(batch);
      await disk.append(freshFile, line);
      this.#lastStart = bytes;
      bytes += line.length;
      batch = [];
      size = 0;
    };

    // Begin with a line without entries. A journal that was compacted without regard to `endFile` lacks that line, so
    // its `#firstHash` reveals that `endFile` is stale.
    await flush();
    for (const [key, json] of this.#live) {
      batch.push([key, json]);
      size += key.length + json.length;
      if (size > compactedLineBytes) await flush();
    }
    if (batch.length > 0) await flush();
    await flush(); // A last line without entries marks the file as complete.

    await this.#replaceFile();
    this.bytes = bytes;
    logger.log('info', 'tracker.journal-compacted', { before, after: bytes });
  }

  /**
   * Renames `freshFile` over the journal. `endFile` is removed first, because its offset refers to the old file, and
   * after a crash it could make the shorter new file look truncated.
   */
  async #replaceFile(): Promise<void> {
    const { disk } = this.#options;
    await disk.sync(freshFile);
    if ((await disk.list(endFile)).length > 0) {
      await disk.remove(endFile);
      await disk.syncDirectory('');
    }
    this.#endFileText = '';
    await disk.rename(freshFile, file);
    await disk.syncDirectory('');
  }

  /** Encodes a batch as the next line, and advances the hash chain and the sequence number. */
  #encodeLine(batch: readonly (readonly [key: string, json: string | undefined])[]): Uint8Array {
    const entries = batch.map(([key, json]) => `[${JSON.stringify(key)},${json ?? 'null'}]`).join();
    const body = `{"f":${format},"s":${++this.#sequence},"e":[${entries}]}`;
    this.#hash = this.#chain(body);
    if (this.#sequence === 1) this.#firstHash = this.#hash;
    return utf8(`${this.#hash} ${body}\n`);
  }

  /** Returns the hash of a line with this body that follows the last line. */
  #chain(body: string): string {
    return this.#digest(`${this.#hash}\n${body}`);
  }

  #digest(text: string): string {
    return toBase64(this.#options.crypto.digest(utf8(text)).subarray(0, hashBytes));
  }

  /**
   * Applies the lines in `bytes` to `entries`, up to the first invalid line. Returns the offset after the last valid
   * line.
   * @throws GrpError TRACKER_JOURNAL_CORRUPT if further lines follow an invalid line, TRACKER_JOURNAL_NEWER
   */
  #replay(bytes: Uint8Array, entries: Map<string, unknown>): number {
    let start = 0;
    while (start < bytes.length) {
      const end = bytes.indexOf(newline, start);
      const batch = end < 0 ? undefined : this.#decodeLine(bytes.subarray(start, end));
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

  /** Returns the entries of the next line and advances the hash chain, or returns undefined if the line is invalid. */
  #decodeLine(line: Uint8Array): ValueIn<typeof entriesField> | undefined {
    const text = fromUtf8(line) ?? '';
    const space = text.indexOf(' ');
    const body = text.slice(space + 1);
    const hash = this.#chain(body);
    if (text.slice(0, space) !== hash) return undefined;
    const { f: lineFormat, e: entries, s: number } = parseRecord(body) ?? {};
    if (typeof lineFormat === 'number' && lineFormat > format) {
      throw trackerError('TRACKER_JOURNAL_NEWER', { format: lineFormat });
    }
    const batch = entriesField.read(entries);
    const sequence = whole().read(number);
    if (batch === undefined || sequence !== this.#sequence + 1) return undefined;
    [this.#hash, this.#sequence] = [hash, sequence];
    return batch;
  }

  #updateLive(key: string, json: string | undefined): void {
    const old = this.#live.get(key);
    if (old !== undefined) this.#liveBytes -= key.length + old.length;
    if (json === undefined) this.#live.delete(key);
    else {
      this.#live.set(key, json);
      this.#liveBytes += key.length + json.length;
    }
  }
}

/** Returns the error for a journal that lacks confirmed records. `step` says how to start without them. */
function recordsLost(offset: number, step: string): GrpError {
  const hint = `Restore the data directory from a copy. To continue without these records, ${step} in it, and then check the bans and roles.`;
  const { code, kind, message, context } = trackerError('TRACKER_JOURNAL_CORRUPT', { offset });
  return new GrpError({ code, kind, message, context, hint });
}

const entriesField = listOf(pair(textField(Infinity), { read: (value) => value }), Infinity);

/**
 * Whether anything that looks like a journal line follows the offset `from`. This tells corruption from a torn write,
 * which is followed by nothing or only by zeros.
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
