// The state of the live console, and its client for the HTTP API of the node that served the page. The components in
// this directory render the signals of one `LiveStore`.
//
// While the tab is visible, the store polls `/v1/cluster/overview`. Less often, it also fetches the nodes' metrics
// ("figures") for the charts. Logs, the runs of jobs, recordings and stored data are fetched on demand.
//
// The page must not present an old overview as current, so the store tracks the state of its connection (see
// `Connection`). If the node stays unreachable, the store fails over: it sends the browser to the console of another
// node from the last overview. If the relay of `grp console` serves the page, the relay fails over instead.
import { batch, signal, type Signal } from '@preact/signals';
import type { ClusterOverview, StopCheckDocument } from '@grp/node/api';
import { type Chart, type Distribution, Figures, type FiguresDocument } from '../../src/live/charts.ts';
import { RequestError, type Ask } from '../../src/live/data.ts';
import { consoleUrl, failoverUrl, otherConsoles, parseFailover, type Failover } from '../../src/live/failover.ts';
import { mayBeToken } from '../../src/live/token.ts';
import { firstThere, isThere } from '../browser.ts';

/**
 * The state of the page's connection to its node:
 * - `connecting`: there is no recent overview, because polling has just started or was suspended.
 * - `live`: the overview is current.
 * - `lost`: the last poll failed or is overdue.
 * - `denied`: the token is missing or wrong. The store has dropped all data, and stays in this state until a poll
 *   succeeds.
 * - `none`: the page was not served by a node, so there is no cluster to show. Polling stops.
 */
export type Connection = 'connecting' | 'live' | 'lost' | 'denied' | 'none';

/** A line of a node's log. */
export interface LogLine {
  readonly at: number;
  readonly level: string;
  readonly event: string;
  readonly fields?: Readonly<Record<string, unknown>>;
}

/** A run of a job, as `/v1/jobs/NAME` reports it. Times are in wall-clock ms. */
export interface Run {
  readonly number: number;
  /** What started the run: the job's schedule, or somebody's request (`hand`). */
  readonly by: 'schedule' | 'hand';
  readonly attempt: number;
  readonly host: string;
  readonly startedAt: number;
  readonly endedAt?: number;
  /** Undefined while the run is in progress. */
  readonly result?: string;
  /** When the next attempt may begin, if there will be one. */
  readonly retryAt?: number;
  /** How many scheduled runs were skipped before this one. */
  readonly missed?: number;
  readonly error?: string;
  readonly output?: string;
}

export type JobAction = 'run' | 'pause' | 'resume';

/** The messages and events that the node `name` has recorded. `text` is the content of a recording file. */
interface Recording {
  readonly name: string;
  readonly text: string;
}

const pollIntervalMs = 750;
const figuresIntervalMs = 10_000;
/**
 * Each request for figures overlaps the previous one by this much, because nodes store them at slightly different
 * times.
 */
const overlapMs = 60_000;
/** While a poll is pending, the store checks at this interval whether the node is reachable at all. */
const probeIntervalMs = 2_000;
/** An overview is stale after this long. A poll that takes this long marks the connection as lost. */
const freshMs = 5_000;
/** A poll is aborted after this long even if the node seems reachable, because a proxy can keep it open forever. */
const timeoutMs = 20_000;
/** How long to wait before a failover, so that a node that is only restarting has time to come back. */
const restartGraceMs = 4_000;

/** The maximum number of names in `#charted`. */
const chartedMax = 1_000;
const jobActionTimeoutMs = 15_000;
/** How long the node may take to read stored data. The relay of `grp console` gives up on a node after three seconds. */
const dataTimeoutMs = 2_500;
const wrongTokenNote = 'The token that was given is not the right one.';

