import { httpError, streamEvents, type EventHub, type Router } from '@grp/host/api';

/** The types of events by the built-in role that is their noun. Every node accepts all, so one request fits a whole cluster. */
const builtIn: Readonly<Record<string, readonly string[]>> = {
  node: ['ready', 'not-ready', 'stopping', 'dropped'],
  swim: ['join', 'alive', 'suspect', 'down', 'leave', 'update', 'forget', 'user-event', 'query', 'conflict', 'fault'],
  gms: ['message', 'view', 'blocked', 'unblocked', 'excluded', 'yielded'],
  raft: ['role', 'configuration', 'removed', 'recovered', 'differ', 'agree'],
  kv: [],
  chat: [],
  dfs: [],
  tracker: [],
};
const knownKinds = Object.entries(builtIn).flat(2);

const text = { type: 'string', maxLength: 512 };
const schema = { querystring: { type: 'object', additionalProperties: false, properties: { kinds: text } } };

/** `/v1/events`: server-sent events, all of them or the nouns and types in `kinds`. */
export function eventRoutes(app: Router, hub: EventHub, eventClientsMax: number, roles: readonly string[] = []): void {
  interface Query {
    readonly kinds?: string;
  }
  const hasOwnRole = roles.some((role) => !Object.hasOwn(builtIn, role));
  const summary = 'Follow the events of this node as server-sent events';
  const options = { schema, exposeHeadRoute: false, config: { summary, right: 'read' } } as const;
  app.get<{ Querystring: Query }>('/v1/events', options, async (request, reply) => {
    const kinds = parseKinds(request.query.kinds, hasOwnRole);
    streamEvents(reply, { subscribe: (sink) => hub.subscribe(sink, kinds), max: eventClientsMax });
  });
}

/** @param hasOwnRole such a role can publish any kind, so none counts as misspelt */
function parseKinds(text: string | undefined, hasOwnRole: boolean): ReadonlySet<string> | undefined {
  if (text === undefined || text === '') return undefined;
  const kinds = text.split(',').map((kind) => kind.trim());
  const unknown = kinds.find((kind) => !knownKinds.includes(kind));
  if (unknown !== undefined && !hasOwnRole) {
    const problem = `${JSON.stringify(unknown.slice(0, 40))} is no kind of event`;
    throw httpError('NODE_REQUEST_INVALID', { context: { problem }, hint: `Kinds: ${knownKinds.join(', ')}.` });
  }
  return new Set(kinds);
}
