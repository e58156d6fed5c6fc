// Encodes and restores the snapshots of a state machine whose state is a JavaScript value, for value-machine.ts.
//
// The application's `snapshot` returns its whole state, or yields it as several values, called "parts". The encoded
// bytes travel in "pieces", whose boundaries have no meaning. The state's "version" is the application's schema number.
//
// A snapshot uses the simplest format that can hold the state. Formats are numbered by "format level" (ADR 20):
//
// - Level 1: a single value in plain JSON, or in the encoding of the application's codec.
// - Level 4 (`extendedLevel`): JSON that can also hold a `Map`, a `Set` or a `BigInt`. This level also allows the parts
//   format (state-parts.ts), which is needed for a state in parts, a version above 1, or a state on disk.
// - Level 6 (`typedArrayLevel`): JSON that can also hold typed arrays.
//
// A state on disk survives a restart, and may already contain everything in the server's own snapshot. Its snapshots
// therefore begin with an "applied index", the index of their last command. If `onDisk.keepsState` accepts that index,
// only the level and the version are taken from the snapshot, and the application's `restore` is not called.
import { jsonCodec, type Codec } from '@grp/core';
import {
  withResolvers,
  type Resolvers,
  isThenable,
  tagOf,
  checkPlainState,
  decodeState,
  encodeState,
  extendedLevel,
  levelOfState,
  stateLevelAt,
} from '@grp/core/internal';
import { decoded, encoded, failureOf } from './callbacks.ts';
import { raftError } from '../errors.ts';
import { isDatabase } from './database-members.ts';
import type { DiskState } from './disk-state.ts';
import type { PiecePlace, SnapshotPieces } from './state-machine.ts';
import { onePart, PartsFeed, partsOf, PartsReader, writeParts, type Parts, type PartsHeader } from './state-parts.ts';

/**
 * The format level and the version of a state machine. value-machine.ts shares this object with `ValueSnapshots`, which
 * updates it when it restores a snapshot.
 */
export interface Numbers {
  /** The format level that a release must be able to read to restore the current state. */
  level: number;
  /** The version that the state currently has. */
  version: number;
  /** The newest version that the code knows. */
  readonly known: number;
}

/** @throws GrpError RAFT_VERSION_NEWER if `version` is newer than this code knows */
export function checkKnown(version: number, { known }: Numbers): void {
  if (version > known) throw raftError('RAFT_VERSION_NEWER', { context: { version, known } });
}

interface SnapshotPorts {
  readonly codec: Codec;
  /** A snapshot is always a single value of level 1 (default false). */
  readonly isPlain?: boolean;
  /** Calls the application's `restore`. */
  readonly restore: (state: unknown) => unknown;
  readonly onDisk?: Pick<DiskState, 'appliedIndex' | 'keepsState'> | undefined;
}

/** Writes and reads the snapshots of one state machine. */
export class ValueSnapshots {
  readonly #numbers: Numbers;
  readonly #ports: SnapshotPorts;
  /** True if the application's `restore` is an `async` function, which gets parts as a stream instead of an array. */
  readonly #readsOneByOne: boolean;
  /** True if the state is in a database, so that a snapshot consists of exported rows. */
  readonly #isExport: boolean;
  #reader = new PartsReader();
  /** The values decoded so far, if `restore` gets all of them in one call. */
  #values: unknown[] = [];
  /** The highest format level in the snapshot that is being read. */
  #levelRead = extendedLevel;
  /** Set while the parts are being streamed to an `async` restore function. */
  #feed: PartsFeed | undefined;
  /** True if the state on disk already has everything in this snapshot, so that the rest of it is ignored. */
  #isKept = false;
  #restoring: Resolvers<void> | undefined;

  constructor(numbers: Numbers, ports: SnapshotPorts, machine: { readonly restore: unknown }) {
    this.#numbers = numbers;
    this.#ports = ports;
    this.#readsOneByOne = tagOf(machine.restore) === 'AsyncFunction';
    this.#isExport = isDatabase(machine);
  }

  /**
   * Undefined if the state is complete and may be read. During an asynchronous restore, and after any restore has
   * failed, this is a promise that resolves when a restore succeeds.
   */
  get restoring(): Promise<void> | undefined {
    return this.#restoring?.promise;
  }

  /** Releases those who wait for `restoring`, when the server stops. The state is still incomplete. */
  stopWaiting(): void {
    this.#restoring?.resolve();
  }

  /**
   * Encodes a snapshot.
   * @param state the result of the application's `snapshot`
   */
  write(state: unknown): Uint8Array | SnapshotPieces {
    const { codec, isPlain, onDisk } = this.#ports;
    const { level, version } = this.#numbers;
    const isExport = this.#isExport;
    if (isPlain) {
      if (codec === jsonCodec) checkPlainState(state, { isExport });
      return encoded(state, codec);
    }

    const parts = partsOf(state);
    if (parts !== undefined || version > 1 || onDisk !== undefined) return this.#writeParts(state, parts);
    if (codec !== jsonCodec) return encoded(state, codec);

    // Passing `level` prevents a return to an older format, even if the state would now fit into it.
    return encodeState(state, level, { isExport }).bytes;
  }

