import {
  chatError,
  type Caller,
  type ChatInvitation,
  type ChatReads,
  type ChatServer,
  type LabelledMessage,
  type RoomFacts,
} from '@grp/chat';
import { asDocument, isoTime, type HttpReply, type HttpRequest, type Router } from '@grp/host/api';
import { checkQuery, goneSignal, headerOf, invalid, parseSwitch, parseWhole, type Query } from '@grp/host/internal';

/** The header with the token of a chat session. `authorization` contains the token of the node. */
const tokenHeader = 'grp-chat-token';
/** Most messages in one document. */
const messagesMax = 10_000;
const roomsMax = 100_000;
/** Most links that the response to `close-account` names. */
const invitationsMax = 100;
const sequenceMax = Number.MAX_SAFE_INTEGER;

export interface ChatRouteOptions {
  readonly reads: ChatReads;
  readonly resetPassword: ChatServer['resetPassword'];
  readonly createAccount: ChatServer['createAccount'];
  /** Resolves with whether the account's S3 keys have ended, too. */
  readonly closeAccount: (name: string, signal: AbortSignal) => Promise<boolean>;
  /** The links that work. */
  readonly invitations?: () => readonly ChatInvitation[];
  /** Whether this server's replica can be read. */
  readonly serving: () => boolean;
}

/** What the routes for rooms and their retention need. */
interface OperatorRouteOptions extends Pick<ChatServer, 'deleteRoom' | 'setRetention'> {
  /** The retentions in ms, by room; the empty name stands for all rooms. */
  readonly ages: () => ReadonlyMap<string, number>;
  readonly serving: () => boolean;
}

const dayMs = 86_400_000;

type ChatRequest = HttpRequest<{ Querystring: Query }>;

const text = { type: 'string' } as const;
const passwordSchema = {
  body: {
    type: 'object',
    additionalProperties: false,
    properties: { name: text, password: text },
    required: ['name', 'password'],
  },
};

/**
 * `/v1/chat/…`: the data that a session can read, and what operators can do to accounts. For all other changes,
 * use gRPC.
 */
export function chatRoutes(app: Router, options: ChatRouteOptions): void {
  const { reads, createAccount, resetPassword, closeAccount, serving } = options;
  const config = { logs: ['name'] };
  const schema = { body: { ...passwordSchema.body, properties: { name: text }, required: ['name'] } };
  app.post<{ Body: { readonly name: string } }>(
    '/v1/chat/close-account',
    { schema, config },
    async ({ body: { name } }, reply) => {
      if (!serving()) throw chatError('CHAT_RECOVERING');
      const keysEnded = await closeAccount(name, goneSignal(reply));
      const open = options.invitations?.() ?? [];
      const invitations = open.slice(0, invitationsMax).map(({ id, room, from }) => ({ id, room, from }));
      const links = open.length > 0 && { invitations, invitationCount: open.length };
      return asDocument('chat.close-account', { name, keysEnded, ...links });
    },
  );
  app.post<{ Body: { readonly name: string; readonly password: string } }>(
    '/v1/chat/create-account',
    { schema: passwordSchema, config },
    async ({ body: { name, password } }, reply) => {
      if (!serving()) throw chatError('CHAT_RECOVERING');
      await createAccount(name, password, goneSignal(reply));
      return asDocument('chat.create-account', { name });
    },
  );
  app.post<{ Body: { readonly name: string; readonly password: string } }>(
    '/v1/chat/password',
    { schema: passwordSchema, config },
    async ({ body: { name, password } }, reply) => {
      if (!serving()) throw chatError('CHAT_RECOVERING');
      await resetPassword(name, password, goneSignal(reply));
      return asDocument('chat.password', { name });
    },
  );
  const get = (
    what: string,
    known: readonly string[],
    respond: (query: Query, caller: Caller) => Promise<object>,
  ): void => {
    app.get<{ Querystring: Query }>(`/v1/chat/${what}`, async (request, reply) => {
      checkQuery(request.query, known);
      if (!serving()) throw chatError('CHAT_RECOVERING');
      return asDocument(`chat.${what}`, await respond(request.query, callerOf(request, reply)));
    });
  };
  get('history', ['room', 'from', 'limit', 'local'], async (query, caller) => {
    const { room } = query;
    if (room === undefined) throw invalid('say which room with ?room=');
    const limit = parseWhole(query, 'limit', 1, messagesMax) ?? messagesMax;
    const from = parseWhole(query, 'from', 1, sequenceMax);
    const wanted = { room, limit, from, local: parseSwitch(query, 'local') };
    const { messages, more } = await history(reads, wanted, caller);
    return { room, messages: messages.map(messageFields), more };
  });
  for (const what of ['rooms', 'unread'])
    get(what, ['limit', 'from'], async (query, caller) => {
      const limit = parseWhole(query, 'limit', 1, roomsMax) ?? 0;
      const from = parseWhole(query, 'from', 0, sequenceMax) ?? 0;
      const { rooms, next } = await reads.roomPage({ from, limit, unread: what === 'unread' }, caller);
      return { rooms: rooms.map(roomFields), ...(next > 0 && { next }) };
    });
  get('users', ['pattern', 'after'], async ({ pattern = '', after = '' }, caller) => {
    const { names, more } = await reads.users({ pattern, after, limit: 0 }, caller);
    return { users: names, more };
  });
}

