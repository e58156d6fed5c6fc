import { isRecord } from '@grp/core';

// Responses of a node also contain data of its peers, which can be anything. So these functions accept any value.

/** A JSON object. */
export type Json = Readonly<Record<string, unknown>>;

export function record(value: unknown): Json {
  return isRecord(value) ? value : {};
}

/** The objects of a list. Other values are left out. */
export function records(value: unknown): readonly Json[] {
  return Array.isArray(value) ? value.filter(isRecord) : [];
}

const textMax = 2_000;

/** A text, cut to a length that fits on a screen. */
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
