/** `npm run soak -- long-tests` sets this. `npm test` leaves out what is slow and rarely fails. */
export const isLong: boolean = process.env['GRP_LONG'] !== undefined;

/** So many seeds or rounds in the long run, and a quarter of them in `npm test`. */
export function scaled(count: number): number {
  return isLong ? count : Math.ceil(count / 4);
}
