import { isIP } from 'node:net';
import { ChatClient, type ChatClientOptions } from '@grp/chat';
import { silentLogger, tryParseAddress, type Clock } from '@grp/core';
import { httpError } from '@grp/host/api';
import type { PageSession } from './session.ts';

interface ChatAccessOptions {
  /** The chat servers that this node knows now, as `host:port`. */
  readonly servers: () => readonly string[];
  /** This node's own server, if it has one. */
  readonly local: () => ChatClientOptions['local'];
  /** For the other servers. */
  readonly tls: () => ChatClientOptions['tls'];
  /** Proves to the other servers that a visitor's address comes from a node. */
  readonly vouch: (address: string) => string;
  readonly clock: Clock;
}

/**
 * After the chat has confirmed a session, it counts as valid for this time, so that uploads and downloads need not ask
 * another node each time.
 */
const trustedMs = 10_000;
const trustedMax = 10_000;
/** Long enough for a slow failover. */
const whoAmITimeoutMs = 7_000;

export type ChatAccess = ReturnType<typeof createChatAccess>;

/** Sends the requests of all users of the page to the chat, over shared connections. */
export function createChatAccess({ servers, local, tls, vouch, clock }: ChatAccessOptions) {
  const trusted = new Map<string, { readonly name: string; readonly until: number }>();
  let shared: ChatClient | undefined;
  /** The client with the previous TLS files, whose requests and streams continue. */
  let previous: ChatClient | undefined;
  /** The addresses that `shared` was given. */
  let given: readonly string[] = [];

  function close(): void {
    for (const client of [previous, shared]) client?.close();
  }

  /**
   * Returns a client for one session, or for the login.
   * @param ip of the visitor, by which the chat counts wrong passwords
   * @throws GrpError NODE_WEB_NO_CHAT
   */
  function as(session: PageSession | undefined, ip?: string): ChatClient {
    const known = servers();
    // Only its given servers can lead a client to a restored or recovered chat. The pages open their streams again.
    if (known.length > 0 && !known.some((server) => given.includes(server))) {
      close();
      previous = shared = undefined;
    }
    if (shared === undefined) {
      if (known.length === 0) throw httpError('NODE_WEB_NO_CHAT');
      shared = new ChatClient({ servers: known, local: local(), tls: tls(), clock, logger: silentLogger });
      given = known;
    }
    if (ip === undefined) return shared.as(session?.token);

    // Some proxies add the port, which would make each connection another visitor.
    const host = isIP(ip) === 0 ? (tryParseAddress(ip, 0)?.host ?? '') : ip;
    const address = isIP(host) === 0 ? 'unknown' : host;
    return shared.as(session?.token, { address, proof: vouch(address) });
  }

  return {
    as,
    /**
     * Returns the name of the account. It comes only from the chat, because a user can change the one in the cookie.
     * @throws GrpError CHAT_NOT_LOGGED_IN, CHAT_UNREACHABLE, …
     */
    async check(session: PageSession): Promise<string> {
      const now = clock.now();
      const known = trusted.get(session.token);
      if (known !== undefined && known.until > now && local()?.isReady() !== true) return known.name;
      const name = await as(session).whoAmI({ timeoutMs: whoAmITimeoutMs });
      trusted.delete(session.token);
      trusted.set(session.token, { name, until: now + trustedMs });
      const [oldest] = trusted.keys();
      if (trusted.size > trustedMax && oldest !== undefined) trusted.delete(oldest);
      return name;
    },
    /** Forgets a session after the logout. */
    forget: ({ token }: PageSession) => trusted.delete(token),
    /** Uses the current TLS files for further requests. */
    renew(): void {
      if (shared === undefined) return;
      previous?.close();
      [previous, shared] = [shared, undefined];
    },
    close,
  };
}

/** Without a majority, or for a new kind of change during an upgrade, people should not wait for half a minute. */
export const changeOptions = { timeoutMs: 5_000 };
