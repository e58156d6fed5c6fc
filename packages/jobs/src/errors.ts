// The errors and warnings of @grp/jobs, each with its kind, message and hint. A placeholder such as `$name` is
// replaced with that property of the error's context.
import { defineErrors, type ErrorText } from '@grp/core';

const texts = {
  JOB_SCHEDULE_INVALID: {
    kind: 'usage',
    message: 'The schedule $schedule is not valid: $problem.',
    hint: 'Write five fields as in a crontab, such as "0 2 * * *", or "every 10 minutes".',
  },
  JOB_TIME_ZONE_INVALID: {
    kind: 'usage',
    message: 'The time zone $timeZone is not known.',
    hint: 'Write a name of the tz database, such as Europe/Berlin or UTC.',
  },
  JOB_SCHEDULE_UNCLEAR: {
    kind: 'usage',
    message: 'The schedule $schedule has a ? that is neither the day nor the weekday. grp would read it as: $reading.',
    hint: 'If that is right, write * instead. If the last field is a year, as in Amazon EventBridge, leave it out.',
  },
  JOB_TIME_ZONE_UNCLEAR: {
    kind: 'usage',
    message: 'The time zone $timeZone is not a name of the tz database. grp would read it as $reading.',
    hint: 'Write the full name of the zone that you mean, such as Europe/London.',
  },
  JOB_TIME_ZONE_UNUSED: {
    kind: 'usage',
    message: 'The interval $schedule is counted in UTC, so it cannot follow the time zone $timeZone.',
    hint: 'For local times, write a cron expression such as "0 0 * * *". To keep the interval, leave out the time zone.',
  },
  JOB_NAME_INVALID: {
    kind: 'usage',
    message: 'The name $name cannot be used for a job.',
    hint: 'Use 1 to 100 letters, digits, dots, hyphens and underscores.',
  },
  JOB_NAME_TWICE: {
    kind: 'conflict',
    message: 'This program has already scheduled a job with the name $name.',
    hint: 'Give each job its own name.',
  },
  JOB_NOT_FOUND: {
    kind: 'not-found',
    message: 'There is no job $name.',
    hint: 'A job appears when the first host schedules it.',
  },
  JOB_BUSY: {
    kind: 'conflict',
    message: 'The job $name changes too often at the moment.',
    hint: 'Nothing was done. Try again.',
  },
  JOB_LOST: {
    kind: 'conflict',
    message: 'This host may no longer run the job $name, because it was frozen or could not reach the store.',
    hint: 'Stop the work. Another host begins the run again.',
  },
  JOB_TIMEOUT: {
    kind: 'failure',
    message: 'The job $name has reached its time limit of $seconds s.',
    hint: 'Make the job faster, or raise its option timeLimitMs.',
  },
  JOB_STOPPED: {
    kind: 'conflict',
    message: 'The job $name was stopped, because its next run is due or this program is closing.',
    hint: 'Stop the work.',
  },
  JOB_WAIT_TIMEOUT: {
    kind: 'unreachable',
    message: '$call has waited for $timeoutMs ms.',
    hint: 'The jobs continue. Check that a majority of the servers of the store runs, or allow more time.',
  },
  JOB_STUCK: {
    kind: 'failure',
    message: 'The function of the job $name has not returned $seconds s after its signal aborted.',
    hint: 'The job does not run here again until it returns. Pass the signal on, or restart the program.',
  },
  JOB_NO_HOST: {
    kind: 'failure',
    message: 'The job $name cannot run, because $problem.',
    hint: 'Start such a host, or change the option on of the job.',
  },
  JOB_TAKEN_OVER: {
    kind: 'failure',
    message: 'The host $host has lost a run of the job $name, because it crashed, hung or was cut off.',
    hint: 'This host begins the run again.',
  },
  JOB_OVERDUE: {
    kind: 'failure',
    message: 'The job $name still works, and its next run has been waiting for a minute.',
    hint: 'If it can hang, give it a time limit.',
  },
  JOB_CLOCK_SET_BACK: {
    kind: 'conflict',
    message: 'The clocks have gone back, so the job $name repeats its scheduled times until $time.',
    hint: 'If a clock is wrong, correct it.',
  },
  JOB_CLOCK_UNSET: {
    kind: 'failure',
    message: 'No job begins here, because the clock shows $time, so it has not been set.',
    hint: 'Set the clock, also that of a test, to 2026 or later.',
  },
} satisfies Record<string, ErrorText>;

/** The codes of all errors of this package. */
export type JobErrorCode = keyof typeof texts;

/** Creates the `GrpError` for one of this package's codes. */
export const jobError = defineErrors<JobErrorCode>(texts);