/** What operators can do to rooms. */
export function operatorRoutes(app: Router, { deleteRoom, setRetention, ages, serving }: OperatorRouteOptions): void {
  const schemaOf = (properties: object, needed: string) => {
    const body = { type: 'object', additionalProperties: false, properties, required: [needed] };
    return { schema: { body }, config: { logs: Object.keys(properties) } };
  };
  const retention = () => {
    const rooms = [...ages()].flatMap(([room, ageMs]) => (room === '' ? [] : { room, days: ageMs / dayMs }));
    return asDocument('chat.retention', { days: (ages().get('') ?? 0) / dayMs, rooms });
  };
  app.post<{ Body: { readonly room: string } }>(
    '/v1/chat/close-room',
    schemaOf({ room: text }, 'room'),
    async ({ body: { room } }, reply) => {
      if (!serving()) throw chatError('CHAT_RECOVERING');
      await deleteRoom(room, goneSignal(reply));
      return asDocument('chat.close-room', { room });
    },
  );
  app.get<{ Querystring: Query }>('/v1/chat/retention', { config: { right: 'read' } }, async ({ query }) => {
    checkQuery(query, []);
    if (!serving()) throw chatError('CHAT_RECOVERING');
    return retention();
  });
  app.post<{ Body: { readonly room?: string; readonly days: number } }>(
    '/v1/chat/retention',
    schemaOf({ room: text, days: { type: 'integer', minimum: 0, maximum: 36_500 } }, 'days'),
    async ({ body: { room, days } }, reply) => {
      if (!serving()) throw chatError('CHAT_RECOVERING');
      await setRetention({ room, ageMs: days * dayMs }, goneSignal(reply));
      return retention();
    },
  );
}

/** The chat checks the token in each call. */
function callerOf(request: ChatRequest, reply: HttpReply): Caller {
  return { token: headerOf(request, tokenHeader), signal: goneSignal(reply) };
}

interface Wanted {
  readonly room: string;
  /** Undefined: the newest ones. */
  readonly from: number | undefined;
  readonly limit: number;
  readonly local: boolean;
}

/** Combines several pages of the history. */
async function history(
  reads: ChatReads,
  { room, from, limit, local }: Wanted,
  caller: Caller,
): Promise<{ readonly messages: readonly LabelledMessage[]; readonly more: boolean }> {
  let [next, isLocal] = [from ?? 0, local];
  if (from === undefined) {
    const newest = await reads.history({ room, fromSequence: 0, limit: 1, local }, caller);
    next = Math.max(1, (newest.messages.at(-1)?.message.sequence ?? 0) - limit + 1);
    isLocal = true; // after the first page, this server's own replica is recent enough
  }
  const messages: LabelledMessage[] = [];
  let more = true;
  while (more && messages.length < limit) {
    const wanted = { room, fromSequence: next, limit: limit - messages.length, local: isLocal };
    const page = await reads.history(wanted, caller);
    messages.push(...page.messages);
    next = (messages.at(-1)?.message.sequence ?? 0) + 1;
    more = page.more && page.messages.length > 0;
    isLocal = true;
  }
  return { messages, more };
}

function messageFields({ room, message }: LabelledMessage) {
  const { id, from, text, atMs, index, sequence, deleted } = message;
  return { id, room, from, text, at: isoTime(atMs), index, sequence, ...(deleted && { deleted }) };
}

function roomFields({ label: name, lastSequence, members, joined, unread, invitedOnly, forgotten }: RoomFacts) {
  return {
    name,
    lastSequence,
    members,
    joined,
    unread,
    ...(invitedOnly && { invitedOnly }),
    ...(forgotten && { forgotten }),
  };
}
