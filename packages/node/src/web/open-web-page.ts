import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { createHash } from 'node:crypto';
import type { FastifyInstance, FastifyRequest, FastifyReply } from 'fastify';
import { ChatClient, type ChatClientOptions, addressKey, chatError, LoginLimits, type ChatMessage } from '@grp/chat';
import { type Clock, defined, formatAddress, type HostPort, parseAddress, tryParseAddress } from '@grp/core';
import type { Swim } from '@grp/swim';
import { httpError } from '../errors.ts';
import {
  isCrossSite,
  isLink,
  isSameOrigin,
  isSignOfLife,
  listen,
  createServer,
  type HttpServer,
} from '../http/server.ts';
import type { RunningRole } from '../role.ts';
import { checkQuery, headerOf, wholeOf, type Query, goneSignal, invalid } from '../http/serve.ts';
import { PageFiles, pageRoutes } from '../console/page-files.ts';
import { reachableHost } from '../networks.ts';
import type { ResolvedOptions } from '../options.ts';
import { portOfRole } from '../ports.ts';
import type { RaftHost } from '../raft/raft-host.ts';
import type { ListDocument } from '../dfs/dfs-requests.ts';
import { fileIn } from '../dfs/file-routes.ts';

/**
 * Accepts requests of this page and links to it. Requests from other origins are refused, also from other ports of this
 * host, because browsers send the same cookie to them.
 */
function guardPage(app: FastifyInstance): void {
  app.addHook('onRequest', async (request) => {
    if (!isSignOfLife(request) && !isLink(request) && !isOwn(request)) throw httpError('NODE_ORIGIN_REFUSED');
  });
}

/** A proxy may change the host name, so the browser's own information about the origin has priority. */
function isOwn({ headers, host }: FastifyRequest): boolean {
  const site = headers['sec-fetch-site'];
  return site === undefined ? isSameOrigin(headers.origin, host) : !isCrossSite(site);
}

/** The content of the cookie: the token of a chat session, and the user's name. */
interface PageSession {
  readonly token: string;
  readonly name: string;
}

const cookieName = 'grp-session';
/** As long as a session of the chat is valid. */
const maxAgeS = 30 * 86_400;

/** Reads the session of a request; undefined: the user is not logged in. */
function sessionIn({ headers }: FastifyRequest): PageSession | undefined {
  const cookies = (headers.cookie ?? '').split(';').map((cookie) => cookie.trim());
  const value = cookies.find((cookie) => cookie.startsWith(`${cookieName}=`))?.slice(cookieName.length + 1);
  const [, token, name] = /^([\w-]{20,200})\.([A-Za-z0-9._-]{1,32})$/.exec(value ?? '') ?? [];
  return token === undefined || name === undefined ? undefined : { token, name };
}

/**
 * Sets the cookie. Scripts cannot read it, and browsers do not send it with requests from other sites. Without a
 * session, the cookie is deleted.
 */
function setSession(reply: FastifyReply, session: PageSession | undefined, isSecure: boolean): void {
  const value = session === undefined ? '' : `${session.token}.${session.name}`;
  const age = session === undefined ? 0 : maxAgeS;
  const secure = isSecure ? '; Secure' : '';
  reply.header('set-cookie', `${cookieName}=${value}; Path=/; Max-Age=${age}; HttpOnly; SameSite=Strict${secure}`);
}

interface ChatAccessOptions {
  /** The chat servers that this node knows now, as `host:port`. */
  readonly servers: () => readonly string[];
  readonly tls: ChatClientOptions['tls'];
  readonly clock: Clock;
}

/**
 * After the chat has confirmed a session, it counts as valid for this time, so that uploads and downloads need not ask
 * each time.
 */
const trustedMs = 10_000;
const trustedMax = 10_000;
const whoAmITimeoutMs = 2_000;

type ChatAccess = ReturnType<typeof createChatAccess>;

