import { asDocument, type RoleContext, type Router, type RunningRole } from '@grp/host';
import { httpError } from '@grp/host/api';
import type { OfflineState, Recorder } from '@grp/host/internal';
import { lifecycleOf, memoryCapacity, type HostedGroup } from '@grp/host/raft';
import { decodeMapAnswer, encodeMapCommand, MapStateMachine, type MapCommand } from '@grp/raft/portable';
import { digestsOfMap, sizedMap } from '@grp/raft/protocol';

/** The group of the role raft. */
const mapGroup = 'raft';

/** A small linearizable map from keys to values, replicated by raft. */
export function openMapRole(context: RoleContext): RunningRole<undefined> {
  const map = new MapStateMachine();
  const checked = { isStrict: true, digests: () => digestsOfMap(map.snapshot()) };
  const group = context.raft().open(mapGroup, map, { checked, sized: sizedMap(map) });
  return {
    ...lifecycleOf(group),
    capacities: () => memoryCapacity('state', group.budget?.status, 'delete keys'),
    routes: (app) => mapRoutes(app, group, map, context.recorder),
  };
}

interface MapBody {
  readonly type: MapCommand['type'];
  readonly key: string;
  readonly value?: string;
  readonly expected?: string;
}

const text = { type: 'string', maxLength: 60_000 } as const;
const schema = {
  body: {
    type: 'object',
    additionalProperties: false,
    properties: {
      type: { type: 'string', enum: ['put', 'get', 'delete', 'compare-and-set'] },
      key: { type: 'string', minLength: 1, maxLength: 1_024 },
      value: text,
      expected: text,
    },
    required: ['type', 'key'],
  },
};

/** `POST /v1/raft/map`: changes on the leader, and linearizable reads on any server. */
function mapRoutes(app: Router, group: HostedGroup, map: MapStateMachine, recorder?: Recorder): void {
  app.post<{ Body: MapBody }>('/v1/raft/map', { schema }, ({ body, id }) => {
    const run = () => respond(body, group, map);
    if (recorder === undefined) return run();
    // Each request counts as a separate client, because it is unknown which requests come from the same one.
    const request = { process: id, ...operationOf(body), key: body.key };
    return recorder.operation(request, run, ({ holds, value }) => (body.type === 'get' ? value : holds));
  });
}

async function respond(body: MapBody, group: HostedGroup, map: MapStateMachine) {
  const { type, key } = body;
  if (type === 'get') {
    const value = await group.server.read(() => map.get(key));
    return asDocument('raft.map', { key, holds: true, value: value ?? null });
  }
  const { holds, value } = decodeMapAnswer(await group.raft.propose(encodeMapCommand(parseCommand(body))));
  return asDocument('raft.map', { key, holds, value: value ?? null });
}

/** Names the operation as the checkers do: each key is a register that is read, written, or compared and set. */
function operationOf({ type, value, expected }: MapBody): { readonly f: string; readonly value: unknown } {
  if (type === 'get') return { f: 'read', value: null };
  if (type === 'compare-and-set') return { f: 'cas', value: [expected ?? null, value ?? null] };
  return { f: 'write', value: value ?? null };
}

function parseCommand({ type, key, value, expected }: MapBody): MapCommand {
  if (type === 'get' || type === 'delete') return { type, key };
  if (value === undefined) throw httpError('NODE_BODY_INVALID', { context: { problem: `${type} needs a value` } });
  return type === 'put' ? { type, key, value } : { type, key, expected, value };
}

/** The map without a running node. */
export function offlineMap(): OfflineState {
  return { stateMachine: new MapStateMachine() };
}
