/**
 * Files of tests that only `npm run soak -- long-tests` runs, because they are slow and rarely fail. Quicker tests of
 * the same subjects stay in `npm test`.
 */
export const longFiles: readonly string[] = [
  // Statistics of simulated runs
  'packages/lab/test/{faults,detection,swim-outages,gms-levels-rates}.test.ts',
  // pnpm and turbo in a copy of the repository
  'scripts/test/fresh-clone.e2e.test.ts',
];
