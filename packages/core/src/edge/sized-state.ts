// What a replicated state tells the leader of its log, so that the leader can keep it within the memory of all servers.

/** An amount of memory, or a limit for it. */
export interface MemorySize {
  /** The part in the JavaScript heap. */
  readonly heapBytes: number;
  /** The heap and the rest, such as the content of typed arrays. */
  readonly memoryBytes: number;
}

/** The size of a replicated state, and the size that all its servers can hold. */
export interface BudgetStatus {
  /** The limit to which the state is nearer. The two sizes refer to it. */
  readonly limit?: 'heap' | 'memory';
  readonly usedBytes: number;
  readonly maxBytes: number;
  /** The server with the least memory, which sets `maxBytes`. */
  readonly server: string;
}

/** The memory that is left for one command. */
export interface Allowance extends BudgetStatus {
  /** Why growth is refused, as a clause for an error. */
  readonly problem: string;
  /**
   * Takes memory for a part of the command. False: it does not fit. No growth always fits.
   * @param how `heapBytes`: how much of it is in the heap (default: all). `isVital`: it may use the reserve of a full state.
   */
  readonly take: (bytes: number, how?: { readonly heapBytes?: number; readonly isVital?: boolean }) => boolean;
}

/** What happens to a command that does not fit. */
export interface Shortfall {
  /** Goes to the log instead. Every release must know this command. Absent: nothing is stored. */
  readonly rest?: Uint8Array;
  /** Makes the response from that of `rest`, which is empty without one. Absent: the proposal fails with RAFT_FULL. */
  readonly answer?: (ofRest: Uint8Array) => Uint8Array;
}

/** The responses that a state keeps for repeated requests. With them, the leader proposes each request once. */
interface KeptResponses {
  /** Undefined: the command has no request id. */
  idOf(command: Uint8Array): string | undefined;
  /** The first response to a request. Undefined: the state does not know its id. */
  responseTo(id: string, command: Uint8Array, budget: () => BudgetStatus): Uint8Array | undefined;
  /** The state has forgotten no id of an entry after the returned index. */
  forgottenThrough(appliedIndex: number): number;
}

/** A replicated state in memory. These functions change nothing. */
export interface SizedState {
  usedBytes(): number;
  /** How much of `usedBytes` is in the heap (default: all). */
  heapBytes?(): number;
  /** Asks for the memory that a command needs. Undefined: it fits. */
  admit(command: Uint8Array, allowance: Allowance): Shortfall | undefined;
  /** Whether the state knows this request, so that it would only repeat its response. */
  isRepeated?(command: Uint8Array): boolean;
  readonly requests?: KeptResponses;
  /**
   * A command that drops history, so that it fits together with the state. Undefined: this is not necessary.
   * @param heapBytesMax default: `maxBytes`
   */
  tidying?(maxBytes: number, heapBytesMax?: number): Uint8Array | undefined;
  /** What a command of `tidying` would drop now, such as `the history of keys before revision 7`. */
  lossOf?(tidying: Uint8Array): { readonly what: string; readonly freedBytes: number };
}