  /** Writes a snapshot in the parts format. If `parts` is undefined, `state` becomes its only value. */
  #writeParts(state: unknown, parts: Parts | undefined): SnapshotPieces {
    const { codec, onDisk } = this.#ports;
    const level = Math.max(extendedLevel, stateLevelAt(this.#numbers.level));
    const { version } = this.#numbers;
    const header = { level, version, isInParts: parts !== undefined, applied: onDisk?.appliedIndex() };
    const isExport = this.#isExport;
    const encode = (value: unknown): Uint8Array =>
      codec === jsonCodec ? encodeState(value, /* lowest level */ 1, { isExport }).bytes : encoded(value, codec);

    if (parts !== undefined) return writeParts(header, parts, encode);
    // Encode a whole state now, because later commands will change it while the snapshot is waiting to be written.
    const encodedState = onePart(new Uint8Array(encode(state)));
    return writeParts(header, encodedState, (bytes) => bytes as Uint8Array);
  }

  /** Returns the format level that an encoded value needs. The bytes of a custom codec need only level 1. */
  #levelOf(value: Uint8Array): number {
    return this.#ports.codec === jsonCodec ? levelOfState(value) : 1;
  }

  /** Takes the next piece of a snapshot to restore. If it returns a promise, await it before passing another piece. */
  read(piece: Uint8Array, position: PiecePlace): PromiseLike<unknown> | undefined {
    const failed = (thrown: unknown): never => {
      // The state may be half restored, so it must not be read until another restore has succeeded.
      this.#restoring ??= withResolvers();
      throw failureOf('The restore of the state machine', thrown);
    };
    try {
      const reading = this.#read(piece, position);
      if (!isThenable(reading)) {
        if (position.isLast) this.#finishRestore();
        return undefined;
      }
      this.#restoring ??= withResolvers();
      return reading.then(() => position.isLast && this.#finishRestore(), failed);
    } catch (thrown) {
      return failed(thrown);
    }
  }

  /** Parses one piece, and passes its values on. Returns a promise if the application's `restore` is still at work. */
  #read(piece: Uint8Array, { isFirst, isLast }: PiecePlace): unknown {
    const { onDisk } = this.#ports;
    if (isFirst) this.#beginRestore();
    if (this.#isKept) return undefined;

    const values = this.#reader.push(piece, isLast);
    const { header, applied } = this.#reader;
    // Either the header is still incomplete, or this is a plain snapshot, which has none and is a single value.
    if (header === undefined) return isLast ? this.#readPlain(values[0] as Uint8Array) : undefined;
    checkKnown(header.version, this.#numbers);

    this.#levelRead = values.reduce(
      (level, bytes) => Math.max(level, this.#levelOf(bytes)),
      Math.max(this.#levelRead, header.level ?? 1),
    );
    this.#isKept = applied !== undefined && onDisk?.keepsState(applied) === true;
    const isStreamed = header.isInParts && this.#readsOneByOne;
    // Adopt the snapshot's level and version before `restore` is called, because it gets the version as an argument.
    if (isStreamed || isLast || this.#isKept) {
      Object.assign(this.#numbers, { level: this.#levelRead, version: header.version });
    }
    if (this.#isKept) return undefined;

    // Don't start to restore a state on disk before the first value. The frame with the applied index may be in the
    // next piece, and may show that the state can be kept.
    if (onDisk !== undefined && values.length === 0 && !isLast) return undefined;
    return isStreamed ? this.#stream(values, isLast) : this.#collect(values, isLast, header);
  }

  #beginRestore(): void {
    this.#feed?.abandon();
    this.#feed = undefined;
    this.#reader = new PartsReader();
    this.#values = [];
    this.#levelRead = extendedLevel;
    this.#isKept = false;
  }

  #stream(values: readonly Uint8Array[], isLast: boolean): Promise<void> {
    this.#feed ??= new PartsFeed(this.#ports.restore, (bytes) => this.#decode(bytes));
    return this.#feed.give(values, isLast);
  }

  /** Decodes and keeps the values. After the last piece, calls `restore` with all parts, or with the whole state. */
  #collect(values: readonly Uint8Array[], isLast: boolean, { isInParts }: PartsHeader): unknown {
    for (const bytes of values) this.#values.push(this.#decode(bytes));
    if (!isLast) return undefined;
    const all = this.#values.splice(0);
    return this.#ports.restore(isInParts ? all : all[0]);
  }

  #decode(bytes: Uint8Array): unknown {
    const { codec } = this.#ports;
    return codec === jsonCodec ? decodeState(bytes).state : decoded(bytes, codec);
  }

  #readPlain(bytes: Uint8Array): unknown {
    const state = this.#decode(bytes);
    Object.assign(this.#numbers, { level: this.#levelOf(bytes), version: 1 });
    return this.#ports.restore(state);
  }

  #finishRestore(): void {
    this.#restoring?.resolve();
    [this.#restoring, this.#feed] = [undefined, undefined];
  }
}
