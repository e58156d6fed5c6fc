// The interface through which a Raft leader keeps a replicated state within the memory of every server.
//
// A state, such as the key-value store, implements `SizedState`. When memory is getting short, the leader passes each
// command to `admit` before proposing it, together with an `Allowance` from which the state takes what the command
// needs. If the command does not fit, the state returns a `Shortfall`.
//
// The leader's side is in raft/src/managed/budget.ts. See docs/adr/0028-the-leader-keeps-the-budget.md.

/** An amount of memory, or a limit for it. */
export interface MemorySize {
  /** The part in the JavaScript heap. */
  readonly heapBytes: number;
  /** The total, including memory outside the heap, such as the contents of typed arrays. */
  readonly memoryBytes: number;
}

/** The size of a replicated state, and its "budget", which is the largest size that all its servers can hold. */
export interface BudgetStatus {
  /** Which of the two limits the state is closer to. `usedBytes` and `maxBytes` refer to this kind of memory. */
  readonly limit?: 'heap' | 'memory';
  readonly usedBytes: number;
  readonly maxBytes: number;
  /** The server with the least memory, which sets `maxBytes`. */
  readonly server: string;
}

/** The memory that is left for one command. */
export interface Allowance extends BudgetStatus {
  /** Explains why memory is short, as a clause for the error message if the command is refused. */
  readonly problem: string;
  /**
   * Reserves memory for one part of the command, and returns false if it does not fit. Zero bytes or fewer always fit.
   * @param how `heapBytes` is how many of the bytes are in the heap (default: all). `isVital` lets an essential
   *   command, such as taking a lock, use a small reserve when the state is full.
   */
  readonly take: (bytes: number, how?: { readonly heapBytes?: number; readonly isVital?: boolean }) => boolean;
}

/** Tells the leader what to do with a command that does not fit, or fits only in part. */
export interface Shortfall {
  /**
   * A reduced command to propose instead, such as a batch without its refused parts. Servers of every release must be
   * able to apply it. If it is absent, nothing is stored.
   */
  readonly rest?: Uint8Array;
  /**
   * Builds the client's response from the response to `rest`, or from empty bytes if there is no `rest`. If both `rest`
   * and `answer` are absent, the proposal fails with RAFT_FULL.
   */
  readonly answer?: (ofRest: Uint8Array) => Uint8Array;
}

/**
 * The responses that a state remembers for retried requests. The leader uses them to propose each request only once.
 */
interface KeptResponses {
  /** Returns the command's request id, or undefined if it has none. */
  idOf(command: Uint8Array): string | undefined;
  /** Returns the original response to a request, or undefined if the state does not remember its id. */
  responseTo(id: string, command: Uint8Array, budget: () => BudgetStatus): Uint8Array | undefined;
  /** Returns a log index such that the state still remembers the request ids of all later entries. */
  forgottenThrough(appliedIndex: number): number;
}

/** A replicated state that is held in memory. None of these methods may modify it. */
export interface SizedState {
  usedBytes(): number;
  /** How much of `usedBytes` is in the heap (default: all). */
  heapBytes?(): number;
  /** Takes the memory that a command needs from `allowance`. Returns undefined if the command fits. */
  admit(command: Uint8Array, allowance: Allowance): Shortfall | undefined;
  /** Whether the state has already applied this request, so that applying it again would only repeat the response. */
  isRepeated?(command: Uint8Array): boolean;
  readonly requests?: KeptResponses;
  /**
   * Returns a command that drops enough history, such as old revisions of keys, for the state and its history to fit
   * into the given limits. Returns undefined if nothing needs to be dropped.
   * @param heapBytesMax the limit for the heap (default: `maxBytes`)
   */
  tidying?(maxBytes: number, heapBytesMax?: number): Uint8Array | undefined;
  /** Describes what a command from `tidying` would drop now, such as `the history of keys before revision 7`. */
  lossOf?(tidying: Uint8Array): { readonly what: string; readonly freedBytes: number };
}
