// RPCs between the servers of a group, besides the messages of Raft. They are JSON, on the same port.
import { GrpError, isRecord } from '@grp/core';
import type { MembershipStep } from '../protocol/effects.ts';
import { isPeerFacts, isPeerQuestion, type PeerAnswer, type PeerQuestion } from './group/facts.ts';
import { hasValidLevels, type LevelFacts, type LevelQuestion } from './level/rules.ts';
import { isListOf, isOptional, isText, isWhole } from './shapes.ts';

/** A request to one server. `group` is the name with the lineage. */
export type GroupRequest =
  /** Requests the identity and the format levels of a server. */
  | (PeerQuestion &
      LevelQuestion & {
        readonly ask: 'server';
        readonly group: string;
        /** With levels and checks: the final id of the sender's group. Releases up to 0.7.0 do not send it. */
        readonly finalId?: string | undefined;
      })
  /** Changes the servers of the group; for the leader. */
  | {
      readonly ask: 'change';
      readonly group: string;
      readonly steps: readonly MembershipStep[];
      readonly timeoutMs?: number | undefined;
    }
  /** Hands over the leadership; for the leader. */
  | { readonly ask: 'transfer'; readonly group: string; readonly to?: string | undefined };

/** The leader's response to a change or a transfer: the document for the operator, or an error. */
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

/** Whether a value from the network is a request of this release. */
export function isGroupRequest(value: unknown): value is GroupRequest {
  if (!isRecord(value) || !isText(value['group'])) return false;
  const { ask, steps } = value;
  if (ask === 'server') return hasValidLevels(value) && isPeerQuestion(value) && isOptional(value['finalId'], isText);
  if (ask === 'transfer') return isOptional(value['to'], isText);
  const hasSteps = isListOf(steps, isStep, stepsMax) && steps.length > 0;
  return ask === 'change' && hasSteps && isOptional(value['timeoutMs'], isWhole);
}

/** Whether a value from the network is a response to such a request. */
export function isGroupResponse(ask: GroupRequest['ask'], response: Record<string, unknown>): boolean {
  if (ask === 'server') return hasValidLevels(response) && isPeerFacts(response);
  const { status, error } = response;
  return isRecord(status) || (isRecord(error) && typeof error['code'] === 'string');
}

function isStep(value: unknown): boolean {
  if (!isRecord(value)) return false;
  return stepTypes.includes(value['type']) && isText(value['id']) && isOptional(value['address'], isText);
}

/** The response that reports an error to another server. Rethrows anything but a `GrpError`. */
export function errorResponse(cause: unknown): ChangeResponse {
  if (!(cause instanceof GrpError)) throw cause;
  const { code, kind, message, hint = '', context } = cause;
  return { error: { code, kind, message, hint, context } };
}

/** The document in the leader's response. @throws GrpError the leader's error */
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
