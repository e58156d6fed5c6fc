import type { Millis } from '@grp/core';
import { checkValue, is } from '@grp/core/edge';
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
  /** The first scheduled time after this one; undefined: there is none. */
  readonly next: (after: Millis) => Millis | undefined;
}

const unitsMs: Readonly<Record<string, Millis>> = { second: 1e3, minute: 6e4, hour: 36e5, day: 864e5 };
const dayMs = 864e5;

/**
 * Reads a schedule. Its times are those at which Debian's cron starts a line with the same five fields.
 * @throws GrpError JOB_SCHEDULE_INVALID, JOB_TIME_ZONE_INVALID
 */
export function parseSchedule(text: ScheduleText): Schedule {
  checkValue('parseSchedule', 'the schedule', text, is.recordOf(is.anything));
  if (typeof text.cron !== 'string') throw wrong(typeof text.cron, 'the option cron must be a string');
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

/** The period of `every 10 minutes`; undefined: the text has another form. @throws GrpError JOB_SCHEDULE_INVALID */
export function parsePeriod(cron: string): Millis | undefined {
  const every = /^every (?:(\d{1,6}) )?(second|minute|hour|day)s?$/.exec(cron.trim().toLowerCase());
  if (every === null) return undefined;
  const periodMs = Number(every[1] ?? 1) * (unitsMs[every[2] as string] as Millis);
  if (periodMs === 0) throw wrong(cron, 'the time between two runs is 0');
  return periodMs;
}

/** See `Calendar.isFixed`. @throws GrpError JOB_SCHEDULE_INVALID */
export function hasFixedTimes(cron: string): boolean {
  return parsePeriod(cron) === undefined && readCalendar(cron).isFixed;
}

/** The dates of a cron expression. A date is what the clocks of a zone show, counted as if it were UTC. */
export interface Calendar {
  /** The first date after this one; Infinity: there is none. */
  readonly nextDate: (after: Millis) => Millis;
  /** Whether the job runs at fixed times of the day. For cron, it does unless its minute or hour begins with `*`. */
  readonly isFixed: boolean;
  /** The fields, the weekday last. Empty for a name such as `@daily`. */
  readonly fields: readonly string[];
}

/**
 * The library calculates only with dates, and `inZone` converts them to points in time. So the rules for daylight saving
 * time are in one place.
 * @throws GrpError JOB_SCHEDULE_INVALID
 */
export function readCalendar(cron: string): Calendar {
  const text = cron.trim().toLowerCase();
  if (!/^@[a-z]+$|^\S+(\s+\S+){4,5}$/.test(text)) throw wrong(cron, 'it does not have five fields');
  const fields = text.startsWith('@') ? [] : text.split(/\s+/);
  const [minute = '', hour = '', day = '', , weekday = ''] = fields.slice(-5);
  // crontab(5): one of the two fields for days is enough, unless one of them begins with `*`.
  const domAndDow = day.startsWith('*') || weekday.startsWith('*');
  let dates: Cron;
  try {
    dates = new Cron(text, { utcOffset: 0, paused: true, domAndDow });
  } catch (cause) {
    throw wrong(cron, (cause as Error).message.replace(/^CronPattern: /, '').replace(/\.$/, ''), cause);
  }
  // The search for a distant date asks for it once in each span on the way.
  let last = { after: Infinity, date: Infinity };
  const nextDate = (after: Millis): Millis => {
    if (after >= last.after && after < last.date) return last.date;
    // oxlint-disable-next-line no-restricted-globals -- reads no clock
    last = { after, date: dates.nextRun(new Date(Math.floor(after / 1e3) * 1e3))?.getTime() ?? Infinity };
    return last.date;
  };
  if (nextDate(0) === Infinity) throw wrong(cron, 'there is no such date');
  return { nextDate, isFixed: text !== '@hourly' && !minute.startsWith('*') && !hour.startsWith('*'), fields };
}

function wrong(schedule: string, problem: string, cause?: unknown): Error {
  return jobError('JOB_SCHEDULE_INVALID', { context: { schedule: JSON.stringify(schedule), problem }, cause });
}

/**
 * Converts dates to points in time, as cron(8) does. If the clocks skip a fixed time, the job runs at the moment of the
 * change. If they show it twice, the first one counts. Other jobs follow the clocks.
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

/** The Gregorian calendar repeats after 400 years, but a date such as 29 February comes at least every 8 years. */
const searchMaxMs = 30 * 366 * dayMs;

/** The first scheduled time after `since` in a span. A date is a time plus the offset of its zone. */
function firstIn(
  { from, to, offset, before }: Span,
  since: Millis,
  { nextDate, isFixed }: Calendar,
): Millis | undefined {
  // At `from`, the clocks jump from one of these dates to the other.
  const lastDateBefore = from - 1 + before;
  const firstDate = from + offset;
  const hasSkippedDate = isFixed && since < from && offset > before && nextDate(lastDateBefore) < firstDate;
  if (hasSkippedDate) return from;
  const sinceDate = Math.max(since + offset, firstDate - 1);
  const repeatsDates = isFixed && offset < before;
  const first = nextDate(repeatsDates ? Math.max(sinceDate, lastDateBefore) : sinceDate) - offset;
  return first < to ? first : undefined;
}

/** The last scheduled time from `first` until `now`. `first` is a scheduled time. */
export function lastTime(schedule: Schedule, first: Millis, now: Millis): Millis {
  // Looks back in growing steps, because there may be years of runs since `first`.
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

/** The last scheduled time until `now`; undefined: there was none. */
export function lastDue(schedule: Schedule, now: Millis): Millis | undefined {
  const first = schedule.next(0) ?? Infinity;
  return first > now ? undefined : lastTime(schedule, first, now);
}
