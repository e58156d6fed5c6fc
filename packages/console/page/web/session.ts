import { effect, signal } from '@preact/signals';
import { firstThere, forgetOrRemember, isThere, remembered } from '../browser.ts';

export interface Session {
  readonly name: string;
  /** The page shows files, too. */
  readonly files: boolean;
  /** People can put files into rooms. Nodes of older releases do not say it. */
  readonly roomFiles?: boolean;
  /** Where other nodes serve the same page. */
  readonly others: readonly string[];
  /** Nodes give the same one for the same session, and nobody else knows it. Nodes of older releases give none. */
  readonly proof?: string;
}

export type SessionStore = ReturnType<typeof createSession>;

const pollIntervalMs = 1_000;
/** A node that restarts is back sooner. */
const restartGraceMs = 4_000;

/** In the storage of the browser while no node has confirmed a logout. Only a node can delete the cookie. */
export const logoutKey = 'grp-logout';

/** What a session needs from its page. */
interface SessionPage {
  /** Continues at the node with this URL. */
  readonly move: (url: string) => void;
  /** Whether something would be lost by going to another node now. */
  readonly isBound: () => boolean;
  /** Loads the page again. A page serves one session, so that the next person finds nothing of the last one in it. */
  readonly restart: () => void;
}

/** Who is logged in, and whether the node is there. If it is gone permanently, the page continues at another node. */
export function createSession(page: SessionPage) {
  /** `undefined` until the node has said who is logged in, and after the end of the session; `null`: nobody. */
  const session = signal<Session | null | undefined>(undefined);
  const { awaySince, others, moveOn } = watchNode(page, refresh);
  /** Since when the node responds, but the chat does not. */
  const stalledSince = signal<number | undefined>(undefined);
  let hasEnded = false;

  /** Asks, and notes whether the node responds and whether the session still holds. @throws ApiError */
  async function watched<Result>(path: string, options: RequestOptions = {}): Promise<Result> {
    const asking = session.peek();
    try {
      const response = await ask<Result>(path, options, asking?.proof);
      awaySince.value = undefined;
      return response;
    } catch (cause) {
      const { code } = cause as ApiError;
      // A request can take long although the node is there, for instance while the chat has no majority.
      if (code === away && !(await isThere(''))) awaySince.value ??= Date.now();
      else awaySince.value = undefined;
      if (code === 'CHAT_NOT_LOGGED_IN' && asking) end();
      throw cause;
    }
  }

  /** Takes everything of the account off the screen at once. */
  function hide(): void {
    hasEnded = true;
    session.value = undefined;
  }

  function end(): void {
    if (hasEnded) return;
    hide();
    page.restart();
  }

  function take(found: Session | null): void {
    const known = session.peek();
    if (known && (known.name !== found?.name || known.proof !== found.proof)) end();
    if (hasEnded) return;
    session.value = found;
    if (found !== null) others.value = found.others;
  }

  /** Asks who is logged in. An error says nothing about that. */
  async function refresh(): Promise<void> {
    try {
      if (remembered(logoutKey) !== undefined) await deleteSession(watched);
      const found = await watched<Session | { readonly name: null }>('/api/session');
      stalledSince.value = undefined;
      take(found.name === null ? null : found);
    } catch {
      if (awaySince.value !== undefined || session.value !== undefined) return;
      stalledSince.value ??= Date.now();
      setTimeout(() => void refresh(), pollIntervalMs);
    }
  }

  async function enter(path: string, body: object): Promise<void> {
    take(await watched<Session>(path, { method: 'POST', body }));
  }

  void refresh();

  return {
    session,
    awaySince,
    stalledSince,
    moveOn,
    refresh,
    end,
    ask: watched,
    logIn: (name = '', password = '') => enter('/api/session', { name, password }),
    /** Creates an account with an invitation, and logs in. */
    register: (name: string, password: string, invitation: string) =>
      enter('/api/account', { name, password, invitation }),
    async logOut() {
      hide();
      forgetOrRemember(logoutKey, 'wanted');
      await deleteSession(watched).catch(() => {});
      page.restart();
    },
  };
}

