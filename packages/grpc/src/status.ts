import { literalHeader } from './http2/headers.ts';

/** The gRPC status codes. */
export const status = {
  OK: 0,
  CANCELLED: 1,
  UNKNOWN: 2,
  INVALID_ARGUMENT: 3,
  DEADLINE_EXCEEDED: 4,
  NOT_FOUND: 5,
  ALREADY_EXISTS: 6,
  PERMISSION_DENIED: 7,
  RESOURCE_EXHAUSTED: 8,
  FAILED_PRECONDITION: 9,
  ABORTED: 10,
  OUT_OF_RANGE: 11,
  UNIMPLEMENTED: 12,
  INTERNAL: 13,
  UNAVAILABLE: 14,
  DATA_LOSS: 15,
  UNAUTHENTICATED: 16,
} as const;

/** How a call ended. */
export interface GrpcStatus {
  readonly code: number;
  readonly details: string;
  /** Additional trailers to send. Names must be in lower case, and values in ASCII. */
  readonly trailers?: Readonly<Record<string, string>>;
}

/** Throw this from a method to end the call with a specific status. */
export class StatusError extends Error {
  readonly status: GrpcStatus;

  constructor(status: GrpcStatus) {
    super(status.details);
    this.status = status;
  }
}

const succeeded = literalHeader('grpc-status', '0');

/** Clients reject very long headers, so the details have a length limit both before and after percent-encoding. */
const detailsMax = 4_000;
const escapedBytesMax = 6_000;

/** Encodes a status as the trailers that end a response. */
export function trailersOf({ code, details, trailers }: GrpcStatus): Buffer {
  if (code === status.OK && trailers === undefined) return succeeded;
  const message = code !== status.OK && { 'grpc-message': escaped(details.slice(0, detailsMax)) };
  const all = { 'grpc-status': `${code}`, ...message, ...trailers };
  return Buffer.concat(Object.entries(all).map(([name, value]) => literalHeader(name, value)));
}

/** Percent-encodes text for `grpc-message`. Printable ASCII other than `%` is left as it is. */
function escaped(text: string): string {
  let result = '';
  for (const character of text) {
    if (result.length >= escapedBytesMax) break;
    const isPlain = character >= ' ' && character <= '~' && character !== '%';
    result += isPlain ? character : Buffer.from(character).toString('hex').toUpperCase().replaceAll(/../g, '%$&');
  }
  return result.replaceAll(/^ | $/g, '%20'); // HTTP/2 forbids a space at either end of a header value.
}
