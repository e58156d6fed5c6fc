// The web page's routes for sessions and accounts. The chat checks passwords and issues session tokens, and these
// routes keep the token in a cookie (session.ts).
// - `/api/session`: GET returns the logged-in user, POST logs in, and DELETE logs out.
// - `/api/account` creates an account for an invited person, logs them in, and joins the invitation's room.
// - `/api/invitations/find` looks up an invitation, and needs no session.
// - `/api/password` changes the password.
import { goneSignal } from '@grp/host/internal';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { changeOptions, type ChatAccess } from './chat-access.ts';
import { invitation, name, withBody, type BodyOf } from './fields.ts';
import { proofOf, parseSession, requireSession, setSession, type PageSession } from './session.ts';

interface SessionRouteParts {
  readonly chat: ChatAccess;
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
const invited = { ...login, invitation };
const findable = { invitation };
const passwords = { old: password, new: password };

export function sessionRoutes(app: FastifyInstance, parts: SessionRouteParts): void {
  const { chat, behindProxy, others, ...offers } = parts;
  // One port can serve both TLS and, on loopback, plain requests, whose browsers may ignore a `Secure` cookie.
  const isSecure = ({ socket }: FastifyRequest): boolean => behindProxy || 'encrypted' in socket;
  const describe = ({ name: user, token }: PageSession) => {
    return { name: user, ...offers, others: others(), proof: proofOf(token) };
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
    try {
      return describe({ ...session, name: await chat.check(session) });
    } catch (cause) {
      if ((cause as { readonly code?: unknown }).code !== 'CHAT_NOT_LOGGED_IN') throw cause;
      setSession(reply, undefined, isSecure(request));
      return { name: null };
    }
  });

  const logIn = async (request: FastifyRequest<{ Body: BodyOf<typeof login> }>, reply: FastifyReply) => {
    const user = request.body.name.trim();
    const client = chat.as(undefined, request.ip);
    const signal = goneSignal(reply);
    const token = await client.login(user, request.body.password, { signal });
    // Look up the name as it was registered, because the user may have typed `ann` for `Ann`.
    const [registered = user] = await client.users(user, { signal });
    const session = { token, name: registered };
    setSession(reply, session, isSecure(request));
    return { client, response: describe(session) };
  };
  app.post<{ Body: BodyOf<typeof login> }>('/api/session', withBody(login), async (request, reply) => {
    return (await logIn(request, reply)).response;
  });

  app.post<{ Body: BodyOf<typeof invited> }>('/api/account', withBody(invited), async (request, reply) => {
    const { body } = request;
    // This throws if the invitation is not valid, before an account is created.
    await chat.as(undefined).findInvitation(body.invitation);
    await chat.as(undefined, request.ip).register(body.name.trim(), body.password, { invitation: body.invitation });
    const { client, response } = await logIn(request, reply);
    await client.join('', { invitation: body.invitation });
    return response;
  });
  // This is a POST so that the invitation's token stays out of the URL, which may be logged.
  app.post<{ Body: BodyOf<typeof findable> }>('/api/invitations/find', withBody(findable), ({ body }) =>
    chat.as(undefined).findInvitation(body.invitation, changeOptions),
  );

  app.post<{ Body: BodyOf<typeof passwords> }>('/api/password', withBody(passwords), async (request) => {
    const { body, ip } = request;
    await chat.as(requireSession(request), ip).changePassword(body.old, body.new);
    return {};
  });

  app.delete('/api/session', async (request, reply) => {
    const session = parseSession(request);
    setSession(reply, undefined, isSecure(request));
    if (session === undefined) return {};
    chat.forget(session);
    await chat.as(session).logout(changeOptions);
    return {};
  });
}
