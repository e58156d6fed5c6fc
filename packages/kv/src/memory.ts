// Implements `SizedState` for the key-value store, which lets the Raft leader keep the store within the memory of every
// server. Nothing here changes the state: the leader uses it to decide what to propose.
//
// When memory is short, the leader calls `admit` before it proposes a command. `admit` estimates how much the command
// would add, and refuses it with KV_FULL if it does not fit. In a batch, only the commands that do not fit are refused.
// They are replaced with empty commands, and their responses are later replaced with KV_FULL. "Vital" commands, which
// leases, locks and jobs depend on, may use a small reserve even when the store is full.
//
// The leader also calls `tidying`, which returns a compaction if the history of the keys takes too much memory.
//
// See docs/adr/0028-the-leader-keeps-the-budget.md.
import type { BudgetStatus, Shortfall, SizedState } from '@grp/core';
import type { MemorySize } from '@grp/core/internal';
import { keyOf } from './bytes.ts';
import * as codec from './codec.ts';
import type { CompletedRequests } from './completed-requests.ts';
import { leaseText } from './leases.ts';
import type { PutRequest, RequestOp, TxnRequest } from './messages.ts';
import { unknownKind, type KvState } from './state.ts';
import { addMemory, type Store } from './store.ts';

/** The estimated memory for one lease, including its deadline. */
const leaseBytes = 500;
/** The history may use all memory that the keys and leases leave free, but at least this fraction of the limit. */
const historyShare = 1 / 9;
/** A compaction shrinks the history to this fraction of what it may use, so that the next is not due immediately. */
const keptShare = 3 / 4;
/** The prefix of the keys of `@grp/jobs`. */
const jobsPrefix = 'grp.jobs/';
/** A put to the key of a lock is vital only up to this value size. A larger value is application data. */
const vitalBytesMax = 16_384;
/** A placeholder for a refused command. Every server answers it with the refusal `unknownKind` and changes nothing. */
const emptyCommand = new Uint8Array(0);

/** The arguments are functions because restoring a snapshot replaces both objects. */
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
        // The remembered response may contain the results of placeholders, which must become KV_FULL again.
        return shortfallOfBatch(command, batch, () => storeFullResult(state().store, budget())).answer(response);
      },
      forgottenThrough: (appliedIndex) => requests().forgottenThrough(appliedIndex),
    },
    admit(command, allowance) {
      const { store } = state();
      const batch = codec.commandsOfBatch(command);
      // A retried batch needs no memory, because it only gets its original response. The results of any placeholders
      // in that response must still become KV_FULL.
      if (batch !== undefined && isRepeated(command)) {
        return shortfallOfBatch(command, batch, () => storeFullResult(store, allowance));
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
      return shortfallOfBatch(codec.encodeBatch(kept, codec.requestIdOf(command)), batch, full);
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

/**
 * Tells the leader to propose the batch `rest`, and to turn the responses to its placeholders into KV_FULL refusals.
 * Placeholders keep every response at the same position as its command.
 * @param asked the commands that the client sent
 * @param full creates the KV_FULL response
 */
function shortfallOfBatch(rest: Uint8Array, asked: readonly Uint8Array[], full: () => Uint8Array): Required<Shortfall> {
  // A command was replaced if it was refused as being of an unknown kind, although the client sent a known kind.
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

/** The memory that a command would add, which is negative if it frees memory. */
interface Growth extends MemorySize {
  /** Whether everything that grows belongs to leases, locks or jobs, so that the command may use the reserve. */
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
  // A value that does not grow is always admitted. This holds even if it becomes short enough to be stored as a string,
  // which moves it into the heap.
  if (before !== undefined && value.length <= before.content.length) {
    const shrunkBytes = before.content.length - value.length;
    return { ...noGrowth, memoryBytes: -shrunkBytes };
  }
  const growth = { heapBytes: 0, memoryBytes: 0 };
  addMemory(growth, { key: name, content: value }, 1);
  if (before !== undefined) addMemory(growth, before, -1);
  // Locks, elections and barriers use keys of the form `NAME/LEASE_ID`.
  const isLockKey = lease !== 0n && name.endsWith(`/${leaseText(lease)}`);
  return { ...growth, isVital: name.startsWith(jobsPrefix) || (isLockKey && value.length <= vitalBytesMax) };
}

/** Returns the growth of the larger branch, because commands that are applied first may change which branch runs. */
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
