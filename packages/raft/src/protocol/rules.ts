// The rules on which Raft's safety depends, collected in one table. The protocol code calls them through `state.rules`,
// so that a test can replace one rule with a known mistake and show that our checkers catch it. Production code always
// uses `paperRules`.
//
// A bare section number refers to the Raft paper. "Ongaro 2014" is the dissertation.
import type { Configuration, Entry, LogIndex, LogPosition, ServerId, Term } from './types.ts';
import { majority, quorumValue } from './configurations.ts';

/** A write of log entries that the disk has not confirmed yet. */
export interface OpenWrite {
  /** The sequence number by which the disk confirms the write. */
  readonly number: number;
  /** The index of the last entry in the write. */
  readonly written: LogIndex;
  /** The last of the written entries that is still in the log. A truncation lowers it. */
  last: LogIndex;
}

/** Raft's safety rules. Each comment describes the correct rule, which is the one in `paperRules`. */
export interface Rules {
  /**
   * §5.4.1: whether the candidate's log is at least as up to date as the voter's. The log with the later last term is
   * more up to date. With equal terms, the longer log is.
   */
  readonly isUpToDate: (candidate: LogPosition, own: LogPosition) => boolean;
  /**
   * §5.2: a candidate needs the votes of a majority. During a joint change, it needs both the old and the new majority.
   */
  readonly isElected: (configuration: Configuration, granted: (id: ServerId) => boolean) => boolean;
  /** §5.3, §5.4: an entry is committed once a majority of the voters has it. Learners never count. */
  readonly committedIndex: (configuration: Configuration, matchOf: (id: ServerId) => LogIndex) => LogIndex;
  /** §5.4.2, figure 8: a leader commits by counting replicas only if the entry is from its current term. */
  readonly mayCommit: (entryTerm: Term, currentTerm: Term) => boolean;
  /**
   * §5.3: returns the index of the first received entry whose term conflicts with the follower's log. The follower
   * truncates its log from there. Matching entries must stay, or a delayed message could remove acknowledged entries.
   */
  readonly firstConflict: (
    entries: readonly Entry[],
    termAt: (index: LogIndex) => Term | undefined,
  ) => LogIndex | undefined;
  /** §5.3, figure 2: a follower commits no further than `verified`, the last entry known to match the leader's log. */
  readonly followerCommit: (leaderCommit: LogIndex, verified: LogIndex) => LogIndex;
  /** §5.1, figure 2: the vote is on disk before it is sent. */
  readonly votesWaitForDisk: boolean;
  /** Figure 2: entries are on disk before they are acknowledged. */
  readonly appendsWaitForDisk: boolean;
  /**
   * Returns the last index that is on disk after these writes were confirmed. Entries that were truncated while their
   * write was in flight are excluded, because the entries that replaced them may not be on disk yet.
   */
  readonly durableThrough: (confirmed: readonly OpenWrite[], durable: LogIndex) => LogIndex;
  /**
   * Ongaro 2014, §4.1, with his correction of 2015: a leader starts a configuration change only after the previous
   * change and an entry of its own term are committed.
   */
  readonly mayChange: (facts: {
    readonly commit: LogIndex;
    readonly commitTerm: Term;
    readonly term: Term;
    readonly configurationIndex: LogIndex;
  }) => boolean;
  /**
   * Ongaro 2014, §6.4 step 1: a leader serves reads only after it has committed an entry of its own term. Until then,
   * its commit index may be stale.
   */
  readonly mayRead: (commitTerm: Term, currentTerm: Term) => boolean;
  /** Ongaro 2014, §6.4 step 3: only a round of heartbeats that begins after a read has arrived can confirm the read. */
  readonly roundOfRead: (roundsBegun: number) => number;
  /** Ongaro 2014, §6.4.1: the lease must be valid before the state machine is read. */
  readonly leaseHolds: (now: number, until: number) => boolean;
  /** The lease must also be valid after the read, because the process may have been paused in between. */
  readonly leaseStillHolds: (now: number, until: number) => boolean;
  /**
   * §7: a follower installs a snapshot only if it ends after the commit index. An older snapshot contains nothing new,
   * and installing it would remove committed entries.
   */
  readonly isSnapshotNews: (snapshotIndex: LogIndex, commit: LogIndex) => boolean;
  /** A follower must not accept entries while it installs a snapshot, because the snapshot will replace its log. */
  readonly appendsWhileInstalling: boolean;
  /**
   * §6; Ongaro 2014, §4.2.3: a server that has heard from the leader within the minimum election timeout grants no
   * vote, except in a leadership handover.
   */
  readonly heedsLeader: (now: number, heardAt: number, electionTimeoutMs: number) => boolean;
  /**
   * A server that may have lost acknowledged entries must not vote by the usual comparison of logs alone. The stricter
   * rules in recovery.ts apply.
   */
  readonly recoveringMayVote: boolean;
  /** A server stops after a failed sync, because it no longer knows what is on its disk. */
  readonly stopsOnDiskFailure: boolean;
}

/** The correct rules. */
export const paperRules: Rules = {
  isUpToDate: (candidate, own) =>
    candidate.term === own.term ? candidate.index >= own.index : candidate.term > own.term,
  isElected: ({ voters, outgoing }, granted) => {
    const wins = (side: readonly ServerId[]): boolean => side.filter(granted).length >= majority(side.length);
    return wins(voters) && (outgoing.length === 0 || wins(outgoing));
  },
  committedIndex: quorumValue,
  mayCommit: (entryTerm, currentTerm) => entryTerm === currentTerm,
  firstConflict: (entries, termAt) =>
    entries.find(({ index, term }) => {
      const own = termAt(index);
      return own !== undefined && own !== term;
    })?.index,
  followerCommit: (leaderCommit, verified) => Math.min(leaderCommit, verified),
  votesWaitForDisk: true,
  appendsWaitForDisk: true,
  durableThrough: (confirmed, durable) => confirmed.reduce((through, { last }) => Math.max(through, last), durable),
  mayChange: ({ commit, commitTerm, term, configurationIndex }) => commitTerm === term && configurationIndex <= commit,
  mayRead: (commitTerm, currentTerm) => commitTerm === currentTerm,
  roundOfRead: (roundsBegun) => roundsBegun + 1,
  leaseHolds: (now, until) => now < until,
  leaseStillHolds: (now, until) => now < until,
  isSnapshotNews: (snapshotIndex, commit) => snapshotIndex > commit,
  appendsWhileInstalling: false,
  heedsLeader: (now, heardAt, electionTimeoutMs) => now - heardAt < electionTimeoutMs,
  recoveringMayVote: false,
  stopsOnDiskFailure: true,
};