/** Sends the requests of all users of the page to the chat, over shared connections. */
function createChatAccess({ servers, tls, clock }: ChatAccessOptions) {
  const trusted = new Map<string, { readonly name: string; readonly until: number }>();
  let shared: ChatClient | undefined;

  /** Returns a client for one session, or for the login. @throws GrpError NODE_WEB_NO_CHAT */
  function as(session: PageSession | undefined): ChatClient {
    if (shared === undefined) {
      const known = servers();
      if (known.length === 0) throw httpError('NODE_WEB_NO_CHAT');
      shared = new ChatClient({ servers: known, tls, clock });
    }
    return shared.as(session?.token);
  }

  return {
    as,
    /**
     * Returns the name of the account, because a user can change the one in the cookie.
     * @throws GrpError CHAT_NOT_LOGGED_IN, CHAT_UNREACHABLE, …
     */
    async check(session: PageSession): Promise<string> {
      const now = clock.now();
      const known = trusted.get(session.token);
      if (known !== undefined && known.until > now) return known.name;
      const client = as(session);
      const name = await client.whoAmI({ timeoutMs: whoAmITimeoutMs }).catch(async (cause: unknown) => {
        if ((cause as { readonly code?: unknown }).code !== 'CHAT_UNREACHABLE') throw cause;
        // During an upgrade, there may be only servers of older releases, which do not know this question.
        await client.users(session.name, changeOptions);
        return session.name;
      });
      trusted.delete(session.token);
      trusted.set(session.token, { name, until: now + trustedMs });
      const [oldest] = trusted.keys();
      if (trusted.size > trustedMax && oldest !== undefined) trusted.delete(oldest);
      return name;
    },
    /** Forgets a session after the logout. */
    forget: ({ token }: PageSession) => trusted.delete(token),
    close: () => shared?.close(),
  };
}

// The routes of the file store for users. Repair and inventories are only for operators.
const offered: readonly RegExp[] = [
  /^(GET|HEAD) \/v1\/dfs\/(files|versions)$/,
  /^(GET|HEAD|PUT|DELETE) \/v1\/dfs\/files\/\*$/,
  /^POST \/v1\/dfs\/restore-version$/,
];

/** The files of rooms. Each room has a folder with its id, such as `.rooms/general/`. */
const roomsFolder = '.rooms/';

/** The id of the room to which a file belongs. Undefined: it belongs to everybody. */
function roomOfFile(file: string): string | undefined {
  return /^\.rooms\/([^/]+)\//.exec(file)?.[1];
}

/** Removes the files of rooms from the list of all files. The next page begins after them. */
function withoutRooms<Listed>(payload: Listed): Listed {
  const { files, next } = payload as Partial<ListDocument>;
  if (files === undefined) return payload;
  const common = files.filter((file) => !file.name.startsWith(roomsFolder));
  return { ...payload, files: common, ...(next?.startsWith(roomsFolder) && { next: `${roomsFolder}\u{10ffff}` }) };
}

/** Types that a browser shows in a message. SVG is missing, because it can contain scripts. */
const pictureType = /\.(?:(png|gif|webp|avif)|(jpe?g))$/i;

/**
 * The routes of the file store for logged-in users. Who can read a room can read and change its files.
 * @param hasCommon whether everybody with an account can use the files that belong to no room
 */
function fileScope(
  app: FastifyInstance,
  routes: NonNullable<RunningRole['webRoutes']>,
  chat: ChatAccess,
  hasCommon: boolean,
): void {
  const authors = new WeakMap<FastifyRequest, string>();
  app.register(async (scope) => {
    scope.addHook('onRequest', async (request, reply) => {
      if (!isOffered(request)) throw unknownRoute(request);
      authors.set(request, await chat.check(sessionOf(request)));
      // Files come from other users. So a browser must save them and never open them as a page of this origin.
      reply.headers({
        'content-disposition': 'attachment',
        'content-security-policy': "sandbox; default-src 'none'",
        'cross-origin-resource-policy': 'same-origin',
      });
    });
    scope.addHook('preHandler', async (request) => {
      const id = roomOfFile(fileIn(request));
      if (id !== undefined) await chat.as(sessionOf(request)).describeRoom(id, changeOptions);
      else if (!hasCommon) throw unknownRoute(request);
    });
    scope.addHook('preSerialization', async (request, _reply, payload) =>
      roomOfFile(fileIn(request)) === undefined ? withoutRooms(payload) : payload,
    );
    scope.addHook('onSend', async (request, reply) => {
      const [, type, jpeg] = pictureType.exec(request.url.split('?', 1)[0] ?? '') ?? [];
      if (request.method === 'GET' && reply.statusCode < 300 && (type ?? jpeg) !== undefined)
        reply.header('content-type', `image/${type?.toLowerCase() ?? 'jpeg'}`);
    });
    routes(scope, (request) => authors.get(request) ?? '');
  });
}

