/** The result of one check of `grp doctor`. */
export interface Finding {
  /** The name of the check, such as `disk`. It is stable, so scripts can rely on it. */
  readonly check: string;
  readonly status: 'ok' | 'warning' | 'problem';
  readonly message: string;
  /** One line that tells the user what to do. Every warning and problem has it. */
  readonly fix?: string;
}

/** Reports that a check found nothing wrong, or does not apply here. */
export function ok(check: string, message: string): Finding {
  return { check, status: 'ok', message };
}

/** Reports something that needs attention, but does not affect the exit code. */
export function warning(check: string, message: string, fix: string): Finding {
  return { check, status: 'warning', message, fix };
}

/** Reports something that does not work, which makes `grp doctor` exit with code 1. */
export function problem(check: string, message: string, fix: string): Finding {
  return { check, status: 'problem', message, fix };
}