export class LiveStore {
  /** The last overview that was received. It is current only while `connection` is `live`. */
  readonly state = signal<ClusterOverview | undefined>(undefined);
  readonly charts = signal<readonly Chart[]>([]);
  /** The length of the time range that the timeline and the charts show. */
  readonly minutes = signal(60);
  readonly connection = signal<Connection>('connecting');
  /** When the page lost its connection to the node, in wall-clock ms. The next successful poll clears it. */
  readonly cutOffSince = signal<number | undefined>(undefined);
  /** While `connection` is `lost`: the relay's report that it reaches no node, if it has sent one. */
  readonly relayNote = signal('');
  /** Set if the page moved to this node because another node stopped responding. */
  readonly failover: Signal<Failover | undefined>;
  readonly hasToken: Signal<boolean>;
  /** While `connection` is `denied`: what has become of the token that was given last. */
  readonly tokenNote = signal('');
  /** Whether the relay serves the page, because the browser cannot use the nodes' own consoles. */
  #needsRelay = false;
  #figures = new Figures();
  /** When figures were last requested, not counting requests that failed. */
  #figuresAt = 0;
  /** When the last overview arrived, or 0 before the first. */
  #respondedAt = 0;
  /** The nodes whose complete history of figures has been fetched. */
  #charted: readonly string[] = [];
  #token: string | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(token: string | undefined) {
    this.#token = tokenOfTab(token);
    this.hasToken = signal(this.#token !== undefined);
    this.failover = signal(parseFailover(location.hash));
    // Remove the failover's details from the URL. Otherwise anyone who opened a copy of it would also be told that
    // their node had failed.
    if (this.failover.value !== undefined) history.replaceState(null, '', '#/');
  }

  /** The name of the node that serves the page. */
  get self(): string | undefined {
    return this.state.value?.nodes.find(({ isSelf }) => isSelf)?.name;
  }

  /** The consoles of other nodes that the browser can open. */
  get consoles(): ReturnType<typeof otherConsoles> {
    return this.#needsRelay ? [] : otherConsoles(this.state.value?.nodes ?? []);
  }

  /** Returns the URL of the current view in the console at `url`. */
  viewAt(url: string): string {
    return consoleUrl(url, location.hash, this.#token);
  }

  /** Returns the URL for a failover to the console at `url`. It tells that console which node was lost, and when. */
  addressAt(url: string): string {
    const since = this.cutOffSince.value ?? Date.now();
    return failoverUrl(url, { from: this.self ?? location.host, since }, this.#token);
  }

  /** Continues with another token. Nothing that was fetched with the previous one stays on the page. */
  setToken(token: string): void {
    this.#token = tokenOfTab(token);
    batch(() => {
      this.#forget();
      this.hasToken.value = true;
      this.tokenNote.value = 'Checking the token.';
      this.start();
    });
  }

  #forget(): void {
    this.state.value = undefined;
    this.charts.value = [];
    this.#figures = new Figures();
    this.#figuresAt = 0;
    this.#charted = [];
  }

  #deny(note: string): void {
    batch(() => {
      this.#forget();
      this.connection.value = 'denied';
      this.cutOffSince.value = undefined;
      this.tokenNote.value = this.#token === undefined ? '' : note;
    });
  }

  /** Starts polling, or restarts it with an immediate poll. */
  start(): void {
    clearTimeout(this.#timer);
    if (this.connection.value !== 'denied') this.connection.value = 'connecting';
    void this.#poll();
  }

  /**
   * Returns the last lines of a node's log that are later than `since`, by that node's clock.
   * @throws Error if the node does not respond
   */
  async fetchLog(node: string, since: number): Promise<readonly LogLine[]> {
    const { nodes } = await this.#get<{ readonly nodes: readonly { readonly lines: readonly LogLine[] }[] }>(
      `/v1/cluster/history?kind=log&since=${since}&node=${encodeURIComponent(node)}`,
    );
    const [log] = nodes;
    if (log === undefined) throw new Error('The node does not respond.');
    return log.lines;
  }

  /** Asks whether it is safe to stop a node. Returns undefined if the request fails. */
  async fetchStopCheck(node: string): Promise<StopCheckDocument | undefined> {
    const response = await this.#fetch(`/v1/node/check-stop?name=${encodeURIComponent(node)}`).catch(() => undefined);
    return response?.ok === true ? ((await response.json()) as StopCheckDocument) : undefined;
  }

  /** Returns the histograms of durations since `from` (in wall-clock ms), summed over all nodes. */
  distributions(from: number): readonly Distribution[] {
    return this.#figures.distributions(from);
  }

  /** Returns the recent runs of a job, newest first, or undefined if the request fails. */
  async fetchRuns(job: string): Promise<readonly Run[] | undefined> {
    const response = await this.#fetch(`/v1/jobs/${job}`).catch(() => undefined);
    return response?.ok === true ? ((await response.json()) as { readonly runs: readonly Run[] }).runs : undefined;
  }

