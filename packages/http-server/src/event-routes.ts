// `GET /v1/events`, which streams a node's events. Each event has a `noun` that names its source, such as `swim`, and a
// `type`, such as `join`. A client can filter by "kinds", each of which is a noun or a type.
import { httpError, streamEvents, type EventHub, type Router } from '@grp/host/api';

/**
 * The event types of each built-in noun. A node accepts all of them as filters, even for roles that it does not run, so
 * that the same request works on every node of a cluster.
 */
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

/** Adds `/v1/events`, which sends server-sent events: all of them, or those that match `?kinds=`. */
export function eventRoutes(app: Router, hub: EventHub, eventClientsMax: number, roles: readonly string[] = []): void {
  interface Query {
    readonly kinds?: string;
  }
  const hasCustomRole = roles.some((role) => !Object.hasOwn(builtIn, role));
  const summary = 'Follow the events of this node as server-sent events';
  const options = { schema, exposeHeadRoute: false, config: { summary, right: 'read' } } as const;
  app.get<{ Querystring: Query }>('/v1/events', options, async (request, reply) => {
    const kinds = parseKinds(request.query.kinds, hasCustomRole);
    streamEvents(reply, { subscribe: (sink) => hub.subscribe(sink, kinds), max: eventClientsMax });
  });
}

/**
 * Parses a comma-separated list of kinds. Returns undefined if there is no filter.
 * @param hasCustomRole a custom role can publish any kind, so an unknown kind is then not refused as a typo
 */
function parseKinds(text: string | undefined, hasCustomRole: boolean): ReadonlySet<string> | undefined {
  if (text === undefined || text === '') return undefined;
  const kinds = text.split(',').map((kind) => kind.trim());
  const unknown = kinds.find((kind) => !knownKinds.includes(kind));
  if (unknown !== undefined && !hasCustomRole) {
    const problem = `${JSON.stringify(unknown.slice(0, 40))} is no kind of event`;
    throw httpError('NODE_REQUEST_INVALID', { context: { problem }, hint: `Kinds: ${knownKinds.join(', ')}.` });
  }
  return new Set(kinds);
}
