// Compares the chat with `access-model.ts`, through the public client. In each round, up to five requests overlap.
// Afterwards, all sessions read all that they can, and some order of the requests must explain what they see.
import { GrpError } from '@grp/core';
import { scaled } from '@grp/testkit/long';
import { inspect, isDeepStrictEqual } from 'node:util';
import { expect, test } from 'vitest';
import type { ChatClient, ChatServer } from '../src/index.ts';
import { after, visibleTo, type Model, type Request } from './access-model.ts';
import { SimulatedChat } from './simulated-chat.ts';

type Kind = Exclude<Request['kind'], 'endLinks' | 'addLink' | 'acceptOwn'>;

/** The requests of a round are about one account, or about one room. */
const accountKinds: readonly Kind[] = [
  'login',
  'login',
  'logout',
  'changePassword',
  'resetPassword',
  'closeAccount',
  'deleteAccount',
  'invite',
  'accept',
  'createRoom',
  'leave',
];
const roomKinds: readonly Kind[] = [
  'send',
  'send',
  'send',
  'deleteMessage',
  'createRoom',
  'deleteRoom',
  'join',
  'leave',
  'addMember',
  'addMember',
  'removeMember',
  'invite',
  'accept',
];
const { signal } = new AbortController();

interface Run {
  readonly chat: SimulatedChat;
  /** The states that explain all rounds so far. */
  models: readonly Model[];
  lastId: number;
  /** What the clients know, by the ids of the model. */
  readonly tokens: Map<number, string>;
  readonly links: Map<number, string>;
  readonly sequences: Map<string, number>;
  /** By the name of a room, from the last time at which somebody could read it. */
  readonly incarnations: Map<string, string | undefined>;
}

interface Step {
  readonly request: Request;
  /** Undefined: it may have had an effect, or not. */
  readonly isDone: boolean | undefined;
}

function draw(run: Run): readonly Request[] {
  const { chat } = run;
  const { passwords, sessions, rooms } = run.models[0] as Model;
  const pick = <Item>(items: readonly Item[]): Item => items[chat.below(items.length)] as Item;
  const [room, names] = [pick(['a', 'b']), [...passwords.keys()]];
  const known = rooms.get(room);
  const person = chat.below(3) === 0 ? pick(names) : undefined;

  const kinds = Array.from({ length: 1 + chat.below(3) }, () => pick(person === undefined ? roomKinds : accountKinds));
  if (known === undefined && chat.below(3) > 0) kinds[0] = 'createRoom';
  if (kinds.some((kind) => kind.endsWith('Password')) && chat.below(4) > 0) kinds.push('login', 'login');
  return kinds.map((kind, at): Request => {
    const [name, message] = [person ?? pick(names), pick(known?.messages.filter(({ text }) => text !== '') ?? [])];
    const likely = kind === 'deleteMessage' ? message?.from : known?.members[0];
    const self = person ?? (kind !== 'accept' && chat.below(3) > 0 ? likely : undefined) ?? pick(names);
    const isOpen = run.incarnations.has(room) && chat.below(2) === 0;
    return {
      kind,
      id: ++run.lastId,
      session: pick([...sessions].filter(([, account]) => account === self))?.[0] ?? 0,
      name,
      password: passwords.get(name) ?? '',
      room,
      openRoom: isOpen ? (known?.id ?? 0) : undefined,
      link: pick([...run.links.keys()].slice(-2)) ?? 0,
      text: (kinds.indexOf(kind) === at ? message?.text : undefined) ?? 'none',
    };
  });
}

