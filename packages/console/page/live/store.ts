import { batch, signal, type Signal } from '@preact/signals';
import type { ClusterOverview, StopCheckDocument } from '@grp/node/api';
import { type Chart, type Distribution, Figures, type FiguresDocument } from '../../src/live/charts.ts';
import { failoverUrl, otherConsoles, parseFailover, type Failover } from '../../src/live/failover.ts';
import { firstThere, isThere } from '../browser.ts';

/** `none`: the page is not served by a node, so there is no live cluster. */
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
  readonly by: 'schedule' | 'hand';
  readonly attempt: number;
  readonly host: string;
  readonly startedAt: number;
  readonly endedAt?: number;
  readonly result?: string;
  readonly retryAt?: number;
  readonly missed?: number;
  readonly error?: string;
  readonly output?: string;
}

/** What the page can do with a job. */
export type JobAction = 'run' | 'pause' | 'resume';

interface Recording {
  readonly name: string;
  readonly text: string;
}

const pollMs = 750;
const figuresMs = 10_000;
/** Nodes store their figures at slightly different times. */
const overlapMs = 60_000;
/** A response that takes longer may never come: the page then asks whether the node is there at all. */
const slowMs = 2_000;
/** An older response says nothing about the cluster now. */
const freshMs = 5_000;
/** A proxy can keep a request open for ever. */
const timeoutMs = 20_000;
/** A node that restarts is back sooner. */
const restartGraceMs = 4_000;

const chartedMax = 1_000;
const changeMs = 15_000;

/** The state of the live page, and its connection to the node that served it. */
export class LiveStore {
  readonly state = signal<ClusterOverview | undefined>(undefined);
  readonly charts = signal<readonly Chart[]>([]);
  /** How much time the timeline and the charts show. */
  readonly minutes = signal(60);
  readonly connection = signal<Connection>('connecting');
  /** Since when the node does not respond, in wall-clock ms; undefined while it does. */
  readonly cutOffSince = signal<number | undefined>(undefined);
  /** Set if the reader was brought here because another node stopped responding. */
  readonly failover: Signal<Failover | undefined>;
  readonly hasToken: Signal<boolean>;
  readonly #figures = new Figures();
  #figuresAt = 0;
  #respondedAt = 0;
  /** The nodes whose older figures were asked for. */
  #charted: readonly string[] = [];
  #token: string | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(token: string | undefined) {
    this.#token = tokenOfTab(token);
    this.hasToken = signal(this.#token !== undefined);
    this.failover = signal(parseFailover(location.hash));
    // Otherwise a copied URL would tell others that they come from a node that has gone.
    if (this.failover.value !== undefined) history.replaceState(null, '', '#/');
  }

  /** The name of the node that serves the page. */
  get self(): string | undefined {
    return this.state.value?.nodes.find(({ isSelf }) => isSelf)?.name;
  }

  /** The address of this page on another node, for a reader whose node has gone. */
  addressAt(url: string): string {
    const since = this.cutOffSince.value ?? Date.now();
    return failoverUrl(url, { from: this.self ?? location.host, since }, this.#token);
  }

  setToken(token: string): void {
    this.#token = tokenOfTab(token);
    this.hasToken.value = true;
    this.start();
  }

  start(): void {
    clearTimeout(this.#timer);
    this.connection.value = 'connecting';
    void this.#poll();
  }

  /** The last lines of a node's log. @throws Error if the node does not respond */
  async fetchLog(node: string): Promise<readonly LogLine[]> {
    const { nodes } = await this.#get<{ readonly nodes: readonly { readonly lines: readonly LogLine[] }[] }>(
      `/v1/cluster/history?kind=log&node=${encodeURIComponent(node)}`,
    );
    const [found] = nodes;
    if (found === undefined) throw new Error('The node does not respond.');
    return found.lines;
  }

  /** Whether a node may be stopped. Undefined: the node of this page cannot tell. */
  async fetchStopCheck(node: string): Promise<StopCheckDocument | undefined> {
    const response = await this.#fetch(`/v1/node/check-stop?name=${encodeURIComponent(node)}`).catch(() => undefined);
    return response?.ok === true ? ((await response.json()) as StopCheckDocument) : undefined;
  }

  /** The histograms of all nodes since a time. */
  distributions(from: number): readonly Distribution[] {
    return this.#figures.distributions(from);
  }

  /** The last runs of a job, the newest first. Undefined: the node does not report them. */
  async fetchRuns(job: string): Promise<readonly Run[] | undefined> {
    const response = await this.#fetch(`/v1/jobs/${job}`).catch(() => undefined);
    return response?.ok === true ? ((await response.json()) as { readonly runs: readonly Run[] }).runs : undefined;
  }

  /** Resolves with the reason if the change has failed. */
  async changeJob(job: string, action: JobAction): Promise<string | undefined> {
    try {
      const signal = AbortSignal.timeout(changeMs);
      const response = await this.#fetch(`/v1/jobs/${job}/${action}`, { method: 'POST', signal });
      return response.ok ? undefined : ((await response.json()) as { readonly error: Error }).error.message;
    } catch {
      return 'The node has not responded, so the change may or may not be stored.';
    }
  }

  /** What the nodes have recorded in a stretch of time, in Unix ms. */
  async recordings({ from, to }: { readonly from: number; readonly to: number }): Promise<readonly Recording[]> {
    const [{ recordings }, { nodes }] = await Promise.all([
      this.#get<{ readonly recordings: readonly Recording[] }>(`/v1/cluster/recordings?from=${from}&to=${to}`),
      this.#get<ClusterOverview>('/v1/cluster/overview'),
    ]);
    if (recordings.length === 0) return recordings;
    // The others' recordings have only the addresses of a node that has gone: its name comes from the membership.
    const gone = nodes.filter(({ name, state }) => state === 'down' && !recordings.some((one) => one.name === name));
    return [
      ...recordings,
      ...gone.map(({ name, addresses }) => ({
        name,
        text: `${JSON.stringify({ schema: 'grp.node.recording/1', name, id: name, wallMs: from, addresses })}\n`,
      })),
    ];
  }

  #fetch(path: string, options: RequestInit = {}): Promise<Response> {
    const headers = this.#token === undefined ? {} : { authorization: `Bearer ${this.#token}` };
    return fetch(path, { headers, ...options });
  }

