// Hosts of an earlier release may share the store. They calculate other times in three cases:
// - one of the two fields for days is enough, also if one begins with `*`;
// - a date that the clocks skip counts as much later as they are advanced, so 02:30 becomes 03:30;
// - a job with several fixed times an hour runs again when the clocks repeat this hour.
import type { Millis } from '@grp/core';
import { parsePeriod, readCalendar, type Calendar, type ScheduleText } from './schedule.ts';
import { zoneOf, type Span } from './zones.ts';

/** No zone advances its clocks by more for daylight saving time. */
const advanceMaxMs = 2 * 3_600_000;
/** A change of the clocks can still matter for so long. */
const recentMs = 2 * 864e5;
const yearMs = 366 * 864e5;

/**
 * The time until which hosts of an earlier release must take all runs as done, when those until `at` are. It is later
 * than `at` after the clocks have skipped a run, which these hosts would otherwise do a second time.
 */
export function earlierThrough({ cron, timeZone = 'UTC' }: ScheduleText, at: Millis): Millis {
  const { offsetOf, spanAt } = zoneOf(timeZone);
  if (offsetOf(at) <= offsetOf(at - advanceMaxMs) || parsePeriod(cron) !== undefined) return at;
  const calendar = readCalendar(cron);
  if (!calendar.isFixed) return at;
  const span = spanAt(at);
  return Math.max(at, (changedDates(calendar, span).at(-1) ?? -Infinity) - span.before);
}

/** How the times of a schedule differ from those of an earlier release within a year; undefined: they do not. */
export function changeOfTimes({ cron, timeZone = 'UTC' }: ScheduleText, now: Millis): string | undefined {
  if (parsePeriod(cron) !== undefined) return undefined;
  const calendar = readCalendar(cron);
  const [day = '*', , weekday = '*'] = calendar.fields.slice(-3);
  if (day !== '*' && weekday !== '*' && (day.startsWith('*') || weekday.startsWith('*'))) {
    return 'both fields for days must fit, because one of them begins with *';
  }
  const { spanAt } = zoneOf(timeZone);
  for (let span = spanAt(now); span.from < now + yearMs; span = spanAt(span.to)) {
    // A span may begin with a change of some weeks ago.
    const change = span.from < now - recentMs ? undefined : changeAtStartOf(span, calendar);
    if (change !== undefined) return change;
  }
  return undefined;
}

function changeAtStartOf(span: Span, calendar: Calendar): string | undefined {
  const { from, offset, before } = span;
  const dates = changedDates(calendar, span);
  if (offset < before) {
    const hasSeveral = calendar.fields.slice(0, -4).some((field) => !/^\d+$/.test(field));
    const isChanged = calendar.isFixed && hasSeveral && dates.length > 0;
    return isChanged ? 'when the clocks repeat an hour, its runs are not repeated' : undefined;
  }
  if (calendar.isFixed) {
    const isChanged = dates.some((date) => date - before !== from);
    return isChanged ? 'when the clocks skip its time, it runs at the moment of the change' : undefined;
  }
  const isDate = (date: Millis): boolean => calendar.nextDate(date - 1) === date;
  const isChanged = dates.some((date) => !isDate(date + offset - before));
  return isChanged ? 'when the clocks skip an hour, the runs of this hour are left out' : undefined;
}

/** The dates of a calendar that the clocks skip or repeat at the start of a span. */
function changedDates({ nextDate }: Calendar, { from, offset, before }: Span): readonly Millis[] {
  const dates: Millis[] = [];
  const end = from + Math.max(offset, before);
  for (let date = nextDate(from + Math.min(offset, before) - 1); date < end; date = nextDate(date)) dates.push(date);
  return dates;
}
