// Parses schedules and calculates their times. A schedule is either a period, such as `every 10 minutes`, which counts
// from 1970 in UTC, or a cron expression, which is evaluated in a time zone.
//
// For cron expressions, this file distinguishes two kinds of numbers:
// - A "time" is an instant, in ms since 1970.
// - A "date" is what the clocks of a zone show, including the time of day, encoded as if it were UTC. So a date is a
//   time plus the zone's offset.
//
// The library croner finds the dates that match an expression, and is never told the zone. `inZone` converts those
// dates to times, one span of constant offset after another (see zones.ts). This keeps the rules for daylight saving
// time in one place, where they follow Debian's cron(8).
import type { Millis } from '@grp/core';
import { checkValue, is } from '@grp/core/internal';
import { Cron } from 'croner';
import { jobError } from './errors.ts';
import { zoneOf, type Span, type Zone } from './zones.ts';

/** When a job runs. */
export interface ScheduleText {
  /** A cron expression such as `0 2 * * *`, or `every 10 minutes`. */
  readonly cron: string;
  /** A name of the tz database, such as `Europe/Berlin` (default: UTC). */
  readonly timeZone?: string | undefined;
}

/** The times of a schedule. All times are in ms since 1970. */
export interface Schedule {
  /** Returns the first scheduled time after `after`, or undefined if there is none. */
  readonly next: (after: Millis) => Millis | undefined;
}

const unitsMs: Readonly<Record<string, Millis>> = { second: 1e3, minute: 6e4, hour: 36e5, day: 864e5 };
const dayMs = 864e5;

/**
 * Parses a schedule. The times of a cron expression are those at which Debian's cron would run it.
 * @throws GrpError JOB_SCHEDULE_INVALID, JOB_TIME_ZONE_INVALID
 */
export function parseSchedule(text: ScheduleText): Schedule {
  checkValue('parseSchedule', 'the schedule', text, is.recordOf(is.anything));
  if (typeof text.cron !== 'string') throw invalidSchedule(typeof text.cron, 'the option cron must be a string');
  const zone = zoneOf(text.timeZone ?? 'UTC');
  const periodMs = parsePeriod(text.cron);
  const schedule: Schedule =
    periodMs === undefined
      ? inZone(readCalendar(text.cron), zone)
      : { next: (after) => (Math.floor(after / periodMs) + 1) * periodMs };
  return {
    next(after) {
      checkValue('schedule.next', 'after', after, timeCheck);
      return schedule.next(after);
    },
  };
}

/** The range of `Date`. Beyond it, the search for the next run would not end. */
const timeCheck = is.number({ min: -8.64e15, max: 8.64e15 });

/**
 * Returns the period of a schedule such as `every 10 minutes`, or undefined if the text has a different form.
 * @throws GrpError JOB_SCHEDULE_INVALID
 */
export function parsePeriod(cron: string): Millis | undefined {
  const every = /^every (?:(\d{1,6}) )?(second|minute|hour|day)s?$/.exec(cron.trim().toLowerCase());
  if (every === null) return undefined;
  const periodMs = Number(every[1] ?? 1) * (unitsMs[every[2] as string] as Millis);
  if (periodMs === 0) throw invalidSchedule(cron, 'the time between two runs is 0');
  return periodMs;
}

/** See `Calendar.isFixed`. @throws GrpError JOB_SCHEDULE_INVALID */
export function hasFixedTimes(cron: string): boolean {
  return parsePeriod(cron) === undefined && readCalendar(cron).isFixed;
}

/** The dates that match a cron expression, independent of any time zone. */
export interface Calendar {
  /** Returns the first matching date after `after`, or Infinity if there is none. */
  readonly nextDate: (after: Millis) => Millis;
  /**
   * Whether the job runs at fixed times of the day, which decides how it behaves when the clocks change. As in cron, it
   * does unless it is `@hourly` or its minute or hour begins with `*`.
   */
  readonly isFixed: boolean;
  /** The five fields of a crontab line, optionally preceded by a seconds field. Empty for a name such as `@daily`. */
  readonly fields: readonly string[];
}

