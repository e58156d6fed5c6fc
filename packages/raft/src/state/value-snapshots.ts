// Writes and restores the state of a machine for values, in the oldest format that can hold it.
import { jsonCodec, type Codec } from '@grp/core';
import { withResolvers, type Resolvers } from '@grp/core/compat';
import { isThenable, tagOf } from '@grp/core/edge';
import {
  checkPlainState,
  decodeState,
  encodeState,
  extendedLevel,
  levelOfState,
  stateLevelAt,
  typedArrayLevel,
} from '@grp/core/wire';
import { decoded, encoded, failureOf } from './callbacks.ts';
import { raftError } from '../errors.ts';
import type { GroupLevel } from '../managed/level/group-level.ts';
import type { DiskState } from './disk-state.ts';
import type { PiecePlace, SnapshotPieces } from './state-machine.ts';
import { onePart, PartsFeed, partsOf, PartsReader, writeParts, type Parts, type PartsHeader } from './state-parts.ts';

/** What a snapshot has besides the state. */
export interface Numbers {
  /** The format level. */
  level: number;
  /** The version in force. */
  version: number;
  /** The newest version that the code knows. */
  readonly known: number;
}

/** @throws GrpError RAFT_VERSION_NEWER */
export function checkKnown(version: number, { known }: Numbers): void {
  if (version > known) throw raftError('RAFT_VERSION_NEWER', { context: { version, known } });
}

interface SnapshotPorts {
  readonly codec: Codec;
  /** Absent: a snapshot is one value of the codec. */
  readonly levels?: () => Pick<GroupLevel, 'obtain'> & Partial<Pick<GroupLevel, 'required' | 'blockSnapshot'>>;
  readonly restore: (state: unknown) => unknown;
  readonly onDisk?: Pick<DiskState, 'appliedIndex' | 'keepsState'> | undefined;
}

/** The snapshots of one state machine. */
export class ValueSnapshots {
  readonly #numbers: Numbers;
  readonly #ports: SnapshotPorts;
  /** `restore` of the program is an `async` function. */
  readonly #readsOneByOne: boolean;
  #reader = new PartsReader();
  #values: unknown[] = [];
  /** The highest format level in the snapshot that is being read. */
  #levelRead = extendedLevel;
  #feed: PartsFeed | undefined;
  /** The state on disk has everything that the snapshot has, so only the header is read. */
  #isKept = false;
  #restoring: Resolvers<void> | undefined;

  constructor(numbers: Numbers, ports: SnapshotPorts, machine: { readonly restore: unknown }) {
    this.#numbers = numbers;
    this.#ports = ports;
    this.#readsOneByOne = tagOf(machine.restore) === 'AsyncFunction';
  }

  /** Undefined: the state is whole. It is not while `restore` runs, and after it has failed. */
  get restoring(): Promise<void> | undefined {
    return this.#restoring?.promise;
  }

  /** Resolves `restoring`, although the state is not whole. */
  stopWaiting(): void {
    this.#restoring?.resolve();
  }

  /** @param state the result of the program's `snapshot` */
  write(state: unknown): Uint8Array | SnapshotPieces {
    const { codec, levels, onDisk } = this.#ports;
    const { level, version } = this.#numbers;
    if (levels === undefined) {
      if (codec === jsonCodec) checkPlainState(state);
      return encoded(state, codec);
    }

    const parts = partsOf(state);
    if (parts !== undefined || version > 1 || onDisk !== undefined) return this.#writeParts(state, parts);
    if (codec !== jsonCodec) return encoded(state, codec);

    const snapshot = encodeState(state, level, levels().required);
    return snapshot.level === 1 ? snapshot.bytes : this.#atLevel(snapshot.bytes, snapshot.level);
  }

