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
  /** For fetching blobs from other servers. */
  readonly peers: Peers;
  /** Replicas that are being fetched, by blob and source. Each resolves with the epoch of its order. */
  readonly fetching: Map<string, Promise<number>>;
  /** Puts with content in memory. */
  readonly retaining: Set<{ spill(): void }>;
  /** Adds to a counter. Names never come from outside, so there are few. */
  readonly count: (name: string, by?: number) => void;
  /** The present incarnation of the server. 0: it has not joined. */
  readonly incarnation: () => number;
  /** Responds to a request for the metadata. */
  readonly respond: (request: Uint8Array) => Promise<MetaReply>;
  /** Called for each corrupt blob. */
  readonly onDamaged: (blob: string) => void;
}
