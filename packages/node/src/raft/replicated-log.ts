import { GrpError, type Clock, sleep } from '@grp/core';
import { MapStateMachine, decodeMapAnswer, encodeMapCommand, type MapCommand } from '@grp/raft';
import type { FastifyInstance } from 'fastify';
import type { GroupLevel } from './group-level.ts';
import type { HostedGroup } from './hosted-group.ts';
import type { RoleContext, RunningRole } from '../role.ts';
import { httpError } from '../errors.ts';
import type { Recorder } from '../record.ts';
import { asDocument } from '../api/route.ts';

/** A request waits this long for a handover, which takes some milliseconds. */
const handoverWaitMs = 500;
const handoverPollMs = 10;
const overloadedRetryMs = 100;

/** Then the outcome is unknown, and services that can repeat a command do so. */
const answerMsMax = 5_000;

interface Asking {
  readonly signal?: AbortSignal;
  readonly timeoutMs?: number;
}

/**
 * The log of a service, in a raft group. Translates raft's refusals into those that services expect.
 * @param leader returns the leader's address for clients of the service
 */
export function replicatedLog<Leader extends string>(
  group: HostedGroup,
  options: {
    readonly clock: Clock;
    readonly leader: () => Leader | undefined;
    /** `majority`: the leader's copy counts as current only after a majority has confirmed this. */
    readonly reads?: 'lease' | 'majority' | undefined;
    /** For a service with features above format level 1. */
    readonly levels?: GroupLevel | undefined;
  },
) {
  const { clock, leader, reads = 'lease', levels } = options;
  return {
    propose: (command: Uint8Array, { signal, timeoutMs = answerMsMax }: Asking): Promise<Uint8Array> =>
      patiently(clock, signal, () => group.raft.propose(command, { timeoutMs: Math.min(timeoutMs, answerMsMax) })),
    readBarrier: ({ signal }: Asking): Promise<void> =>
      patiently(clock, signal, () => group.raft.read(() => undefined)),
    /** Whether this server's copy contains everything that is committed now: true on a leader with a lease. */
    isCurrent: (): boolean => reads === 'lease' && group.isLeased,
    leader,
    levels,
    /** The servers' addresses for clients of the service, the leader first. */
    servers: (): readonly string[] => group.clientAddresses(),
    get leading(): boolean {
      return group.serving && group.raft.status().role === 'leader';
    },
    get serving(): boolean {
      return group.serving;
    },
  };
}

/** Requests that succeed at once, which are most, need only one promise. */
function patiently<Value>(clock: Clock, signal: AbortSignal | undefined, ask: () => Promise<Value>): Promise<Value> {
  const deadline = clock.now() + handoverWaitMs;
  const again = async (cause: unknown): Promise<Value> => {
    if (!(cause instanceof GrpError)) throw cause;
    if (cause.code === 'RAFT_OVERLOADED') throw overloaded(cause);
    const isWorthIt = cause.code === 'RAFT_TRANSFERRING' && clock.now() < deadline && signal?.aborted !== true;
    if (!isWorthIt) throw cause;
    await sleep(clock, handoverPollMs, signal);
    return ask().catch(again);
  };
  try {
    return ask().catch(again);
  } catch (cause) {
    return Promise.reject(cause); // not started
  }
}

/** The error of a log that has too many commands, for services, which try again soon. */
export function overloaded(cause: GrpError): GrpError {
  const { code, message, kind, hint } = cause;
  return new GrpError({ code, message, kind, hint, context: { retryAfterMs: overloadedRetryMs }, cause });
}

/** The group of the role raft. */
const mapGroup = 'raft';

/** A small linearizable map from keys to values, replicated by raft. */
export function buildRaftRole(context: RoleContext): RunningRole {
  const host = context.raft();
  const map = new MapStateMachine();
  const group = host.open(mapGroup, map);
  return {
    start: () => group.start(),
    stop: (how) => group.stop(how),
    started: () => group.hasStarted,
    ready: () => group.notReady() === undefined,
    notReady: () => group.notReady(),
    routes(app) {
      host.routes(app);
      mapRoutes(app, group, map, context.recorder);
    },
    metrics: (registry) => host.metrics(registry),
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
function mapRoutes(app: FastifyInstance, group: HostedGroup, map: MapStateMachine, recorder?: Recorder): void {
  app.post<{ Body: MapBody }>('/v1/raft/map', { schema }, ({ body, id }) => {
    const run = () => answer(body, group, map);
    if (recorder === undefined) return run();
    // Each request counts as a separate client, because it is unknown which requests come from the same one.
    const request = { process: id, ...operationOf(body), key: body.key };
    return recorder.operation(request, run, ({ holds, value }) => (body.type === 'get' ? value : holds));
  });
}

async function answer(body: MapBody, group: HostedGroup, map: MapStateMachine) {
  const { type, key } = body;
  if (type === 'get') {
    const value = await group.raft.read(() => map.get(key));
    return asDocument('raft.map', { key, holds: true, value: value ?? null });
  }
  const { holds, value } = decodeMapAnswer(await group.raft.propose(encodeMapCommand(commandOf(body))));
  return asDocument('raft.map', { key, holds, value: value ?? null });
}

/** Names the operation as the checkers do: each key is a register that is read, written, or compared and set. */
function operationOf({ type, value, expected }: MapBody): { readonly f: string; readonly value: unknown } {
  if (type === 'get') return { f: 'read', value: null };
  if (type === 'compare-and-set') return { f: 'cas', value: [expected ?? null, value ?? null] };
  return { f: 'write', value: value ?? null };
}

function commandOf({ type, key, value, expected }: MapBody): MapCommand {
  if (type === 'get' || type === 'delete') return { type, key };
  if (value === undefined) throw httpError('NODE_BODY_INVALID', { context: { problem: `${type} needs a value` } });
  return type === 'put' ? { type, key, value } : { type, key, expected, value };
}
