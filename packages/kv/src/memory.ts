// The store's part in keeping it within the memory of its servers. Only the leader of the log uses it, before it proposes.
import type { Allowance, Shortfall, SizedState } from '@grp/core/edge';
import { keyOf } from './bytes.ts';
import * as codec from './codec.ts';
import type { PutRequest, RequestOp, TxnRequest } from './messages.ts';
import { unknownKind, type KvState } from './state.ts';
import { sizeOf, type Store } from './store.ts';

/** The memory for a lease, with its deadline. */
const leaseBytes = 500;
/** The history may use the memory that the keys leave free, and at least this share. */
const historyShare = 1 / 8;
/** A command without a kind. Every release refuses it, and changes nothing. */
const emptyCommand = new Uint8Array(0);

/** @param hasAnswered whether the store remembers a request */
export function sizedStore(state: () => KvState, hasAnswered: (requestId: Uint8Array) => boolean): SizedState {
  const usedBytes = (): number => state().store.liveBytes + state().leases.size * leaseBytes;
  const isRepeated = (command: Uint8Array): boolean => {
    const isBatch = codec.commandsOfBatch(command) !== undefined;
    const requestId = isBatch ? codec.requestIdOf(command) : codec.decodeCommand(command)?.requestId;
    return requestId !== undefined && hasAnswered(requestId);
  };
  return {
    usedBytes,
    isRepeated,
    admit(command, allowance) {
      const { store } = state();
      const batch = codec.commandsOfBatch(command);
      // A repeated batch gets its first answer, in which some commands may be empty ones.
      if (batch !== undefined && isRepeated(command))
        return withEmpty(command, batch, () => fullAnswer(store, allowance));
      const fits = (batch ?? [command]).map((one) => allowance.take(growthOf(store, one)));
      if (!fits.includes(false)) return undefined;
      const full = (): Uint8Array => fullAnswer(state().store, allowance);
      if (batch === undefined) return { answer: full };
      if (!fits.includes(true)) return { answer: () => codec.encodeBatchAnswer(batch.map(full)) };
      const kept = batch.map((one, at) => (fits[at] === true ? one : emptyCommand));
      return withEmpty(codec.encodeBatch(kept, codec.requestIdOf(command)), batch, full);
    },
    tidying(maxBytes) {
      const { store } = state();
      const historyMax = Math.max(maxBytes - usedBytes(), maxBytes * historyShare);
      if (store.bytes - store.liveBytes <= historyMax) return undefined;
      const revision = store.oldestWithin(historyMax / 2);
      if (revision <= store.compactedRevision) return undefined;
      return codec.encodeCommand({ case: 'compact', value: { revision: BigInt(revision), physical: false } });
    },
  };
}

/** A batch in which empty commands stand for refused ones, so that each answer keeps its place. */
function withEmpty(rest: Uint8Array, asked: readonly Uint8Array[], full: () => Uint8Array): Shortfall {
  const wasEmptied = (answer: Uint8Array, at: number): boolean => {
    const { answer: body } = codec.decodeAnswer(answer);
    const isUnknown = body.case === 'refusal' && body.value.context.some(({ value }) => value === unknownKind);
    return isUnknown && codec.decodeCommand(asked[at] ?? emptyCommand)?.request.case !== undefined;
  };
  return {
    rest,
    answer(ofRest) {
      const answers = codec.answersOfBatch(ofRest);
      return answers ? codec.encodeBatchAnswer(answers.map((one, at) => (wasEmptied(one, at) ? full() : one))) : ofRest;
    },
  };
}

function fullAnswer({ revision }: Store, { usedBytes, maxBytes, server }: Allowance): Uint8Array {
  const facts = Object.entries({ bytes: usedBytes, max: maxBytes, server });
  const context = facts.map(([key, value]) => ({ key, value: String(value) }));
  return codec.encodeAnswer(revision, { case: 'refusal', value: { code: 'KV_FULL', context } });
}

function growthOf(store: Store, command: Uint8Array): number {
  const { request } = codec.decodeCommand(command) ?? {};
  if (request?.case === 'put') return growthOfPut(store, request.value);
  if (request?.case === 'txn') return growthOfTxn(store, request.value);
  return request?.case === 'leaseGrant' ? leaseBytes : 0;
}

function growthOfPut(store: Store, { key, value, ignoreValue }: PutRequest): number {
  if (ignoreValue) return 0;
  const name = keyOf(key);
  const before = store.get(name);
  return sizeOf({ key: name, content: value }) - (before === undefined ? 0 : sizeOf(before));
}

/** Commands in between may change which branch runs, so the larger one counts. */
function growthOfTxn(store: Store, { success, failure }: TxnRequest): number {
  const growthOfOp = ({ request }: RequestOp): number => {
    if (request.case === 'requestPut') return growthOfPut(store, request.value);
    return request.case === 'requestTxn' ? growthOfTxn(store, request.value) : 0;
  };
  return Math.max(...[success, failure].map((branch) => branch.reduce((sum, op) => sum + growthOfOp(op), 0)));
}