  async #get<Document>(path: string, signal?: AbortSignal): Promise<Document> {
    const response = await this.#fetch(path, signal && { signal });
    const refusal = this.#refusalOf(response.status);
    if (refusal !== undefined) this.connection.value = refusal;
    const problem = `The node responded with status ${response.status}.`;
    if (!response.ok) throw refusal === undefined ? new Error(problem) : new Refused(problem);
    return (await response.json()) as Document;
  }

  /** Undefined: the status may be that of a proxy whose node is down. Some proxies then respond with 404. */
  #refusalOf(status: number): Connection | undefined {
    if (status === 401 || status === 403) return 'denied';
    return status === 404 && this.state.value === undefined ? 'none' : undefined;
  }

  async #poll(): Promise<void> {
    // The tab was hidden, or the computer has slept.
    const isOld = Date.now() - this.#respondedAt > freshMs;
    if (isOld && this.connection.value === 'live') this.connection.value = 'connecting';
    if (!document.hidden) await this.#ask();
    clearTimeout(this.#timer);
    if (this.connection.value !== 'none') this.#timer = setTimeout(() => void this.#poll(), pollMs);
  }

  async #ask(): Promise<void> {
    const gone = new AbortController();
    const watch = setInterval(() => {
      void isThere('').then((isAlive) => {
        if (!isAlive) gone.abort();
      });
    }, slowMs);
    const timers = [setTimeout(() => this.#noteLost(), freshMs), setTimeout(() => gone.abort(), timeoutMs)];
    try {
      const state = await this.#get<ClusterOverview>('/v1/cluster/overview', gone.signal);
      this.#respondedAt = Date.now();
      batch(() => {
        this.state.value = state;
        this.connection.value = 'live';
        this.cutOffSince.value = undefined;
      });
      if (Date.now() - this.#figuresAt >= figuresMs) void this.#askFigures();
    } catch (cause) {
      if (!(cause instanceof Refused)) await this.#lose();
    } finally {
      clearInterval(watch);
      for (const timer of timers) clearTimeout(timer);
    }
  }

  async #askFigures(): Promise<void> {
    const known = this.#figuresAt;
    this.#figuresAt = Date.now();
    try {
      // The page has none of the figures of a node that was down when it was opened.
      const names = (this.state.value?.nodes ?? []).flatMap(({ name, reach }) => (reach === 'ok' ? name : []));
      const added = names.filter((name) => !this.#charted.includes(name));
      const since = added.length > 0 ? 0 : Math.max(0, known - overlapMs);
      this.#figures.take(
        await this.#get<FiguresDocument>(`/v1/cluster/history?kind=figures&since=${since}`),
        Date.now(),
      );
      this.#charted = [...this.#charted, ...added].slice(-chartedMax);
      this.charts.value = this.#figures.charts();
    } catch {
      this.#figuresAt = known; // asked again with the next state
    }
  }

  #noteLost(): void {
    batch(() => {
      this.connection.value = 'lost';
      this.cutOffSince.value ??= Date.now();
    });
  }

  /** Says that the node does not respond. If that lasts, the page continues at a node that does. */
  async #lose(): Promise<void> {
    this.#noteLost();
    const isShown = !location.hash.startsWith('#/lab');
    const lastsMs = Date.now() - (this.cutOffSince.value ?? Date.now());
    if (!isShown || lastsMs < restartGraceMs || (await isThere(''))) return;
    const found = await firstThere(otherConsoles(this.state.value?.nodes ?? []).map(({ url }) => url));
    if (found !== undefined) location.assign(this.addressAt(found));
  }
}

/** Keeps a new token for this tab, so that it survives a reload. Without one, returns the kept one. */
function tokenOfTab(token: string | undefined): string | undefined {
  try {
    if (token !== undefined) sessionStorage.setItem('grp-token', token);
    return sessionStorage.getItem('grp-token') ?? undefined;
  } catch {
    return token; // storage is disabled
  }
}

/** The response says why there is no document: the token is wrong, or no node serves the page. */
class Refused extends Error {}
