import { isRecord, parseRecord } from '@grp/core';
import {
  encodeJson,
  isGroupResponse,
  isGroupRequest,
  isListOf,
  isOptional,
  isText,
  type GroupResponses,
  type GroupRequest,
} from '@grp/raft/internal';
import {
  raftError,
  type FoundingAnswer,
  type FoundingQuestion,
  type LevelFacts,
  type PeerFacts,
  type PeerRequests,
  type Verdict,
} from '@grp/raft/protocol';
import type { Forgetting } from '../roles/running-role.ts';

/** The requests between nodes on the port of raft. `group` is the name with the lineage. */
export type NodeRequest =
  | GroupRequest
  /** Forgets a dead node, for a node that lacks the group. Release 0.1.0 closes the stream. */
  | { readonly ask: 'forget'; readonly group: string; readonly node: string }
  | { readonly ask: 'founding'; readonly group: string; readonly question: FoundingQuestion };

/** The facts that a server sends about itself. */
export interface ServerFacts extends PeerFacts, Verdict, LevelFacts {
  /** Its address for clients of the group's service. */
  readonly client: string | null;
  /** The address of its HTTP API, if hosts that reach `peer` can reach it. */
  readonly http: string | null;
  /** Behind NAT: the ports to try if those of `client` and `http` are closed. Releases up to 0.3.0 do not report it. */
  readonly otherPorts?: { readonly client?: number; readonly http?: number };
  /** False: its node does not run the membership, so it responds at no seed address. */
  readonly hasSwim?: boolean;
  /** The size of the group's state that its memory can hold, beside its other states. Release 0.1.0 does not report it. */
  readonly budgetBytes?: number;
  /** Its clock when it sent these facts, in Unix ms. Release 0.1.0 does not report it. */
  readonly wallMs?: number;
  /** Of the limits for entries before the first one with limits, those that are no defaults. 0.2.0 does not report it. */
  readonly firstLimits?: unknown;
}

/** The response for each kind of request. */
export interface Responses extends GroupResponses {
  readonly server: ServerFacts;
  readonly forget: Forgetting;
  readonly founding: FoundingAnswer;
}

/** Sends a request to the node at `to`. @throws GrpError RAFT_PEER_SILENT, also for an invalid response */
export async function askNode<Request extends NodeRequest>(
  requests: PeerRequests,
  to: string,
  request: Request,
  timeoutMs: number,
): Promise<Responses[Request['ask']]> {
  const isPoll = request.ask === 'server' && 'from' in request;
  const response = parseRecord(await requests.ask(to, encodeJson(request), timeoutMs, isPoll));
  if (response === undefined || !isResponse[request.ask](response)) {
    throw raftError('RAFT_ANSWER_INVALID', { context: { address: to, question: request.ask } });
  }
  return response as unknown as Responses[Request['ask']];
}

/** Undefined: this is not a request of this version. */
export function decodeRequest(bytes: Uint8Array): NodeRequest | undefined {
  const value = parseRecord(bytes);
  if (!isText(value?.['group'])) return undefined;
  const { ask } = value;
  const hasValidSender = isOptional(value['from'], (from) => isRecord(from) && isResponse.server(from));
  if (isGroupRequest(value)) return hasValidSender ? value : undefined;
  if (ask === 'forget' && isText(value['node'])) return value as unknown as NodeRequest;
  if (ask === 'founding' && isFoundingRequest(value['question'])) return value as unknown as NodeRequest;
  return undefined;
}

const foundersMax = 64;

const isResponse: Readonly<Record<NodeRequest['ask'], (response: Record<string, unknown>) => boolean>> = {
  server: (facts) =>
    [facts['client'], facts['http']].every((value) => value === null || isText(value)) &&
    isGroupResponse('server', facts),
  change: (response) => isGroupResponse('change', response),
  transfer: (response) => isGroupResponse('transfer', response),
  forget: ({ isRemoved, obstacle }) =>
    typeof isRemoved === 'boolean' && isOptional(obstacle, (text) => typeof text === 'string'),
  founding: ({ kind }) => typeof kind === 'string',
};

function isFoundingRequest(value: unknown): boolean {
  if (!isRecord(value) || !isText(value['from'])) return false;
  const { kind, round } = value;
  if (kind === 'look') return true;
  if (kind === 'begin' || kind === 'outcome') return isText(round);
  if (kind !== 'pledge' || !isRecord(round) || !isText(round['id']) || !isText(round['founder'])) return false;
  const { members } = round;
  const isPeer = (peer: unknown): boolean => isRecord(peer) && isText(peer['name']) && isText(peer['address']);
  return isListOf(members, isPeer, foundersMax) && members.length > 0;
}