  /** Runs, pauses or resumes a job. Resolves with undefined on success, and otherwise with a message for the user. */
  async changeJob(job: string, action: JobAction): Promise<string | undefined> {
    try {
      const signal = AbortSignal.timeout(jobActionTimeoutMs);
      const response = await this.#fetch(`/v1/jobs/${job}/${action}`, { method: 'POST', signal });
      return response.ok ? undefined : ((await response.json()) as { readonly error: Error }).error.message;
    } catch {
      return 'The node has not responded, so the change may or may not be stored.';
    }
  }

  /** Fetches what the nodes recorded in a time range (in Unix ms), so that the lab can replay it. */
  async recordings({ from, to }: { readonly from: number; readonly to: number }): Promise<readonly Recording[]> {
    const [{ recordings }, { nodes }] = await Promise.all([
      this.#get<{ readonly recordings: readonly Recording[] }>(`/v1/cluster/recordings?from=${from}&to=${to}`),
      this.#get<ClusterOverview>('/v1/cluster/overview'),
    ]);
    if (recordings.length === 0) return recordings;
    // A node that is down cannot supply its recording, and the other recordings know it only by its addresses. Add an
    // empty recording that maps those addresses to its name.
    const downNodes = nodes.filter(
      ({ name, state }) => state === 'down' && !recordings.some((one) => one.name === name),
    );
    return [
      ...recordings,
      ...downNodes.map(({ name, addresses }) => ({
        name,
        text: `${JSON.stringify({ schema: 'grp.node.recording/1', name, id: name, wallMs: from, addresses })}\n`,
      })),
    ];
  }

  /** Reads stored data. A refusal only fails the request, because a token may lack the right for just this data. */
  readonly ask: Ask = async <Document>(path: string, body?: object): Promise<Document> => {
    const headers = { 'grp-timeout-ms': String(dataTimeoutMs), ...(body && { 'content-type': 'application/json' }) };
    const options = {
      signal: AbortSignal.timeout(timeoutMs),
      ...(body && { method: 'POST', body: JSON.stringify(body) }),
    };
    const response = await this.#fetch(path, options, headers).catch(() => undefined);
    if (response === undefined) throw new RequestError('The node does not respond.');
    if (!response.ok) throw await errorIn(response);
    return (await response.json()) as Document;
  };

