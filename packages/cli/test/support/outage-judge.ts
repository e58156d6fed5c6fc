// Compares what consoles say with what a client saw. Times are wall-clock ms.
import type { Finding, Span } from '@grp/node/api';

/** The console and the client may differ by this much. */
const toleranceMs = 2_000;
/** A shorter time without a confirmed write is no gap. */
const gapMs = 1_000;

interface Stretch {
  readonly from: number;
  readonly to: number;
}

/** What the console of a host has said once. */
export interface Headline extends ReturnType<typeof claimOf> {
  readonly host: number;
  readonly askedAt: number;
  readonly at: number;
}

/** What the problems of a console say about writes through its own node. */
export function claimOf(findings: readonly Finding[], node: string) {
  const words = findings.map(({ what, effect = '' }) => `${what}. ${effect}`.trim()).join(' ');
  const denies = ({ what }: Finding): boolean =>
    what.startsWith('No writes to') || (/cannot write to|not ready.*\(kv\)/.test(what) && what.includes(node));
  // A headline that does not mention the outage is as wrong as one that denies it.
  // An election says neither, because it can be over before a client notices it.
  const isOpen = findings.some(({ what }) => /^(?:It is not known whether|A new leader is being elected)/.test(what));
  const claim = findings.some(denies) ? 'no writes' : isOpen ? 'unknown' : 'writes';
  return { claim, words, isTrouble: findings.some(({ level }) => level === 'trouble') };
}

/** The times without a confirmed write. */
export function gapsIn(confirmed: readonly number[], { from, to }: Stretch): readonly Stretch[] {
  const times = [from, ...confirmed.filter((at) => at > from && at < to).toSorted((a, b) => a - b), to];
  return times
    .map((at, index) => ({ from: at, to: times[index + 1] ?? at }))
    .filter((gap) => gap.to - gap.from >= gapMs);
}

/** A headline is wrong if the client has seen the opposite all the time from 2 s before it until 2 s after it. */
export function judgeHeadlines(
  headlines: readonly Headline[],
  confirmed: ReadonlyMap<number, readonly number[]>,
  end: number,
): readonly string[] {
  return headlines.flatMap(({ host, askedAt, at, claim, words }) => {
    const around = { from: askedAt - toleranceMs, to: at + toleranceMs };
    if (around.to > end || claim === 'unknown') return [];
    const times = confirmed.get(host) ?? [];
    const isWrong =
      claim === 'writes'
        ? !times.some((time) => time > around.from && time < around.to)
        : gapsIn(times, around).length === 0;
    const saw = claim === 'writes' ? 'no write succeeded' : 'writes succeeded';
    return isWrong ? [`headline of server${host} at ${timeText(at)}: ${saw}, but it said: ${words}`] : [];
  });
}

/** Each moment of an outage that one side knows must lie within 2 s of an outage that the other side knows. */
export function judgeHistory(spans: readonly Span[], gaps: readonly Stretch[], end: number) {
  const reported = spans.map(({ from, to = end }) => ({ from, to }));
  const long = (all: readonly Stretch[]) => all.filter(({ from, to }) => to - from > toleranceMs);
  const found = [
    ...long(gaps).map((gap) => ({ ...gap, what: 'missed', byMs: distance(gap, reported) })),
    ...long(reported).map((span) => ({ ...span, what: 'invented', byMs: distance(span, gaps) })),
  ];
  const problems = found
    .filter(({ byMs }) => byMs > toleranceMs)
    .map(({ what, from, to, byMs }) => `${what} an outage of ${to - from} ms at ${timeText(from)}, by ${byMs} ms`);
  return { problems, errorMs: Math.max(0, ...found.map(({ byMs }) => byMs)) };
}

/** How far a stretch reaches out of the others, to 50 ms. */
function distance({ from, to }: Stretch, others: readonly Stretch[]): number {
  const moments = Array.from({ length: Math.ceil((to - from) / 50) + 1 }, (_, step) => Math.min(to, from + step * 50));
  return Math.max(...moments.map((at) => Math.min(...others.map((one) => Math.max(0, one.from - at, at - one.to)))));
}

const timeText = (at: number): string => new Date(at).toISOString().slice(11, 23);
