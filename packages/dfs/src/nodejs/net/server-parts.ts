import type { Clock } from '@grp/core';
import type { MetaReply } from '../../messages.ts';
import type { BlobStore } from '../store/blob-store.ts';
import type { FrameBuffers } from '../store/frame-buffers.ts';
import type { TransferBudget } from './budget.ts';
import type { TransferConfig } from './config.ts';
import type { Peers } from './peer.ts';

/** What the connections of one file server share. */
export interface ServerParts {
  readonly node: string;
  readonly store: BlobStore;
  readonly config: TransferConfig;
  readonly clock: Clock;
  readonly budget: TransferBudget;
  readonly buffers: FrameBuffers;
  /** The outgoing connections to other servers, for copying blobs and forwarding puts. */
  readonly peers: Peers;
  /** The copies in progress, keyed by blob and source address. Each resolves with the epoch to acknowledge. */
  readonly fetching: Map<string, Promise<number>>;
  /** The puts that hold content in memory. When the budget is spent, `spill` makes them move it to the disk. */
  readonly retaining: Set<{ spill(): void }>;
  /** Adds to a counter of `FileServerStatus`. Never take a name from a peer's input, or counters could pile up. */
  readonly count: (name: string, by?: number) => void;
  /** Returns the log position of the server's latest join, or 0 if it has not joined yet. */
  readonly incarnation: () => number;
  /** Decodes and handles a metadata request. */
  readonly respond: (request: Uint8Array) => Promise<MetaReply>;
  /** Called for each corrupt blob. */
  readonly onDamaged: (blob: string) => void;
}
