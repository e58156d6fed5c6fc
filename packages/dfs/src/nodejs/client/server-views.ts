import { sleep, type Cancel, type Clock, type Millis } from '@grp/core';
import type { FileServer, ServerId, ServerView } from '../../model.ts';
import type { MetaClient } from './meta-client.ts';

/** The view of the servers is renewed after this time, because their free space changes. */
const ageMsMax = 5_000;
/** For this time, a server that failed is asked last. */
const avoidMs = 5_000;
/** A server that stalls this often, each time within twice `avoidMs`, has failed. Once may be a garbage collection. */
const stallsMax = 3;
/** The view only makes a put faster, so a put waits no longer for it. */
const viewTimeoutMs = 200;

/** An idle client also renews its view, so that it still finds the servers after all of them have moved. */
const idleMs = 10_000;

interface ServerViewsOptions {
  readonly clock: Clock;
  readonly near: ServerId | undefined;
  readonly stallMs: Millis;
  /** Gets the first view, and each in which a server has come, gone, moved or restarted. */
  readonly onChange: (servers: readonly FileServer[]) => void;
}

/** What a client knows about the file servers, from the metadata and from its own transfers. */
export class ServerViews {
  readonly #meta: MetaClient;
  readonly #clock: Clock;
  readonly #near: ServerId | undefined;
  readonly #stallMs: Millis;
  readonly #onChange: ServerViewsOptions['onChange'];
  readonly #avoidedUntil = new Map<ServerId, Millis>();
  readonly #stalls = new Map<ServerId, { readonly count: number; readonly at: Millis }>();
  #view: ServerView | undefined;
  #isOld = true;
  #isClosed = false;
  #at: Millis = -Infinity;
  #asking: Promise<void> | undefined;
  #turn = 0;
  #cancelIdle: Cancel | undefined;

  constructor(meta: MetaClient, { clock, near, stallMs, onChange }: ServerViewsOptions) {
    this.#onChange = onChange;
    this.#meta = meta;
    this.#clock = clock;
    this.#near = near;
    this.#stallMs = stallMs;
  }

  /** Undefined: no server responded, so the put has to ask for a placement. */
  async current(): Promise<ServerView | undefined> {
    this.keepCurrent();
    if (this.#isOld) {
      const renewed = new AbortController();
      void this.#asking?.then(() => renewed.abort());
      await sleep(this.#clock, viewTimeoutMs, renewed.signal);
    }
    return this.#withoutAvoided();
  }

  /** The servers that are up, also those that have just failed for this client. */
  async running(): Promise<readonly FileServer[]> {
    await this.current();
    return this.#view?.servers.filter(({ up }) => up) ?? [];
  }

  /** Requests the servers in the background if the view is old, and from now on at intervals. */
  keepCurrent(): void {
    if (this.#isClosed) return;
    if (this.#isOld || this.#clock.now() - this.#at > ageMsMax) this.#asking ??= this.#renew();
    this.#cancelIdle ??= this.#clock.wakeAt(this.#clock.now() + idleMs, () => {
      this.#cancelIdle = undefined;
      this.keepCurrent();
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelIdle?.();
  }

  /** The servers have changed at this log index, so older views are out of date. */
  heard(changedAt: number): void {
    if (this.#view !== undefined && changedAt > this.#view.epoch) this.#isOld = true;
  }

  failed(server: ServerId): void {
    this.#avoidedUntil.set(server, this.#clock.now() + avoidMs);
  }

  stalled(server: ServerId): void {
    const now = this.#clock.now();
    const { count, at } = this.#stalls.get(server) ?? { count: 0, at: -Infinity };
    if (now - at < this.#stallMs) return; // one pause stalls many transfers at about the same time
    const stalls = now - at < 2 * avoidMs ? count + 1 : 1;
    this.#stalls.set(server, { count: stalls, at: now });
    if (stalls >= stallsMax) this.failed(server);
  }

  /** The best servers to read from, in order. */
  preferred(): readonly ServerId[] {
    const near = this.#near;
    const all = this.#view?.servers.filter(({ id, up }) => up && !this.#isAvoided(id)).map(({ id }) => id) ?? [];
    const turn = all.length === 0 ? 0 : this.#turn++ % all.length;
    const rest = [...all.slice(turn), ...all.slice(0, turn)];
    return near !== undefined && rest.includes(near) ? [near, ...rest.filter((id) => id !== near)] : rest;
  }

  #isAvoided(server: ServerId): boolean {
    return (this.#avoidedUntil.get(server) ?? 0) > this.#clock.now();
  }

  /** The view without servers that have just failed, if enough others are left. */
  #withoutAvoided(): ServerView | undefined {
    const view = this.#view;
    if (view === undefined || this.#avoidedUntil.size === 0) return view;
    const servers = view.servers.map((server): FileServer =>
      this.#isAvoided(server.id) ? { ...server, up: false } : server,
    );
    return servers.filter(({ up }) => up).length >= 3 ? { ...view, servers } : view;
  }

  async #renew(): Promise<void> {
    const reply = await this.#meta.ask({ kind: 'servers' });
    if (reply?.kind === 'servers-listed') {
      const before = this.#view;
      this.#view = reply.view;
      this.#at = this.#clock.now();
      this.#isOld = false;
      const running = reply.view.servers.filter(({ up }) => up).map(({ address }) => address);
      this.#meta.learn(running, reply.leader);
      if (before === undefined || livesIn(before) !== livesIn(reply.view)) {
        this.#onChange(structuredClone(reply.view.servers));
      }
    }
    this.#asking = undefined;
  }
}

function livesIn({ servers }: ServerView): string {
  return JSON.stringify(servers.map(({ id, incarnation, up }) => [id, incarnation, up]));
}
