// When a replicated log could not commit, from what its servers have recorded. A log commits while it has a leader. Each
// server records whom it follows, and a leader without a majority steps down within an election timeout. So an outage is
// a time in which no running server knew the leader of the newest term.

/** A server has learned who leads a log, or that it knows no leader. */
export interface LeaderReport {
  readonly at: number;
  readonly by: string;
  readonly term: number;
  readonly leader: string | undefined;
}

/** A time in which a node did not run. */
export interface Downtime {
  readonly node: string;
  readonly from: number;
  readonly to: number | undefined;
  /** It was frozen, so it still knew its leader afterwards. */
  readonly isPause: boolean;
}

/** A time without a leader. It is empty if one leader has followed another before all servers had noticed the loss. */
export interface Outage {
  readonly from: number;
  to: number | undefined;
}

/** A server that has not noticed the end of its leader by then, such as a learner, is wrong. */
const noticeMs = 1_500;
/** A server that resumes can believe in a former leader for a moment. */
const glimpseMs = 500;

/** After a longer outage, a leader that is gone again before it can have noticed a lost majority has not ended it. */
function isGlimpse({ from, to = from }: Outage, at: number): boolean {
  return at - to < Math.max(glimpseMs, Math.min(noticeMs, to - from));
}

/** The outages of one log since its first leader, the oldest first. */
export function outagesOf(reports: readonly LeaderReport[], downtimes: readonly Downtime[]): readonly Outage[] {
  /** By server, the leader that it knows. */
  const known = new Map<string, LeaderReport>();
  const frozen = new Set<string>();
  let newest: LeaderReport | undefined;
  const forget = (isWrong: (report: LeaderReport) => boolean): void => {
    for (const [server, report] of known) if (isWrong(report)) known.delete(server);
  };
  const take = (report: LeaderReport): void => {
    const { by, term, leader } = report;
    forget(
      (one) => one.term < term || one.by === by || (leader === undefined && one.leader === by && one.term === term),
    );
    if (leader === undefined || term < (newest?.term ?? 0)) return;
    known.set(by, report);
    newest = report;
  };
  const steps = [
    ...reports.map((report) => ({ at: report.at, run: () => take(report) })),
    ...downtimes.flatMap(({ node, from, to = Infinity, isPause }) => [
      { at: from, run: () => (isPause ? frozen.add(node) : known.delete(node)) },
      { at: to, run: () => frozen.delete(node) },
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