function perform({ chat, tokens, links, sequences, incarnations }: Run, request: Request): Promise<unknown> {
  const { id, name, password, room } = request;
  const client = chat.client(tokens.get(request.session) ?? 'unknown');
  const server = chat.servers[chat.below(2)] as ChatServer;
  const incarnation = request.openRoom === undefined ? undefined : incarnations.get(room);
  const calls: Record<Kind, () => Promise<unknown>> = {
    login: async () => tokens.set(id, await client.login(name, password)),
    logout: () => client.logout(),
    resetPassword: () => server.resetPassword(name, `password ${id}`, signal),
    closeAccount: () => server.closeAccount(name, signal),
    changePassword: () => client.changePassword(password, `password ${id}`),
    deleteAccount: () => client.deleteAccount(password),
    createRoom: () => client.createRoom(room),
    deleteRoom: () => client.deleteRoom(room),
    join: () => client.join(room),
    leave: () => client.leave(room),
    addMember: () => client.addMember(room, name),
    removeMember: () => client.removeMember(room, name),
    invite: async () => links.set(id, await client.invite(room, Number.MAX_SAFE_INTEGER)),
    accept: () => client.join('', { invitation: links.get(request.link) ?? 'unknown' }),
    send: () => client.send(room, `text ${id}`, { incarnation }),
    deleteMessage: () => client.deleteMessage(room, sequences.get(request.text) ?? 0),
  };
  return calls[request.kind as Kind]();
}

/** Resolves with undefined after a refusal. */
function unlessRefused<Value>(call: Promise<Value>): Promise<Value | undefined> {
  return call.catch((cause: unknown) => {
    if (cause instanceof GrpError && ['denied', 'not-found', 'conflict'].includes(cause.kind)) return undefined;
    throw cause;
  });
}

/** In the form of `visibleTo`. */
async function readAll({ sequences, incarnations }: Run, client: ChatClient): Promise<object> {
  const seen: Record<string, { isPrivate: boolean; members: readonly string[]; links: number; texts: string[] }> = {};
  for (const room of ['a', 'b']) {
    const messages = await unlessRefused(client.history(room));
    if (messages === undefined) continue;
    const { invitedOnly, members, invitations, incarnation } = await client.describeRoom(room, { identity: true });
    if (incarnation === undefined) continue;

    seen[room] = {
      isPrivate: invitedOnly,
      members,
      links: invitations.length,
      texts: messages.map(({ text }) => text),
    };
    incarnations.set(room, incarnation);
    for (const { text, sequence } of messages) sequences.set(text, sequence);
  }

  for (const { room, text } of (await client.search('text')).messages) expect(seen[room]?.texts).toContain(text);
  return seen;
}

/** The models after each order of the steps that fits their results. */
function* explain(model: Model, steps: readonly Step[]): Generator<Model, void, void> {
  if (steps.length === 0) yield model;
  for (const step of steps) {
    const [next, rest] = [after(model, step.request), steps.filter((other) => other !== step)];
    if (next !== undefined && step.isDone !== false) yield* explain(next, rest);
    // An empty room is deleted a moment after its last member has left. Until then, people can leave it again.
    const isIdle = step.request.kind === 'leave' && model.deletedPrivate.has(step.request.room);
    if (step.isDone === undefined || isIdle || (next === undefined && !step.isDone)) yield* explain(model, rest);
  }
}

/**
 * A request that runs alone must have the result of the model. Beside others, a refusal can follow a lost response.
 * A closing then has two steps, and two closings of one account can both succeed.
 */
function stepsOf(requests: readonly Request[], results: readonly boolean[]): readonly Step[] {
  const steps = requests.map((request, at) => ({ request, isDone: results[at] }));
  if (steps.length === 1) return steps;

  const closings = steps.filter(({ request }) => request.kind === 'closeAccount' || request.kind === 'deleteAccount');
  const sure = closings.filter(({ isDone }) => isDone).toSorted((a, b) => a.request.kind.localeCompare(b.request.kind));
  return [
    // Nobody has the token of a refused login.
    ...steps
      .filter(({ request, isDone }) => isDone || request.kind !== 'login')
      .map((step) => ({ ...step, isDone: (step.isDone && sure.indexOf(step) < 1) || undefined }))
      .flatMap(splitInvitation),
    ...closings
      .slice(0, 1)
      .map(({ request }): Step => ({ request: { ...request, kind: 'endLinks' }, isDone: undefined })),
  ];
}

