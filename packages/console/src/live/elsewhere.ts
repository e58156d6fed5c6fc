import type { NodeSummary } from '@grp/node/api';

/** The node from which the reader came, because it stopped responding. */
export interface Arrival {
  readonly from: string;
  /** Since when it does not respond, in wall-clock ms. */
  readonly since: number;
}

/** Other nodes with a console: those that have responded to the last request. */
export function otherConsoles(
  nodes: readonly Pick<NodeSummary, 'isSelf' | 'http' | 'reach' | 'name'>[],
): readonly { readonly name: string; readonly url: string }[] {
  return nodes.flatMap(({ isSelf, reach, name, http }) =>
    isSelf || http === undefined || reach !== 'ok' ? [] : [{ name, url: http }],
  );
}

/**
 * The address of the console on another node. A member can announce any port, so the token is only passed to this
 * machine, or to a node with a certificate.
 */
export function consoleAt(url: string, { from, since }: Arrival, token: string | undefined): string {
  const isLocal = /^https?:\/\/(?:127(?:\.\d{1,3}){3}|localhost|\[::1\])(?::\d{1,5})?$/.test(url);
  const isTold = token !== undefined && (url.startsWith('https:') || isLocal);
  const query = new URLSearchParams({ from, since: String(since) });
  const shown = isTold ? `token=${encodeURIComponent(token)}&` : '';
  return `${url}/#${shown}/?${query.toString()}`;
}

/** Reads what `consoleAt` wrote; undefined if the reader came in another way. */
export function arrivalIn(hash: string): Arrival | undefined {
  const query = new URLSearchParams(hash.split('?', 2)[1] ?? '');
  const [from, since] = [query.get('from'), Number(query.get('since'))];
  const isTime = Number.isSafeInteger(since) && since > 0 && since < 8.64e15;
  return hash.startsWith('#/?') && from !== null && from !== '' && isTime
    ? { from: from.slice(0, 100), since }
    : undefined;
}
