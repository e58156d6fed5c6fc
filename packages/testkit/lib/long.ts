/** `npm run soak -- long-tests` sets this. `.ci/run` leaves out what is slow and rarely fails. */
export const isLong: boolean = process.env['GRP_LONG'] !== undefined;

/** So many seeds or rounds in the long run, and a quarter of them in `.ci/run`. */
export function scaled(count: number): number {
  return isLong ? count : Math.ceil(count / 4);
}

/** What other tests on the machine may add to a time that a test measures. The long run allows less. */
export const busyMs: number = isLong ? 2_000 : 8_000;
