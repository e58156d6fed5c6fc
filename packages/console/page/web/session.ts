// The web page's link to the node that served it: who is logged in, and whether the node responds. main.tsx creates one
// `SessionStore`, and the other stores make most requests through its `ask`.
//
// A loaded page serves at most one session. When the session ends, or another tab logs in as someone else, the page
// reloads, so that the next user finds nothing of the previous one in it.
//
// The page distinguishes two kinds of outage:
// - The node is "away" if it does not respond at all. The page keeps probing it, and after a few seconds moves to the
//   same page on another node (mover.ts).
// - The chat is "stalled" if requests fail although the node is not known to be away, for example because the chat has
//   lost its majority. The page then waits.
import { effect, signal, type ReadonlySignal } from '@preact/signals';
import { isThere } from '../browser.ts';
import { beginLogout, carriedTicket, finishLogout, isLogoutPending } from './logout.ts';
import { ask, away, pause, ApiError, type RequestOptions } from './requests.ts';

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
  /** Lets the page continue or end the session on another node. */
  readonly ticket: string;
}

export type SessionStore = ReturnType<typeof createSession>;

/** Why the chat no longer accepts a session: this page has `deleted` the account, or it was `revoked` elsewhere. */
export type EndCause = 'revoked' | 'deleted';

interface NewAccount {
  readonly name: string;
  readonly password: string;
  readonly invitation: string;
}

/** What a session needs from its page. */
interface SessionPage {
  /**
   * Loads the page afresh, which discards everything that it holds of the ended session.
   * @param others the nodes to use if this one is away
   */
  readonly restart: (others: readonly string[], cause: EndCause | undefined) => void;
}

/** Creates the store that tracks the session and the health of the node, and starts to ask who is logged in. */
export function createSession(page: SessionPage) {
  /**
   * The session, or null if nobody is logged in. Undefined until the node has responded, and after the session ends.
   */
  const session = signal<Session | null | undefined>(undefined);
  /** When the node stopped responding, in Unix ms. Undefined while it responds. */
  const awaySince = signal<number | undefined>(undefined);
  /** When the chat became stalled, in Unix ms. Undefined while it works. */
  const stalledSince = signal<number | undefined>(undefined);
  let hasEnded = false;
  const deletion = accountDeletion(askAndWatch, end);
  /** The URLs of this page on other nodes, as the session last reported them. */
  let others: readonly string[] = [];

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
      const isAway = code === away && !(await isThere(''));
      awaySince.value = isAway ? (awaySince.peek() ?? Date.now()) : undefined;
      if (code === 'CHAT_NOT_LOGGED_IN' && sessionAtStart) end(deletion.causeOfRefusal());
      throw code === away && !isAway ? new ApiError(away, 'The request got no response.', true) : cause;
    }
  }

  /** Ends the page's session: it hides the user's data immediately, and then reloads. Further calls do nothing. */
  function end(cause?: EndCause): void {
    if (hasEnded) return;
    hasEnded = true;
    session.value = undefined;
    void finishLogout(others).then(() => page.restart(others, cause));
  }

  /** Applies what the node has said about the session. Reloads the page if it was serving a different session. */
  function adopt(reported: Session | null): void {
    const current = session.peek();
    const isOver = current && (current.name !== reported?.name || current.proof !== reported.proof);
    if (isOver) end(reported === null ? deletion.causeOfRefusal() : undefined);
    if (hasEnded) return;
    session.value = reported;
    if (reported !== null) ({ others } = reported);
  }

  /** Completes a pending logout, and asks the node who is logged in. A failure is not treated as being logged out. */
  async function refresh(): Promise<void> {
    try {
      if (isLogoutPending() && session.peek()) return end();
      await finishLogout(others);
      const reported = await askAndWatch<Session | { readonly name: null }>('/api/session');
      stalledSince.value = undefined;
      adopt(reported.name === null ? null : reported);
    } catch {
      // Retry only if the page still waits for its first answer. While the node is away, `probeWhileAway` retries.
      if (awaySince.value !== undefined || session.value !== undefined) return;
      stalledSince.value ??= Date.now();
      void pause().then(refresh);
    }
  }

  /** Posts credentials to `path`, and adopts the session that the node returns. */
  async function startSession(path: string, body: object): Promise<void> {
    await finishLogout(others);
    adopt(await askAndWatch<Session>(path, { method: 'POST', body }));
  }

  probeWhileAway(awaySince, refresh);
  void refresh();

  return {
    session,
    awaySince,
    stalledSince,
    refresh,
    end,
    ask: askAndWatch,
    logIn: (name = '', password = '') => startSession('/api/session', { name, password, ticket: carriedTicket() }),
    /** Creates an account with an invitation, and logs in. */
    register: (account: NewAccount) => startSession('/api/account', account),
    deleteAccount: deletion.run,
    logOut(): void {
      beginLogout(session.peek()?.ticket);
      end();
    },
  };
}

/** Deletes the account, and remembers that, because another request may find the session gone before this one ends. */
function accountDeletion(
  send: (path: string, options: RequestOptions) => Promise<unknown>,
  end: (cause: EndCause) => void,
) {
  let mayBeDeleted = false;
  return {
    causeOfRefusal: (): EndCause => (mayBeDeleted ? 'deleted' : 'revoked'),
    run: async (password = ''): Promise<void> => {
      mayBeDeleted = true;
      await send('/api/account/delete', { method: 'POST', body: { password } }).catch((cause: ApiError) => {
        mayBeDeleted = cause.isPassing;
        throw cause;
      });
      end('deleted');
    },
  };
}

/** Calls `probe` repeatedly whenever the node is away, one call at a time. */
function probeWhileAway(awaySince: ReadonlySignal<number | undefined>, probe: () => Promise<void>): void {
  let isProbing = false;
  const run = async (): Promise<void> => {
    isProbing = true;
    do {
      await pause();
      await probe();
    } while (awaySince.peek() !== undefined);
    isProbing = false;
  };
  effect(() => {
    if (awaySince.value !== undefined && !isProbing) void run();
  });
}
