import { httpError, streamEvents, type EventHub, type Router } from '@grp/host/api';

/** The kinds that every node accepts, so that one request fits all nodes of a cluster. */
const usualKinds: readonly string[] = [
  'node',
  'stopping',
  'dropped',
  'swim',
  'join',
  'alive',
  'suspect',
  'down',
  'leave',
  'update',
  'forget',
  'user-event',
  'query',
  'conflict',
  'fault',
  'gms',
  'message',
  'view',
  'blocked',
  'unblocked',
  'excluded',
  'yielded',
];

const text = { type: 'string', maxLength: 512 };
const schema = { querystring: { type: 'object', additionalProperties: false, properties: { kinds: text } } };

/** `/v1/events`: server-sent events, all of them or the nouns and types in `kinds`. */
export function eventRoutes(app: Router, hub: EventHub, eventClientsMax: number, roles: readonly string[] = []): void {
  interface Query {
    readonly kinds?: string;
  }
  const options = { schema, exposeHeadRoute: false, config: { right: 'read' } } as const;
  app.get<{ Querystring: Query }>('/v1/events', options, async (request, reply) => {
    const kinds = parseKinds(request.query.kinds, [...new Set([...usualKinds, ...roles])]);
    streamEvents(reply, { subscribe: (sink) => hub.subscribe(sink, kinds), max: eventClientsMax });
  });
}

function parseKinds(text: string | undefined, knownKinds: readonly string[]): ReadonlySet<string> | undefined {
  if (text === undefined || text === '') return undefined;
  const kinds = text.split(',').map((kind) => kind.trim());
  const unknown = kinds.find((kind) => !knownKinds.includes(kind));
  if (unknown !== undefined) {
    const problem = `${JSON.stringify(unknown.slice(0, 40))} is no kind of event`;
    throw httpError('NODE_REQUEST_INVALID', { context: { problem }, hint: `Kinds: ${knownKinds.join(', ')}.` });
  }
  return new Set(kinds);
}
