// The web page's routes for sessions and accounts. The chat checks passwords and issues session tokens, and these
// routes keep the token in a cookie (session.ts).
// - `/api/session`: GET returns the logged-in user, POST logs in, and DELETE logs out.
// - `/api/logout` ends the session of a ticket (tickets.ts), also for the page of another node.
// - `/api/account` creates an account for an invited person, logs them in, and joins the invitation's room. A
//   repeated request completes these steps.
// - `/api/account/delete` closes the user's account.
// - `/api/invitations/find` looks up an invitation, and needs no session.
// - `/api/password` changes the password.
import type { GrpError } from '@grp/core';
import { goneSignal, invalid } from '@grp/host/internal';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { changeOptions, type ChatAccess } from './chat-access.ts';
import { invitation, name, withBody, type BodyOf } from './fields.ts';
import { proofOf, parseSession, requireSession, setSession, type PageSession } from './session.ts';
import type { Tickets } from './tickets.ts';

interface SessionRouteParts {
  readonly chat: ChatAccess;
  readonly tickets: Tickets;
  /** Whether browsers connect to a proxy that provides TLS. */
  readonly behindProxy: boolean;
  /** Whether the page also shows the files that belong to everybody. */
  readonly files: boolean;
  /** Whether people can put files into rooms. */
  readonly roomFiles: boolean;
  /** The addresses of this page on other nodes. */
  readonly others: () => readonly string[];
}

const password = { type: 'string', maxLength: 4_096 } as const;
const login = { name, password };
const ticketLengthMax = 512;
const resumed = { ...login, ticket: { type: 'string', maxLength: ticketLengthMax, default: '' } } as const;
const invited = { ...login, invitation };
const findable = { invitation };
const passwords = { old: password, new: password };
const confirmed = { password };

/**
 * Hashing a password needs more time than `changeOptions` allows. The page gives up after 20 seconds, and should learn
 * before then if too few servers respond.
 */
const passwordOptions = { timeoutMs: 15_000 };

export const logoutPath = '/api/logout';

export function sessionRoutes(app: FastifyInstance, parts: SessionRouteParts): void {
  const { chat, tickets, behindProxy, others, ...offers } = parts;
  // One port can serve both TLS and, on loopback, plain requests, whose browsers may ignore a `Secure` cookie.
  const isSecure = ({ socket }: FastifyRequest): boolean => behindProxy || 'encrypted' in socket;
  const describe = ({ name: user, token }: PageSession) => {
    return { name: user, ...offers, others: others(), proof: proofOf(token), ticket: tickets.issue(token) };
  };

  // When the chat rejects a session on any route, drop it from the cache. The page reacts by asking who is logged in,
  // and must not get a stale response.
  app.addHook('onError', async (request, _reply, { code }) => {
    const session = parseSession(request);
    if (code === 'CHAT_NOT_LOGGED_IN' && session !== undefined) chat.forget(session);
  });

  app.get('/api/session', async (request, reply) => {
    const session = parseSession(request);
    if (session === undefined) return { name: null };
    // The page shows the user's data after this response, so it must reflect a logout on another node.
    chat.forget(session);
    try {
      return describe({ ...session, name: await chat.check(session) });
    } catch (cause) {
      if ((cause as { readonly code?: unknown }).code !== 'CHAT_NOT_LOGGED_IN') throw cause;
      setSession(reply, undefined, isSecure(request));
      return { name: null };
    }
  });

  const logIn = async (request: FastifyRequest<{ Body: BodyOf<typeof login> }>, reply: FastifyReply, ticket = '') => {
    const user = request.body.name.trim();
    const client = chat.as(undefined, request.ip);
    const signal = goneSignal(reply);
    const token = await client.login(user, request.body.password, { signal, ...passwordOptions });
    // Look up the name as it was registered, because the user may have typed `ann` for `Ann`.
    const [registered = user] = await client.users(user, { signal });
    const earlier = await sessionOf(parts, ticket, registered);
    // If the browser has a session already, the new one has only served to check the password.
    if (earlier !== undefined) await client.logout({ signal });
    const session = earlier ?? { token, name: registered };
    setSession(reply, session, isSecure(request));
    return { client: chat.as(session, request.ip), response: describe(session) };
  };
  app.post<{ Body: BodyOf<typeof resumed> }>('/api/session', withBody(resumed), async (request, reply) => {
    return (await logIn(request, reply, request.body.ticket)).response;
  });

  app.post<{ Body: BodyOf<typeof invited> }>('/api/account', withBody(invited), async (request, reply) => {
    const taken = await register(chat, request);
    // If the name is taken and the password fits, an earlier request has created the account but lost its response.
    const { client, response } = await logIn(request, reply).catch((cause: GrpError) => {
      throw cause.kind === 'denied' ? (taken ?? cause) : cause;
    });
    await client.join('', { invitation: request.body.invitation, ...passwordOptions });
    return response;
  });
  // This is a POST so that the invitation's token stays out of the URL, which may be logged.
  app.post<{ Body: BodyOf<typeof findable> }>('/api/invitations/find', withBody(findable), ({ body }) =>
    chat.as(undefined).findInvitation(body.invitation, changeOptions),
  );

  app.post<{ Body: BodyOf<typeof passwords> }>('/api/password', withBody(passwords), async (request) => {
    const { body, ip } = request;
    await chat.as(requireSession(request), ip).changePassword(body.old, body.new, passwordOptions);
    return {};
  });

  app.post<{ Body: BodyOf<typeof confirmed> }>('/api/account/delete', withBody(confirmed), async (request, reply) => {
    const session = requireSession(request);
    await chat.as(session, request.ip).deleteAccount(request.body.password, passwordOptions);
    chat.forget(session);
    setSession(reply, undefined, isSecure(request));
    return {};
  });

  logoutByTicket(app, parts);
  app.delete('/api/session', async (request, reply) => {
    const session = parseSession(request);
    setSession(reply, undefined, isSecure(request));
    if (session === undefined) return {};
    chat.forget(session);
    await chat.as(session).logout(changeOptions);
    return {};
  });
}

