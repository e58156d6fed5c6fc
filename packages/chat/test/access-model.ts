// A plain model of who may see what. It shares no code with the chat.

interface Room {
  /** No other room has it. */
  readonly id: number;
  readonly isPrivate: boolean;
  /** The first one owns it. */
  members: string[];
  readonly messages: { readonly from: string; text: string }[];
}

export interface Model {
  /** Of the open accounts. */
  readonly passwords: Map<string, string>;
  /** The account of each session. Sessions, links and rooms have the id of the request that has created them. */
  readonly sessions: Map<number, string>;
  readonly links: Map<number, { readonly from: string; readonly room: string }>;
  readonly rooms: Map<string, Room>;
  readonly deletedPrivate: Set<string>;
}

/** Each kind uses only some of the fields. */
export interface Request {
  readonly kind: keyof typeof rules;
  readonly id: number;
  readonly session: number;
  readonly name: string;
  readonly password: string;
  readonly room: string;
  /** The id of the room that the sender has open. */
  readonly openRoom: number | undefined;
  readonly link: number;
  /** The text of a message to delete. */
  readonly text: string;
}

/** False: the request is refused, and has changed nothing. */
type Rule = (model: Model, request: Request) => false | void;

function asPerson(rule: (model: Model, request: Request, self: string) => false | void): Rule {
  return (model, request) => {
    const self = model.sessions.get(request.session);
    return self !== undefined && rule(model, request, self);
  };
}

function drop<Key, Value>(map: Map<Key, Value>, isEnded: (value: Value, key: Key) => boolean): void {
  for (const [key, value] of map) if (isEnded(value, key)) map.delete(key);
}

function mayRead({ isPrivate, members }: Room, name: string): boolean {
  return !isPrivate || members.includes(name);
}

function enter(room: Room, name: string): void {
  if (!room.members.includes(name)) room.members.push(name);
}

function exit(room: Room, name: string): void {
  room.members = room.members.filter((member) => member !== name);
}

function open({ rooms, deletedPrivate }: Model, { id, room: name }: Request, isPrivate = false): Room {
  const room = rooms.get(name) ?? { id, isPrivate, members: [], messages: [] };
  rooms.set(name, room);
  deletedPrivate.delete(name);
  return room;
}

function remove({ rooms, links, deletedPrivate }: Model, name: string): void {
  if (rooms.get(name)?.isPrivate === true) deletedPrivate.add(name);
  rooms.delete(name);
  drop(links, ({ room }) => room === name);
}

function endLinks({ links, rooms }: Model, name: string): void {
  drop(links, ({ from, room }) => {
    const { isPrivate, members } = rooms.get(room) as Room;
    return from === name || (isPrivate && members.includes(name));
  });
}

function close(model: Model, name: string): false | void {
  if (!model.passwords.delete(name)) return false;
  endLinks(model, name);
  drop(model.sessions, (account) => account === name);
  for (const room of model.rooms.values()) exit(room, name);
  return undefined;
}

function setPassword({ passwords, sessions }: Model, name: string, id: number, keptSession?: number): void {
  passwords.set(name, `password ${id}`);
  drop(sessions, (account, session) => account === name && session !== keptSession);
}

function asOwner(rule: (model: Model, request: Request, room: Room) => void): Rule {
  return asPerson((model, request, self) => {
    const room = model.rooms.get(request.room);
    const isOwner = room?.isPrivate === true && room.members[0] === self;
    return isOwner && model.passwords.has(request.name) && rule(model, request, room);
  });
}

function addLink(model: Model, request: Request, self: string): false | void {
  if (model.deletedPrivate.has(request.room)) return false;
  const { isPrivate, members } = open(model, request);
  return (!isPrivate || members[0] === self) && void model.links.set(request.id, { from: self, room: request.room });
}

const rules = {
  login: ((model, { id, name, password }) =>
    model.passwords.get(name) === password && void model.sessions.set(id, name)) as Rule,
  logout: ((model, { session }) => void model.sessions.delete(session)) as Rule,
  resetPassword: ((model, { id, name }) => model.passwords.has(name) && setPassword(model, name, id)) as Rule,
  closeAccount: ((model, { name }) => close(model, name)) as Rule,
  /** The first step of both ways to close an account. */
  endLinks: ((model, { name }) => endLinks(model, name)) as Rule,
  changePassword: asPerson(
    (model, { id, session, password }, self) =>
      model.passwords.get(self) === password && setPassword(model, self, id, session),
  ),
  deleteAccount: asPerson((model, { password }, self) => model.passwords.get(self) === password && close(model, self)),
  createRoom: asPerson(
    (model, request, self) => !model.rooms.has(request.room) && enter(open(model, request, true), self),
  ),
  deleteRoom: asPerson((model, { room }, self) => model.rooms.get(room)?.members[0] === self && remove(model, room)),
  join: asPerson((model, request, self) => mayRead(open(model, request), self) && enter(open(model, request), self)),
  leave: asPerson(({ rooms }, { room }, self) => rooms.has(room) && exit(rooms.get(room) as Room, self)),
  addMember: asOwner((_, { name }, room) => enter(room, name)),
  removeMember: asOwner(({ links }, request, room) => {
    exit(room, request.name);
    drop(links, (link) => link.room === request.room);
  }),
  /** The first step of an invitation. In the second one, its author accepts it if the room has no owner. */
  addLink: asPerson(addLink),
  invite: asPerson((model, request, self) => {
    if (addLink(model, request, self) === false) return false;
    const room = open(model, request);
    return room.members.length === 0 ? enter(room, self) : undefined;
  }),
  acceptOwn: asPerson(({ rooms, links }, { id }, self) => {
    const room = rooms.get(links.get(id)?.room ?? '');
    return room?.isPrivate === false && enter(room, self);
  }),
  accept: asPerson(({ rooms, links }, { link }, self) => {
    const room = rooms.get(links.get(link)?.room ?? '');
    return room !== undefined && enter(room, self);
  }),
  send: asPerson((model, request, self) => {
    const { id, room: name, openRoom } = request;
    if (openRoom === undefined ? model.deletedPrivate.has(name) : model.rooms.get(name)?.id !== openRoom) return false;
    const room = open(model, request);
    if (!mayRead(room, self)) return false;
    room.messages.push({ from: self, text: `text ${id}` });
    return enter(room, self);
  }),
  deleteMessage: asPerson(({ rooms }, { room: name, text }, self) => {
    const room = rooms.get(name);
    const message = room?.messages.find((one) => one.text === text && one.from === self);
    return message !== undefined && mayRead(room as Room, self) && void (message.text = '');
  }),
};

/** The model after a request. Undefined: the request is refused. */
export function after(before: Model, request: Request): Model | undefined {
  const model = structuredClone(before);
  if (rules[request.kind](model, request) === false) return undefined;

  const invited = new Set([...model.links.values()].map(({ room }) => room));
  for (const [name, { isPrivate, members }] of model.rooms) {
    if (isPrivate && members.length === 0 && !invited.has(name)) remove(model, name);
  }
  return model;
}

/** What a session can read, by room. Undefined: it has ended. */
export function visibleTo({ sessions, rooms, links }: Model, session: number): object | undefined {
  const self = sessions.get(session);
  if (self === undefined) return undefined;

  const readable = [...rooms].filter(([, room]) => mayRead(room, self));
  return Object.fromEntries(
    readable.map(([name, { isPrivate, members, messages }]) => {
      const own = [...links.values()].filter(({ room }) => room === name);
      return [name, { isPrivate, members, links: own.length, texts: messages.map(({ text }) => text) }];
    }),
  );
}
