import { readlinkSync } from 'node:fs';

/**
 * Returns the time zones that this host's cron may be using, the most likely one first. A process cannot know for
 * certain: cronie passes its zone on as `CRON_TZ`, whereas Debian's cron uses the system's zone even if the crontab
 * sets `TZ` for its commands.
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

/** Returns the canonical name of a zone, such as `UTC` for `Etc/UTC`, or undefined if the zone is unknown. */
function canonical(timeZone: string | undefined): string | undefined {
  if (timeZone === undefined) return undefined;
  try {
    return new Intl.DateTimeFormat('en-US', { timeZone }).resolvedOptions().timeZone;
  } catch {
    return undefined;
  }
}
