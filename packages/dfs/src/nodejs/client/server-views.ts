// A client's cached "view": the list of file servers, with their state and free space. A put chooses its servers from
// the view without asking the leader, and a get uses it to decide which server to read from.
//
// A call starts a background refresh if the view is too old, or if an earlier commit has shown that the servers have
// changed. A timer does the same for an idle client. Each refresh also tells `MetaClient` the nodes' current addresses.
//
// A transfer can notice a failed server before the metadata service does. So this class also remembers which servers
// have recently failed or repeatedly stalled for this client, and avoids them for a few seconds.
import type { Cancel, Clock, Millis } from '@grp/core';
import { sleep } from '@grp/core/internal';
import type { FileServer, ServerId, ServerView } from '../../model.ts';
import type { MetaClient } from './meta-client.ts';

/** A view that is older than this is refreshed on its next use, because the servers' free space changes. */
const ageMsMax = 5_000;
/** For this long after a server has failed, gets try it last and puts avoid it. */
const avoidMs = 5_000;
/**
 * A server is treated as failed after this many stalls, each within `2 * avoidMs` of the previous stall. A single stall
 * may be just a garbage collection.
 */
const stallsMax = 3;
/** How long `current` waits for a refresh. The wait is short, because a put can ask the leader for servers instead. */
const viewTimeoutMs = 200;

/** An idle client refreshes its view at this interval, so that it still finds the servers after all have moved. */
const idleMs = 10_000;

interface ServerViewsOptions {
  readonly clock: Clock;
  readonly near: ServerId | undefined;
  readonly stallMs: Millis;
  /** Called for the first view, and for each view in which a server has joined, left, failed or restarted. */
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
  /** Whether the view is missing, or the servers are known to have changed since it was fetched. */
  #isOutdated = true;
  #isClosed = false;
  #fetchedAt: Millis = -Infinity;
  /** The refresh that is in flight, if any. */
  #asking: Promise<void> | undefined;
  /** Rotates the order of `preferred`, to spread reads over the servers. */
  #turn = 0;
  #cancelIdle: Cancel | undefined;

  constructor(meta: MetaClient, { clock, near, stallMs, onChange }: ServerViewsOptions) {
    this.#onChange = onChange;
    this.#meta = meta;
    this.#clock = clock;
    this.#near = near;
    this.#stallMs = stallMs;
  }

  /**
   * Returns the view for a put, in which avoided servers may be marked as down. If the view is missing or known to be
   * outdated, it first waits briefly for a refresh. Returns undefined if no view has arrived yet.
   */
  async current(): Promise<ServerView | undefined> {
    this.keepCurrent();
    if (this.#isOutdated) {
      const renewed = new AbortController();
      void this.#asking?.then(() => renewed.abort());
      await sleep(this.#clock, viewTimeoutMs, renewed.signal);
    }
    return this.#withoutAvoided();
  }

  /** Returns the servers that are up, including those that this client currently avoids. */
  async running(): Promise<readonly FileServer[]> {
    await this.current();
    return this.#view?.servers.filter(({ up }) => up) ?? [];
  }

  /** Starts a background refresh if the view is old, and makes sure that the periodic refresh is running. */
  keepCurrent(): void {
    if (this.#isClosed) return;
    if (this.#isOutdated || this.#clock.now() - this.#fetchedAt > ageMsMax) this.#asking ??= this.#renew();
    this.#cancelIdle ??= this.#clock.wakeAt(this.#clock.now() + idleMs, () => {
      this.#cancelIdle = undefined;
      this.keepCurrent();
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelIdle?.();
  }

  /** Records that the servers last changed at this log position. A view from before that position is outdated. */
  heard(changedAt: number): void {
    if (this.#view !== undefined && changedAt > this.#view.epoch) this.#isOutdated = true;
  }

  failed(server: ServerId): void {
    this.#avoidedUntil.set(server, this.#clock.now() + avoidMs);
  }

  stalled(server: ServerId): void {
    const now = this.#clock.now();
    const { count, at } = this.#stalls.get(server) ?? { count: 0, at: -Infinity };
    if (now - at < this.#stallMs) return; // one pause stalls many concurrent transfers, so count it only once
    const stalls = now - at < 2 * avoidMs ? count + 1 : 1;
    this.#stalls.set(server, { count: stalls, at: now });
    if (stalls >= stallsMax) this.failed(server);
  }

  /**
   * Returns the servers to read from, best first: the nearest, and then the others in rotating order. Servers that are
   * down or avoided are left out.
   */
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

  /** Returns the view with the avoided servers marked as down, unless fewer than three servers would remain up. */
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
      this.#fetchedAt = this.#clock.now();
      this.#isOutdated = false;
      const running = reply.view.servers.filter(({ up }) => up).map(({ address }) => address);
      this.#meta.learn(running, reply.leader);
      if (before === undefined || membershipKeyOf(before) !== membershipKeyOf(reply.view)) {
        this.#onChange(structuredClone(reply.view.servers));
      }
    }
    this.#asking = undefined;
  }
}

/**
 * Returns a string that changes when a server joins, leaves, fails or restarts, but not when its free space changes.
 */
function membershipKeyOf({ servers }: ServerView): string {
  return JSON.stringify(servers.map(({ id, incarnation, up }) => [id, incarnation, up]));
}
