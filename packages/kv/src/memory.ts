// The store's part in keeping it within the memory of its servers. Only the leader of the log uses it, before it proposes.
import type { BudgetStatus, MemorySize, Shortfall, SizedState } from '@grp/core/edge';
import { keyOf } from './bytes.ts';
import * as codec from './codec.ts';
import type { CompletedRequests } from './completed-requests.ts';
import { leaseText } from './leases.ts';
import type { PutRequest, RequestOp, TxnRequest } from './messages.ts';
import { unknownKind, type KvState } from './state.ts';
import { addMemory, type Store } from './store.ts';

/** The memory for a lease, with its deadline. */
const leaseBytes = 500;
/** The history may use the memory that the keys leave free, and at least this share. */
const historyShare = 1 / 9;
/** A compaction leaves this share of what the history may use, so that the next one does not follow at once. */
const keptShare = 3 / 4;
/** The keys of `@grp/jobs`. */
const jobsPrefix = 'grp.jobs/';
/** The keys with which `once` and `runCoordinator` note a run. */
const runKey = /^cron\/|\.done$/;
/** A longer value is data, and does not only name the holder of a lock or the time of a run. */
const vitalBytesMax = 16_384;
/** A command without a kind. Every release refuses it, and changes nothing. */
const emptyCommand = new Uint8Array(0);

export function sizedStore(state: () => KvState, requests: () => CompletedRequests): SizedState {
  const used = (kind: keyof MemorySize): number => state().store.memory.live[kind] + state().leases.size * leaseBytes;
  const isRepeated = (command: Uint8Array): boolean => requests().get(idOf(command) ?? '') !== undefined;
  return {
    usedBytes: () => used('memoryBytes'),
    heapBytes: () => used('heapBytes'),
    isRepeated,
    requests: {
      idOf,
      responseTo(id, command, budget) {
        const response = requests().get(id);
        const batch = response && codec.commandsOfBatch(command);
        if (response === undefined || batch === undefined) return response;
        return withEmpty(command, batch, () => storeFullResult(state().store, budget())).answer(response);
      },
      forgottenThrough: (appliedIndex) => requests().forgottenThrough(appliedIndex),
    },
    admit(command, allowance) {
      const { store } = state();
      const batch = codec.commandsOfBatch(command);
      // A repeated batch gets its first response, in which some commands may be empty ones.
      if (batch !== undefined && isRepeated(command)) {
        return withEmpty(command, batch, () => storeFullResult(store, allowance));
      }
      const fits = (batch ?? [command]).map((one) => {
        const growth = growthOf(store, one);
        return allowance.take(growth.memoryBytes, growth);
      });
      if (!fits.includes(false)) return undefined;
      const full = (): Uint8Array => storeFullResult(state().store, allowance);
      if (batch === undefined) return { answer: full };
      if (!fits.includes(true)) return { answer: () => codec.encodeBatchResult(batch.map(full)) };
      const kept = batch.map((one, at) => (fits[at] === true ? one : emptyCommand));
      return withEmpty(codec.encodeBatch(kept, codec.requestIdOf(command)), batch, full);
    },
    tidying(maxBytes, heapBytesMax = maxBytes) {
      const room = { heapBytes: heapBytesMax, memoryBytes: maxBytes };
      const { store } = state();
      const { history } = store.memory;
      const maxOf = (kind: keyof MemorySize): number => Math.max(room[kind] - used(kind), room[kind] * historyShare);
      const [heapBytes, memoryBytes] = [maxOf('heapBytes'), maxOf('memoryBytes')];
      if (history.heapBytes <= heapBytes && history.memoryBytes <= memoryBytes) return undefined;
      const kept = { heapBytes: keptShare * heapBytes, memoryBytes: keptShare * memoryBytes };
      const { revision } = store.compactionTo(kept);
      if (revision <= store.compactedRevision) return undefined;
      return codec.encodeCommand({ case: 'compact', value: { revision: BigInt(revision), physical: false } });
    },
    lossOf(tidying) {
      const { request } = codec.decodeCommand(tidying) ?? {};
      const revision = request?.case === 'compact' ? Number(request.value.revision) : 0;
      const { freedBytes } = state().store.compactionTo({ heapBytes: 0, memoryBytes: 0 }, revision);
      return { freedBytes, what: `the history of keys before revision ${revision}` };
    },
  };
}

