// The binary form of the HTTP API, for both its servers and its clients. See PROTOCOL.md.
//
// The routes that carry keys and values take their messages as Protocol Buffers too, which spares a large value the
// conversion to base64 and JSON. A request has the same effect in either form, and even becomes the same log entry, so
// a client may retry it in the other form. Errors are always JSON.
//
// A client builds a body with `encodeRequest` and its relatives, and reads the response with `decodeResponse`. A server
// passes the body to `answerBinaryRequest`.
import { blob, bool, create, decodeShape, message, optional, uint } from '@grp/core/internal';
import { ByteWriter, type Shape, type ValueOf } from '@grp/core/wire';
import type { AtRevision, ExecuteOptions } from '../backend.ts';
import type { CommandRequest } from '../codec.ts';
import { RangeRequest, RangeResponse } from '../messages.ts';
import { isTooOld } from '../positioned-log.ts';
import { bytesTag } from '../tags.ts';
import { itemsOfEncodedTxn, sizeOfEncodedTxn } from '../txn-size.ts';
import {
  checkBatch,
  checkItems,
  commandNamed,
  commands,
  invalid,
  requestIdBytes,
  type ServingBackend,
} from './documents.ts';

/** The content type of binary requests and responses. A server that takes it lists it in its status. */
export const binaryType = 'application/x-protobuf';

/** The request names that `answerBinaryRequest` serves. */
export const binaryRequestNames: readonly string[] = [
  ...Object.values(commands).map(([name]) => name),
  'batch',
  'range',
];

/** In both directions, this field holds the encoded message of the route. */
const contentField = 1;

const BinaryRequest = message({ content: blob(contentField), requestId: blob(2) });

/** Apart from `content`, the fields are those that a server adds to a JSON response. */
export type BinaryResponse = ValueOf<typeof BinaryResponse> & { readonly content: Uint8Array };
const BinaryResponse = message({
  content: optional(blob(contentField)),
  revision: uint(2),
  position: optional(uint(3)),
  isTooOld: bool(4),
});

/** Writes the content of a request or response. */
type WriteContent = (writer: ByteWriter) => void;

/** Writes the content in place, because encoding it separately would copy a large value once more. */
function encodeAround<Value extends object>(shape: Shape<Value>, fields: Partial<Value>, write: WriteContent) {
  const writer = new ByteWriter();
  shape.write(writer, create(shape, fields));
  return writer
    .u8(bytesTag(contentField))
    .nested(() => write(writer))
    .finish();
}

/** Returns the body of a request for a single command. */
export function encodeCommandRequest(request: CommandRequest, requestId: Uint8Array): Uint8Array {
  const [, shape] = commands[request.case as keyof typeof commands];
  return encodeAround(BinaryRequest, { requestId }, (writer) => shape.write(writer, request.value as object));
}

/** Returns the body of a request for a batch, which contains its own request id. */
export function encodeBatchRequest(batch: Uint8Array): Uint8Array {
  return encodeAround(BinaryRequest, {}, (writer) => writer.raw(batch));
}

export function encodeRangeRequest(request: RangeRequest): Uint8Array {
  return encodeAround(BinaryRequest, {}, (writer) => RangeRequest.write(writer, request));
}

/** @throws Error if the body is malformed */
export function decodeResponse(body: Uint8Array): BinaryResponse {
  const response = decodeShape(BinaryResponse, body);
  // A server writes the content last, even if it is empty. Without it, the body has been cut between two fields.
  if (response?.content === undefined) throw new Error('its response cannot be read');
  return { ...response, content: response.content };
}

/**
 * Returns the message in a response. Its keys and values are views of the response's body.
 * @throws GrpError KV_REQUEST_INVALID
 */
export function resultOf<Value>(shape: Shape<Value>, { revision, content }: BinaryResponse): AtRevision<Value> {
  return { revision, value: decoded(shape, content) };
}

/**
 * Like `answerKvRequest`, for a binary body. The response has a buffer of its own, which the caller may free.
 * @throws GrpError KV_REQUEST_INVALID, or the error with which the store refuses the request
 */
export async function answerBinaryRequest(
  backend: ServingBackend,
  { name, body }: { readonly name: string; readonly body: Uint8Array },
  options: ExecuteOptions,
): Promise<Uint8Array> {
  try {
    const { revision, write } = await execute(backend, name, decoded(BinaryRequest, body), options);
    return encodeAround(BinaryResponse, { revision, position: backend.position }, write);
  } catch (cause) {
    if (!isTooOld(cause)) throw cause;
    return encodeAround(BinaryResponse, { isTooOld: true, position: backend.position }, () => {});
  }
}

async function execute(
  backend: ServingBackend,
  name: string,
  { content, requestId }: ValueOf<typeof BinaryRequest>,
  options: ExecuteOptions,
): Promise<{ readonly revision: number; readonly write: WriteContent }> {
  if (name === 'batch' && backend.batch !== undefined) {
    checkBatch(content);
    // Each response in a batch has its own revision.
    const answers = await backend.batch(content, options);
    return { revision: 0, write: (writer) => writer.raw(answers) };
  }
  if (name === 'range') {
    const { revision, value } = await backend.range(decoded(RangeRequest, content), options);
    return { revision, write: (writer) => RangeResponse.write(writer, value) };
  }

  const [kind, request, response] = commandNamed(name);
  if (requestId.length !== 0 && requestId.length !== requestIdBytes) {
    throw invalid(`requestId must have ${requestIdBytes} bytes`);
  }
  if (kind === 'txn') {
    await backend.checkTxnSize?.(sizeOfEncodedTxn(content), options);
    checkItems(itemsOfEncodedTxn(content));
  }
  const command = { case: kind, value: decoded(request, content) } as unknown as CommandRequest;
  const id = requestId.length === 0 ? undefined : new Uint8Array(requestId);
  const { revision, value } = await backend.execute(command, { ...options, requestId: id });
  return { revision, write: (writer) => response.write(writer, value as object) };
}

function decoded<Value>(shape: Shape<Value>, bytes: Uint8Array): Value {
  const value = decodeShape(shape, bytes);
  if (value === undefined) throw invalid('its bytes are not a message of kv.proto');
  return value;
}
