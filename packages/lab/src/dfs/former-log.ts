import type { DfsMeta } from '@grp/dfs';
import type { LogFailure } from '@grp/dfs/protocol';
import type { LogFaults } from './calls.ts';
import type { DfsNode } from './node.ts';

/** What `DfsRun.log` offers, for programs that were written when the log was no raft group. */
export interface FormerLog {
  readonly leader: string | undefined;
  readonly truth: DfsMeta;
  /** The last entry that a server has applied. */
  readonly lastIndex: number;
  /** `delayMs` has no effect, because the delays are those of the simulated network and disks. */
  trouble: LogFaults & { readonly delayMs?: number };
  elect(name: string | undefined): void;
  propose(name: string, entry: Uint8Array, done: (result: Uint8Array | LogFailure) => void): void;
  barrier(name: string, done: (failure: LogFailure | undefined) => void): void;
  /** Whether this server may serve reads without asking the others. */
  isCurrent(name: string): boolean;
  /** Gives a replica of the metadata all entries so far, and returns the last index. */
  restore(meta: DfsMeta): number;
  /** Has no effect, because raft tells each server who leads. */
  greet(name: string, isNew?: boolean): void;
  /** Has no effect, because raft hands each server the committed entries. */
  pump(name: string, through?: number): void;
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
