/** A test of a release that fails with today's packages, although no program is broken. */
export interface MeantDifference {
  /** Below `packages/`. */
  readonly file: string;
  /** Its whole title, after those of its suites, as the check prints it. */
  readonly title: string;
  /** For example, a wrong result was corrected, or the test compares texts or seeded runs. */
  readonly why: string;
}

const firstLevel = 'A new group begins at format level 6, which 0.4.0 reads.';

/** The tests of the last release that may fail. They run all the same, and one that passes must leave this list. */
export const meantDifferences: readonly MeantDifference[] = [
  {
    file: 'cli/test/oldest-node.e2e.test.ts',
    title: 'on Node 20.19.0 every entry of every package can be imported, without a warning',
    why: "It reads the exports in the release's manifests, which this check removes. Today's test imports all entries.",
  },
  {
    file: 'raft/test/database.e2e.test.ts',
    title: 'after a recovery that has failed, the database is not used, because it may have uncommitted commands',
    why: 'A database to which the failed recovery has applied no uncommitted command is no longer refused.',
  },
  {
    file: 'raft/test/new-groups.e2e.test.ts',
    title: 'a group begins at format level 5 when its last founder has run, and so does a restored one',
    why: firstLevel,
  },
  {
    file: 'raft/test/options.e2e.test.ts',
    title: 'a Map waits for a founder that has never run, and then survives a snapshot of a follower',
    why: firstLevel,
  },
];