  #fetch(path: string, options: RequestInit = {}, headers: Readonly<Record<string, string>> = {}): Promise<Response> {
    // `fetch` would throw for other characters, which would look like a lost connection. Let the node refuse instead.
    const token = this.#token !== undefined && mayBeToken(this.#token) ? this.#token : undefined;
    return fetch(path, { ...options, headers: { ...headers, ...(token && { authorization: `Bearer ${token}` }) } });
  }

  /**
   * Fetches a JSON document. If the token is refused or the server is not a node, updates `connection` and throws
   * `Refused`. It also throws that for a response that comes too late, after the token was refused or replaced.
   */
  async #get<Document>(path: string, signal?: AbortSignal): Promise<Document> {
    const [token, wasDenied] = [this.#token, this.connection.value === 'denied'];
    const response = await this.#fetch(path, signal && { signal });
    this.#needsRelay ||= response.headers.has('grp-needs-relay');
    const result = response.ok ? ((await response.json()) as Document) : await errorIn(response);
    const isLate = token !== this.#token || (!wasDenied && this.connection.value === 'denied');
    if (isLate) throw new Refused('The token is no longer valid.');
    if (!(result instanceof RequestError)) return result;

    const { status } = response;
    if (status === 401 || status === 403) this.#deny(status === 401 ? wrongTokenNote : result.message);
    // Some proxies respond with 404 while their node is down, so it means "not a node" only before the first overview.
    else if (status === 404 && this.#respondedAt === 0) this.connection.value = 'none';
    else throw result;
    throw new Refused(result.message);
  }

  /** Fetches the overview unless the tab is hidden, and schedules the next poll. */
  async #poll(): Promise<void> {
    // The overview goes stale without a failed poll if the tab was hidden or the computer was asleep.
    const isOld = Date.now() - this.#respondedAt > freshMs;
    if (isOld && this.connection.value === 'live') this.connection.value = 'connecting';
    if (!document.hidden) await this.#fetchOverview();
    clearTimeout(this.#timer);
    if (this.connection.value !== 'none') this.#timer = setTimeout(() => void this.#poll(), pollIntervalMs);
  }

  /**
   * Fetches the overview once. If the response is slow, probes `/livez` to tell a busy node from an unreachable one,
   * and gives up early on the latter.
   */
  async #fetchOverview(): Promise<void> {
    const request = new AbortController();
    const probeTimer = setInterval(() => {
      // The empty URL means the node that served the page.
      void isThere('').then((isAlive) => {
        if (!isAlive) request.abort();
      });
    }, probeIntervalMs);
    const timers = [setTimeout(() => this.#noteLost(), freshMs), setTimeout(() => request.abort(), timeoutMs)];
    try {
      const state = await this.#get<ClusterOverview>('/v1/cluster/overview', request.signal);
      this.#respondedAt = Date.now();
      batch(() => {
        this.state.value = state;
        this.connection.value = 'live';
        this.cutOffSince.value = undefined;
        this.relayNote.value = '';
      });
      if (Date.now() - this.#figuresAt >= figuresIntervalMs) void this.#fetchFigures();
    } catch (cause) {
      this.relayNote.value = cause instanceof RequestError && cause.code === 'CONSOLE_RELAY' ? cause.message : '';
      if (!(cause instanceof Refused)) await this.#handleLoss();
    } finally {
      clearInterval(probeTimer);
      for (const timer of timers) clearTimeout(timer);
    }
  }

  /** Fetches the figures that the store lacks, and rebuilds `charts`. */
  async #fetchFigures(): Promise<void> {
    const previousAt = this.#figuresAt;
    this.#figuresAt = Date.now();
    try {
      // Normally only recent figures are needed. But if a node is reachable for the first time, for example because it
      // was down when the page opened, its older figures are missing, so fetch everything (`since` is 0).
      // A node's `reach` is `ok` if it has responded to the node that serves the page.
      const names = (this.state.value?.nodes ?? []).flatMap(({ name, reach }) => (reach === 'ok' ? name : []));
      const added = names.filter((name) => !this.#charted.includes(name));
      const since = added.length > 0 ? 0 : Math.max(0, previousAt - overlapMs);
      this.#figures.take(
        await this.#get<FiguresDocument>(`/v1/cluster/history?kind=figures&since=${since}`),
        Date.now(),
      );
      this.#charted = [...this.#charted, ...added].slice(-chartedMax);
      this.charts.value = this.#figures.charts();
    } catch {
      this.#figuresAt = previousAt; // Retry after the next successful poll.
    }
  }

  #noteLost(): void {
    // Keep the form, so that the user can go on typing.
    if (this.connection.value === 'denied') {
      this.tokenNote.value = 'The node does not respond. The page keeps trying.';
      return;
    }
    batch(() => {
      this.connection.value = 'lost';
      this.cutOffSince.value ??= Date.now();
    });
  }

  /**
   * Marks the connection as lost. If it has been lost for `restartGraceMs` and the node doesn't answer a probe either,
   * fails over to the first other node that responds. Doesn't fail over while the user is in the lab, the part of the
   * console that shows simulations and replays recordings.
   */
  async #handleLoss(): Promise<void> {
    this.#noteLost();
    const isLivePageShown = !location.hash.startsWith('#/lab');
    const lostForMs = Date.now() - (this.cutOffSince.value ?? Date.now());
    if (!isLivePageShown || lostForMs < restartGraceMs || (await isThere(''))) return;
    const otherUrl = await firstThere(this.consoles.map(({ url }) => url));
    if (otherUrl !== undefined) location.assign(this.addressAt(otherUrl));
  }
}

/**
 * Saves `token` in sessionStorage, so that it survives a reload of this tab. Returns it, or the previously saved token
 * if `token` is undefined.
 */
function tokenOfTab(token: string | undefined): string | undefined {
  try {
    if (token !== undefined) sessionStorage.setItem('grp-token', token);
    return sessionStorage.getItem('grp-token') ?? undefined;
  } catch {
    return token; // storage is disabled
  }
}

/** Returns the error that a failed response reports. A proxy may send a response that is not JSON. */
async function errorIn(response: Response): Promise<RequestError> {
  const { error } = (await response.json().catch(() => ({}))) as { readonly error?: Partial<RequestError> };
  return new RequestError(error?.message ?? `The node responded with status ${response.status}.`, error?.code);
}

/** The server responded, but the token was refused or the server is not a node. This is not a lost connection. */
class Refused extends Error {}
