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
  {
    file: 'chat/test/access-model.test.ts',
    title: 'everybody sees what the model allows, and nothing else (seed 4)',
    why: 'Its model lets the first guest own a room without an owner. The account that invites now joins that room first.',
  },
  {
    file: 'cli/test/errors.test.ts',
    title: 'errors grp node,start,--port,7946 exits 2 with CLI_UNKNOWN_FLAG',
    why: 'The flag now exists, so the node starts.',
  },
  {
    file: 'cli/test/errors.test.ts',
    title: 'errors grp swim,members,--config-file,x exits 2 with CLI_UNKNOWN_FLAG',
    why: 'It compares the text of a hint.',
  },
  {
    file: 'messenger/test/model.test.ts',
    title: 'members, roles, settings and readers are those of the model, seed 1',
    why: 'Its model expects that a recreated channel loses its limit, which was a fault.',
  },
];