  /** @param parts undefined: the state is one value */
  #writeParts(state: unknown, parts: Parts | undefined): SnapshotPieces {
    const { codec, levels, onDisk } = this.#ports;
    let level = Math.max(extendedLevel, stateLevelAt(this.#numbers.level));
    const { version } = this.#numbers;
    const header = { level, version, isInParts: parts !== undefined, applied: onDisk?.appliedIndex() };
    const why = onDisk === undefined ? 'has a version' : 'is on disk';
    const before = (): Promise<void> => this.#obtain(header.level, header.isInParts ? 'is in parts' : why);

    const groupLevel = Math.max(level, levels?.().required ?? typedArrayLevel);
    const isExport = onDisk !== undefined;
    const encode = (value: unknown): Uint8Array =>
      codec === jsonCodec ? encodeState(value, 1, groupLevel, { isExport }).bytes : encoded(value, codec);
    // Any part can be the first one with a typed array.
    const whenAllowed = (bytes: Uint8Array): Uint8Array | Promise<Uint8Array> => {
      if (this.#levelOf(bytes) <= level) return bytes;
      level = this.#levelOf(bytes);
      return this.#obtain(level).then(() => bytes);
    };

    if (parts !== undefined) return writeParts(header, parts, { encode: (part) => whenAllowed(encode(part)), before });
    const one = onePart(new Uint8Array(encode(state))); // later commands change the state
    return writeParts(header, one, { encode: (bytes) => whenAllowed(bytes as Uint8Array), before });
  }

  #levelOf(value: Uint8Array): number {
    return this.#ports.codec === jsonCodec ? levelOfState(value) : 1;
  }

  /** Takes a piece of a snapshot. Wait for the result before the next one. */
  read(piece: Uint8Array, position: PiecePlace): PromiseLike<unknown> | undefined {
    const failed = (thrown: unknown): never => {
      this.#restoring ??= withResolvers();
      throw failureOf('The restore of the state machine', thrown);
    };
    try {
      const reading = this.#read(piece, position);
      if (!isThenable(reading)) return void (position.isLast && this.#finish());
      this.#restoring ??= withResolvers();
      return reading.then(() => position.isLast && this.#finish(), failed);
    } catch (thrown) {
      return failed(thrown);
    }
  }

  #read(piece: Uint8Array, { isFirst, isLast }: PiecePlace): unknown {
    const { onDisk } = this.#ports;
    if (isFirst) this.#begin();
    if (this.#isKept) return undefined;

    const values = this.#reader.push(piece, isLast);
    const { header, applied } = this.#reader;
    if (header === undefined) return isLast ? this.#readPlain(values[0] as Uint8Array) : undefined;
    checkKnown(header.version, this.#numbers);

    this.#levelRead = values.reduce(
      (level, bytes) => Math.max(level, this.#levelOf(bytes)),
      Math.max(this.#levelRead, header.level ?? 1),
    );
    this.#isKept = applied !== undefined && onDisk?.keepsState(applied) === true;
    const isFed = header.isInParts && this.#readsOneByOne;
    if (isFed || isLast || this.#isKept) {
      Object.assign(this.#numbers, { level: this.#levelRead, version: header.version });
    }
    if (this.#isKept) return undefined;

    // The frame with the applied index may be in the next piece.
    if (onDisk !== undefined && values.length === 0 && !isLast) return undefined;
    return isFed ? this.#passOn(values, isLast) : this.#collect(values, isLast, header);
  }

  #begin(): void {
    this.#feed?.abandon();
    this.#feed = undefined;
    this.#reader = new PartsReader();
    this.#values = [];
    this.#levelRead = extendedLevel;
    this.#isKept = false;
  }

  #passOn(values: readonly Uint8Array[], isLast: boolean): Promise<void> {
    this.#feed ??= new PartsFeed(this.#ports.restore, (bytes) => this.#decode(bytes));
    return this.#feed.give(values, isLast);
  }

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

  #finish(): void {
    this.#restoring?.resolve();
    [this.#restoring, this.#feed] = [undefined, undefined];
  }

  async *#atLevel(bytes: Uint8Array, level: number): AsyncGenerator<Uint8Array> {
    await this.#obtain(level);
    yield bytes;
  }

  /** Holds a snapshot back until no older release can get it, or open this server's directory. */
  async #obtain(
    level: number,
    why = level === typedArrayLevel ? 'has a typed array' : 'has a Map, a Set or a BigInt',
  ): Promise<void> {
    const refusal = await this.#ports.levels?.().obtain(level);
    if (refusal === undefined) return;

    const problem = `the state ${why}, and ${refusal.problem}`;
    this.#ports.levels?.().blockSnapshot?.(level, problem);
    throw new Error(problem);
  }
}
