// The web page's link to the node that served it: who is logged in, whether the node responds, and the helpers for HTTP
// requests. main.tsx creates one `SessionStore`, and the other stores make most requests through its `ask`.
//
// A loaded page serves at most one session. When the session ends, or another tab logs in as someone else, the page
// reloads, so that the next user finds nothing of the previous one in it.
//
// The page distinguishes two kinds of outage:
// - The node is "away" if it does not respond at all. The page keeps probing it, and after a few seconds moves to the
//   same page on another node.
// - The chat is "stalled" if requests fail although the node is not known to be away, for example because the chat has
//   lost its majority. The page then waits.
import { effect, signal } from '@preact/signals';
import { firstThere, forgetOrRemember, isThere, remembered } from '../browser.ts';

export interface Session {
  readonly name: string;
  /** Whether the page offers the team files, which belong to no room. */
  readonly files: boolean;
  /** Whether users can put files into rooms. */
  readonly roomFiles: boolean;
  /** The URLs of this page on other nodes. */
  readonly others: readonly string[];
  /**
   * A hash of the session's token, which is the same on every node. It lets the page identify its session without
   * knowing the token.
   */
  readonly proof: string;
}

export type SessionStore = ReturnType<typeof createSession>;

const pollIntervalMs = 1_000;
/** How long the page waits for its node before it moves to another. A node that merely restarts is back sooner. */
const restartGraceMs = 4_000;

/**
 * A localStorage key that is set from the start of a logout until the node confirms it. Only a node can delete the
 * session's cookie, so if the node is away, `refresh` completes the logout later. Other tabs watch this key too.
 */
export const logoutKey = 'grp-logout';

/** What a session needs from its page. */
interface SessionPage {
  /** Navigates to this page on the node with this URL. */
  readonly move: (url: string) => void;
  /** Whether something would be lost by going to another node now. */
  readonly isBound: () => boolean;
  /** Reloads the page, which discards everything that it holds of the ended session. */
  readonly restart: () => void;
}

/** Creates the store that tracks the session and the health of the node, and starts to ask who is logged in. */
export function createSession(page: SessionPage) {
  /**
   * The session, or null if nobody is logged in. Undefined until the node has responded, and after the session ends.
   */
  const session = signal<Session | null | undefined>(undefined);
  const { awaySince, others, moveOn } = watchNode(page, refresh);
  /** When the chat became stalled, in Unix ms. Undefined while it works. */
  const stalledSince = signal<number | undefined>(undefined);
  let hasEnded = false;

  /**
   * Sends a request, and uses its outcome to update `awaySince` and to detect the end of the session.
   * @throws ApiError
   */
  async function askAndWatch<Result>(path: string, options: RequestOptions = {}): Promise<Result> {
    const sessionAtStart = session.peek();
    try {
      const response = await ask<Result>(path, options, sessionAtStart?.proof);
      awaySince.value = undefined;
      return response;
    } catch (cause) {
      const { code } = cause as ApiError;
      // A request can time out although the node is up, for example while the chat has no majority. So probe the node
      // before declaring it away. (The empty URL means this page's node.)
      if (code === away && !(await isThere(''))) awaySince.value ??= Date.now();
      else awaySince.value = undefined;
      if (code === 'CHAT_NOT_LOGGED_IN' && sessionAtStart) end();
      throw cause;
    }
  }

  /** Removes the user's data from the screen immediately, without waiting for the reload. */
  function hide(): void {
    hasEnded = true;
    session.value = undefined;
  }

  /** Ends the page's session, by hiding the user's data and reloading the page. Further calls do nothing. */
  function end(): void {
    if (hasEnded) return;
    hide();
    page.restart();
  }

  /** Applies what the node has said about the session. Reloads the page if it was serving a different session. */
  function adopt(reported: Session | null): void {
    const current = session.peek();
    if (current && (current.name !== reported?.name || current.proof !== reported.proof)) end();
    if (hasEnded) return;
    session.value = reported;
    if (reported !== null) others.value = reported.others;
  }

  /** Completes a pending logout, and asks the node who is logged in. A failure is not treated as being logged out. */
  async function refresh(): Promise<void> {
    try {
      if (remembered(logoutKey) !== undefined) await deleteSession(askAndWatch);
      const reported = await askAndWatch<Session | { readonly name: null }>('/api/session');
      stalledSince.value = undefined;
      adopt(reported.name === null ? null : reported);
    } catch {
      // Retry only if the page is still waiting for its first answer. While the node is away, `watchNode` retries.
      if (awaySince.value !== undefined || session.value !== undefined) return;
      stalledSince.value ??= Date.now();
      setTimeout(() => void refresh(), pollIntervalMs);
    }
  }

  /** Posts credentials to `path`, and adopts the session that the node returns. */
  async function startSession(path: string, body: object): Promise<void> {
    adopt(await askAndWatch<Session>(path, { method: 'POST', body }));
  }

  void refresh();

  return {
    session,
    awaySince,
    stalledSince,
    moveOn,
    refresh,
    end,
    ask: askAndWatch,
    logIn: (name = '', password = '') => startSession('/api/session', { name, password }),
    /** Creates an account with an invitation, and logs in. */
    register: (name: string, password: string, invitation: string) =>
      startSession('/api/account', { name, password, invitation }),
    async logOut() {
      hide();
      forgetOrRemember(logoutKey, 'wanted');
      await deleteSession(askAndWatch).catch(() => {});
      page.restart();
    },
  };
}

