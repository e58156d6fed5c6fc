// The web page's HTTP requests and their errors. The stores send most requests through `ask` of session.ts, which adds
// the session.

/**
 * A failed request. `code` is usually the node's error code. It is `AWAY` if the node did not respond, and `HTTP` if
 * the response was not one of the node's error documents.
 */
export class ApiError extends Error {
  override readonly name = 'ApiError';
  readonly code: string;
  readonly hint: string | undefined;
  /** Whether the error is transient, so that a retry may succeed. */
  readonly isPassing: boolean;

  constructor(code: string, message: string, isPassing: boolean, hint?: string) {
    super(message);
    this.code = code;
    this.hint = hint;
    this.isPassing = isPassing;
  }
}

/**
 * Returns the report of a failed change, such as `a.txt is not deleted: …`. After a transient error, the change may
 * still have taken effect, and the report says so.
 */
export function failureText(subject: string, done: string, cause: unknown): string {
  const { isPassing, message } = cause as ApiError;
  return `${subject} ${isPassing ? 'may not be' : 'is not'} ${done}: ${message}`;
}

/** Returns what a view says if it could not load. After a transient error, it keeps trying. */
export function loadText(subject: string, { message, isPassing }: ApiError): string {
  return `${subject} could not be loaded. ${message}${isPassing ? ' This page keeps trying.' : ''}`;
}

/** Waits before the next attempt after a transient error. */
export function pause(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 1_000));
}

/** The error code for a request to which the node did not respond. */
export const away = 'AWAY';
/** The timeout of a request. It is far longer than a leader election, so a request that reaches it is stuck. */
const timeoutMs = 20_000;

export interface RequestOptions {
  readonly method?: 'GET' | 'POST' | 'DELETE';
  /** An object is sent as JSON, and a string as plain text. */
  readonly body?: object | string;
  /** Identifies the exact room that a message is meant for, as opposed to a later room of the same name. */
  readonly incarnation?: string | undefined;
}

/**
 * Sends a request, and returns the parsed JSON response.
 * @param proof identifies the page's session. All tabs share one cookie, so the node uses this to refuse the request if
 *   another tab has logged in since.
 * @throws ApiError
 */
export async function ask<Result>(
  path: string,
  { method = 'GET', body, incarnation }: RequestOptions,
  proof?: string,
): Promise<Result> {
  const headers = {
    ...(typeof body === 'object' && { 'content-type': 'application/json' }),
    ...(proof && { 'grp-session': proof }),
    ...(incarnation && { 'grp-incarnation': incarnation }),
  };
  const content = body !== undefined && { body: typeof body === 'string' ? body : JSON.stringify(body) };
  let response: Response;
  let text: string;
  try {
    response = await fetch(path, { method, headers, signal: AbortSignal.timeout(timeoutMs), ...content });
    text = await response.text();
  } catch {
    throw noResponse();
  }
  return parseResponse(response.status, text) as Result;
}

/** Returns the error for a response that is missing or truncated. */
export function noResponse(): ApiError {
  return new ApiError(away, 'The node behind this page does not respond.', true);
}

/**
 * Parses the JSON body of a response.
 * @throws ApiError if the status reports a failure, or the body is truncated
 */
export function parseResponse(status: number, text: string): unknown {
  if (status >= 300) throw parseError(status, text);
  try {
    return JSON.parse(text);
  } catch {
    // If a response does not state its length, invalid JSON is the only sign that it was truncated.
    throw noResponse();
  }
}

/** The messages and hints of these errors are written for operators, and name the addresses of the servers. */
const outageCodes: readonly string[] = ['CHAT_NO_QUORUM', 'CHAT_UNREACHABLE'];

function parseError(status: number, text: string): ApiError {
  // Transient errors are 429 (too many requests), and statuses from 502 up, such as 503 (unavailable).
  const isPassing = status === 429 || status >= 502;
  try {
    const { error } = JSON.parse(text) as { readonly error: { code: string; message: string; hint?: string } };
    if (outageCodes.includes(error.code)) return new ApiError(error.code, 'Too few servers respond.', isPassing);
    return new ApiError(error.code, error.message, isPassing, error.hint);
  } catch {
    return new ApiError('HTTP', `The node responded with status ${status}.`, isPassing);
  }
}

/** Returns the URL of a file's content. Without `version`, the URL refers to the newest version. */
export function fileUrl(name: string, version?: number): string {
  const path = name.split('/').map(encodeURIComponent).join('/');
  return `/v1/dfs/files/${path}${version === undefined ? '' : `?version=${version}`}`;
}

/** Returns a random id of 32 hexadecimal digits. The servers use such ids to recognize a retried request. */
export function requestId(): string {
  return [...crypto.getRandomValues(new Uint8Array(16))].map((byte) => byte.toString(16).padStart(2, '0')).join('');
}
