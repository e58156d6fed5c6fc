// Reconstructs when a Raft group could not commit, from the events that its servers have recorded. incidents.ts calls
// this for each group.
//
// Each server records which leader it follows, and a leader without a majority steps down within an election timeout.
// Having a leader is therefore a good approximation of being able to commit. An "outage" is a period in which no
// running server knew a leader of the newest term.

/** At the time `at`, the server on the node `by` learned who leads the group, or was left without a leader. */
export interface LeaderReport {
  readonly at: number;
  readonly by: string;
  readonly term: number;
  readonly leader: string | undefined;
}

/** A period in which a node was not running. `to` is undefined while it is ongoing. */
export interface Downtime {
  readonly node: string;
  readonly from: number;
  readonly to: number | undefined;
  /** The process was only frozen, so it still remembered its leader afterwards. */
  readonly isPause: boolean;
}

/**
 * A period without a leader. `to` is undefined while it is ongoing. Its length is zero if a new leader took over before
 * all servers had noticed the loss of the old one.
 */
export interface Outage {
  readonly from: number;
  to: number | undefined;
}

/**
 * Servers have this long to notice that their leader's process has ended. After that, their reports that name it as the
 * leader are ignored, because some servers, such as learners, may not notice the loss.
 */
const noticeMs = 1_500;
/** A server that resumes after a pause can believe in a former leader for up to this long. */
const glimpseMs = 500;

/**
 * Whether the leader that ended an outage, and is gone again at the time `at`, lasted too briefly to have really ended
 * it. The threshold is the length of the outage, clamped between `glimpseMs` and `noticeMs`. After a long outage, this
 * discounts a leader that lasted no longer than it takes to notice the lack of a majority.
 */
function isGlimpse({ from, to = from }: Outage, at: number): boolean {
  return at - to < Math.max(glimpseMs, Math.min(noticeMs, to - from));
}

/**
 * Replays the reports and downtimes in order of time, and returns the group's outages, the oldest first. The time
 * before the group's first leader is not an outage.
 */
export function outagesOf(reports: readonly LeaderReport[], downtimes: readonly Downtime[]): readonly Outage[] {
  /** The latest report of each server that currently knows a leader. */
  const known = new Map<string, LeaderReport>();
  const frozen = new Set<string>();
  let newest: LeaderReport | undefined;
  const forget = (isWrong: (report: LeaderReport) => boolean): void => {
    for (const [server, report] of known) if (isWrong(report)) known.delete(server);
  };
  const applyReport = (report: LeaderReport): void => {
    const { by, term, leader } = report;
    // A report supersedes those of older terms, and the same server's previous one. If the server knows no leader, it
    // is not leading either, so the reports that name it as this term's leader are stale too.
    forget(
      (one) => one.term < term || one.by === by || (leader === undefined && one.leader === by && one.term === term),
    );
    if (leader === undefined || term < (newest?.term ?? 0)) return;
    known.set(by, report);
    newest = report;
  };
  const steps = [
    ...reports.map((report) => ({ at: report.at, run: () => applyReport(report) })),
    ...downtimes.flatMap(({ node, from, to = Infinity, isPause }) => [
      { at: from, run: () => (isPause ? frozen.add(node) : known.delete(node)) },
      { at: to, run: () => frozen.delete(node) },
      // A step at `Infinity` is never run. A frozen leader is not forgotten, because it may resume and still lead.
      { at: isPause ? Infinity : from + noticeMs, run: () => forget((one) => one.leader === node && one.at <= from) },
    ]),
  ];
  const outages: Outage[] = [];
  for (const { at, run } of steps.filter((step) => step.at < Infinity).toSorted((a, b) => a.at - b.at)) {
    const before = newest;
    run();
    if (before === undefined) continue;
    const last = outages.at(-1);
    const isOpen = last !== undefined && last.to === undefined;
    const isLed = Array.from(known.keys()).some((server) => !frozen.has(server));
    if (isLed && isOpen) last.to = at;
    else if (isLed && before.leader !== newest?.leader) outages.push({ from: at, to: at });
    else if (!isLed && last?.to !== undefined && isGlimpse(last, at)) last.to = undefined;
    else if (!isLed && !isOpen) outages.push({ from: at, to: undefined });
  }
  return outages;
}
