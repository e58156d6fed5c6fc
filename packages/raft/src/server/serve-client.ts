// Handles one request from a remote `RaftClient`. The network decodes the request and calls `serveClient`, which
// proposes a command or a new session to the replica, or runs a query on the state machine.
//
// A request that fails gets one of three responses:
// - `not-done`: it was not executed. The response carries the leader's address if the client should try there.
// - `session-refused`: a retry is pointless. Clients of every release give up on this response, so it is also used for
//   final errors that have nothing to do with sessions (`finalReasons`).
// - `unknown`: it may or may not take effect.
//
// Clients check the size of a command too, but a client may run any release, so the server checks it again.
import type { Logger } from '@grp/core';
import { causeText } from '@grp/core/internal';
import type { Proposed } from '../managed/budget.ts';
import { lostResult, textOfThrown } from '../state/callbacks.ts';
import { messageBytesMax } from '../checks.ts';
import type { ClientPayload } from '../protocol/effects.ts';
import { finalReasons, isClientRefusal, type ClientRequest, type ClientResponse } from '../network/frames.ts';
import type { Replica } from './replica.ts';
import type { StateMachine } from '../state/state-machine.ts';
import type { LogIndex, ServerId } from '../protocol/types.ts';

/** The parts of a server that `serveClient` uses. */
export interface Serving {
  readonly id: ServerId;
  readonly replica: Replica;
  /** Takes the proposals. This is the replica itself, or the `Budget` that checks the memory limit in front of it. */
  readonly proposer: { propose(payload: ClientPayload, done: (ended: Proposed) => void, position?: LogIndex): void };
  readonly stateMachine: StateMachine;
  /** Whether this server is configured to serve remote clients. */
  readonly clients: boolean;
  /** Returns false if the server has stopped, or if its group identity does not allow it to serve. */
  readonly mayServe: () => boolean;
  /** Returns false if the state must not be read, for example because it is quarantined or is being restored. */
  readonly mayRead?: () => boolean;
  /**
   * Decides whether a command may be appended to the log. Returns undefined to admit it immediately. Otherwise, the
   * promise resolves to the reason for refusing the command, or to undefined if it is admitted after all. If it
   * rejects, the client is told to try again.
   */
  readonly admit?: ((command: Uint8Array) => Promise<string | undefined> | undefined) | undefined;
  readonly commandBytesMax: number;
  readonly logger: Logger;
}

/**
 * Executes a request, and calls `respond` once.
 * @param position an index that was committed before the request's first attempt. It is passed on to the proposer.
 */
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
    // The leader's setting is the one that applies, so a follower that knows the leader redirects the client to it.
    return respond(refusal(server, role === 'leader' || leader === undefined ? 'no-clients' : 'not-leader', leader));
  }
  if (payload.type === 'command' && payload.command.length > commandBytesMax) {
    return respond({ type: 'session-refused', reason: `${finalReasons.tooLong}:${commandBytesMax}` });
  }
  if (payload.type !== 'query') return proposeAdmitted(server, payload, respond, position);
  // Respond with `not-leader` so that the client tries again, on a different server if there is one.
  if (server.mayRead?.() === false) return respond(refusal(server, 'not-leader', replica.status().leader));
  if (stateMachine.query === undefined) return respond(refusal(server, 'no-queries'));
  if (payload.isStale) return respond(runQuery(server, payload.query));
  return replica.read(
    'read-index',
    (give) => give(runQuery(server, payload.query)),
    (ended) => respond(ended.type === 'done' ? (ended.value as ClientResponse) : responseTo(server, ended)),
  );
}

/** Proposes a payload. A command has to pass `server.admit` first. */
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
  const problem = whyUnsendable(ended.answer);
  return problem === undefined ? ended : { type: 'session-refused', reason: `${finalReasons.answerLost}:${problem}` };
}

/** Runs a query. An error goes back to the client and does not stop the server, because the query may simply be bad. */
function runQuery({ id, stateMachine, logger }: Serving, query: Uint8Array): ClientResponse {
  try {
    const answer = stateMachine.query?.(query) as Uint8Array;
    const problem = whyUnsendable(answer);
    if (problem !== undefined) throw new RangeError(problem);
    return { type: 'done', index: 0, answer };
  } catch (thrown) {
    logger.log('warn', 'raft.query-failed', { id, problem: causeText(thrown) });
    // With this reason, the field `leader` carries the error instead of an address.
    return { type: 'not-done', reason: 'query-failed', leader: textOfThrown(thrown) };
  }
}

/** Returns the reason why a result of the state machine cannot be sent to the client, or undefined if it can. */
function whyUnsendable(result: Uint8Array): string | undefined {
  if (result === lostResult) return 'apply has returned no Uint8Array';
  return result.length > messageBytesMax
    ? `the response has ${result.length} bytes, more than ${messageBytesMax}`
    : undefined;
}

function refusal({ replica }: Serving, reason: string, leader?: ServerId): ClientResponse {
  const address = leader && replica.status().configuration.addresses[leader];
  return { type: 'not-done', reason: isClientRefusal(reason) ? reason : 'refused', leader: address ?? '' };
}
