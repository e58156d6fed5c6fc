import { createHash } from 'node:crypto';
import { chatError } from '@grp/chat';
import { headerOf } from '@grp/host/internal';
import type { FastifyReply, FastifyRequest } from 'fastify';

/** The content of the cookie: the token of a chat session, and the user's name. */
export interface PageSession {
  readonly token: string;
  readonly name: string;
}

const cookieName = 'grp-session';
/** As long as a session of the chat is valid. */
const maxAgeS = 30 * 86_400;

/** Reads the session of a request; undefined: the user is not logged in. */
export function parseSession({ headers }: FastifyRequest): PageSession | undefined {
  const cookies = (headers.cookie ?? '').split(';').map((cookie) => cookie.trim());
  const value = cookies.find((cookie) => cookie.startsWith(`${cookieName}=`))?.slice(cookieName.length + 1);
  const [, token, name] = /^([\w-]{20,200})\.([A-Za-z0-9._-]{1,32})$/.exec(value ?? '') ?? [];
  return token === undefined || name === undefined ? undefined : { token, name };
}

/**
 * Sets the cookie. Scripts cannot read it, and browsers do not send it with requests from other sites. Without a
 * session, the cookie is deleted.
 */
export function setSession(reply: FastifyReply, session: PageSession | undefined, isSecure: boolean): void {
  const value = session === undefined ? '' : `${session.token}.${session.name}`;
  const age = session === undefined ? 0 : maxAgeS;
  const secure = isSecure ? '; Secure' : '';
  reply.header('set-cookie', `${cookieName}=${value}; Path=/; Max-Age=${age}; HttpOnly; SameSite=Strict${secure}`);
}

/**
 * When a page moves to another node, it takes unsent messages along in the URL. With this value, the new page can see that
 * they come from the same session, and not from a link on another website.
 */
export function proofOf(token: string): string {
  return createHash('sha256').update(`grp page ${token}`).digest('base64url');
}

/**
 * A page names the session for which it asks, because another tab may have replaced the cookie.
 * @throws GrpError CHAT_NOT_LOGGED_IN
 */
export function requireSession(request: FastifyRequest): PageSession {
  const session = parseSession(request);
  const meant = headerOf(request, 'grp-session');
  if (session === undefined || (meant !== undefined && meant !== proofOf(session.token))) {
    throw chatError('CHAT_NOT_LOGGED_IN');
  }
  return session;
}
