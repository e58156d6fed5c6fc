/** The result of a check, and what to do about a problem. */
export interface Finding {
  /** Stable name of the check. */
  readonly check: string;
  readonly status: 'ok' | 'warning' | 'problem';
  readonly message: string;
  /** What to do, in one line. Only missing if the status is ok. */
  readonly fix?: string;
}

/** A check without a problem. */
export function ok(check: string, message: string): Finding {
  return { check, status: 'ok', message };
}

/** Something works, but not well. */
export function warning(check: string, message: string, fix: string): Finding {
  return { check, status: 'warning', message, fix };
}

/** Something does not work. */
export function problem(check: string, message: string, fix: string): Finding {
  return { check, status: 'problem', message, fix };
}
