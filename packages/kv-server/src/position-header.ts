import { kvError } from '@grp/kv/internal';

/**
 * Parses the header `grp-position`, or returns undefined if it is absent. Its value is a log index that was committed
 * before the client's first attempt at a write. The store uses it to avoid applying a retried write twice (see
 * positioned-log.ts in `@grp/kv`).
 * @throws GrpError KV_REQUEST_INVALID
 */
export function positionOf(headers: Readonly<Record<string, unknown>>): number | undefined {
  const given = headers['grp-position'];
  if (given === undefined) return undefined;
  if (typeof given === 'string' && /^\d{1,15}$/.test(given)) return Number(given);
  throw kvError('KV_REQUEST_INVALID', { context: { problem: 'grp-position must be the position of a response' } });
}
