// The offsets of time zones. `Intl` is slow, and many jobs have the same zone, so the results are kept.
import type { Millis } from '@grp/core';
import { jobError } from './errors.ts';
import { memo } from './memo.ts';

/** A time during which the clocks of a zone are not changed. */
export interface Span {
  readonly from: Millis;
  readonly to: Millis;
  readonly offset: Millis;
  /** The offset before `from`. */
  readonly before: Millis;
}

/** The rules of a time zone. */
export interface Zone {
  /** By how much its clocks are ahead of UTC. */
  readonly offsetOf: (at: Millis) => Millis;
  /** The span around a time. */
  readonly spanAt: (at: Millis) => Span;
}

const dayMs = 864e5;
/** Clocks change at most this often. */
const stepMs = 2 * dayMs;
/** Spans are calculated for this long at a time. Without a change, a span ends there, and the next has the same offset. */
const windowMs = 32 * dayMs;
/** The windows of about five years are kept for each zone. */
const windowsMax = 64;
/** The tz database has about 600 names. */
const zonesMax = 1_000;

/** @throws GrpError JOB_TIME_ZONE_INVALID */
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

/** The span around a time. It ends at the next change, or at `end` or a little later. */
function findSpan(at: Millis, end: Millis, offsetOf: (at: Millis) => Millis): Span {
  const offset = offsetOf(at);
  const edge = (direction: 1 | -1, max: Millis): Millis => {
    let near = at;
    while (Math.abs(near - at) < max) {
      let far = near + direction * stepMs;
      if (offsetOf(far) !== offset) {
        // Offsets change at whole seconds.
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
  // Only a change within the last days can still skip or repeat a date.
  const from = edge(-1, stepMs);
  return { from, to: edge(1, end - at), offset, before: offsetOf(from - 1) };
}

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