function idOf(command: Uint8Array): string | undefined {
  const id = codec.requestIdOf(command);
  return id.length === 0 ? undefined : keyOf(id);
}

/** A batch in which empty commands stand for refused ones, so that each response keeps its place. */
function withEmpty(rest: Uint8Array, asked: readonly Uint8Array[], full: () => Uint8Array): Required<Shortfall> {
  const wasEmptied = (result: Uint8Array, at: number): boolean => {
    const { answer: body } = codec.decodeResult(result);
    const isUnknown = body.case === 'refusal' && body.value.context.some(({ value }) => value === unknownKind);
    return isUnknown && codec.decodeCommand(asked[at] ?? emptyCommand)?.request.case !== undefined;
  };
  return {
    rest,
    answer(ofRest) {
      const results = codec.decodeBatchResults(ofRest);
      return results ? codec.encodeBatchResult(results.map((one, at) => (wasEmptied(one, at) ? full() : one))) : ofRest;
    },
  };
}

function storeFullResult({ revision }: Store, { limit, usedBytes, maxBytes, server }: BudgetStatus): Uint8Array {
  const facts = Object.entries({ bytes: usedBytes, max: maxBytes, server, ...(limit && { limit }) });
  const context = facts.map(([key, value]) => ({ key, value: String(value) }));
  return codec.encodeResult(revision, { case: 'refusal', value: { code: 'KV_FULL', context } });
}

/** What a command adds. It is vital if all that grows belongs to leases, locks and jobs. */
interface Growth extends MemorySize {
  readonly isVital: boolean;
}

const noGrowth: Growth = { heapBytes: 0, memoryBytes: 0, isVital: true };

function growthOf(store: Store, command: Uint8Array): Growth {
  const { request } = codec.decodeCommand(command) ?? {};
  if (request?.case === 'put') return growthOfPut(store, request.value);
  if (request?.case === 'txn') return growthOfTxn(store, request.value);
  return request?.case === 'leaseGrant' ? { heapBytes: leaseBytes, memoryBytes: leaseBytes, isVital: true } : noGrowth;
}

function growthOfPut(store: Store, { key, value, lease, ignoreValue }: PutRequest): Growth {
  if (ignoreValue) return noGrowth;
  const name = keyOf(key);
  const before = store.get(name);
  // A value that is no longer than before always passes, even if it moves into the heap.
  if (before !== undefined && value.length <= before.content.length) {
    const shrunkBytes = before.content.length - value.length;
    return { ...noGrowth, memoryBytes: -shrunkBytes };
  }
  const growth = { heapBytes: 0, memoryBytes: 0 };
  addMemory(growth, { key: name, content: value }, 1);
  if (before !== undefined) addMemory(growth, before, -1);
  const isOfLock = lease !== 0n && (name.endsWith(`/${leaseText(lease)}`) || runKey.test(name));
  return { ...growth, isVital: name.startsWith(jobsPrefix) || (isOfLock && value.length <= vitalBytesMax) };
}

/** Commands in between may change which branch runs, so the larger one counts. */
function growthOfTxn(store: Store, { success, failure }: TxnRequest): Growth {
  const growthOfOp = ({ request }: RequestOp): Growth => {
    if (request.case === 'requestPut') return growthOfPut(store, request.value);
    return request.case === 'requestTxn' ? growthOfTxn(store, request.value) : noGrowth;
  };
  const branches = [success, failure].map((branch) => branch.map(growthOfOp));
  const larger = (kind: keyof MemorySize): number =>
    Math.max(...branches.map((branch) => branch.reduce((sum, growth) => sum + growth[kind], 0)));
  const isVital = branches.flat().every((growth) => growth.isVital);
  return { heapBytes: larger('heapBytes'), memoryBytes: larger('memoryBytes'), isVital };
}
