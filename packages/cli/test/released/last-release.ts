import { resolve } from 'node:path';

/** The commit of the last release. Today's nodes must work beside its nodes, and its manual must still work. */
export const lastRelease: string = '6741b643';
/** The version of that commit. */
export const lastVersion = '0.10.0';

/**
 * The directory whose `README.md` and `docs` the tests of the manual follow. It is this checkout, except while
 * `npm run soak -- release` runs these tests with the manual of the last release.
 */
export const manualRoot: string = process.env['TEST_MANUAL'] ?? resolve(import.meta.dirname, '../../../..');
