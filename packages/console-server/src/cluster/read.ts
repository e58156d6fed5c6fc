// Reads values from untrusted JSON. A node's responses include data from other nodes, which may run another release or
// send anything at all. These functions therefore never throw: for a value of the wrong type, they return an empty
// value or a fallback.
import { isRecord } from '@grp/core/internal';

/** A JSON object. */
export type Json = Readonly<Record<string, unknown>>;

export function record(value: unknown): Json {
  return isRecord(value) ? value : {};
}

/** Returns the objects in an array, and skips its other elements. */
export function records(value: unknown): readonly Json[] {
  return Array.isArray(value) ? value.filter(isRecord) : [];
}

const textMax = 2_000;

/** Returns a string, truncated so that it fits on a screen. */
export function text(value: unknown, fallback = ''): string {
  return typeof value === 'string' ? value.slice(0, textMax) : fallback;
}

export function texts(value: unknown): readonly string[] {
  return Array.isArray(value)
    ? value.filter((one): one is string => typeof one === 'string').map((one) => text(one))
    : [];
}

export function number(value: unknown, fallback = 0): number {
  return typeof value === 'number' && Number.isFinite(value) ? value : fallback;
}

export function optionalNumber(value: unknown): number | undefined {
  return typeof value === 'number' ? value : undefined;
}
