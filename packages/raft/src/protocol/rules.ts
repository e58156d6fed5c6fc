import type { Configuration, Entry, LogIndex, LogPosition, ServerId, Term } from './types.ts';
import { majority, quorumValue } from './configurations.ts';

/** A write that the disk has not confirmed. */
export interface OpenWrite {
  readonly number: number;
  /** The last entry that was written. */
  readonly written: LogIndex;
  /** The last of these entries that is still in the log. */
  last: LogIndex;
}

/**
 * The rules of the paper that safety depends on. The machine uses this table, so that tests can replace a rule by a
 * known mistake and show that the checks find it. All other code uses `paperRules`.
 */
export interface Rules {
  /** §5.4.1: the later last term wins; with equal terms, the longer log. */
  readonly isUpToDate: (candidate: LogPosition, own: LogPosition) => boolean;
  /** §5.2: a candidate leads when a majority has voted for it (of both configurations during a joint change). */
  readonly isElected: (configuration: Configuration, granted: (id: ServerId) => boolean) => boolean;
  /** §5.3, §5.4: an entry is committed once a majority of the voters has it. Learners never count. */
  readonly committedIndex: (configuration: Configuration, matchOf: (id: ServerId) => LogIndex) => LogIndex;
  /** §5.4.2, figure 8: only entries of the leader's own term are committed by counting. */
  readonly mayCommit: (entryTerm: Term, currentTerm: Term) => boolean;
  /**
   * §5.3: the first entry that conflicts with the log, which is removed with all later ones. Entries that are equal
   * stay.
   */
  readonly firstConflict: (
    entries: readonly Entry[],
    termAt: (index: LogIndex) => Term | undefined,
  ) => LogIndex | undefined;
  /** §5.3, figure 2: at most the last entry that is known to equal the leader's. */
  readonly followerCommit: (leaderCommit: LogIndex, verified: LogIndex) => LogIndex;
  /** §5.1, figure 2: the vote is on disk before it is sent. */
  readonly votesWaitForDisk: boolean;
  /** Figure 2: entries are on disk before they are acknowledged. */
  readonly appendsWaitForDisk: boolean;
  /** The last entry on disk after the disk has confirmed writes. Entries that were truncated meanwhile do not count. */
  readonly durableThrough: (confirmed: readonly OpenWrite[], durable: LogIndex) => LogIndex;
  /** Ongaro's correction of 2015: one change at a time, and none before an entry of the own term is committed. */
  readonly mayChange: (facts: {
    readonly commit: LogIndex;
    readonly commitTerm: Term;
    readonly term: Term;
    readonly configurationIndex: LogIndex;
  }) => boolean;
  /** Ongaro 2014, §6.4 step 1: a leader knows the commit index once an entry of its own term is committed. */
  readonly mayRead: (commitTerm: Term, currentTerm: Term) => boolean;
  /** Ongaro 2014, §6.4 step 3: a read is confirmed by a round that began after the request. */
  readonly roundOfRead: (roundsBegun: number) => number;
  /** Ongaro 2014, §6.4.1; checked before the read. */
  readonly leaseHolds: (now: number, until: number) => boolean;
  /** Checked after the read, because the process may have been paused meanwhile. */
  readonly leaseStillHolds: (now: number, until: number) => boolean;
  /** §7: a snapshot that ends before the commit index contains nothing new. Installing it would remove committed entries. */
  readonly isSnapshotNews: (snapshotIndex: LogIndex, commit: LogIndex) => boolean;
  /** Whether a follower accepts entries while it installs a snapshot, which will replace its log. */
  readonly appendsWhileInstalling: boolean;
  /** §6, Ongaro 2014 §4.2.3: no vote against a leader that was heard within the minimum election timeout. */
  readonly heedsLeader: (now: number, heardAt: number, electionTimeoutMs: number) => boolean;
  /** A server that may have lost acknowledged entries must not compare its log with that of a candidate. */
  readonly recoveringMayVote: boolean;
  /** After a failed sync, it is unknown what is on disk, so this server stops. */
  readonly stopsOnDiskFailure: boolean;
}

/** The rules as the paper has them. */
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
