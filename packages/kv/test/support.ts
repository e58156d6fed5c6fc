import { create } from '@grp/core/internal';
import { utf8 } from '../src/bytes.ts';
import { decodeResult, encodeCommand, errorOfRefusal, type CommandRequest } from '../src/codec.ts';
import {
  CompactionRequest,
  Compare,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  type RequestOp,
  type TxnRequest,
} from '../src/messages.ts';
import type { Answer } from '../src/log-messages.ts';
import type { KvMachine } from '../src/kv-machine.ts';

export const put = (key: string, value: string, more: Partial<PutRequest> = {}) =>
  ({ case: 'put', value: create(PutRequest, { key: utf8(key), value: utf8(value), ...more }) }) as const;

export const del = (key: string, end = '', prevKv = false) =>
  ({
    case: 'deleteRange',
    value: create(DeleteRangeRequest, { key: utf8(key), rangeEnd: utf8(end), prevKv }),
  }) as const;

export const range = (key: string, more: Partial<RangeRequest> = {}) =>
  create(RangeRequest, { key: utf8(key), ...more });

export const grant = (id: bigint, ttl: number) =>
  ({ case: 'leaseGrant', value: { ID: id, TTL: BigInt(ttl) } }) as const;

export const revoke = (id: bigint) => ({ case: 'leaseRevoke', value: { ID: id } }) as const;

export const keepAlive = (id: bigint) => ({ case: 'leaseKeepAlive', value: { ID: id } }) as const;

export const compact = (revision: number) =>
  ({ case: 'compact', value: create(CompactionRequest, { revision: BigInt(revision) }) }) as const;

export const txn = (
  compare: readonly Partial<Compare>[],
  success: readonly RequestOp[],
  failure: readonly RequestOp[] = [],
) =>
  ({
    case: 'txn',
    value: { compare: compare.map((one) => create(Compare, one)), success, failure } satisfies TxnRequest,
  }) as const;

/** A command as an operation of a transaction. */
export function op(request: ReturnType<typeof put | typeof del | typeof txn> | ReturnType<typeof range>): RequestOp {
  if (!('case' in request)) return { request: { case: 'requestRange', value: request } };
  if (request.case === 'put') return { request: { case: 'requestPut', value: request.value } };
  if (request.case === 'txn') return { request: { case: 'requestTxn', value: request.value } };
  return { request: { case: 'requestDeleteRange', value: request.value } };
}

/** Applies a command and gives what it was answered. @throws GrpError the refusal */
export function apply<Request extends CommandRequest>(
  machine: KvMachine,
  request: Request,
  requestId?: Uint8Array<ArrayBuffer>,
): { readonly revision: number; readonly value: Extract<Answer['answer'], { case: Request['case'] }>['value'] } {
  const { revision, answer } = decodeResult(machine.apply(encodeCommand(request, requestId)));
  if (answer.case === 'refusal') throw errorOfRefusal(answer.value);
  return { revision: Number(revision), value: answer.value as never };
}

export function clone(machine: KvMachine, other: KvMachine): KvMachine {
  const pieces = [...machine.snapshot()];
  for (const [at, piece] of pieces.entries()) {
    other.restore(piece, { isFirst: at === 0, isLast: at === pieces.length - 1 });
  }
  return other;
}

export function snapshotBytes(machine: KvMachine): Uint8Array {
  return Buffer.concat([...machine.snapshot()]);
}
