import { kvError } from '@grp/kv';

/** The log position that a client names for its write. @throws GrpError KV_REQUEST_INVALID */
export function positionOf(headers: Readonly<Record<string, unknown>>): number | undefined {
  const given = headers['grp-position'];
  if (given === undefined) return undefined;
  if (typeof given === 'string' && /^\d{1,15}$/.test(given)) return Number(given);
  throw kvError('KV_REQUEST_INVALID', { context: { problem: 'grp-position must be the position of a response' } });
}