function unknownRoute({ method, url }: FastifyRequest): Error {
  return httpError('NODE_ROUTE_UNKNOWN', { context: { method, path: url.slice(0, 200) } });
}

function isOffered({ method, routeOptions }: FastifyRequest): boolean {
  return offered.some((pattern) => pattern.test(`${method} ${routeOptions.url}`));
}

const streamsMax = 2_000;
/** Proxies and phones close connections that are silent for a minute. */
const beatMs = 20_000;

/**
 * `/api/stream?room=ROOM&after=N`: the messages after the one with the sequence N, then the new ones as they come. A
 * browser that was disconnected sends the sequence of its last message, and continues after it.
 */
function messageStream(app: FastifyInstance, chat: ChatAccess): void {
  const open = new Set<ServerResponse>();
  app.addHook('preClose', async () => {
    for (const raw of open) raw.destroy();
  });
  app.get<{ Querystring: Query }>('/api/stream', { exposeHeadRoute: false }, async (request, reply) => {
    const { query } = request;
    checkQuery(query, ['room', 'after']);
    const room = neededRoom(query);
    const session = sessionOf(request);
    await chat.check(session);
    if (open.size >= streamsMax) throw httpError('NODE_EVENTS_FULL', { context: { max: streamsMax } });
    const last = wholeOf({ id: headerOf(request, 'last-event-id') }, 'id', 0, Number.MAX_SAFE_INTEGER);
    const after = last ?? wholeOf(query, 'after', 0, Number.MAX_SAFE_INTEGER) ?? 0;
    const { raw } = reply;
    const gone = new AbortController();
    raw.once('close', () => gone.abort());
    raw.on('error', () => gone.abort());
    reply.hijack();
    raw.writeHead(200, {
      'content-type': 'text/event-stream; charset=utf-8',
      'cache-control': 'no-store',
      'x-content-type-options': 'nosniff',
      'x-accel-buffering': 'no', // otherwise nginx buffers the messages
    });
    raw.write('retry: 1000\n\n');
    open.add(raw);
    const beat = setInterval(() => raw.write(':\n\n'), beatMs);
    try {
      for await (const message of chat.as(session).watch(room, { after, signal: gone.signal })) {
        const fits = raw.write(`id: ${message.sequence}\ndata: ${JSON.stringify(pageMessage(message))}\n\n`);
        if (!fits) await once(raw, 'drain', { signal: gone.signal }).catch(() => {});
      }
    } catch (cause) {
      const { code = 'NODE_INTERNAL', message } = cause as { readonly code?: string; readonly message: string };
      raw.write(`event: ended\ndata: ${JSON.stringify({ code, message })}\n\n`);
    } finally {
      clearInterval(beat);
      open.delete(raw);
      raw.end();
    }
  });
}

interface SessionRouteParts {
  readonly chat: ChatAccess;
  readonly clock: Clock;
  /** Whether browsers use TLS. */
  readonly isSecure: boolean;
  /** Whether the page also shows the files that belong to everybody. */
  readonly files: boolean;
  /** Whether people can put files into rooms. */
  readonly roomFiles: boolean;
  /** The addresses of this page on other nodes. */
  readonly others: () => readonly string[];
}

// For the chat, all logins of the page come from this node. So the page must limit wrong passwords itself.
const guesses = { failuresMax: 10, failuresTotalMax: 50, windowMs: 60_000 };

/**
 * `/api/session`: GET returns the logged-in user, POST logs in, DELETE logs out. `/api/account` creates an account for
 * an invited person, and `/api/password` changes the password.
 */
