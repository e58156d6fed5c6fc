// Parses and validates the JSON argument of `grp kv txn`.
import { sanitizeText } from '@grp/core';
import { causeText, isRecord } from '@grp/core/internal';
import type { KvTransaction } from '@grp/kv';
import { valueError } from '../../frame/errors.ts';

const conditionKeys = ['key', 'exists', 'value', 'revision', 'createdRevision', 'version'];

/** Parses and validates the JSON argument of `kv txn`. @throws GrpError CLI_VALUE */
export function parseTransaction(text: string): KvTransaction {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (cause) {
    throw invalidTransaction(`it is not JSON (${sanitizeText(causeText(cause))})`);
  }
  if (!isRecord(value)) throw invalidTransaction('it is not an object');
  const unknown = Object.keys(value).find((key) => !['if', 'do', 'else'].includes(key));
  if (unknown !== undefined) throw invalidTransaction(`"${unknown}" is unknown; use if, do and else`);
  for (const [key, list] of Object.entries(value)) {
    if (!Array.isArray(list)) throw invalidTransaction(`"${key}" is not a list`);
    const bad = list.find((one) => !(key === 'if' ? isCondition(one) : isStep(one)));
    if (bad !== undefined) {
      throw invalidTransaction(`${JSON.stringify(bad)} is no ${key === 'if' ? 'condition' : 'step'}`);
    }
  }
  return value;
}

/** A condition has a `key`. `exists` must be a boolean, `value` a text, and the other `conditionKeys` integers. */
function isCondition(value: unknown): boolean {
  if (!isRecord(value) || typeof value['key'] !== 'string') return false;
  const { exists, value: text, ...numbers } = value;
  if (exists !== undefined && typeof exists !== 'boolean') return false;
  if (text !== undefined && typeof text !== 'string') return false;
  return Object.entries(numbers).every(
    ([key, one]) => key === 'key' || (conditionKeys.includes(key) && Number.isSafeInteger(one)),
  );
}

/** A step is `{ put: KEY, value: TEXT }`, `{ get: KEYS }` or `{ delete: KEYS }`. */
function isStep(value: unknown): boolean {
  if (!isRecord(value)) return false;
  const { put, value: text, get, delete: removed, ...others } = value;
  if (Object.keys(others).length > 0) return false;
  if (put !== undefined) return typeof put === 'string' && typeof text === 'string' && !get && !removed;
  return text === undefined && (get === undefined) !== (removed === undefined) && isKeys(get ?? removed);
}

/** Returns whether `value` selects keys: it is either a single key or `{ prefix: TEXT }`. */
function isKeys(value: unknown): boolean {
  if (typeof value === 'string') return true;
  return isRecord(value) && Object.keys(value).length === 1 && typeof value['prefix'] === 'string';
}

function invalidTransaction(problem: string): Error {
  return valueError(`The transaction is invalid: ${problem}.`);
}
