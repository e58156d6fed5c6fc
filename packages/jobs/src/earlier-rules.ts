// Finds the stored jobs whose times have changed, so that their owners can be warned once. A record without
// `JobRecord.rules` was scheduled by the "earlier rules", which differ from today's in three cases:
// - They run a job if either the day of the month or the weekday matches, even if one of the two fields begins with
//   `*`.
// - When the clocks skip a time, they shift it by the length of the gap, so 02:30 becomes 03:30.
// - When the clocks repeat an hour in which a job has several fixed times, they run the job again in the repeated hour.
//
// See schedule.ts for the terms "date" and "fixed times", and zones.ts for "span".
import type { Millis } from '@grp/core';
import { parsePeriod, readCalendar, type Calendar, type ScheduleText } from './schedule.ts';
import { zoneOf, type Span } from './zones.ts';

/** `changeOfTimes` ignores clock changes that are older than this. */
const recentMs = 2 * 864e5;
const yearMs = 366 * 864e5;

/**
 * Describes, for a warning, how the times of a schedule differ from those that the earlier rules give. Looks
 * one year ahead, and returns undefined if it finds no difference.
 */
export function changeOfTimes({ cron, timeZone = 'UTC' }: ScheduleText, now: Millis): string | undefined {
  if (parsePeriod(cron) !== undefined) return undefined;
  const calendar = readCalendar(cron);
  const [day = '*', , weekday = '*'] = calendar.fields.slice(-3);
  if (day !== '*' && weekday !== '*' && (day.startsWith('*') || weekday.startsWith('*'))) {
    return 'both fields for days must fit, because one of them begins with *';
  }
  const { spanAt } = zoneOf(timeZone);
  for (let span = spanAt(now); span.from < now + yearMs; span = spanAt(span.to)) {
    // The current span may have begun weeks ago, with a clock change that no longer matters.
    const change = span.from < now - recentMs ? undefined : changeAtStartOf(span, calendar);
    if (change !== undefined) return change;
  }
  return undefined;
}

/** Like `changeOfTimes`, for the single clock change at the start of `span`. */
function changeAtStartOf(span: Span, calendar: Calendar): string | undefined {
  const { from, offset, before } = span;
  const dates = changedDates(calendar, span);
  if (offset < before) {
    // The clocks go back. The slice contains the minute field, and the seconds field if there is one.
    const hasSeveralPerHour = calendar.fields.slice(0, -4).some((field) => !/^\d+$/.test(field));
    const isChanged = calendar.isFixed && hasSeveralPerHour && dates.length > 0;
    return isChanged ? 'when the clocks repeat an hour, its runs are not repeated' : undefined;
  }
  if (calendar.isFixed) {
    // The clocks go forward. Both rules agree only on a date at the very start of the gap, such as 02:00.
    const isChanged = dates.some((date) => date - before !== from);
    return isChanged ? 'when the clocks skip its time, it runs at the moment of the change' : undefined;
  }
  // The earlier rules move the skipped runs into the next hour. That adds no run if the job runs then anyway.
  const isDate = (date: Millis): boolean => calendar.nextDate(date - 1) === date;
  const isChanged = dates.some((date) => !isDate(date + offset - before));
  return isChanged ? 'when the clocks skip an hour, the runs of this hour are left out' : undefined;
}

/** Returns the dates of the calendar that the clocks skip or repeat at the start of the span. */
function changedDates({ nextDate }: Calendar, { from, offset, before }: Span): readonly Millis[] {
  const dates: Millis[] = [];
  const end = from + Math.max(offset, before);
  for (let date = nextDate(from + Math.min(offset, before) - 1); date < end; date = nextDate(date)) dates.push(date);
  return dates;
}
