// Validators for JSON values that come from other servers or from the disk.

const textMax = 300;

/** Whether a value is a string of a valid length for a name or an address. */
export function isText(value: unknown): value is string {
  return typeof value === 'string' && value.length > 0 && value.length <= textMax;
}

/** Whether a value is a non-negative integer, such as an index or a count. */
export function isWhole(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

/** Whether a field is absent or valid. */
export function isOptional(value: unknown, is: (value: unknown) => boolean): boolean {
  return value === undefined || is(value);
}

/** Whether a list is short enough, and has only valid items. */
export function isListOf(value: unknown, isOne: (one: unknown) => boolean, countMax: number): value is unknown[] {
  return Array.isArray(value) && value.length <= countMax && value.every((one) => isOne(one));
}
