import { defineErrors, GrpError, isRecord, parseRecord } from '@grp/core';
import type { MembershipStep } from '@grp/raft';
import {
  hasValidLevels,
  isPeerFacts,
  isPeerQuestion,
  type FoundingAnswer,
  type FoundingQuestion,
  type LevelFacts,
  type LevelQuestion,
  type PeerFacts,
  type PeerQuestion,
  type PeerRequests,
  type Verdict,
} from '@grp/raft/protocol';
import type { Forgetting } from '../running-role.ts';

/** The questions between nodes on the port of raft. `group` is the name with the lineage. */
export type NodeQuestion =
  /** Which server of this group are you? */
  | (PeerQuestion & LevelQuestion & { readonly ask: 'server'; readonly group: string })
  /** Changes the servers of the group; for the leader. */
  | {
      readonly ask: 'change';
      readonly group: string;
      readonly steps: readonly MembershipStep[];
      readonly timeoutMs?: number | undefined;
    }
  /** Hands over the leadership; for the leader. Release 0.1.0 does not know it. */
  | { readonly ask: 'transfer'; readonly group: string; readonly to?: string | undefined }
  /** Forgets a dead node, for a node that lacks the group. Release 0.1.0 closes the stream. */
  | { readonly ask: 'forget'; readonly group: string; readonly node: string }
  | { readonly ask: 'founding'; readonly group: string; readonly question: FoundingQuestion };

/** The facts that a server sends about itself. */
export interface ServerFacts extends PeerFacts, Verdict, LevelFacts {
  /** Its address for clients of the group's service. */
  readonly client: string | null;
  /** The address of its HTTP API, if hosts that reach `peer` can reach it. */
  readonly http: string | null;
  /** False: its node does not run the membership, so it answers at no seed address. */
  readonly hasSwim?: boolean;
  /** The size of the group's state that its memory can hold, beside its other states. Release 0.1.0 does not tell. */
  readonly budgetBytes?: number;
  /** Its clock when it sent these facts, in Unix ms. Release 0.1.0 does not tell. */
  readonly wallMs?: number;
  /** Of the limits for entries before the first one with limits, those that are no defaults. 0.2.0 does not tell. */
  readonly firstLimits?: unknown;
}

/** The leader's answer to a change or a transfer: the document for the operator, or an error. */
export type ChangeAnswer =
  | { readonly status: object }
  | {
      readonly error: Pick<GrpError, 'code' | 'kind' | 'message'> & { readonly hint: string; readonly context: object };
    };

/** The answers, by question. */
export interface Answers {
  readonly server: ServerFacts;
  readonly change: ChangeAnswer;
  readonly transfer: ChangeAnswer;
  readonly forget: Forgetting;
  readonly founding: FoundingAnswer;
}

const questionError = defineErrors({
  RAFT_ANSWER_INVALID: {
    kind: 'failure',
    message: 'This node does not understand the answer of the node at $address.',
    hint: 'Its version may be newer than that of this node.',
  },
});

const encoder = new TextEncoder();

/** Encodes the answer to the question of another server. */
export function encodeAnswer(answer: object): Uint8Array {
  return encoder.encode(JSON.stringify(answer));
}

/** Sends a question to the node at `to`. @throws GrpError RAFT_PEER_SILENT, also for an invalid answer */
export async function askNode<Question extends NodeQuestion>(
  requests: PeerRequests,
  to: string,
  question: Question,
  timeoutMs: number,
): Promise<Answers[Question['ask']]> {
  const answer = parseRecord(await requests.ask(to, encodeAnswer(question), timeoutMs));
  if (answer === undefined || !isAnswer[question.ask](answer))
    throw questionError('RAFT_ANSWER_INVALID', { context: { address: to, question: question.ask } });
  return answer as unknown as Answers[Question['ask']];
}

/** Undefined: this is not a question of this version. */
export function decodeQuestion(bytes: Uint8Array): NodeQuestion | undefined {
  const value = parseRecord(bytes);
  if (!isText(value?.['group'])) return undefined;
  const { ask } = value;
  const hasValidSender = isOptional(value['from'], (from) => isRecord(from) && isAnswer.server(from));
  if (ask === 'server' && hasValidLevels(value) && hasValidSender && isPeerQuestion(value))
    return value as unknown as NodeQuestion;
  if (ask === 'change' && isOptional(value['timeoutMs'], isWhole) && isListOf(value['steps'], isStep))
    return value as unknown as NodeQuestion;
  if (ask === 'transfer' && isOptional(value['to'], isText)) return value as unknown as NodeQuestion;
  if (ask === 'forget' && isText(value['node'])) return value as unknown as NodeQuestion;
  if (ask === 'founding' && isFoundingQuestion(value['question'])) return value as unknown as NodeQuestion;
  return undefined;
}

/** Encodes an error for another node. */
export function errorAnswer(cause: unknown): ChangeAnswer {
  if (!(cause instanceof GrpError)) throw cause;
  const { code, kind, message, hint = '', context } = cause;
  return { error: { code, kind, message, hint, context } };
}

export function errorOf({ error }: Extract<ChangeAnswer, { error: object }>): GrpError {
  const { code, kind, message, hint, context } = error;
  return new GrpError({ code, kind, message, hint, context: { ...context } });
}

const stepTypes: readonly unknown[] = ['add-learner', 'add-voter', 'promote', 'demote', 'remove'];
const stepsMax = 64;
const textMax = 300;

const isAnswer: Readonly<Record<NodeQuestion['ask'], (answer: Record<string, unknown>) => boolean>> = {
  server: (facts) =>
    [facts['client'], facts['http']].every((value) => value === null || isText(value)) &&
    hasValidLevels(facts) &&
    isPeerFacts(facts),
  change: isChangeAnswer,
  transfer: isChangeAnswer,
  forget: ({ isRemoved, obstacle }) =>
    typeof isRemoved === 'boolean' && isOptional(obstacle, (text) => typeof text === 'string'),
  founding: ({ kind }) => typeof kind === 'string',
};

function isChangeAnswer({ status, error }: Record<string, unknown>): boolean {
  return isRecord(status) || (isRecord(error) && typeof error['code'] === 'string');
}

function isFoundingQuestion(value: unknown): boolean {
  if (!isRecord(value) || !isText(value['from'])) return false;
  const { kind, round } = value;
  if (kind === 'look') return true;
  if (kind === 'begin' || kind === 'outcome') return isText(round);
  if (kind !== 'pledge' || !isRecord(round) || !isText(round['id']) || !isText(round['founder'])) return false;
  return isListOf(round['members'], (peer) => isRecord(peer) && isText(peer['name']) && isText(peer['address']));
}

function isStep(value: unknown): boolean {
  if (!isRecord(value)) return false;
  return stepTypes.includes(value['type']) && isText(value['id']) && isOptional(value['address'], isText);
}

function isListOf(value: unknown, isOne: (one: unknown) => boolean): boolean {
  return Array.isArray(value) && value.length > 0 && value.length <= stepsMax && value.every((one) => isOne(one));
}

function isOptional(value: unknown, is: (value: unknown) => boolean): boolean {
  return value === undefined || is(value);
}

function isText(value: unknown): value is string {
  return typeof value === 'string' && value.length > 0 && value.length <= textMax;
}

function isWhole(value: unknown): boolean {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}
