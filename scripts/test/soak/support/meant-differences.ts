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
export const meantDifferences: readonly MeantDifference[] = [];
