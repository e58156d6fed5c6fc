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
    'a new group reports GMS_TOO_FEW after ten seconds, and never sends those messages',
    'a new group reports unblocked when it opens, not when it discards a full queue',
  ].map((title) => ({
    file: 'gms/test/founder-queue.test.ts',
    title,
    why: 'It expects a message to be discarded although `post` had accepted it.',
  })),
];