/** Creates an invited person's account. If the name is taken, returns that error instead of throwing it. */
async function register(
  chat: ChatAccess,
  { body, ip }: FastifyRequest<{ Body: BodyOf<typeof invited> }>,
): Promise<GrpError | void> {
  // This throws if the invitation is not valid, before an account is created.
  await chat.as(undefined).findInvitation(body.invitation, passwordOptions);
  const options = { invitation: body.invitation, ...passwordOptions };
  return chat
    .as(undefined, ip)
    .register(body.name.trim(), body.password, options)
    .catch((cause: GrpError) => {
      if (cause.code !== 'CHAT_NAME_TAKEN') throw cause;
      return cause;
    });
}

/** Returns the session of a ticket, if it is still valid and belongs to `user`. */
async function sessionOf(
  { chat, tickets }: SessionRouteParts,
  ticket: string,
  user: string,
): Promise<PageSession | undefined> {
  const token = tickets.open(ticket);
  if (token === undefined) return undefined;
  const session = { token, name: user };
  try {
    return (await chat.as(session).whoAmI(changeOptions)) === user ? session : undefined;
  } catch (cause) {
    if ((cause as { readonly code?: unknown }).code !== 'CHAT_NOT_LOGGED_IN') throw cause;
    return undefined;
  }
}

/**
 * Registers `/api/logout`. Any origin may call it, because it ignores the cookie. The ticket comes as plain text, which
 * a browser sends to another origin without a preflight request.
 */
function logoutByTicket(app: FastifyInstance, { chat, tickets }: SessionRouteParts): void {
  app.register(async (scope) => {
    scope.addContentTypeParser('text/plain', { parseAs: 'string' }, (_request, text, done) => done(null, text));
    scope.post(logoutPath, { bodyLimit: ticketLengthMax }, async ({ body }, reply) => {
      reply.header('access-control-allow-origin', '*');
      const token = typeof body === 'string' ? tickets.open(body) : undefined;
      if (token === undefined) throw invalid('send the ticket from GET /api/session as text/plain');
      const session = { token, name: '' };
      await chat.as(session).logout(changeOptions);
      chat.forget(session);
      return {};
    });
  });
}
