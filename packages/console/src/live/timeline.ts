// Calculations for the live console's timeline of failures. The timeline has a row, called a "lane", for a service,
// node or job. Each "span" in a lane is a period in which that service, node or job did not work.
import { plural } from '@grp/core/internal';
import type { Lane, Span } from '@grp/node/api';

/** The period that the timeline and the charts show, in Unix ms. */
export interface Stretch {
  readonly from: number;
  readonly to: number;
}

/** The label for each kind of span. */
export const spanWords: Readonly<Record<Span['kind'], string>> = {
  outage: 'no writes',
  election: 'new leader',
  down: 'down',
  stopped: 'stopped',
  frozen: 'frozen',
  cut: 'cut off',
  away: 'down or cut off',
  unready: 'not ready',
  failing: 'failing',
  unknown: 'not known',
};

const shortestMs = 120_000;

/**
 * Returns the period to show, which is the last `minutes` minutes. If the data doesn't reach back that far, the period
 * starts just before the earliest time in `knownSince`, but it is not shortened to less than `shortestMs`.
 */
export function stretchOf(minutes: number, now: number, knownSince: readonly number[]): Stretch {
  const knownMs = Math.max(shortestMs, (now - Math.min(now, ...knownSince)) * 1.02);
  return { from: now - Math.min(minutes * 60_000, knownMs), to: now };
}

/** Returns the spans of a lane that overlap a stretch. */
export function spansIn({ spans }: Pick<Lane, 'spans'>, { from, to }: Stretch): readonly Span[] {
  return spans.filter((span) => span.from <= to && (span.to ?? to) >= from);
}

/** Returns the position of a time within a stretch, as a percentage that is clamped to between 0 and 100. */
export function percentOf(at: number, { from, to }: Stretch): number {
  return Math.min(100, Math.max(0, ((at - from) / (to - from)) * 100));
}

/** Summarizes a lane's failures during a stretch, such as `2 outages, 15 s`. Elections are ignored. */
export function laneText(lane: Lane, stretch: Stretch): string {
  const spans = spansIn(lane, stretch).filter(({ kind }) => kind !== 'election');
  if (spans.at(-1)?.kind === 'unknown') return spanWords.unknown;
  if (spans.length === 0) return 'no outage';
  // Spans can overlap, for example if a node is both frozen and not ready. Count the overlapping time only once.
  let [totalMs, countedUntil] = [0, stretch.from];
  for (const { from, to = stretch.to } of spans) {
    totalMs += Math.max(0, to - Math.max(from, countedUntil));
    countedUntil = Math.max(countedUntil, to);
  }
  const kinds = new Set(spans.map(({ kind }) => spanWords[kind]));
  // A node that was stopped on purpose has not failed, so say "interruptions" if the spans include a stop.
  const what =
    lane.of === 'service'
      ? plural(spans.length, 'outage')
      : kinds.size === 1
        ? [...kinds].join()
        : plural(spans.length, kinds.has(spanWords.stopped) ? 'interruption' : 'failure');
  return `${what}, ${lengthText(totalMs)}`;
}

/** Formats a duration, such as `0.4 s`, `12 s`, `4 min` or `2.5 h`. */
export function lengthText(ms: number): string {
  if (ms < 9_950) return `${(Math.max(0, ms) / 1_000).toFixed(1)} s`;
  if (ms < 120_000) return `${Math.round(ms / 1_000)} s`;
  return ms < 7_200_000 ? `${Math.round(ms / 60_000)} min` : `${(ms / 3_600_000).toFixed(1)} h`;
}

const stepsMinutes = [1, 2, 5, 10, 15, 30, 60, 120, 180];

/** Returns round times for the labels of the time axis. A stretch of up to twelve hours gets at most four. */
export function ticksOf({ from, to }: Stretch): readonly number[] {
  const stepMs = (stepsMinutes.find((minutes) => (to - from) / 60_000 <= minutes * 4) ?? 180) * 60_000;
  const first = Math.floor(from / stepMs) + 1;
  return Array.from({ length: Math.floor(to / stepMs) - first + 1 }, (_, index) => (first + index) * stepMs);
}
