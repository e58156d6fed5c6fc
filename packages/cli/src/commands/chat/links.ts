// Writes and reads invitation links: `https://PAGE/?fingerprint=FINGERPRINTS#/invitation/TOKEN`.
//
// The fingerprints let a newcomer's command trust the cluster. The link of a chat without a web page has the scheme
// `grp-chat` and the address of a chat server instead, and works only with commands.
import { parseFingerprints } from './fingerprints.ts';

const commandScheme = 'grp-chat:';

/** What a link says. */
export interface Invitation {
  readonly token: string;
  readonly fingerprints?: readonly string[] | undefined;
  /** The `host:port` of a chat server, if the link is not for a web page. */
  readonly server?: string | undefined;
}

/** @param place the URL of the web page, or else the `host:port` of a chat server */
export function linkOf(place: URL | string, token: string, fingerprints: readonly string[]): string {
  const link = new URL(typeof place === 'string' ? `${commandScheme}//${place}/` : place);
  if (fingerprints.length > 0) link.searchParams.set('fingerprint', fingerprints.join(','));
  link.hash = `/invitation/${token}`;
  return link.href;
}

/** Reads a link, or a token on its own. */
export function parseLink(text: string): Invitation {
  const token = text.split('/').at(-1) ?? '';
  if (!URL.canParse(text)) return { token };
  const { protocol, host, searchParams } = new URL(text);
  const fingerprints = parseFingerprints(searchParams.get('fingerprint')?.split(','), 'The invitation link');
  return { token, fingerprints, server: protocol === commandScheme ? host : undefined };
}
