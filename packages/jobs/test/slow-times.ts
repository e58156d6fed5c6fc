/**
 * The scheduled times of a cron expression, calculated slowly: it looks at each minute and asks `Intl` what the clocks of
 * the zone show. Only numbers, `*`, lists, ranges and steps.
 */
export function slowTimes(
  cron: string,
  timeZone: string,
  [from, to]: readonly [number, number],
  stepMs = 60_000,
): number[] {
  const fields = cron.split(' ').map((field, index) => valuesOf(field, [60, 24, 32, 13, 7][index] as number));
  const [minute, hour] = cron.split(' ') as [string, string];
  const isFixed = !hour.startsWith('*') && !minute.startsWith('*');
  const parts = { year: 'numeric', month: 'numeric', day: 'numeric', hour: 'numeric', minute: 'numeric' } as const;
  const format = new Intl.DateTimeFormat('en-US', { timeZone, ...parts, hourCycle: 'h23' });
  const shownAt = (at: number): number => {
    const [month, day, year, hours, minutes] = (format.format(at).match(/\d+/g) as string[]).map(Number);
    return Date.UTC(year as number, (month as number) - 1, day, hours, minutes);
  };
  const matches = (shown: number): boolean => {
    const date = new Date(shown);
    const [minutes, hours, days, months, weekdays] = fields as [
      Set<number>,
      Set<number>,
      Set<number>,
      Set<number>,
      Set<number>,
    ];
    const isDay = days.has(date.getUTCDate());
    const isWeekday = weekdays.has(date.getUTCDay());
    const [, , dayField = '', , weekdayField = ''] = cron.split(' ');
    const fits = dayField.startsWith('*') || weekdayField.startsWith('*') ? isDay && isWeekday : isDay || isWeekday;
    return (
      minutes.has(date.getUTCMinutes()) && hours.has(date.getUTCHours()) && months.has(date.getUTCMonth() + 1) && fits
    );
  };
  const times = new Set<number>();
  let latest = shownAt(from - stepMs);
  let before = latest;
  for (let at = from; at <= to + 864e5; at += stepMs) {
    const shown = shownAt(at);
    // The clocks have skipped these minutes: cron makes up for fixed times at once.
    for (let skipped = before + stepMs; skipped < shown; skipped += stepMs) {
      if (isFixed && matches(skipped)) times.add(at);
    }
    if (matches(shown) && (!isFixed || shown > latest)) times.add(at);
    latest = Math.max(latest, shown);
    before = shown;
  }
  return [...times].filter((at) => at >= from && at <= to).toSorted((a, b) => a - b);
}

function valuesOf(field: string, end: number): Set<number> {
  const values = new Set<number>();
  for (const part of field.split(',')) {
    const [range = '', step = '1'] = part.split('/');
    const [first, last = first] =
      range === '*' ? [end === 32 || end === 13 ? 1 : 0, end - 1] : range.split('-').map(Number);
    for (let value = first as number; value <= (last as number); value += Number(step)) values.add(value);
  }
  return values;
}
