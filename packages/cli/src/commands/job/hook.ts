// Calls a job's hook when the job starts failing, and when it works again. Each such notification is a `JobNews`.
//
// A hook is either an HTTP(S) URL, which receives the notification as a JSON POST, or a shell command, which finds it
// in environment variables. Both `grp job once` (index.ts) and nodes (node-jobs.ts) use this file.
//
// A hook often contains a password or a token, so error messages must never quote it, except for a URL's host.
import type { IncomingMessage } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Millis } from '@grp/core';
import { causeText, systemErrorCode, httpModule } from '@grp/core/internal';
import type { JobNews } from '@grp/jobs';
import { shell, startGuarded } from '../../frame/guarded-command.ts';

/** The timeout of one try to call a hook, including any redirects. */
const callMs = 10_000;
const redirectsMax = 5;
/** Some firewalls refuse a request without a user agent. */
const postHeaders = { 'content-type': 'application/json', accept: '*/*', 'user-agent': 'node' };

const isUrl = (hook: string): boolean => /^https?:\/\//i.test(hook);

/** Returns the reason why a hook is invalid, or undefined if it looks valid. */
export function hookProblem(hook: string): string | undefined {
  if (hook.trim() === '') return 'it is empty';
  return isUrl(hook) && !URL.canParse(hook)
    ? 'it is not a valid URL; write / ? # in a password as %2F %3F %23'
    : undefined;
}

interface HookOptions {
  /** The pause before each retry. A call is retried at most once per entry. */
  readonly pausesMs: readonly Millis[];
  /** Called with an error message after each failed try. */
  readonly onFailure: (text: string) => void;
}

/** Delivers one job's notifications to its hook, one at a time and in order, and retries failed calls. */
export class Hook {
  readonly #hook: string;
  readonly #options: HookOptions;
  /** Resolves when the queue is empty and the last call has ended. */
  #calls: Promise<void> = Promise.resolve();
  #isCalling = false;
  /** The queue of notifications. It keeps only the latest for each state, so a slow hook cannot make it grow. */
  #waiting: readonly JobNews[] = [];
  /**
   * Aborted to cut short the retries of the current notification. It then gets at most one more try, without a pause.
   */
  #hurry = new AbortController();
  /** The signal that was passed to `settle`. */
  #closing: AbortSignal | undefined;

  constructor(hook: string, options: HookOptions) {
    this.#hook = hook;
    this.#options = options;
  }

  /** Queues a notification. Older notifications get at most one more try each, so that they do not hold it up. */
  notify(news: JobNews): void {
    this.#waiting = [...this.#waiting.filter(({ state }) => state !== news.state), news];
    if (this.#isCalling) this.#hurry.abort();
    else this.#calls = this.#callAll();
  }

  /**
   * Resolves when every notification has been delivered or given up on. Once `signal` is aborted, each of them gets at
   * most one more try.
   */
  async settle(signal: AbortSignal): Promise<void> {
    const hurry = (): void => this.#hurry.abort();
    if (signal.aborted) hurry();
    else signal.addEventListener('abort', hurry, { once: true });
    this.#closing = signal;
    await this.#calls;
  }

  async #callAll(): Promise<void> {
    this.#isCalling = true;
    while (this.#waiting.length > 0) {
      const news = this.#waiting[0] as JobNews;
      this.#waiting = this.#waiting.slice(1);
      this.#hurry = new AbortController();
      if (this.#waiting.length > 0 || this.#closing?.aborted === true) this.#hurry.abort();
      await this.#deliver(news, this.#hurry.signal);
    }
    this.#isCalling = false;
  }

  async #deliver(news: JobNews, hurry: AbortSignal): Promise<void> {
    // The final `undefined` stands for the last try, which no pause follows.
    for (const pauseMs of [...this.#options.pausesMs, undefined]) {
      const problem = await (isUrl(this.#hook) ? callUrl : callCommand)(this.#hook, news);
      if (problem === undefined) return;
      const isLast = pauseMs === undefined || hurry.aborted;
      const outlook = isLast ? `Nobody was told that the job is ${news.state}` : `Next try in ${pauseMs / 1_000} s`;
      this.#options.onFailure(`The hook of the job ${news.name} has failed: ${problem}. ${outlook}.`);
      if (isLast) return;
      await sleep(pauseMs, undefined, { signal: hurry }).catch(() => {});
    }
  }
}

const errorOf = ({ run }: JobNews): string => run.error ?? run.result ?? '';

/** Posts the notification to a URL, and follows redirects. Returns why the call failed, or undefined on success. */
async function callUrl(hook: string, news: JobNews): Promise<string | undefined> {
  const body = JSON.stringify({ job: news.name, state: news.state, error: errorOf(news), run: news.run });
  const first = new URL(hook);
  const signal = AbortSignal.timeout(callMs);
  let url = first;
  try {
    for (let redirects = 0; ; redirects++) {
      // Don't leak the credentials if a redirect leads to a different origin.
      const authorization = url.origin === first.origin ? basicAuthorization(first) : undefined;
      const headers = { ...postHeaders, ...(authorization !== undefined && { authorization }) };
      const target = url.origin + url.pathname + url.search;
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        httpModule(target).request(target, { method: 'POST', headers, signal }, resolve).on('error', reject).end(body);
      });
      response.destroy();
      const {
        statusCode: status = 0,
        headers: { location },
      } = response;
      if (status >= 200 && status < 300) return undefined;
      const isMoved = [301, 302, 307, 308].includes(status) && location !== undefined && redirects < redirectsMax;
      // 303 See Other is a success: the server has handled the request, and only points to its result.
      if (!isMoved) return status === 303 ? undefined : `${url.host} responded with status ${status}`;
      url = new URL(location, url);
    }
  } catch (cause) {
    if (signal.aborted) return `${url.host} did not respond within ${callMs / 1_000} s`;
    return `${url.host} cannot be reached (${systemErrorCode(cause) ?? causeText(cause)})`;
  }
}

/** Returns the `Authorization` header for the credentials in a URL, or undefined if it has none. */
function basicAuthorization({ username, password }: URL): string | undefined {
  if (username === '' && password === '') return undefined;
  // `URL` percent-encodes everything but ASCII, so this yields one character per byte, as `btoa` requires.
  // `decodeURIComponent` would throw on a lone %, which this leaves as it is.
  const bytes = `${username}:${password}`.replaceAll(/%([\da-f]{2})/gi, (_, hex: string) =>
    String.fromCodePoint(Number.parseInt(hex, 16)),
  );
  return `Basic ${btoa(bytes)}`;
}

/** Runs the hook in a shell. Returns why the call failed, or undefined on success. */
async function callCommand(hook: string, news: JobNews): Promise<string | undefined> {
  const env = { GRP_JOB_NAME: news.name, GRP_JOB_STATE: news.state, GRP_JOB_ERROR: errorOf(news) };
  let timer: NodeJS.Timeout | undefined;
  let isLate = false;
  try {
    // Send the hook's output to stderr, because stdout may carry the job's data, such as a database dump.
    const { kill, exitCode } = startGuarded(shell(hook), { env, keepsTerminal: false, stdio: ['ignore', 2, 2] });
    timer = setTimeout(() => {
      isLate = true;
      kill('SIGKILL');
    }, callMs);
    const code = await exitCode;
    if (code === 0) return undefined;
    return isLate ? `its command did not end within ${callMs / 1_000} s` : `its command ended with exit code ${code}`;
  } catch {
    return 'its command cannot be started';
  } finally {
    clearTimeout(timer);
  }
}
