// Implements the deprecated `DfsRun.log`. Earlier releases simulated the file store's log with a single object, whereas
// it is now a real Raft group. This adapter offers that object's interface, so that programs which use it keep working.
import type { DfsMeta } from '@grp/dfs';
import type { LogFailure } from '@grp/dfs/protocol';
import type { LogFaults } from './calls.ts';
import type { DfsNode } from './node.ts';

/** The type of the deprecated `DfsRun.log`. In its methods, `name` is the name of a server. */
export interface FormerLog {
  readonly leader: string | undefined;
  readonly truth: DfsMeta;
  /** The highest index of an entry that any server has applied. */
  readonly lastIndex: number;
  /** The faults of the log. `delayMs` has no effect, because all delays come from the simulated network and disks. */
  trouble: LogFaults & { readonly delayMs?: number };
  /** Asks the leader to hand over to this server, or to a random other one if `name` is undefined. */
  elect(name: string | undefined): void;
  propose(name: string, entry: Uint8Array, done: (result: Uint8Array | LogFailure) => void): void;
  barrier(name: string, done: (failure: LogFailure | undefined) => void): void;
  /** Whether this server holds a leader lease, so that it may serve reads without asking the others. */
  isCurrent(name: string): boolean;
  /** Overwrites `meta` with a snapshot of `truth`, and returns `lastIndex`. */
  restore(meta: DfsMeta): number;
  /** Has no effect, because Raft tells each server who leads. */
  greet(name: string, isNew?: boolean): void;
  /** Has no effect, because Raft hands each server the committed entries. */
  pump(name: string, through?: number): void;
  /** Ends the faults in `trouble`. */
  calm(): void;
}

interface RunParts {
  readonly truth: DfsMeta;
  logTrouble: LogFaults;
  leader(): string | undefined;
  handOver(to: string): void;
  electSoon(): void;
}

export function formerLog(
  run: RunParts,
  running: (name: string) => DfsNode | undefined,
  lastIndex: () => number,
): FormerLog {
  return {
    get leader() {
      return run.leader();
    },
    truth: run.truth,
    get lastIndex() {
      return lastIndex();
    },
    get trouble() {
      return run.logTrouble;
    },
    set trouble(faults) {
      run.logTrouble = faults;
    },
    elect: (name) => (name === undefined ? run.electSoon() : run.handOver(name)),
    propose(name, entry, done) {
      const node = running(name);
      if (node === undefined) done('not-leader');
      else node.ports.propose(entry, done);
    },
    barrier(name, done) {
      const node = running(name);
      if (node === undefined) done('no-quorum');
      else node.ports.barrier(done);
    },
    isCurrent: (name) => running(name)?.raft.replica.isLeased() ?? false,
    restore(meta) {
      meta.restore(run.truth.snapshot());
      return lastIndex();
    },
    greet() {},
    pump() {},
    calm() {
      run.logTrouble = { errors: 0, silence: 0 };
    },
  };
}
