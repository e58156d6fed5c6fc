import { plural } from '@grp/core';
import type { Lane, Span } from '@grp/node/api';

/** The time that the timeline and the charts show, in wall-clock ms. */
export interface Stretch {
  readonly from: number;
  readonly to: number;
}

/** What a span means, in a few words. */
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
};

const shortestMs = 120_000;

/** The last minutes, but not much of the time before anything is known. */
export function stretchOf(minutes: number, now: number, knownSince: readonly number[]): Stretch {
  const knownMs = Math.max(shortestMs, (now - Math.min(now, ...knownSince)) * 1.02);
  return { from: now - Math.min(minutes * 60_000, knownMs), to: now };
}

/** The spans that lie in a stretch, or reach into it. */
export function spansIn({ spans }: Pick<Lane, 'spans'>, { from, to }: Stretch): readonly Span[] {
  return spans.filter((span) => span.from <= to && (span.to ?? to) >= from);
}

/** Where a time lies in a stretch, from 0 to 100. */
export function percentOf(at: number, { from, to }: Stretch): number {
  return Math.min(100, Math.max(0, ((at - from) / (to - from)) * 100));
}

/** What has happened in a lane during a stretch. */
export function laneText(lane: Lane, stretch: Stretch): string {
  const spans = spansIn(lane, stretch).filter(({ kind }) => kind !== 'election');
  if (spans.length === 0) return 'no outage';
  // A node can be not ready and frozen at the same time.
  let [totalMs, counted] = [0, stretch.from];
  for (const { from, to = stretch.to } of spans) {
    totalMs += Math.max(0, to - Math.max(from, counted));
    counted = Math.max(counted, to);
  }
  const kinds = new Set(spans.map(({ kind }) => spanWords[kind]));
  // A node that was stopped on purpose has not failed.
  const what =
    lane.of === 'service'
      ? plural(spans.length, 'outage')
      : kinds.size === 1
        ? [...kinds].join()
        : plural(spans.length, kinds.has(spanWords.stopped) ? 'interruption' : 'failure');
  return `${what}, ${lengthText(totalMs)}`;
}

/** `0.4 s`, `12 s`, `4 min`, `2.5 h` */
export function lengthText(ms: number): string {
  if (ms < 9_950) return `${(Math.max(0, ms) / 1_000).toFixed(1)} s`;
  if (ms < 120_000) return `${Math.round(ms / 1_000)} s`;
  return ms < 7_200_000 ? `${Math.round(ms / 60_000)} min` : `${(ms / 3_600_000).toFixed(1)} h`;
}

const stepsMinutes = [1, 2, 5, 10, 15, 30, 60, 120, 180];

/** At most four round times in a stretch. */
export function ticksOf({ from, to }: Stretch): readonly number[] {
  const stepMs = (stepsMinutes.find((minutes) => (to - from) / 60_000 <= minutes * 4) ?? 180) * 60_000;
  const first = Math.floor(from / stepMs) + 1;
  return Array.from({ length: Math.floor(to / stepMs) - first + 1 }, (_, index) => (first + index) * stepMs);
}