/** While the node is away, looks for it again and again, and continues at another one if that lasts. */
function watchNode({ move, isBound }: SessionPage, refresh: () => Promise<void>) {
  /** Since when the node behind the page does not respond. */
  const awaySince = signal<number | undefined>(undefined);
  /** Where other nodes serve the page. */
  const others = signal<readonly string[]>([]);

  /** Continues at another node at once, if one responds. */
  async function moveOn(): Promise<void> {
    const found = await firstThere(others.value);
    if (found !== undefined) move(found);
  }

  async function tryOtherNodes(): Promise<void> {
    await refresh();
    if (awaySince.value === undefined) return;
    if (Date.now() - awaySince.value > restartGraceMs && !isBound()) await moveOn();
    setTimeout(() => void tryOtherNodes(), pollIntervalMs);
  }

  let isAway = false;
  effect(() => {
    const wasAway = isAway;
    isAway = awaySince.value !== undefined;
    if (isAway && !wasAway) setTimeout(() => void tryOtherNodes(), pollIntervalMs);
  });
  return { awaySince, others, moveOn };
}

/** Ends the session at the node. @throws ApiError the node does not respond, so the cookie is still there */
async function deleteSession(send: (path: string, options: RequestOptions) => Promise<unknown>): Promise<void> {
  await send('/api/session', { method: 'DELETE' }).catch((cause: ApiError) => {
    if (cause.code === away || cause.code === 'HTTP') throw cause;
  });
  forgetOrRemember(logoutKey, undefined);
}

/** Why a request failed, as the node says it, or `AWAY`: the node did not respond. */
export class ApiError extends Error {
  override readonly name = 'ApiError';
  readonly code: string;
  readonly hint: string | undefined;
  /** The same request may work a little later. */
  readonly isPassing: boolean;

  constructor(code: string, message: string, isPassing: boolean, hint?: string) {
    super(message);
    this.code = code;
    this.hint = hint;
    this.isPassing = isPassing;
  }
}

export const away = 'AWAY';
/** A new leader is elected within a second; a request that waits longer has met a node that stands still. */
const timeoutMs = 20_000;

interface RequestOptions {
  readonly method?: 'GET' | 'POST' | 'DELETE';
  readonly body?: object;
  /** Of the room for which a message is meant. */
  readonly incarnation?: string | undefined;
}

/**
 * Asks the node behind the page.
 * @param proof of the session for which the page asks. All tabs share the cookie, and another one may have replaced it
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

/** A response that breaks off counts as none. */
export function noResponse(): ApiError {
  return new ApiError(away, 'The node behind this page does not respond.', true);
}

/** The document of a response. @throws ApiError */
export function parseResponse(status: number, text: string): unknown {
  if (status >= 300) throw parseError(status, text);
  try {
    return JSON.parse(text);
  } catch {
    // If a response does not state its length, only its text shows that it has broken off.
    throw noResponse();
  }
}

/** What a refusal says. */
function parseError(status: number, text: string): ApiError {
  const isPassing = status === 429 || status >= 502;
  try {
    const { error } = JSON.parse(text) as { readonly error: { code: string; message: string; hint?: string } };
    return new ApiError(error.code, error.message, isPassing, error.hint);
  } catch {
    return new ApiError('HTTP', `The node responded with status ${status}.`, isPassing);
  }
}

/** The path of a file's content. */
export function fileUrl(name: string, version?: number): string {
  const path = name.split('/').map(encodeURIComponent).join('/');
  return `/v1/dfs/files/${path}${version === undefined ? '' : `?version=${version}`}`;
}

/** 32 hexadecimal digits that name one request for ever. */
export function requestId(): string {
  return [...crypto.getRandomValues(new Uint8Array(16))].map((byte) => byte.toString(16).padStart(2, '0')).join('');
}
