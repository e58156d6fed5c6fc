/** A test of a release that fails with today's packages, although no program is broken. */
export interface MeantDifference {
  /** Below `packages/`. */
  readonly file: string;
  /** Its whole title, after those of its suites, as the check prints it. */
  readonly title: string;
  /** For example, a wrong result was corrected, or the test compares texts or seeded runs. */
  readonly why: string;
}

/** The tests of the last release that may fail. They run all the same, and one that passes must leave this list. */
export const meantDifferences: readonly MeantDifference[] = [
  {
    file: 'cli/test/oldest-node.e2e.test.ts',
    title: 'on Node 20.19.0 every entry of every package can be imported, without a warning',
    why: "It reads the exports in the release's manifests, which this check removes. Today's test imports all entries.",
  },
  ...[
    'a leader whose queue keeps ageing yields, reports that it is slow, and takes over again only after five minutes',
    'a leader whose queue keeps ageing drops its queue, and tells its callers that their commands were not applied',
    'a leader whose queue keeps ageing gets the leadership back by a transfer that names it, but not by another one',
    'a leader whose queue keeps ageing yields again at once if it is elected during its rest',
    'a leader whose writers wait for each response yields if its line is slow',
    'a leader whose requests arrive slowly yields if its incoming line is full (encrypted records: false)',
    'a leader whose requests arrive slowly yields if its incoming line is full (encrypted records: true)',
    'if all lines are slow each further leader stays twice as long',
  ].map((title) => ({
    file: 'raft/test/slow-server.test.ts',
    title,
    why: 'It expects a leader to yield while its calls still end in time, which deposed healthy leaders.',
  })),
  ...[
    'later versions through the HTTP API are limited, and earlier ones stay',
    'later versions through the command are limited, and earlier ones stay',
    'later versions through DfsClient are limited, and earlier ones stay',
    'concurrent puts and removals are limited, too',
    'a second time of versioning is kept like the first',
    'a point that was copied from another record erases nothing, and the next suspension sets a new one',
    'an object of S3 stays beside the later files of its name',
  ].map((title) => ({
    file: 'cli/test/dfs-versioning.e2e.test.ts',
    title: `after versioning is suspended ${title}`,
    why: 'It expects plain puts to erase versions, which also erased those that an explicit keep had asked for.',
  })),
];
