// The server's side of a client's request. The client may have any release, so its sizes are checked again.
import { causeText, type Logger } from '@grp/core';
import type { Proposed } from '../managed/budget.ts';
import { lostResult, textOfThrown } from '../state/callbacks.ts';
import { messageBytesMax } from '../checks.ts';
import type { ClientPayload } from '../protocol/effects.ts';
import { finalReasons, isClientRefusal, type ClientRequest, type ClientResponse } from '../network/frames.ts';
import type { Replica } from './replica.ts';
import type { StateMachine } from '../state/state-machine.ts';
import type { LogIndex, ServerId } from '../protocol/types.ts';

/** A server, as its clients need it. */
export interface Serving {
  readonly id: ServerId;
  readonly replica: Replica;
  /** The replica, or the budget before it. */
  readonly proposer: { propose(payload: ClientPayload, done: (ended: Proposed) => void, position?: LogIndex): void };
  readonly stateMachine: StateMachine;
  /** The option `clients`. */
  readonly clients: boolean;
  readonly mayServe: () => boolean;
  /** False: its state differs from that of the majority, or is being restored. */
  readonly mayRead?: () => boolean;
  /** Why a command must not be stored; undefined: it may be, at once. */
  readonly admit?: ((command: Uint8Array) => Promise<string | undefined> | undefined) | undefined;
  readonly commandBytesMax: number;
  readonly logger: Logger;
}

/** Executes a request, and calls `respond` once. */
export function serveClient(
  server: Serving,
  payload: ClientRequest['payload'],
  respond: (response: ClientResponse) => void,
  position?: LogIndex,
): void {
  const { replica, stateMachine, commandBytesMax } = server;
  if (!server.mayServe()) return respond(refusal(server, 'stopped'));
  if (!server.clients) {
    const { role, leader } = replica.status();
    // The leader decides whether clients are served.
    return respond(refusal(server, role === 'leader' || leader === undefined ? 'no-clients' : 'not-leader', leader));
  }
  if (payload.type === 'command' && payload.command.length > commandBytesMax) {
    return respond({ type: 'session-refused', reason: `${finalReasons.tooLong}:${commandBytesMax}` });
  }
  if (payload.type !== 'query') return proposeAdmitted(server, payload, respond, position);
  if (server.mayRead?.() === false) return respond(refusal(server, 'not-leader', replica.status().leader));
  if (stateMachine.query === undefined) return respond(refusal(server, 'no-queries'));
  if (payload.isStale) return respond(queried(server, payload.query));
  return replica.read(
    'read-index',
    (give) => give(queried(server, payload.query)),
    (ended) => respond(ended.type === 'done' ? (ended.value as ClientResponse) : responseTo(server, ended)),
  );
}

function proposeAdmitted(
  server: Serving,
  payload: ClientPayload,
  respond: (response: ClientResponse) => void,
  position: LogIndex | undefined,
): void {
  const { replica, proposer } = server;
  const done = (ended: Proposed): void => respond(responseTo(server, ended));
  const admission = payload.type === 'command' ? server.admit?.(payload.command) : undefined;
  if (admission === undefined) return proposer.propose(payload, done, position);
  admission.then(
    (problem) =>
      problem === undefined
        ? proposer.propose(payload, done, position)
        : respond({ type: 'session-refused', reason: `${finalReasons.version}:${problem}` }),
    () => respond(refusal(server, 'not-leader', replica.status().leader)),
  );
}

function responseTo(server: Serving, ended: Proposed): ClientResponse {
  if (ended.type === 'full') return { type: 'session-refused', reason: `${finalReasons.full}:${ended.problem}` };
  if (ended.type === 'unknown') return ended;
  if (ended.type === 'refused') return { type: 'session-refused', reason: ended.reason };
  if (ended.type === 'not-done') return refusal(server, ended.reason, ended.leader);
  const problem = problemOf(ended.answer);
  return problem === undefined ? ended : { type: 'session-refused', reason: `${finalReasons.answerLost}:${problem}` };
}

/** A query that throws must not stop the server: it may be a client's mistake. */
function queried({ id, stateMachine, logger }: Serving, query: Uint8Array): ClientResponse {
  try {
    const answer = stateMachine.query?.(query) as Uint8Array;
    const problem = problemOf(answer);
    if (problem !== undefined) throw new RangeError(problem);
    return { type: 'done', index: 0, answer };
  } catch (thrown) {
    logger.log('warn', 'raft.query-failed', { id, problem: causeText(thrown) });
    return { type: 'not-done', reason: 'query-failed', leader: textOfThrown(thrown) };
  }
}

/** Why a response cannot be sent. */
function problemOf(result: Uint8Array): string | undefined {
  if (result === lostResult) return 'apply has returned no Uint8Array';
  return result.length > messageBytesMax
    ? `the response has ${result.length} bytes, more than ${messageBytesMax}`
    : undefined;
}

function refusal({ replica }: Serving, reason: string, leader?: ServerId): ClientResponse {
  const address = leader && replica.status().configuration.addresses[leader];
  return { type: 'not-done', reason: isClientRefusal(reason) ? reason : 'refused', leader: address ?? '' };
}