function sessionRoutes(app: FastifyInstance, parts: SessionRouteParts): void {
  const { chat, clock, isSecure, others, ...offers } = parts;
  const limits = new LoginLimits({ ...guesses, now: () => clock.now() });
  const describe = ({ name: user, token }: PageSession) => {
    return { name: user, ...offers, others: others(), proof: proofOf(token) };
  };

  // The page asks who is logged in right after such a refusal.
  app.addHook('onError', async (request, _reply, { code }) => {
    const session = sessionIn(request);
    if (code === 'CHAT_NOT_LOGGED_IN' && session !== undefined) chat.forget(session);
  });

  app.get('/api/session', async (request, reply) => {
    const session = sessionIn(request);
    if (session === undefined) return { name: null };
    try {
      return describe({ ...session, name: await chat.check(session) });
    } catch (cause) {
      if ((cause as { readonly code?: unknown }).code !== 'CHAT_NOT_LOGGED_IN') throw cause;
      setSession(reply, undefined, isSecure);
      return { name: null };
    }
  });

  const logIn = async (request: FastifyRequest<{ Body: PageBody }>, reply: FastifyReply) => {
    const user = request.body.name.trim();
    const client = chat.as(undefined);
    const signal = goneSignal(reply);
    const token = await limits.guess({ name: user, address: addressKey(request.ip) }, () =>
      client.login(user, request.body.password, { signal }),
    );
    // Uses the spelling of the registration, because the user may have typed `ann` for `Ann`.
    const [registered = user] = await client.users(user, { signal });
    const session = { token, name: registered };
    setSession(reply, session, isSecure);
    return { client, answer: describe(session) };
  };
  app.post<{ Body: PageBody }>('/api/session', { schema: bodyOf({ name, password }) }, async (request, reply) => {
    return (await logIn(request, reply)).answer;
  });

  const invited = { schema: bodyOf({ name, password, invitation }) };
  app.post<{ Body: PageBody }>('/api/account', invited, async (request, reply) => {
    const { body } = request;
    await chat.as(undefined).findInvitation(body.invitation);
    await chat.as(undefined).register(body.name.trim(), body.password);
    const { client, answer } = await logIn(request, reply);
    await client.join('', { invitation: body.invitation });
    return answer;
  });
  // The token is in no URL, because URLs are logged.
  const findable = { schema: bodyOf({ invitation }) };
  app.post<{ Body: PageBody }>('/api/invitations/find', findable, ({ body }) =>
    chat.as(undefined).findInvitation(body.invitation, changeOptions),
  );

  const passwords = { schema: bodyOf({ old: password, new: password }) };
  app.post<{ Body: PageBody }>('/api/password', passwords, async (request) => {
    const { body, ip } = request;
    const session = sessionOf(request);
    await limits.guess({ name: `session ${session.token}`, address: addressKey(ip) }, () =>
      chat.as(session).changePassword(body.old, body.new),
    );
    return {};
  });

  app.delete('/api/session', async (request, reply) => {
    const session = sessionIn(request);
    setSession(reply, undefined, isSecure);
    if (session === undefined) return {};
    chat.forget(session);
    await chat.as(session).logout(changeOptions);
    return {};
  });
}

/**
 * When a page moves to another node, it takes unsent messages along in the URL. With this value, the new page can see that
 * they come from the same session, and not from a link on another website.
 */
function proofOf(token: string): string {
  return createHash('sha256').update(`grp page ${token}`).digest('base64url');
}

/**
 * A page names the session for which it asks, because another tab may have replaced the cookie.
 * @throws GrpError CHAT_NOT_LOGGED_IN
 */
function sessionOf(request: FastifyRequest): PageSession {
  const session = sessionIn(request);
  const meant = headerOf(request, 'grp-session');
  if (session === undefined || (meant !== undefined && meant !== proofOf(session.token)))
    throw chatError('CHAT_NOT_LOGGED_IN');
  return session;
}

const sequenceMax = Number.MAX_SAFE_INTEGER;
const messagesMax = 200;
const dayMs = 86_400_000;
const room = { type: 'string', maxLength: 128 };
const name = { type: 'string', maxLength: 64 };
const password = { type: 'string', maxLength: 4_096 };
const invitation = { type: 'string', maxLength: 128 };
const sequence = { type: 'integer', minimum: 1, maximum: sequenceMax };

/** The schema of a body. Fields with a default can be missing. */
function bodyOf(properties: Readonly<Record<string, object>>): object {
  const required = Object.keys(properties).filter((key) => !('default' in (properties[key] as object)));
  return { body: { type: 'object', additionalProperties: false, required, properties } };
}

