// Refuses schedules that grp could follow, but would read differently from what their author meant. This applies only
// when a job is defined. A stored record may have such a schedule, and must still load, so `parseSchedule` accepts it.
import { jobError } from './errors.ts';
import { parsePeriod, readCalendar, type ScheduleText } from './schedule.ts';

const fieldNames = ['second', 'minute', 'hour', 'day', 'month', 'weekday'];
/** All names of the tz database that have three letters. `Intl` also accepts others, such as BST for Bangladesh. */
const shortZones: ReadonlySet<string> = new Set('CET EET EST GMT HST MET MST PRC ROC ROK UCT UTC WET'.split(' '));
const hourMs = 3_600_000;

/**
 * Checks a schedule that `parseSchedule` has accepted.
 * @throws GrpError JOB_SCHEDULE_UNCLEAR, JOB_TIME_ZONE_UNCLEAR, JOB_TIME_ZONE_UNUSED
 */
export function refuseUnclear({ cron, timeZone = 'UTC' }: ScheduleText): void {
  const periodMs = parsePeriod(cron);
  if (periodMs === undefined) {
    refuseQuestionMark(cron);
    refuseAbbreviation(timeZone);
  } else if (periodMs > hourMs && fullName(timeZone) !== 'UTC') {
    // A period counts from 1970 in UTC. In New York, `every day` would therefore run at 19:00, and not at midnight.
    const context = { schedule: JSON.stringify(cron), timeZone: JSON.stringify(timeZone) };
    throw jobError('JOB_TIME_ZONE_UNUSED', { context });
  }
}

/**
 * Other schedulers allow `?` only as the day or the weekday. Anywhere else, it suggests that the fields are shifted: in
 * Amazon EventBridge, `0 10 * * ? *` begins with the minute and ends with the year.
 */
function refuseQuestionMark(cron: string): void {
  if (!cron.includes('?')) return;
  const { fields } = readCalendar(cron);
  const named = fields.map((value, index) => ({ name: fieldNames.at(index - fields.length), value }));
  if (!named.some(({ name, value }) => value.includes('?') && name !== 'day' && name !== 'weekday')) return;

  const reading = named.map(({ name, value }) => `${name} ${value.replaceAll('?', '*')}`).join(', ');
  throw jobError('JOB_SCHEDULE_UNCLEAR', { context: { schedule: JSON.stringify(cron), reading } });
}

function refuseAbbreviation(timeZone: string): void {
  if (!/^[a-z]{3}$/i.test(timeZone) || shortZones.has(timeZone.toUpperCase())) return;
  const context = { timeZone: JSON.stringify(timeZone), reading: fullName(timeZone) };
  throw jobError('JOB_TIME_ZONE_UNCLEAR', { context });
}

function fullName(timeZone: string): string {
  return new Intl.DateTimeFormat('en-US', { timeZone }).resolvedOptions().timeZone;
}
