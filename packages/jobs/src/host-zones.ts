import { readlinkSync } from 'node:fs';

/**
 * The zones in which the cron of this host may count, the most likely one first. cronie passes its zone on as
 * `CRON_TZ`. Debian's cron uses that of the system, also if the crontab sets `TZ` for its commands.
 */
export function hostZones(): readonly string[] {
  const names = [process.env['CRON_TZ'], new Intl.DateTimeFormat().resolvedOptions().timeZone, systemZone()];
  return [...new Set(names.flatMap((name) => canonical(name) ?? []))];
}

function systemZone(): string | undefined {
  try {
    return /zoneinfo\/(?:posix\/)?(.+)$/.exec(readlinkSync('/etc/localtime'))?.[1];
  } catch {
    return undefined;
  }
}

/** `Etc/UTC` becomes `UTC`. Undefined: it is no name of the tz database. */
function canonical(timeZone: string | undefined): string | undefined {
  if (timeZone === undefined) return undefined;
  try {
    return new Intl.DateTimeFormat('en-US', { timeZone }).resolvedOptions().timeZone;
  } catch {
    return undefined;
  }
}
