// `JSON.stringify` throws on a bigint, and lease ids are bigints. This file makes results that contain them
// serializable.

const descriptor: PropertyDescriptor = { value: toJSON, writable: true, configurable: true };

/**
 * Adds a `toJSON` method that writes bigints as decimal strings, which the client also accepts as lease ids. The method
 * is neither enumerable nor inherited, so the result still equals a plain object, and `structuredClone` can copy it.
 */
export function withToJson<Result extends object>(result: Result): Result {
  return Object.defineProperty(result, 'toJSON', descriptor);
}

function toJSON(this: object): unknown {
  if (Array.isArray(this)) return this.map(jsonValue);
  return Object.fromEntries(Object.entries(this).map(([name, value]) => [name, jsonValue(value)]));
}

/** Converts a bigint to a string, unless the application has chosen a format with `BigInt.prototype.toJSON`. */
function jsonValue(value: unknown): unknown {
  return typeof value === 'bigint' && !('toJSON' in BigInt.prototype) ? value.toString() : value;
}
