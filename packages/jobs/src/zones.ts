// Finds the UTC offsets of time zones and the moments at which they change, for schedule.ts.
//
// `Intl` can only format a given instant, so we find a change by probing the offset every two days and then bisecting.
// `Intl` is also slow, and many jobs share a zone, so the results are cached per zone, in windows of 32 days.
import type { Millis } from '@grp/core';
import { jobError } from './errors.ts';
import { memo } from './memo.ts';

/**
 * An interval from `from` up to but excluding `to`, during which a zone's offset is constant. Its ends are not always
 * clock changes: a long interval is cut into several spans, which can overlap.
 */
export interface Span {
  readonly from: Millis;
  readonly to: Millis;
  readonly offset: Millis;
  /** The offset just before `from`. It differs from `offset` if the span begins with a clock change. */
  readonly before: Millis;
}

/** The rules of a time zone. */
export interface Zone {
  /** Returns how far the zone's clocks are ahead of UTC at the given time. */
  readonly offsetOf: (at: Millis) => Millis;
  /** Returns a span that contains the given time. */
  readonly spanAt: (at: Millis) => Span;
}

const dayMs = 864e5;
/** The distance between two probes. We assume that a zone never changes its clocks twice within this time. */
const stepMs = 2 * dayMs;
/** Spans are calculated and cached for one window of this length at a time. */
const windowMs = 32 * dayMs;
/** The windows of about five years are kept for each zone. */
const windowsMax = 64;
/** The tz database has about 600 names. */
const zonesMax = 1_000;

/** Returns the rules of the zone with this name. @throws GrpError JOB_TIME_ZONE_INVALID */
export const zoneOf = memo(zonesMax, (timeZone: string): Zone => {
  const offsetOf = zoneOffsets(timeZone);
  const spansIn = memo(windowsMax, (window: number) => {
    const spans: Span[] = [];
    const end = (window + 1) * windowMs;
    for (let at = window * windowMs; at < end; at = (spans.at(-1) as Span).to) spans.push(findSpan(at, end, offsetOf));
    return spans;
  });
  return { offsetOf, spanAt: (at) => spansIn(Math.floor(at / windowMs)).find(({ to }) => at < to) as Span };
});

/** Finds the span around `at`. It ends at the next clock change or, if there is none, at or shortly after `end`. */
function findSpan(at: Millis, end: Millis, offsetOf: (at: Millis) => Millis): Span {
  const offset = offsetOf(at);
  // Searches forwards (1) or backwards (-1) for a clock change, and returns the first ms after the change. If there is
  // none within about `max`, returns the last time that it probed.
  const edge = (direction: 1 | -1, max: Millis): Millis => {
    let near = at;
    while (Math.abs(near - at) < max) {
      let far = near + direction * stepMs;
      if (offsetOf(far) !== offset) {
        // The offset changes between `near` and `far`, so bisect until they are adjacent.
        while (Math.abs(far - near) > 1) {
          const middle = Math.floor((near + far) / 2);
          if (offsetOf(middle) === offset) near = middle;
          else far = middle;
        }
        return direction === 1 ? far : near;
      }
      near = far;
    }
    return near;
  };
  // Looking back one step is enough, because an older change can no longer skip or repeat a scheduled time.
  const from = edge(-1, stepMs);
  return { from, to: edge(1, end - at), offset, before: offsetOf(from - 1) };
}

/** Returns a function that finds the zone's offset by formatting a time in the zone and reading the result as UTC. */
function zoneOffsets(timeZone: string): (at: Millis) => Millis {
  if (timeZone === 'UTC') return () => 0;
  const numeric = { year: 'numeric', month: 'numeric', day: 'numeric' } as const;
  const time = { hour: 'numeric', minute: 'numeric', second: 'numeric', hourCycle: 'h23' } as const;
  let format: Intl.DateTimeFormat;
  try {
    format = new Intl.DateTimeFormat('en-US', { timeZone, ...numeric, ...time });
  } catch (cause) {
    throw jobError('JOB_TIME_ZONE_INVALID', { context: { timeZone: JSON.stringify(timeZone) }, cause });
  }
  return (at) => {
    const whole = Math.floor(at / 1e3) * 1e3;
    const [month = 1, day, year = 0, hour, minute, second] = (format.format(whole).match(/\d+/g) ?? []).map(Number);
    // oxlint-disable-next-line no-restricted-globals -- reads no clock
    return Date.UTC(year, month - 1, day, hour, minute, second) - whole;
  };
}
