/**
 * Whether this is the "long run", `npm run soak -- long-tests`. It adds cases that are slow and rarely fail, which the
 * normal run (`.ci/run`) skips.
 */
export const isLong: boolean = process.env['GRP_LONG'] !== undefined;

/** Scales a number of seeds or rounds. Returns `count` in the long run, and an eighth of it otherwise. */
export function scaled(count: number): number {
  return isLong ? count : Math.ceil(count / 8);
}

/**
 * The slack to add to a time limit in an assertion, because other tests compete for the machine. The long run is
 * stricter.
 */
export const busyMs: number = isLong ? 2_000 : 8_000;