function splitInvitation({ request, isDone }: Step): readonly Step[] {
  if (request.kind !== 'invite') return [{ request, isDone }];
  return [
    { request: { ...request, kind: 'addLink' }, isDone },
    { request: { ...request, kind: 'acceptOwn' }, isDone: undefined },
  ];
}

async function round(run: Run): Promise<void> {
  const { chat, tokens, links } = run;
  const requests = draw(run);
  const attempt = async (request: Request): Promise<boolean> => {
    await chat.delay(10);
    return (await unlessRefused(perform(run, request).then(() => true))) ?? false;
  };
  const results = await chat.withFaults(() => Promise.all(requests.map(attempt)));

  const seen = { sessions: new Map<number, object | undefined>(), links: new Map<number, string | undefined>() };
  for (const [id, token] of tokens) seen.sessions.set(id, await unlessRefused(readAll(run, chat.client(token))));
  for (const [id, link] of links) seen.links.set(id, (await unlessRefused(chat.client().findInvitation(link)))?.room);
  const users = await chat.client(tokens.get(-1)).users();

  const fits = (model: Model): boolean =>
    isDeepStrictEqual(new Set(users), new Set(['outsider', ...model.passwords.keys()])) &&
    [...seen.links].every(([id, room]) => model.links.get(id)?.room === room) &&
    [...seen.sessions].every(([id, visible]) => isDeepStrictEqual(visibleTo(model, id), visible));
  const models = run.models.flatMap((model) => [...explain(model, stepsOf(requests, results))]).filter(fits);
  if (models.length === 0) {
    throw new Error(
      inspect({ before: run.models, requests, results, seen }, { depth: 8, breakLength: 200, compact: 5 }),
    );
  }

  run.models = models.filter((model, at) => models.findIndex((other) => isDeepStrictEqual(other, model)) === at);
  for (const [id, visible] of seen.sessions) if (visible === undefined) tokens.delete(id);
  for (const [id, room] of seen.links) if (room === undefined && id < run.lastId - 10) links.delete(id);
}

/** Replaces closed accounts, and logs in everybody who has no session. */
async function replenish(run: Run): Promise<void> {
  const { chat, tokens } = run;
  while ((run.models[0] as Model).passwords.size < 3) {
    const name = `user${++run.lastId}`;
    await chat.client().register(name, 'password');
    for (const { passwords } of run.models) passwords.set(name, 'password');
  }

  const { passwords, sessions } = run.models[0] as Model;
  for (const [name, password] of passwords) {
    if ([...tokens.keys()].some((id) => sessions.get(id) === name)) continue;
    const token = await unlessRefused(chat.client().login(name, password));
    run.models = run.models.filter((model) => (model.passwords.get(name) === password) === (token !== undefined));
    expect(run.models, `the password of ${name}`).not.toEqual([]);
    if (token === undefined) continue;

    await readAll(run, chat.client(token));
    tokens.set(++run.lastId, token);
    for (const model of run.models) model.sessions.set(run.lastId, name);
  }
}

const seeds = Array.from({ length: Number(process.env['GRP_SEEDS'] ?? scaled(16)) }, (_, index) => index + 1);

test.each(seeds)('everybody sees what the model allows, and nothing else (seed %i)', async (seed) => {
  const chat = new SimulatedChat(seed);
  await chat.client().register('outsider', 'password');
  const tokens = new Map([[-1, await chat.client().login('outsider', 'password')]]);
  const sessions = new Map([[-1, 'outsider']]);
  const model: Model = {
    passwords: new Map(),
    sessions,
    links: new Map(),
    rooms: new Map(),
    deletedPrivate: new Set(),
  };
  const run: Run = {
    chat,
    models: [model],
    lastId: 0,
    tokens,
    links: new Map(),
    sequences: new Map(),
    incarnations: new Map(),
  };

  for (let count = 0; count < 80; count++) {
    await replenish(run);
    await round(run);
  }
  expect(Math.min(chat.counts.lostResponses, chat.counts.elections)).toBeGreaterThan(0);
});
