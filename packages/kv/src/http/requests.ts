// The requests of the HTTP client that carry keys and values. Each can be sent as JSON (documents.ts) or as bytes
// (binary.ts). The client chooses the form for each attempt, because a proxy may refuse bytes.
import type { AtRevision, Carried } from '../backend.ts';
import type { CommandRequest } from '../codec.ts';
import { RangeRequest, RangeResponse } from '../messages.ts';
import * as binary from './binary.ts';
import { commandDocument, commands, jsonOf, parseAtRevision } from './documents.ts';

/** A request to `/v1/kv/<name>`. Its bodies are built on demand, because most requests need only one form. */
export interface HttpRequest<Result> {
  readonly name: string;
  readonly json: {
    body(): object;
    resultOf(document: object): Result;
  };
  /** Absent if the route takes only JSON. */
  readonly binary?: {
    body(): Uint8Array;
    resultOf(response: binary.BinaryResponse): Result;
  };
}

export function commandRequest<Request extends CommandRequest>(
  request: Request,
  requestId: Uint8Array,
): HttpRequest<Carried<Request>> {
  const [name, , shape] = commands[request.case as keyof typeof commands];
  return {
    name,
    json: {
      body: () => commandDocument(request, requestId),
      resultOf: (document) => parseAtRevision(shape, document) as unknown as Carried<Request>,
    },
    binary: {
      body: () => binary.encodeCommandRequest(request, requestId),
      resultOf: (response) => binary.resultOf(shape, response) as unknown as Carried<Request>,
    },
  };
}

/** Takes the output of `encodeBatch`. The result is the batch's encoded responses. */
export function batchRequest(batch: Uint8Array): HttpRequest<Uint8Array> {
  return {
    name: 'batch',
    json: {
      body: () => ({ commands: Buffer.from(batch.buffer, batch.byteOffset, batch.length).toString('base64') }),
      resultOf: (document) => Buffer.from((document as { readonly answers: string }).answers, 'base64'),
    },
    binary: { body: () => binary.encodeBatchRequest(batch), resultOf: ({ content }) => content },
  };
}

export function rangeRequest(request: RangeRequest): HttpRequest<AtRevision<RangeResponse>> {
  return {
    name: 'range',
    json: {
      body: () => jsonOf(RangeRequest, request),
      resultOf: (document) => parseAtRevision(RangeResponse, document),
    },
    binary: {
      body: () => binary.encodeRangeRequest(request),
      resultOf: (response) => binary.resultOf(RangeResponse, response),
    },
  };
}
