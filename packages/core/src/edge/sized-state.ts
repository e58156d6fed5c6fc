// What a replicated state tells the leader of its log, so that the leader can keep it within the memory of all servers.

/** The size of a replicated state, and the size that all its servers can hold. */
export interface BudgetStatus {
  readonly usedBytes: number;
  readonly maxBytes: number;
  /** The server with the least memory, which sets `maxBytes`. */
  readonly server: string;
}

/** The memory that is left for one command. */
export interface Allowance extends BudgetStatus {
  /** Why growth is refused, as a clause for an error. */
  readonly problem: string;
  /** Reserves memory for a part of the command. False: it does not fit. No growth always fits. */
  readonly take: (bytes: number) => boolean;
}

/** What happens to a command that does not fit. */
export interface Shortfall {
  /** Goes to the log instead. Every release must know this command. Absent: nothing is stored. */
  readonly rest?: Uint8Array;
  /** Makes the answer from that of `rest`, which is empty without one. Absent: the proposal fails with RAFT_FULL. */
  readonly answer?: (ofRest: Uint8Array) => Uint8Array;
}

/** A replicated state in memory. These functions change nothing. */
export interface SizedState {
  usedBytes(): number;
  /** Asks for the memory that a command needs. Undefined: it fits. */
  admit(command: Uint8Array, allowance: Allowance): Shortfall | undefined;
  /** Whether the state knows this request, so that it would only repeat its answer. */
  isRepeated?(command: Uint8Array): boolean;
  /** A command that drops what the state need not keep, such as its history. Undefined: this is not necessary. */
  tidying?(maxBytes: number): Uint8Array | undefined;
}
