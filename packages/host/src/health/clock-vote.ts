/** Smaller differences do no harm, and can come from the time that a response takes. */
const differenceMsMax = 60_000;

/**
 * Why this server must not store its time where it can never go back; undefined: a majority has about the same time.
 * @param othersAheadMs for each other voter, how far its clock is ahead; undefined: it has not responded
 */
export function clockDoubt(othersAheadMs: readonly (number | undefined)[]): string | undefined {
  const agreeing = othersAheadMs.filter((ms) => ms !== undefined && Math.abs(ms) <= differenceMsMax).length + 1;
  if (agreeing * 2 > othersAheadMs.length + 1) return undefined;
  return "no majority of the servers has confirmed the leader's clock; check the clocks of all servers";
}