/**
 * Probes the node repeatedly while it is away. After `restartGraceMs`, moves the page to another node, unless something
 * would be lost by that.
 */
function watchNode({ move, isBound }: SessionPage, refresh: () => Promise<void>) {
  /** When the node stopped responding, in Unix ms. Undefined while it responds. */
  const awaySince = signal<number | undefined>(undefined);
  /** The URLs of this page on other nodes, as the session last reported them. */
  const others = signal<readonly string[]>([]);

  /** Moves to the first other node that responds, if there is one. */
  async function moveOn(): Promise<void> {
    const url = await firstThere(others.value);
    if (url !== undefined) move(url);
  }

  async function probeWhileAway(): Promise<void> {
    await refresh();
    if (awaySince.value === undefined) return;
    if (Date.now() - awaySince.value > restartGraceMs && !isBound()) await moveOn();
    setTimeout(() => void probeWhileAway(), pollIntervalMs);
  }

  // Start one loop of probes each time the node goes away.
  let isAway = false;
  effect(() => {
    const wasAway = isAway;
    isAway = awaySince.value !== undefined;
    if (isAway && !wasAway) setTimeout(() => void probeWhileAway(), pollIntervalMs);
  });
  return { awaySince, others, moveOn };
}

/**
 * Ends the session on the node, and removes `logoutKey`. An error from the node itself is treated as success, because
 * the node deletes the cookie even if it cannot reach the chat.
 * @throws ApiError if there was no response or an unrecognized one, so that the cookie may still exist
 */
async function deleteSession(send: (path: string, options: RequestOptions) => Promise<unknown>): Promise<void> {
  await send('/api/session', { method: 'DELETE' }).catch((cause: ApiError) => {
    if (cause.code === away || cause.code === 'HTTP') throw cause;
  });
  forgetOrRemember(logoutKey, undefined);
}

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

/** The error code for a request to which the node did not respond. */
export const away = 'AWAY';
/** The timeout of a request. It is far longer than a leader election, so a request that reaches it is stuck. */
const timeoutMs = 20_000;

interface RequestOptions {
  readonly method?: 'GET' | 'POST' | 'DELETE';
  readonly body?: object;
  /** Identifies the exact room that a message is meant for, as opposed to a later room of the same name. */
  readonly incarnation?: string | undefined;
}

/**
 * Sends a request to the node that served the page, and returns the parsed JSON response.
 * @param proof identifies the page's session. All tabs share one cookie, so the node uses this to refuse the request if
 *   another tab has logged in since.
 * @throws ApiError
 */
async function ask<Result>(
  path: string,
  { method = 'GET', body, incarnation }: RequestOptions,
  proof?: string,
): Promise<Result> {
  const headers = {
    ...(body && { 'content-type': 'application/json' }),
    ...(proof && { 'grp-session': proof }),
    ...(incarnation && { 'grp-incarnation': incarnation }),
  };
  const content = body && { body: JSON.stringify(body) };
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

function parseError(status: number, text: string): ApiError {
  // Transient errors are 429 (too many requests), and statuses from 502 up, such as 503 (unavailable).
  const isPassing = status === 429 || status >= 502;
  try {
    const { error } = JSON.parse(text) as { readonly error: { code: string; message: string; hint?: string } };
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
