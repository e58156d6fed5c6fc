// Lets `JSON.stringify` write results that have the id of a lease, which is a bigint.

const descriptor: PropertyDescriptor = { value: toJSON, writable: true, configurable: true };

/**
 * Adds a `toJSON` that writes bigints as decimal strings, which all methods accept as the id of a lease. It is neither
 * enumerable nor inherited, so the result still equals a plain object, and `structuredClone` can copy it.
 */
export function withToJson<Result extends object>(result: Result): Result {
  return Object.defineProperty(result, 'toJSON', descriptor);
}

function toJSON(this: object): unknown {
  if (Array.isArray(this)) return this.map(jsonValue);
  return Object.fromEntries(Object.entries(this).map(([name, value]) => [name, jsonValue(value)]));
}

/** A program that has given bigints a `toJSON` keeps its format. */
function jsonValue(value: unknown): unknown {
  return typeof value === 'bigint' && !('toJSON' in BigInt.prototype) ? value.toString() : value;
}
