import type { ServerId } from './model.ts';

/** The replicated log that the metadata service needs, such as raft. */
export interface ReplicatedLog {
  /**
   * Resolves with the result of `DfsMeta.apply` when the command is committed and applied here.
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
   * Whether this server's replica has everything that is committed now. A leader with a lease knows this without asking
   * others. Then a read needs no barrier. Without this method, every read needs one.
   */
  isCurrent?(): boolean;
  /**
   * The format level of the log. Objects and files with more than 1,000 versions need level 2. Without it, the leader
   * refuses objects only while a running file server says that it cannot keep them.
   */
  readonly levels?:
    | {
        readonly current: number;
        /**
         * Raises the level if all servers can read it. Otherwise, resolves with a text that names the servers.
         * `isFinal`: one of them has an older release, so it does not help to try again.
         * @throws GrpError as `propose`
         */
        raise(level: number): Promise<{ readonly problem: string; readonly isFinal: boolean } | undefined>;
      }
    | undefined;
  /** The address of the dfs port of the server that leads, if that is known. */
  leader(): string | undefined;
  /** True while this server leads. */
  readonly leading: boolean;
  /** False while this server recovers and responds to no requests. */
  readonly serving: boolean;
}

/** The failure detector that the master needs, such as swim. It only makes suggestions. Log entries decide. */
export interface Membership {
  /** File servers that probably run now. */
  up(): readonly ServerId[];
  /** Calls the listener after every change of `up()`. The returned function removes it. */
  onChange(listener: () => void): () => void;
}
