/**
 * By release, its tests that may fail with today's packages: the beginning of `PACKAGE/test/FILE: TITLE`, and why no
 * program is broken. A correction of a wrong result is such a reason, and so is a test that compares texts or seeded runs.
 */
export const meantDifferences: Readonly<Record<string, Readonly<Record<string, string>>>> = {};
