// Failover of the console: when its node stops responding, the page moves to the console of another node.
import type { NodeSummary } from '@grp/node/api';

/** Why the page has moved to this console. */
export interface Failover {
  /** The node that stopped responding. */
  readonly from: string;
  /** Since when it does not respond, in wall-clock ms. */
  readonly since: number;
}

/** The latest time that a `Date` can hold. */
const dateMsMax = 8.64e15;
/** The name comes from the URL and is shown on the page. */
const nameLengthMax = 100;

/** Other nodes with a console: those that have responded to the last request. */
export function otherConsoles(
  nodes: readonly Pick<NodeSummary, 'isSelf' | 'http' | 'reach' | 'name'>[],
): readonly { readonly name: string; readonly url: string }[] {
  return nodes.flatMap(({ isSelf, reach, name, http }) =>
    isSelf || http === undefined || reach !== 'ok' ? [] : [{ name, url: http }],
  );
}

/** The URL that continues at the console at `url`. It contains the token only if `maySendToken` allows that. */
export function failoverUrl(url: string, { from, since }: Failover, token: string | undefined): string {
  const query = new URLSearchParams({ from, since: String(since) });
  const tokenPart = token !== undefined && maySendToken(url) ? `token=${encodeURIComponent(token)}&` : '';
  return `${url}/#${tokenPart}/?${query.toString()}`;
}

/** A member can announce any port, so the token goes only to this machine, or to a node with a certificate. */
function maySendToken(url: string): boolean {
  const isLocal = /^https?:\/\/(?:127(?:\.\d{1,3}){3}|localhost|\[::1\])(?::\d{1,5})?$/.test(url);
  return isLocal || url.startsWith('https:');
}

/** Parses the fragment that `failoverUrl` wrote. Undefined: the page was not opened by a failover. */
export function parseFailover(hash: string): Failover | undefined {
  const query = new URLSearchParams(hash.split('?', 2)[1] ?? '');
  const [from, since] = [query.get('from'), Number(query.get('since'))];
  const isTime = Number.isSafeInteger(since) && since > 0 && since < dateMsMax;
  return hash.startsWith('#/?') && from !== null && from !== '' && isTime
    ? { from: from.slice(0, nameLengthMax), since }
    : undefined;
}
