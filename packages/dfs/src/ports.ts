// The two interfaces through which the metadata service uses the rest of the system: a replicated log and a failure
// detector. The caller of `createMetaService` implements them, usually with Raft and SWIM.
import type { ServerId } from './model.ts';

/** The replicated log that the metadata service needs, such as raft. */
export interface ReplicatedLog {
  /**
   * Appends a command to the log. Resolves with the result of `DfsMeta.apply` once the command is committed and this
   * server has applied it.
   * @throws GrpError of kind `conflict` (another server leads), `no-quorum`, `unreachable` (the outcome is not known),
   * or `failure` with `retryAfterMs` in its context (overloaded)
   */
  propose(command: Uint8Array, options: { readonly signal?: AbortSignal }): Promise<Uint8Array>;
  /**
   * Resolves when this server's replica has everything that was committed before the call (ReadIndex).
   * @throws GrpError as `propose`
   */
  readBarrier(options: { readonly signal?: AbortSignal }): Promise<void>;
  /**
   * Whether this server's replica has everything that is committed now, so that a read can skip `readBarrier`. A leader
   * with a lease knows this without asking others. If the method is absent, every read uses a barrier.
   */
  isCurrent?(): boolean;
  /** The address of the dfs port of the server that leads, if that is known. */
  leader(): string | undefined;
  /** True while this server leads. */
  readonly leading: boolean;
  /** False while this server recovers and responds to no requests. */
  readonly serving: boolean;
}

/**
 * The failure detector that the master needs, such as swim. Its opinion is only a hint: a server is treated as down
 * once the master has committed a log entry that says so.
 */
export interface Membership {
  /** Returns the file servers that are probably running now. */
  up(): readonly ServerId[];
  /** Calls the listener after every change of `up()`. The returned function removes it. */
  onChange(listener: () => void): () => void;
}
