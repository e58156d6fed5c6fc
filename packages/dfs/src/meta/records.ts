import type { BlobId, Details, ServerId } from '../model.ts';
import type { Result } from './commands.ts';

/** One version of a file. Unless it is a deletion marker, it is also the record of its blob. */
export interface VersionRecord extends Details {
  readonly version: number;
  /** Undefined in a deletion marker. */
  readonly blob: BlobId | undefined;
  readonly bytes: number;
  readonly sha256: string;
  readonly replicas: number;
  readonly at: number;
  /**
   * Servers that have it, according to the log. Undefined in a deletion marker. Blobs with the same holders share one
   * list.
   */
  readonly holders?: readonly ServerId[];
  /** In a deletion marker from a backup: the position of its restore, from which its age counts. */
  readonly changedAt?: number;
}

/** A file in the metadata, with its versions. */
export interface FileRecord {
  readonly name: string;
  /** Oldest first; never empty. */
  readonly versions: readonly VersionRecord[];
  readonly keep: number;
}

/** A blob that a version has. */
export interface BlobRecord extends VersionRecord {
  readonly blob: BlobId;
  readonly name: string;
  readonly holders: readonly ServerId[];
  /** Position of the last change of `holders`. */
  readonly changedAt: number;
}

export interface ServerRecord {
  readonly id: ServerId;
  readonly incarnation: number;
  /** A random id of the process. */
  readonly life: string;
  readonly address: string;
  readonly zone: string;
  up: boolean;
  heldBytes: number;
  /** @deprecated Looks at all blobs each time. Use `MetaState.heldBy`. */
  readonly held: Set<BlobId>;
  /** The blobs that it must delete, with the positions of the orders. */
  readonly deletions: Map<BlobId, number>;
  /**
   * Blobs that other servers have and that this one had to delete, with the position of the last order. Replicas that
   * were ordered before it do not count, because a late deletion could still remove them.
   */
  readonly dropped: Map<BlobId, number>;
}

/** Rules that the simulator can switch off, to show that its checkers notice the consequences. */
export interface MetaRules {
  /** Acknowledgements with an old incarnation do not count (default true). */
  readonly fencesLives: boolean;
  /** When a server joins or is declared lost, its replicas no longer count (default true). */
  readonly clearsLives: boolean;
  /** A replica that was ordered before the server was last told to delete the blob does not count (default true). */
  readonly fencesDrops: boolean;
  /** Content of log entries is kept until the servers have stored it (default true). */
  readonly keepsInline: boolean;
}

/** The safe rules. Only the simulator uses others, to show what goes wrong without them. */
export const safeRules: MetaRules = { fencesLives: true, clearsLives: true, fencesDrops: true, keepsInline: true };

/**
 * A file that keeps so many versions keeps its deletion markers, too, and is never purged. Buckets with versions have such
 * files.
 */
export const keepsAll = 100_000;

/** How many replicas on disk a put needs: a majority. */
export function writeQuorumOf(replicas: number): number {
  return Math.floor(replicas / 2) + 1;
}

/** The result of a request, for retries with the same id. */
export type Remembered = Extract<Result, { kind: 'committed' | 'conflict' }>;

/** A file of a snapshot that has one version with content, and neither an author nor parts. */
export interface PlainFile extends Pick<
  BlobRecord,
  'name' | 'version' | 'bytes' | 'replicas' | 'at' | 'holders' | 'changedAt'
> {
  readonly keep: number;
  /** The encoded file. The following fields are positions in it, which cost less than views. */
  readonly encoded: Uint8Array;
  readonly blobAt: number;
  readonly sha256At: number;
  /** The attributes reach from here to the end. Undefined: there are none. */
  readonly attributesAt: number | undefined;
}