/** Parses a cron expression. @throws GrpError JOB_SCHEDULE_INVALID */
export function readCalendar(cron: string): Calendar {
  const text = cron.trim().toLowerCase();
  if (!/^@[a-z]+$|^\S+(\s+\S+){4,5}$/.test(text)) throw invalidSchedule(cron, 'it does not have five fields');
  const fields = text.startsWith('@') ? [] : text.split(/\s+/);
  const [minute = '', hour = '', day = '', , weekday = ''] = fields.slice(-5);
  // As in crontab(5), a day matches if either the day of the month or the weekday does. But if one of these fields
  // begins with `*`, both must match.
  const domAndDow = day.startsWith('*') || weekday.startsWith('*');
  let dates: Cron;
  try {
    dates = new Cron(text, { utcOffset: 0, paused: true, domAndDow });
  } catch (cause) {
    throw invalidSchedule(cron, (cause as Error).message.replace(/^CronPattern: /, '').replace(/\.$/, ''), cause);
  }
  // Cache the last result, because `inZone` asks for a distant date again in each span on the way to it.
  let last = { after: Infinity, date: Infinity };
  const nextDate = (after: Millis): Millis => {
    if (after >= last.after && after < last.date) return last.date;
    // oxlint-disable-next-line no-restricted-globals -- reads no clock
    last = { after, date: dates.nextRun(new Date(Math.floor(after / 1e3) * 1e3))?.getTime() ?? Infinity };
    return last.date;
  };
  if (nextDate(0) === Infinity) throw invalidSchedule(cron, 'there is no such date');
  return { nextDate, isFixed: text !== '@hourly' && !minute.startsWith('*') && !hour.startsWith('*'), fields };
}

function invalidSchedule(schedule: string, problem: string, cause?: unknown): Error {
  return jobError('JOB_SCHEDULE_INVALID', { context: { schedule: JSON.stringify(schedule), problem }, cause });
}

/**
 * Converts a calendar's dates to times, as cron(8) does. If the clocks skip a fixed time, the job runs at the moment of
 * the change. If they show a fixed time twice, the job runs only the first time. A job without fixed times simply
 * follows the clocks, so it loses the skipped runs and performs the repeated runs twice.
 */
function inZone(calendar: Calendar, { spanAt }: Zone): Schedule {
  return {
    next(after) {
      let since = after;
      for (let span = spanAt(after); since < after + searchMaxMs; span = spanAt(span.to)) {
        const first = firstIn(span, since, calendar);
        if (first !== undefined) return first;
        since = span.to - 1;
      }
      return undefined;
    },
  };
}

/** How far ahead `inZone` searches. Even a rare date such as 29 February comes at least every 8 years. */
const searchMaxMs = 30 * 366 * dayMs;

/** Returns the first scheduled time after `since` within the span, or undefined if the span has none. */
function firstIn(
  { from, to, offset, before }: Span,
  since: Millis,
  { nextDate, isFixed }: Calendar,
): Millis | undefined {
  // At `from`, the clocks jump from `lastDateBefore` to `firstDate`, for example from 01:59:59.999 to 03:00.
  const lastDateBefore = from - 1 + before;
  const firstDate = from + offset;
  const hasSkippedDate = isFixed && since < from && offset > before && nextDate(lastDateBefore) < firstDate;
  if (hasSkippedDate) return from;
  const sinceDate = Math.max(since + offset, firstDate - 1);
  // If the clocks went back, the fixed times up to `lastDateBefore` have already occurred in the previous span.
  const repeatsDates = isFixed && offset < before;
  const first = nextDate(repeatsDates ? Math.max(sinceDate, lastDateBefore) : sinceDate) - offset;
  return first < to ? first : undefined;
}

/** Returns the latest scheduled time up to `now`. `first` must be a scheduled time that is not after `now`. */
export function lastTime(schedule: Schedule, first: Millis, now: Millis): Millis {
  // Walking forward from `first` could visit years of runs. So look back from `now` in growing steps until there is a
  // scheduled time, and walk forward from that.
  let last = first;
  for (let backMs = 1_000; now - backMs > first; backMs *= 4) {
    const found = schedule.next(now - backMs) ?? Infinity;
    if (found > now) continue;
    last = found;
    break;
  }
  for (let at = last; at <= now; at = schedule.next(at) ?? Infinity) last = at;
  return last;
}

/** Returns the latest scheduled time up to `now`, or undefined if there has been none. */
export function lastDue(schedule: Schedule, now: Millis): Millis | undefined {
  const first = schedule.next(0) ?? Infinity;
  return first > now ? undefined : lastTime(schedule, first, now);
}
