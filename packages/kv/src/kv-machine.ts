// The state machine of the key-value store. The replicated log calls `apply` for each committed entry, and `snapshot`
// and `restore` to compact the log or to bring a server up to date.
//
// `KvMachine` decodes each entry, filters out retried requests by their request id, and unpacks batches. The commands
// themselves are executed by `KvState` (state.ts). Watchers and the lease timers follow the changes through `onApplied`
// and `onRestored`. Applying a command must be deterministic, so nothing here reads a clock.
//
// Three of the commands that the servers themselves propose bypass `KvState.apply`:
// - A "clock command" and a "skip command" make the revision, the store's counter of changes, jump ahead, so that
//   revisions are not reused after a loss of data (clock-revisions.ts).
// - A "release" removes abandoned leases. A lease is abandoned if it was created for the time to live of a single key,
//   has never been renewed, and no longer has a key (lease-releaser.ts).
//
// A snapshot is a sequence of length-prefixed `SnapshotRecord`s (log-messages.ts): a head, the leases, the versions of the
// keys (one for each put or deletion that is still stored), and the remembered responses to recent requests.
import type { Cancel, SizedState } from '@grp/core';
import { Events, checkValue, is, chunksOf, decodeShape, FrameReader } from '@grp/core/internal';
import { ByteWriter } from '@grp/core/wire';
import { bytesOf, keyOf } from './bytes.ts';
import { applyClockCommand, applySkipCommand, skipLevel } from './clock-revisions.ts';
import * as codec from './codec.ts';
import { CompletedRequests } from './completed-requests.ts';
import { kvConfig, type KvConfig } from './config.ts';
import { kvError } from './errors.ts';
import { isAbandoned } from './leases.ts';
import { type Command, SnapshotRecord } from './log-messages.ts';
import { sizedStore } from './memory.ts';
import { type ResultBody, KvState } from './state.ts';
import { StoredVersion, type Version } from './store.ts';

/** The effects of an applied command. */
export interface AppliedCommand {
  /** The versions of keys that the command created, all with the same revision. Empty if it changed no key. */
  readonly changes: readonly Version[];
  /** The id of the lease that the command granted, or tried to renew or end, if any. The lease may not exist. */
  readonly lease: bigint | undefined;
}

/**
 * The key-value store as the state machine of a replicated log. The same commands in the same order give the same
 * responses and the same snapshot on every server.
 */