/** The fields of all bodies. The schema of a route says which ones it has. */
interface PageBody {
  readonly room: string;
  readonly sequence: number;
  readonly text: string;
  /** Of a message: 32 hexadecimal digits. A message that is sent again with the same id is stored only once. */
  readonly id: string;
  readonly name: string;
  readonly password: string;
  readonly old: string;
  readonly new: string;
  readonly days: number;
  /** The token of an invitation. */
  readonly invitation: string;
}

/** `/api/rooms`, `/api/messages`, `/api/users`, `/api/invitations`: the chat for the web page. */
function roomRoutes(server: FastifyInstance, chat: ChatAccess): void {
  const post = (
    path: string,
    properties: Readonly<Record<string, object>>,
    run: (client: ChatClient, body: PageBody) => Promise<object | void>,
  ): void => {
    server.post<{ Body: PageBody }>(path, { schema: bodyOf(properties) }, async (request) => {
      return (await run(chat.as(sessionOf(request)), request.body)) ?? {};
    });
  };
  const get = (
    path: string,
    known: readonly string[],
    run: (client: ChatClient, query: Query, options: { readonly signal: AbortSignal }) => Promise<object>,
  ): void => {
    server.get<{ Querystring: Query }>(path, async (request, reply) => {
      checkQuery(request.query, known);
      return run(chat.as(sessionOf(request)), request.query, { signal: goneSignal(reply) });
    });
  };
  const app = { get, post };

  app.get('/api/rooms', [], async (client, _query, options) => ({
    rooms: await client.rooms({ ...options, ...changeOptions }),
  }));
  app.get('/api/rooms/people', ['room'], (client, query, options) =>
    client.describeRoom(neededRoom(query), { ...options, ...changeOptions }),
  );
  app.post('/api/rooms/join', { room, invitation: { ...invitation, default: '' } }, (client, body) =>
    client.join(body.room, { invitation: body.invitation }),
  );
  app.post('/api/rooms/leave', { room }, (client, body) => client.leave(body.room));
  app.post('/api/rooms/create', { room }, (client, body) => client.createRoom(body.room, changeOptions));
  app.post('/api/rooms/read', { room, sequence }, (client, body) => client.markRead(body.room, body.sequence));
  for (const [change, method] of Object.entries({ add: 'addMember', remove: 'removeMember' } as const))
    app.post(`/api/rooms/${change}`, { room, name }, (client, body) =>
      client[method](body.room, body.name, changeOptions),
    );

  const days = { type: 'integer', minimum: 1, maximum: 365 };
  app.post('/api/invitations', { room, days }, async (client, body) => {
    const expiresAt = Date.now() + body.days * dayMs;
    return { invitation: await client.invite(body.room, expiresAt, changeOptions), expiresAt };
  });
  app.post('/api/invitations/end', { id: invitation }, (client, body) => client.uninvite(body.id));

  app.get('/api/messages', ['room', 'from', 'limit'], async (client, query, options) => {
    const from = wholeOf(query, 'from', 1, sequenceMax);
    const limit = wholeOf(query, 'limit', 1, messagesMax) ?? messagesMax;
    const messages = await client.history(neededRoom(query), { ...defined({ from }), limit, ...options });
    return { messages: messages.map(pageMessage) };
  });
  app.get('/api/search', ['text'], async (client, { text = '' }, options) => {
    const { messages, more } = await client.search(text.slice(0, searchedMax), options);
    return { messages: messages.map(pageMessage), more };
  });
  const id = { type: 'string', pattern: '^[0-9a-f]{32}$' };
  const text = { type: 'string', minLength: 1, maxLength: 65_536 };
  app.post('/api/messages', { room, text, id }, async (client, body) =>
    pageMessage(await client.send(body.room, body.text, { requestId: Buffer.from(body.id, 'hex') })),
  );
  app.post('/api/messages/delete', { room, sequence }, (client, body) =>
    client.deleteMessage(body.room, body.sequence),
  );
  app.get('/api/users', ['pattern'], async (client, { pattern = '*' }, options) => ({
    users: await client.users(pattern, options),
  }));
}

const searchedMax = 200;
/** Without a majority, or for a new kind of change during an upgrade, people should not wait for half a minute. */
const changeOptions = { timeoutMs: 5_000 };

