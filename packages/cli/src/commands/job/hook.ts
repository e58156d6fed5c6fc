// Tells a command or a URL that a job begins to fail or works again. The text of a hook is never printed, because it
// often has a password or a token.
import type { IncomingMessage } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { causeText, systemErrorCode, type Millis } from '@grp/core';
import { httpModule } from '@grp/core/edge';
import type { JobNews } from '@grp/jobs';
import { shell, startGuarded } from '../../frame/guarded-command.ts';

const callMs = 10_000;
const redirectsMax = 5;
/** Some firewalls refuse a request without a user agent. */
const postHeaders = { 'content-type': 'application/json', accept: '*/*', 'user-agent': 'node' };

const isUrl = (hook: string): boolean => /^https?:\/\//i.test(hook);

/** Why a hook cannot work; undefined: it can. */
export function hookProblem(hook: string): string | undefined {
  if (hook.trim() === '') return 'it is empty';
  return isUrl(hook) && !URL.canParse(hook)
    ? 'it is not a valid URL; write / ? # in a password as %2F %3F %23'
    : undefined;
}

interface HookOptions {
  /** The pauses between the tries of one call. */
  readonly pausesMs: readonly Millis[];
  /** Gets a sentence for each try that fails. */
  readonly onFailure: (text: string) => void;
}

/** The hook of one job. It gets the news in their order, and a call that fails is repeated. */
export class Hook {
  readonly #hook: string;
  readonly #options: HookOptions;
  #calls: Promise<void> = Promise.resolve();
  #isCalling = false;
  /** At most one message of each state waits, so a hook that is slow cannot fill the memory. */
  #waiting: readonly JobNews[] = [];
  /** Ends the pauses of the current message. */
  #hurry = new AbortController();
  #closing: AbortSignal | undefined;

  constructor(hook: string, options: HookOptions) {
    this.#hook = hook;
    this.#options = options;
  }

  /** An older message that has not been delivered gets one more try. */
  notify(news: JobNews): void {
    this.#waiting = [...this.#waiting.filter(({ state }) => state !== news.state), news];
    if (this.#isCalling) this.#hurry.abort();
    else this.#calls = this.#callAll();
  }

  /** Resolves when all messages were delivered or given up. After `signal` aborts, each gets only one more try. */
  async settle(signal: AbortSignal): Promise<void> {
    const hurry = (): void => this.#hurry.abort();
    if (signal.aborted) hurry();
    else signal.addEventListener('abort', hurry, { once: true });
    this.#closing = signal;
    await this.#calls;
  }

  async #callAll(): Promise<void> {
    this.#isCalling = true;
    for (let [news] = this.#waiting; news !== undefined; [news] = this.#waiting) {
      this.#waiting = this.#waiting.slice(1);
      this.#hurry = new AbortController();
      if (this.#waiting.length > 0 || this.#closing?.aborted === true) this.#hurry.abort();
      await this.#deliver(news, this.#hurry.signal);
    }
    this.#isCalling = false;
  }

  async #deliver(news: JobNews, hurry: AbortSignal): Promise<void> {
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

/** Returns why the call has failed; undefined: it has succeeded. */
async function callUrl(hook: string, news: JobNews): Promise<string | undefined> {
  const body = JSON.stringify({ job: news.name, state: news.state, error: errorOf(news), run: news.run });
  const first = new URL(hook);
  const signal = AbortSignal.timeout(callMs);
  let url = first;
  try {
    for (let redirects = 0; ; redirects++) {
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
      // 303 means that the request was executed, and its result is elsewhere.
      if (!isMoved) return status === 303 ? undefined : `${url.host} responded with status ${status}`;
      url = new URL(location, url);
    }
  } catch (cause) {
    if (signal.aborted) return `${url.host} did not respond within ${callMs / 1_000} s`;
    return `${url.host} cannot be reached (${systemErrorCode(cause) ?? causeText(cause)})`;
  }
}

function basicAuthorization({ username, password }: URL): string | undefined {
  if (username === '' && password === '') return undefined;
  // A URL has only ASCII here. Unlike `decodeURIComponent`, this leaves a single % as it is.
  const bytes = `${username}:${password}`.replaceAll(/%([\da-f]{2})/gi, (_, hex: string) =>
    String.fromCodePoint(Number.parseInt(hex, 16)),
  );
  return `Basic ${btoa(bytes)}`;
}

/** Returns why the call has failed; undefined: it has succeeded. */
async function callCommand(hook: string, news: JobNews): Promise<string | undefined> {
  const env = { GRP_JOB_NAME: news.name, GRP_JOB_STATE: news.state, GRP_JOB_ERROR: errorOf(news) };
  let timer: NodeJS.Timeout | undefined;
  let isLate = false;
  try {
    // Its output goes to stderr, because stdout may be the dump that the job writes.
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
