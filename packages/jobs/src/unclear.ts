// Finds schedules that are valid, but that grp may read differently from what their author meant. They get a warning
// and not an error, because a node must still start with the jobs that it had before an upgrade.
import type { GrpError } from '@grp/core';
import { jobError } from './errors.ts';
import { parsePeriod, readCalendar, type ScheduleText } from './schedule.ts';

const fieldNames = ['second', 'minute', 'hour', 'day', 'month', 'weekday'];
/** All names of the tz database that have three letters. `Intl` also accepts others, such as BST for Bangladesh. */
const shortZones: ReadonlySet<string> = new Set('CET EET EST GMT HST MET MST PRC ROC ROK UCT UTC WET'.split(' '));

/** Returns the warnings for a valid schedule. Each one says how grp reads it. */
export function scheduleWarnings({ cron, timeZone }: ScheduleText): readonly GrpError[] {
  // A period such as `every 10 minutes` has no fields, and ignores the zone.
  if (parsePeriod(cron) !== undefined) return [];
  return [questionMarkWarning(cron), zoneWarning(timeZone ?? 'UTC')].filter((warning) => warning !== undefined);
}

/**
 * Other schedulers allow `?` only as the day or the weekday. Anywhere else, it suggests that the fields are shifted: in
 * Amazon EventBridge, `0 10 * * ? *` begins with the minute and ends with the year.
 */
function questionMarkWarning(cron: string): GrpError | undefined {
  if (!cron.includes('?')) return undefined;
  const { fields } = readCalendar(cron);
  const named = fields.map((value, index) => ({ name: fieldNames.at(index - fields.length), value }));
  if (!named.some(({ name, value }) => value.includes('?') && name !== 'day' && name !== 'weekday')) return undefined;

  const reading = named.map(({ name, value }) => `${name} ${value.replaceAll('?', '*')}`).join(', ');
  return jobError('JOB_SCHEDULE_UNCLEAR', { context: { schedule: JSON.stringify(cron), reading } });
}

function zoneWarning(timeZone: string): GrpError | undefined {
  if (!/^[a-z]{3}$/i.test(timeZone) || shortZones.has(timeZone.toUpperCase())) return undefined;
  const reading = new Intl.DateTimeFormat('en-US', { timeZone }).resolvedOptions().timeZone;
  return jobError('JOB_TIME_ZONE_UNCLEAR', { context: { timeZone: JSON.stringify(timeZone), reading } });
}
