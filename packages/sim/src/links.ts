import { defineConfig, fractional, invariant, setting, type Millis } from '@grp/core';
import type { Delay } from './random.ts';

/** The settings of one direction between two hosts. Probabilities are from 0 to 1 for each datagram. */
export interface LinkSettings {
  /**
   * The delay in one direction, chosen for each datagram. So a variable delay reorders datagrams (default 0.2 to 1 ms,
   * as in a local network).
   */
  readonly delay: Delay;
  /** Lost datagrams; on a byte stream, segments that are sent again (default 0). */
  readonly loss: number;
  /** Datagrams that arrive twice (default 0). */
  readonly duplication: number;
  /** Share of the datagrams that are delayed by up to `reorderMs` more (default 0). */
  readonly reorder: number;
  readonly reorderMs: Millis;
  /** Datagrams that arrive with one bit flipped, as if a checksum had missed it (default 0). */
  readonly corruption: number;
  /** Bytes per second. Faster traffic waits in a queue (default: no limit). */
  readonly bandwidth: number;
  /** Bytes that may wait for the bandwidth (default 256 KiB); more datagrams are dropped. */
  readonly queueBytesMax: number;
  /** The longest datagram with its 28 bytes of headers (default 1,500 bytes). */
  readonly mtuBytes: number;
}

const probability = (reason: string) => fractional(0, 'probability', [0, 1], { reason });

const linkConfig = defineConfig({
  loss: probability('Share of the datagrams that are lost.'),
  duplication: probability('Share of the datagrams that arrive twice.'),
  reorder: probability('Share of the datagrams that get an extra delay. A variable delay reorders without this.'),
  /** Longest extra delay of a reordered datagram: far beyond the usual delay. */
  reorderMs: fractional(20, 'ms', [0, 60_000]),
  corruption: probability('Share of the datagrams with a flipped bit. UDP checksums catch nearly all real ones.'),
  /** Speed of a link. Default: no limit. */
  bandwidth: fractional(Infinity, 'bytes/s', [1, Infinity]),
  /** Bytes that may wait for the bandwidth: the queue of a small router. */
  queueBytesMax: setting(262_144, 'bytes', [1_500, 1e9]),
  /** Longest datagram with its headers, by default as on Ethernet. */
  mtuBytes: setting(1_500, 'bytes', [68, 65_535]),
});

const defaultDelay: Delay = { minMs: 0.2, maxMs: 1 };

/** An ordered pair of hosts. */
export interface Pair {
  readonly from: { readonly index: number };
  readonly to: { readonly index: number };
}

/** One direction between two hosts, with its settings and its queue. */
export class Link {
  settings: LinkSettings;
  #freeAt: Millis = 0;

  constructor(settings: LinkSettings) {
    this.settings = settings;
  }

  /** Queues these bytes. Returns the ms until they are sent, or undefined if more than `queueBytesMax` would wait. */
  enqueue(now: Millis, sizeBytes: number, queueBytesMax: number): Millis | undefined {
    const { bandwidth } = this.settings;
    if (bandwidth === Infinity) return 0;
    const startsAt = this.#freeAt > now ? this.#freeAt : now;
    if (((startsAt - now) * bandwidth) / 1_000 + sizeBytes > queueBytesMax) return undefined;
    this.#freeAt = startsAt + (sizeBytes * 1_000) / bandwidth;
    return this.#freeAt - now;
  }
}

interface Rule {
  readonly key: string;
  readonly from: ReadonlySet<number> | undefined;
  readonly to: ReadonlySet<number> | undefined;
  readonly settings: Partial<LinkSettings>;
}

/** The hosts of a change of settings. A missing side means all hosts. */
export interface RuleHosts {
  readonly from?: readonly number[] | undefined;
  readonly to?: readonly number[] | undefined;
}

/** The settings of all pairs: common ones, and rules for some pairs. Later rules have priority. */
export class Links {
  readonly #initial: LinkSettings;
  #common: LinkSettings;
  #shared: Link;
  #rules: readonly Rule[] = [];
  readonly #pairs = new Map<number, Link>();
  #uniform = true;

  constructor(settings: Partial<LinkSettings>) {
    this.#initial = resolveLink({ delay: defaultDelay, ...linkConfig.defaults }, settings);
    this.#common = this.#initial;
    this.#shared = new Link(this.#common);
    this.#refresh();
  }

  /** The settings of the pairs without a rule. */
  get common(): LinkSettings {
    return this.#common;
  }

  between(from: number, to: number): Link {
    if (this.#uniform) return this.#shared;
    const key = from * 65_536 + to;
    let link = this.#pairs.get(key);
    if (link === undefined) {
      link = new Link(this.#settingsOf(from, to));
      this.#pairs.set(key, link);
    }
    return link;
  }

  /** @throws GrpError CONFIG_INVALID */
  set(settings: Partial<LinkSettings>, { from, to }: RuleHosts = {}): void {
    const resolved = resolveLink(this.#common, settings);
    if (from === undefined && to === undefined) {
      this.#common = resolved;
      // A change for all pairs also replaces older settings of single pairs.
      this.#rules = this.#rules.map((rule) => ({ ...rule, settings: without(rule.settings, settings) }));
    } else {
      const key = `${from?.join() ?? '*'}>${to?.join() ?? '*'}`;
      const older = this.#rules.find((rule) => rule.key === key);
      const rule = { key, from: asSet(from), to: asSet(to), settings: { ...older?.settings, ...settings } };
      this.#rules = [...this.#rules.filter((other) => other !== older), rule];
    }
    this.#refresh();
  }

  /** Restores the settings from the start of the world. */
  reset(): void {
    this.#common = this.#initial;
    this.#rules = [];
    this.#refresh();
  }

  #refresh(): void {
    for (const [key, link] of this.#pairs) {
      const settings = this.#settingsOf(Math.floor(key / 65_536), key % 65_536);
      // A slow link keeps its queue.
      if (settings.bandwidth === Infinity) this.#pairs.delete(key);
      else link.settings = settings;
    }
    this.#shared = new Link(this.#common);
    // Links without a bandwidth limit have no state, so all pairs can share one object.
    this.#uniform = this.#rules.length === 0 && this.#common.bandwidth === Infinity;
  }

  #settingsOf(from: number, to: number): LinkSettings {
    let settings = this.#common;
    for (const rule of this.#rules) {
      if ((rule.from?.has(from) ?? true) && (rule.to?.has(to) ?? true)) settings = { ...settings, ...rule.settings };
    }
    return settings;
  }
}

function resolveLink(base: LinkSettings, given: Partial<LinkSettings>): LinkSettings {
  const { delay: baseDelay, ...baseNumbers } = base;
  const { delay = baseDelay, ...numbers } = given;
  const parts = typeof delay === 'number' ? [delay] : Object.values(delay);
  invariant(
    parts.every((part) => part >= 0 && part < Infinity),
    'a delay is made of numbers that are not negative',
  );
  return { delay, ...linkConfig.resolve({ ...baseNumbers, ...numbers }) };
}

function without(settings: Partial<LinkSettings>, removed: Partial<LinkSettings>): Partial<LinkSettings> {
  return Object.fromEntries(Object.entries(settings).filter(([name]) => !Object.hasOwn(removed, name)));
}

function asSet(indices: readonly number[] | undefined): ReadonlySet<number> | undefined {
  return indices === undefined ? undefined : new Set(indices);
}
