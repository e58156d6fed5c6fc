// Helpers for plain objects, such as parsed JSON and options.

const decoder = new TextDecoder('utf-8', { fatal: true });

/** True for an object that is not an array, such as a parsed JSON object. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/**
 * Parses a JSON object from a string or from UTF-8 bytes. Returns undefined if the JSON is invalid or is not an object.
 */
export function parseRecord(json: string | Uint8Array): Record<string, unknown> | undefined {
  try {
    const value: unknown = JSON.parse(typeof json === 'string' ? json : decoder.decode(json));
    return isRecord(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns the fields without those that are `undefined`, so that they do not replace defaults or appear in a document.
 */
export function defined<const T extends object>(fields: T): { -readonly [K in keyof T]?: Exclude<T[K], undefined> } {
  const kept = Object.entries(fields).filter(([, value]) => value !== undefined);
  return Object.fromEntries(kept) as { [K in keyof T]?: Exclude<T[K], undefined> };
}
