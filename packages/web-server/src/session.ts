// The session cookie of the web page. These functions only read and write it. Whether its token is valid is for the
// chat to decide (see chat-access.ts).
import { createHash } from 'node:crypto';
import { chatError } from '@grp/chat/internal';
import { headerOf } from '@grp/host/internal';
import type { FastifyReply, FastifyRequest } from 'fastify';

/** The content of the cookie: the token of a chat session, and the user's name. */
export interface PageSession {
  readonly token: string;
  readonly name: string;
}

const cookieName = 'grp-session';
/** The page sets this cookie from the start of a logout until a node has confirmed it. */
const logoutCookieName = 'grp-logout';
/** The cookie's lifetime, which equals the default of the chat's setting `sessionMs`. */
const maxAgeS = 30 * 86_400;

function cookieOf({ headers }: FastifyRequest, name: string): string | undefined {
  const cookies = (headers.cookie ?? '').split(';').map((cookie) => cookie.trim());
  return cookies.find((cookie) => cookie.startsWith(`${name}=`))?.slice(name.length + 1);
}

/** Reads the session from a request's cookie. Returns undefined if the cookie is missing or malformed. */
export function parseSession(request: FastifyRequest): PageSession | undefined {
  const value = cookieOf(request, cookieName);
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
 * Returns a hash of the token, with which the page's scripts can identify a session without knowing its token.
 *
 * The page sends it with its requests (see `requireSession`). It also puts it into the URL that carries unsent messages
 * along when it moves to another node. That proves to the new page that the messages come from the same session, and
 * not from a link on another website.
 */
export function proofOf(token: string): string {
  return createHash('sha256').update(`grp page ${token}`).digest('base64url');
}

/**
 * Returns the session in a request's cookie. If the request has the header `grp-session`, it must match the cookie.
 * This prevents a page from acting as a different user after a login in another tab has replaced the cookie. A
 * browser whose user has logged out is refused, even if no node was running at that moment.
 * @throws GrpError CHAT_NOT_LOGGED_IN
 */
export function requireSession(request: FastifyRequest): PageSession {
  const session = parseSession(request);
  const meant = headerOf(request, 'grp-session');
  const isLoggedOut = cookieOf(request, logoutCookieName) !== undefined;
  if (session === undefined || isLoggedOut || (meant !== undefined && meant !== proofOf(session.token))) {
    throw chatError('CHAT_NOT_LOGGED_IN');
  }
  return session;
}
