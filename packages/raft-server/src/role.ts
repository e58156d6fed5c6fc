// The implementation of the role raft, which index.ts imports when the role is opened. It runs a `MapStateMachine` in a
// Raft group, and serves it over HTTP.
import type { Router, RunningRole } from '@grp/host';
import { httpError } from '@grp/host/api';
import { servePerRequest, type InternalRoleContext, type OfflineState, type Recorder } from '@grp/host/internal';
import { lifecycleOf, memoryCapacity, type HostedGroup } from '@grp/host/internal/raft';
import {
  decodeMapAnswer,
  encodeMapCommand,
  MapStateMachine,
  type MapCommand,
  digestsOfMap,
  sizedMap,
} from '@grp/raft/internal';
import { mapApi, type MapRequest, type MapResult } from './api.ts';

/** The name of the role's Raft group. It must match `replicated.group` in index.ts. */
const mapGroup = 'raft';

/** Opens the role: a small linearizable map from keys to values, replicated by Raft. */
export function openMapRole(context: InternalRoleContext): RunningRole<undefined> {
  const map = new MapStateMachine();
  // The servers compare digests of their maps. One that differs from the majority is quarantined.
  const checked = { digests: () => digestsOfMap(map.snapshot()) };
  const group = context.raft().open(mapGroup, map, { checked, sized: sizedMap(map) });
  return {
    ...lifecycleOf(group),
    capacities: () => memoryCapacity('state', group.server.budget?.status, 'delete keys'),
    routes: (app) => mapRoutes(app, group, map, context.recorder),
  };
}

/** Serves the map. With a `recorder`, each operation is also recorded, so that a checker can verify the history. */
function mapRoutes(app: Router, group: HostedGroup, map: MapStateMachine, recorder?: Recorder): void {
  servePerRequest(app, mapApi, ({ id }) => (request: MapRequest) => {
    const run = (): Promise<MapResult> => execute(request, group, map);
    if (recorder === undefined) return run();
    // Record each request as a separate client, because we cannot tell which requests come from the same client.
    const operation = { process: id, ...operationOf(request), key: request.key };
    return recorder.operation(operation, run, ({ holds, value }) => (request.type === 'get' ? value : holds));
  });
}

async function execute(request: MapRequest, group: HostedGroup, map: MapStateMachine): Promise<MapResult> {
  if (request.type === 'get') {
    const value = await group.server.read(() => map.get(request.key));
    return { holds: true, value: value ?? null };
  }
  const { holds, value } = decodeMapAnswer(await group.raft.propose(encodeMapCommand(parseCommand(request))));
  return { holds, value: value ?? null };
}

/**
 * Describes a request in the checkers' terms: each key is a register that is read, written, or compared and set. A
 * delete is a write of null.
 */
function operationOf({ type, value, expected }: MapRequest): { readonly f: string; readonly value: unknown } {
  if (type === 'get') return { f: 'read', value: null };
  if (type === 'compare-and-set') return { f: 'cas', value: [expected ?? null, value ?? null] };
  return { f: 'write', value: type === 'delete' ? null : (value ?? null) };
}

function parseCommand({ type, key, value, expected }: MapRequest): MapCommand {
  if (type === 'get' || type === 'delete') return { type, key };
  if (value === undefined) throw httpError('NODE_BODY_INVALID', { context: { problem: `${type} needs a value` } });
  return type === 'put' ? { type, key, value } : { type, key, expected, value };
}

/** Returns an empty map, into which the recovery commands load the state of a stopped node. */
export function offlineMap(): OfflineState {
  return { stateMachine: new MapStateMachine() };
}
