// Checks the leader's wall clock against those of the other voters before it writes a timestamp to the Raft log. The
// key-value store needs this when it derives its revisions from the clock (docs/adr/0022). Revisions cannot go back, so
// a leader whose clock is far ahead would cause a permanent jump.

/** Clocks within this distance agree. Smaller differences are harmless, and may just be the latency of a response. */
const differenceMsMax = 60_000;

/**
 * Returns why this server's clock cannot be trusted, or undefined if a majority of the voters, including this server,
 * agree with it.
 * @param othersAheadMs for each other voter, how far its clock is ahead of ours, or undefined if it has not responded
 */
export function clockDoubt(othersAheadMs: readonly (number | undefined)[]): string | undefined {
  const agreeing = othersAheadMs.filter((ms) => ms !== undefined && Math.abs(ms) <= differenceMsMax).length + 1;
  if (agreeing * 2 > othersAheadMs.length + 1) return undefined;
  return "no majority of the servers has confirmed the leader's clock; check the clocks of all servers";
}