export class KvMachine {
  readonly #config: KvConfig;
  readonly #applied = new Events<AppliedCommand>((cause) => {
    throw cause; // The listeners are part of the server, so an error in them is a bug that must stop it.
  });
  readonly #restored = new Events<void>();
  /** Tells the log to pass a snapshot to `restore` piece by piece, so that it need not fit into memory as a whole. */
  readonly inPieces = true;
  /** Lets the log's leader measure the store and its commands, to keep the store within the memory of every server. */
  readonly sized: SizedState = sizedStore(
    () => this.state,
    () => this.#replicated.requests,
  );
  #replicated: Replicated;
  #restorer: SnapshotRestorer;

  constructor(config: Partial<KvConfig> = {}) {
    this.#config = kvConfig.resolve(config);
    this.#replicated = { state: new KvState(this.#config), requests: new CompletedRequests(this.#config), level: 1 };
    this.#restorer = new SnapshotRestorer(this.#config);
  }

  /** The current state, which callers must not modify. `restore` replaces it with a new object. */
  get state(): KvState {
    return this.#replicated.state;
  }

  /** The format level that a release must read to restore a snapshot of this state. */
  get level(): number {
    return this.#replicated.level;
  }

  /**
   * Raises the format level. Call this for the log entry that does so, or on a state that is about to become the first
   * snapshot of a new group. Of all levels, only that of the skip command changes what the store does.
   */
  raiseLevel(level: number): void {
    if (level >= skipLevel) this.#replicated = { ...this.#replicated, level: skipLevel };
  }

  /**
   * Applies a committed command and returns its encoded response. An invalid command changes nothing and gets a refusal
   * as its response.
   * @param command must never change afterwards, because the store may keep a large value in it without a copy
   * @param index the index of the log entry (default: one more than the previous index)
   */
  apply(command: Uint8Array, index?: number): Uint8Array {
    if (!(command instanceof Uint8Array)) checkValue('KvMachine.apply', 'command', command, is.bytes);
    const { state, requests, level } = this.#replicated;
    requests.beginEntry(index);

    // Jumps of the revision and releases have no request id, and their responses contain only the revision.
    if (applyClockCommand(state.store, command) || (level >= skipLevel && applySkipCommand(state.store, command))) {
      return codec.encodeResult(state.store.revision, { case: undefined });
    }
    const released = codec.readRelease(command);
    if (released !== undefined) return this.#release(released);

    // A batch has one request id for all its commands.
    const batch = codec.commandsOfBatch(command);
    if (batch === undefined) {
      const decoded = codec.decodeCommand(command);
      return applyOnce(requests, decoded?.requestId, () => this.#execute(command, decoded));
    }
    return applyOnce(requests, codec.requestIdOf(command), () =>
      codec.encodeBatchResult(batch.map((one) => this.#executePart(one))),
    );
  }

  /**
   * Replaces the limits. Every server must call it at the same place in the log.
   * @throws GrpError CONFIG_INVALID
   */
  setLimits(limits: Partial<KvConfig>): void {
    Object.assign(this.#config, kvConfig.resolve(limits)); // all parts of the state share this object
    this.#replicated.requests.trim();
  }

  /** Returns the current state in pieces. They can be read while later commands are applied. */
  snapshot(): Iterable<Uint8Array> {
    return captureSnapshot(this.#replicated);
  }

  /**
   * Restores a snapshot from pieces of any size. The state changes only after the last piece.
   * @throws GrpError KV_SNAPSHOT_INVALID; the state is then as before
   */
  restore(piece: Uint8Array, place: { readonly isFirst: boolean; readonly isLast: boolean }): void {
    checkValue('KvMachine.restore', 'piece', piece, is.bytes);
    checkValue('KvMachine.restore', 'place', place, is.recordOf(is.anything));
    const { isFirst, isLast } = place;
    if (isFirst) this.#restorer = new SnapshotRestorer(this.#config);
    this.#restorer.push(piece);
    if (!isLast) return;
    this.#replicated = this.#restorer.finish();
    this.#restorer = new SnapshotRestorer(this.#config);
    this.#restored.emit();
  }

  /** Calls the listener after each applied command, before its response is sent. */
  onApplied(listener: (applied: AppliedCommand) => void): Cancel {
    return this.#applied.on(listener);
  }

  /** Calls the listener when a snapshot has replaced the state. */
  onRestored(listener: () => void): Cancel {
    return this.#restored.on(listener);
  }

  /**
   * Removes those of the listed leases that are still abandoned. Each is checked again, because a put may have attached
   * a key to it since the leader made the list, and a release must never delete a key.
   */
  #release(ids: readonly bigint[]): Uint8Array {
    const { store, leases } = this.#replicated.state;
    for (const lease of ids) {
      if (!isAbandoned(leases.get(lease))) continue;
      leases.remove(lease);
      this.#applied.emit({ changes: [], lease });
    }
    return codec.encodeResult(store.revision, { case: undefined });
  }

  /**
   * Executes one command of a batch. Puts with only a key and a value take a fast path. All other commands, and puts
   * that the fast path declines, go through `#execute`.
   */
  #executePart(command: Buffer): Uint8Array {
    const { state } = this.#replicated;
    const plain = codec.readPlainPuts(command);
    const changes = plain && state.putAll(plain.puts);
    if (changes === undefined) return this.#execute(command, codec.decodeCommand(command));
    this.#applied.emit({ changes, lease: undefined });
    const { revision } = state.store;
    return plain?.isTxn === true
      ? codec.encodePutsResult(revision, plain.puts.length)
      : codec.encodePutResult(revision);
  }

  /** Executes one command, and notifies the listeners. `command` is undefined if `encoded` could not be decoded. */
  #execute(encoded: Uint8Array, command: Command | undefined): Uint8Array {
    const { state } = this.#replicated;
    const request = command?.request ?? { case: undefined };
    // With the flag `counts_returned`, the limit on a transaction's response counts only what its reads can return.
    const { answer, changes } = state.apply(request, request.case === 'txn' && codec.countsReturned(encoded));
    const bytes = codec.encodeResult(state.store.revision, answer);
    this.#applied.emit({ changes, lease: leaseOf(request, answer) });
    return bytes;
  }
}

/** Calls `execute` and remembers its response. For a known request id, returns the remembered response instead. */
function applyOnce(
  requests: CompletedRequests,
  requestId: Uint8Array | undefined,
  execute: () => Uint8Array,
): Uint8Array {
  // A command with a missing or empty id is always executed.
  const id = requestId === undefined ? '' : keyOf(requestId);
  const known = id === '' ? undefined : requests.get(id);
  if (known !== undefined) return known;
  const result = execute();
  if (id !== '') requests.add(id, result);
  return result;
}

/** Returns the value for `AppliedCommand.lease`. */
function leaseOf(request: Command['request'], result: ResultBody): bigint | undefined {
  if (result.case === 'refusal') return undefined;
  if (request.case === 'leaseGrant' || request.case === 'leaseRevoke') return request.value.ID;
  return request.case === 'leaseKeepAlive' || request.case === 'leaseExpiry' ? request.value.ID : undefined;
}

type RecordContent = SnapshotRecord['record'];

/** Everything that is replicated, and therefore everything that a snapshot contains. */
interface Replicated {
  readonly state: KvState;
  readonly requests: CompletedRequests;
  /** The format level of the state. A snapshot has it as its version. */
  readonly level: number;
}

/** The versions of the snapshot format. Their records are the same, but the later one allows the skip command. */
const snapshotFormats: readonly number[] = [1, skipLevel];
const pieceBytes = 65_536;
/** A value of this size is not copied into a piece of a snapshot. */
const uncopiedBytesMin = 2 * pieceBytes;

/**
 * Returns the current state in chunks of at most 64 KiB, which can be read while later commands are applied. The call
 * itself only copies references. Encoding happens as the chunks are read.
 */
function captureSnapshot(replicated: Replicated): Iterable<Uint8Array> {
  const { release, versions } = replicated.state.store.capture();
  return chunksOf(framed(recordsOf(replicated, versions)), release);
}

/**
 * Returns the records of a snapshot. Leases and responses are copied before the generator starts, so that they match
 * `versions` even if commands are applied in the meantime.
 */
function recordsOf({ state, requests, level }: Replicated, versions: Iterable<StoredVersion>) {
  const { revision, compactedRevision } = state.store;
  const head: RecordContent = {
    case: 'head',
    value: { version: level, revision: BigInt(revision), compactedRevision: BigInt(compactedRevision) },
  };
  const leases = state.leases.all().map(({ id, ttl, renewals }) => ({ id, ttl, renewals }));
  const completed = requests.all();
  return (function* (): Generator<RecordContent | StoredVersion, void, void> {
    yield head;
    for (const { id, ttl, renewals } of leases) {
      yield { case: 'lease', value: { ID: id, TTL: BigInt(ttl), renewals: BigInt(renewals) } };
    }
    yield* versions;
    for (const [id, answer] of completed) yield { case: 'request', value: { requestId: bytesOf(id), answer } };
  })();
}

/**
 * Encodes each record with a four-byte length prefix. Many records share one buffer, because an allocation costs more
 * than encoding a record.
 */
function* framed(records: Iterable<RecordContent | StoredVersion>): Generator<Uint8Array, void, void> {
  let writer = new ByteWriter(pieceBytes);
  for (const record of records) {
    if (record instanceof StoredVersion && record.content.length >= uncopiedBytesMin) {
      const parts = codec.versionInParts(record);
      yield writer.u32(parts.reduce((sum, { length }) => sum + length, 0)).finish();
      yield* parts;
      writer = new ByteWriter(); // the next value is probably large too
      continue;
    }
    // Reserve the prefix, and fill it in once the record's length is known.
    const from = writer.u32(0).length;
    if (record instanceof StoredVersion) codec.writeVersion(writer, record);
    else SnapshotRecord.write(writer, { record });
    writer.setU32(from - 4, writer.length - from);
    // Emit the piece before it is full, so that the next record rarely forces the buffer to grow.
    if (writer.length < 0.75 * pieceBytes) continue;
    yield writer.finish();
    writer = new ByteWriter(pieceBytes);
  }
  yield writer.finish();
}

/** Restores a state from the output of `captureSnapshot`, in chunks of any size. */
class SnapshotRestorer {
  readonly #state: KvState;
  readonly #requests: CompletedRequests;
  /**
   * Records have no size limit, because the writer has none. This is safe even if a length prefix is corrupt, because
   * the reader buffers only the bytes that have actually arrived.
   */
  readonly #reader = new FrameReader(Infinity);
  #hasHead = false;
  #level = 1;

  constructor(config: KvConfig) {
    this.#state = new KvState(config);
    this.#requests = new CompletedRequests(config, { isFromSnapshot: true });
  }

  /** @throws GrpError KV_SNAPSHOT_INVALID */
  push(chunk: Uint8Array): void {
    for (const record of this.#reader.push(Buffer.from(chunk)) ?? []) {
      const buffer = Buffer.isBuffer(record) ? record : Buffer.from(record.buffer, record.byteOffset, record.length);
      // Versions of keys have their own decoder, which returns undefined for every other kind of record.
      const version = codec.readVersion(buffer);
      if (version === undefined) this.#restoreRecord(readRecord(record));
      else this.#restoreVersion(version);
    }
  }

  /** @throws GrpError KV_SNAPSHOT_INVALID */
  finish(): Replicated {
    if (this.#reader.pendingBytes > 0) throw invalid('it ends in the middle of a record');
    if (!this.#hasHead) throw invalid('it is empty');
    return { state: this.#state, requests: this.#requests, level: this.#level };
  }

  #restoreRecord({ record }: SnapshotRecord): void {
    if (record.case === 'head') {
      const { version: format, revision, compactedRevision } = record.value;
      if (!snapshotFormats.includes(format)) throw invalid(`it has version ${format}`, { isNewer: format > 1 });
      if (this.#hasHead) throw invalid('it has two heads');
      this.#state.store.restoreHead(Number(revision), Number(compactedRevision));
      this.#hasHead = true;
      this.#level = format;
      return;
    }
    if (!this.#hasHead) throw invalid('it has no head');
    if (record.case === 'lease') {
      const { ID: id, TTL: ttl, renewals } = record.value;
      this.#state.leases.restore(id, Number(ttl), Number(renewals));
    } else if (record.case === 'request') {
      this.#requests.add(keyOf(record.value.requestId), new Uint8Array(record.value.answer));
    } else throw invalid('it has a record of an unknown kind');
  }

  #restoreVersion(version: Parameters<KvState['restoreVersion']>[0]): void {
    if (!this.#hasHead) throw invalid('it has no head');
    // `version.version` counts the puts since the key was created, and is 0 for a deletion.
    const isDeletionWithLease = version.version === 0 && version.lease !== 0n;
    if (version.key.length === 0 || version.revision > this.#state.store.revision || isDeletionWithLease) {
      throw invalid('it has a version that cannot be');
    }
    this.#state.restoreVersion(version);
  }
}

function readRecord(bytes: Uint8Array): SnapshotRecord {
  const record = decodeShape(SnapshotRecord, bytes);
  if (record === undefined) throw invalid('a record cannot be read');
  return record;
}

function invalid(problem: string, facts: { readonly isNewer?: boolean } = {}) {
  return kvError('KV_SNAPSHOT_INVALID', { context: { problem, ...facts } });
}
