// When the node that serves the console stops responding, the page moves to the console of another node. This file
// builds and parses the URL for that move, which tells the new page why it was opened.
import { maySendToken } from '@grp/core/internal';
import type { NodeSummary } from '@grp/node/api';

/** Why the page has moved to this console. */
export interface Failover {
  /** The node that stopped responding. */
  readonly from: string;
  /** When the node stopped responding, in Unix ms. */
  readonly since: number;
}

/** The latest time that a `Date` can hold. */
const dateMsMax = 8.64e15;
/** The node's name comes from the URL and is shown on the page, so its length is limited. */
const nameLengthMax = 100;

/** Returns the consoles that the page can move to: those of the other nodes that were reachable at the last poll. */
export function otherConsoles(
  nodes: readonly Pick<NodeSummary, 'isSelf' | 'http' | 'reach' | 'name'>[],
): readonly { readonly name: string; readonly url: string }[] {
  return nodes.flatMap(({ isSelf, reach, name, http }) =>
    isSelf || http === undefined || reach !== 'ok' ? [] : [{ name, url: http }],
  );
}

/**
 * Returns the URL that opens a view, such as `#/keys`, in the console at `url`. It includes the access token only if
 * `maySendToken` allows it.
 */
export function consoleUrl(url: string, hash: string, token: string | undefined): string {
  const tokenPart = token !== undefined && maySendToken(url) ? `token=${encodeURIComponent(token)}&` : '';
  return `${url}/#${tokenPart}${hash.slice(1)}`;
}

/** Returns the URL that moves the page to the console at `url`. */
export function failoverUrl(url: string, { from, since }: Failover, token: string | undefined): string {
  return consoleUrl(url, `#/?${new URLSearchParams({ from, since: String(since) })}`, token);
}

/** Parses the fragment that `failoverUrl` wrote. Returns undefined if the page was not opened by a failover. */
export function parseFailover(hash: string): Failover | undefined {
  const query = new URLSearchParams(hash.split('?', 2)[1] ?? '');
  const [from, since] = [query.get('from'), Number(query.get('since'))];
  const isTime = Number.isSafeInteger(since) && since > 0 && since < dateMsMax;
  return hash.startsWith('#/?') && from !== null && from !== '' && isTime
    ? { from: from.slice(0, nameLengthMax), since }
    : undefined;
}
