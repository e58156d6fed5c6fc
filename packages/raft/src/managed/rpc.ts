// The management requests that the servers of a group send to each other, with their types and validation. They are
// separate from Raft's own messages and are encoded as JSON, but use the same port (see network/peer-requests.ts).
import { GrpError } from '@grp/core';
import { isRecord } from '@grp/core/internal';
import type { MembershipStep } from '../protocol/effects.ts';
import { isPeerFacts, isPeerQuestion, type PeerAnswer, type PeerQuestion } from './group/facts.ts';
import { hasValidLevels, type LevelFacts, type LevelQuestion } from './level/rules.ts';
import { isListOf, isOptional, isText, isWhole } from './shapes.ts';

/** A request to one server. `group` is the group's name including its lineage (see lineage.ts). */
export type GroupRequest =
  /** Asks a server who it is, what it knows about the group, and which format levels it supports. */
  | (PeerQuestion &
      LevelQuestion & {
        readonly ask: 'server';
        readonly group: string;
        /**
         * The id of the sender's group, once it is final (see "The id of a group" in PROTOCOL.md). It accompanies
         * requests about format levels and replica checks.
         */
        readonly finalId?: string | undefined;
      })
  /** Asks the leader to change the group's membership. */
  | {
      readonly ask: 'change';
      readonly group: string;
      readonly steps: readonly MembershipStep[];
      readonly timeoutMs?: number | undefined;
    }
  /** Asks the leader to transfer the leadership. */
  | { readonly ask: 'transfer'; readonly group: string; readonly to?: string | undefined };

/** The leader's response to a change or a transfer: the result to show to the operator, or an error. */
export type ChangeResponse =
  | { readonly status: object }
  | {
      readonly error: Pick<GrpError, 'code' | 'kind' | 'message'> & { readonly hint: string; readonly context: object };
    };

/** The response for each kind of request. */
export interface GroupResponses {
  readonly server: PeerAnswer & LevelFacts;
  readonly change: ChangeResponse;
  readonly transfer: ChangeResponse;
}

/** Sends a request to the server at an address. @throws GrpError RAFT_PEER_SILENT, RAFT_ANSWER_INVALID */
export type AskServer = <Request extends GroupRequest>(
  to: string,
  request: Request,
  timeoutMs: number,
) => Promise<GroupResponses[Request['ask']]>;

const stepTypes: readonly unknown[] = ['add-learner', 'add-voter', 'promote', 'demote', 'remove'];
const stepsMax = 64;

/** Whether a value from the network is a valid request that this release understands. */
export function isGroupRequest(value: unknown): value is GroupRequest {
  if (!isRecord(value) || !isText(value['group'])) return false;
  const { ask, steps } = value;
  if (ask === 'server') return hasValidLevels(value) && isPeerQuestion(value) && isOptional(value['finalId'], isText);
  if (ask === 'transfer') return isOptional(value['to'], isText);
  const hasSteps = isListOf(steps, isStep, stepsMax) && steps.length > 0;
  return ask === 'change' && hasSteps && isOptional(value['timeoutMs'], isWhole);
}

/** Whether a value from the network is a valid response to a request of the kind `ask`. */
export function isGroupResponse(ask: GroupRequest['ask'], response: Record<string, unknown>): boolean {
  if (ask === 'server') return hasValidLevels(response) && isPeerFacts(response);
  const { status, error } = response;
  return isRecord(status) || (isRecord(error) && typeof error['code'] === 'string');
}

function isStep(value: unknown): boolean {
  if (!isRecord(value)) return false;
  return stepTypes.includes(value['type']) && isText(value['id']) && isOptional(value['address'], isText);
}

/** Converts a `GrpError` to a response for another server. Rethrows anything else. */
export function errorResponse(cause: unknown): ChangeResponse {
  if (!(cause instanceof GrpError)) throw cause;
  const { code, kind, message, hint = '', context } = cause;
  return { error: { code, kind, message, hint, context } };
}

/**
 * Returns the result in the leader's response.
 * @throws GrpError the error that the response contains
 */
export function unwrapStatus(response: ChangeResponse): object {
  if ('status' in response) return response.status;
  const { code, kind, message, hint, context } = response.error;
  throw new GrpError({ code, kind, message, hint, context: { ...context } });
}

const encoder = new TextEncoder();

/** Encodes a request or a response. */
export function encodeJson(response: object): Uint8Array {
  return encoder.encode(JSON.stringify(response));
}
