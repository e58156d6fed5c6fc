// The web server's connection to the chat. The web server has no accounts of its own: it forwards each request to a
// chat server, with the session token from the user's cookie. All users share the connections of one `ChatClient`.
//
// Routes call `as` to get a client that acts for a user, and `check` to find out whose session a token belongs to.
import { isIP } from 'node:net';
import { ChatClient, type ChatClientOptions } from '@grp/chat';
import { silentLogger, type Clock } from '@grp/core';
import { tryParseAddress } from '@grp/core/internal';
import { httpError } from '@grp/host/api';
import type { PageSession } from './session.ts';

export type ChatSecurity = Pick<ChatClientOptions, 'tls' | 'keyHolders' | 'insecure'>;

interface ChatAccessOptions {
  /** Returns the chat servers that this node currently knows, as `host:port`. */
  readonly servers: () => readonly string[];
  /** Returns the chat server in this process, if there is one. */
  readonly local: () => ChatClientOptions['local'];
  /** Returns how to secure the connections to chat servers on other nodes. */
  readonly security: () => ChatSecurity;
  /** Returns a proof that a node of the cluster reported this visitor's IP address, so that chat servers trust it. */
  readonly vouch: (address: string) => string;
  readonly clock: Clock;
}

/**
 * How long `check` caches a session that the chat has confirmed, so that not every upload and download has to ask
 * another node.
 */
const trustedMs = 10_000;
const trustedMax = 10_000;
/** This timeout is long enough to outlast a slow failover of the chat. */
const whoAmITimeoutMs = 7_000;

export type ChatAccess = ReturnType<typeof createChatAccess>;

export function createChatAccess({ servers, local, security, vouch, clock }: ChatAccessOptions) {
  /** The cache of `check`, by token. The entry that was confirmed longest ago comes first. */
  const trusted = new Map<string, { readonly name: string; readonly until: number }>();
  let shared: ChatClient | undefined;
  /** The client that `renew` replaced. It stays open so that its requests and streams can continue. */
  let previous: ChatClient | undefined;
  /** The server addresses with which `shared` was created. */
  let given: readonly string[] = [];

  function close(): void {
    for (const client of [previous, shared]) client?.close();
  }

  /**
   * Returns a client that acts for `session`. Without a session, it can be used to log in or register.
   * @param ip the visitor's address, by which the chat limits wrong passwords
   * @throws GrpError NODE_WEB_NO_CHAT if no chat server is known
   */
  function as(session: PageSession | undefined, ip?: string): ChatClient {
    const known = servers();
    // A client accepts a restored or recovered chat only from the servers that it was created with. If all of those are
    // gone, replace the client. This ends its message streams, which the browsers then reopen.
    if (known.length > 0 && !known.some((server) => given.includes(server))) {
      close();
      previous = shared = undefined;
    }
    if (shared === undefined) {
      if (known.length === 0) throw httpError('NODE_WEB_NO_CHAT');
      shared = new ChatClient({ servers: known, local: local(), ...security(), clock, logger: silentLogger });
      given = known;
    }
    if (ip === undefined) return shared.as(session?.token);

    // Some proxies append the port to the address. Strip it, or each connection would look like a new visitor.
    const host = isIP(ip) === 0 ? (tryParseAddress(ip, 0)?.host ?? '') : ip;
    const address = isIP(host) === 0 ? 'unknown' : host;
    return shared.as(session?.token, { address, proof: vouch(address) });
  }

  return {
    as,
    /**
     * Verifies a session, and returns the name of its account. The name comes from the chat, because a user can edit
     * the name in the cookie.
     * @throws GrpError CHAT_NOT_LOGGED_IN, CHAT_UNREACHABLE, …
     */
    async check(session: PageSession): Promise<string> {
      const now = clock.now();
      const known = trusted.get(session.token);
      // Bypass the cache while this node's own chat server can be asked.
      if (known !== undefined && known.until > now && local()?.isReady() !== true) return known.name;
      const name = await as(session).whoAmI({ timeoutMs: whoAmITimeoutMs });
      trusted.delete(session.token);
      trusted.set(session.token, { name, until: now + trustedMs });
      const [oldest] = trusted.keys();
      if (trusted.size > trustedMax && oldest !== undefined) trusted.delete(oldest);
      return name;
    },
    /** Removes a session from the cache, so that the next `check` asks the chat. */
    forget: ({ token }: PageSession) => trusted.delete(token),
    /** Makes the next request create a new client, which uses the current TLS files. */
    renew(): void {
      if (shared === undefined) return;
      previous?.close();
      [previous, shared] = [shared, undefined];
    },
    close,
  };
}

/**
 * Call options with a short timeout. The chat cannot respond while it has no majority. People should then see an error
 * soon, instead of waiting for half a minute.
 */
export const changeOptions = { timeoutMs: 5_000 };