/** @throws GrpError NODE_REQUEST_INVALID */
function neededRoom(query: Query): string {
  const { room: wanted } = query;
  if (wanted === undefined || wanted === '') throw invalid('say which room with ?room=');
  return wanted;
}

/** The fields of a message for the page. */
function pageMessage({ room: label, from, text, at, sequence: place, deleted }: ChatMessage): object {
  return { room: label, from, text, at, sequence: place, deleted };
}

interface WebPageParts {
  readonly at: HostPort;
  readonly options: ResolvedOptions;
  readonly clock: Clock;
  readonly swim: Swim | undefined;
  readonly raft: () => RaftHost | undefined;
  /** The role that stores the files. */
  readonly files: Pick<RunningRole, 'webRoutes'> | undefined;
}

/** The web page for chat and files. It has its own port, which does not offer the operator's API. */
export interface WebPage extends Pick<HttpServer, 'setToken' | 'setTls'> {
  readonly port: number;
  readonly url: string;
  close(): Promise<void>;
}

const closeGraceMs = 500;
const othersMax = 16;

/** Opens the page. @throws GrpError NODE_PORT_IN_USE, NODE_ADDRESS_UNUSABLE */
export async function openWebPage({ at, options, clock, swim, raft, files }: WebPageParts): Promise<WebPage> {
  const { given, config, logger, tls } = options;
  const behindProxy = given.webBehindProxy === true;
  const scheme = tls === undefined ? 'http' : 'https';
  const server = createServer({
    host: at.host,
    token: undefined,
    // Users of the page have no client certificates.
    tls: tls && { ...tls, ca: undefined },
    config,
    clock,
    logger,
    guard: guardPage,
    trustProxy: behindProxy,
  });
  const { app } = server;
  // For browsers whose node has stopped.
  const others = () =>
    placesOf(swim, 'web')
      .slice(0, othersMax)
      .map((place) => `${scheme}://${place}`);
  const chat = createChatAccess({ servers: () => chatServers(raft(), swim), tls: chatTls(options), clock });
  const routes = files?.webRoutes;
  const hasCommon = given.webFiles === true && routes !== undefined;
  app.get('/livez', async () => ({}));
  if (given.console !== undefined) pageRoutes(app, new PageFiles(given.console), { page: 'web.html', others });
  sessionRoutes(app, {
    chat,
    clock,
    isSecure: tls !== undefined || behindProxy,
    files: hasCommon,
    roomFiles: routes !== undefined,
    others,
  });
  roomRoutes(app, chat);
  messageStream(app, chat);
  if (routes !== undefined) fileScope(app, routes, chat, hasCommon);
  const { port, url } = await listen(app, at, scheme);
  const isEverywhere = at.host === '0.0.0.0' || at.host === '::';
  const advertised = tryParseAddress(given.advertise ?? '') ?? (await reachableHost(at.host));
  return {
    port,
    // People open it on their own devices.
    url: isEverywhere && advertised !== undefined ? `${scheme}://${formatAddress(advertised.host, port)}` : url,
    setToken: () => {},
    setTls: (next) => server.setTls({ ...next, ca: undefined }),
    async close() {
      await server.close(closeGraceMs);
      chat.close();
    },
  };
}

/** The chat servers: from this node's own chat group, or without this role, from the tags of other members. */
function chatServers(raft: RaftHost | undefined, swim: Swim | undefined): readonly string[] {
  const known = raft?.groups.find(({ name }) => name === 'chat')?.clientAddresses() ?? [];
  return known.length > 0 ? known : placesOf(swim, 'chat');
}

function placesOf(swim: Swim | undefined, service: 'chat' | 'web'): readonly string[] {
  return (swim?.members() ?? []).flatMap(({ id, address, tags, status }) => {
    const port = portOfRole(tags['ports'], service);
    if (id === swim?.self.id || status !== 'alive' || port === undefined) return [];
    return formatAddress(parseAddress(address).host, port);
  });
}

function chatTls({ tls, trust }: ResolvedOptions) {
  if (tls === undefined) return undefined;
  return { cert: tls.cert.toString(), key: tls.key.toString(), ...defined({ ca: trust?.toString() }) };
}
