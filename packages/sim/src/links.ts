// Keeps the settings of the simulated network's links, such as delay, loss and bandwidth. A "link" is one direction
// between two hosts, so a to b and b to a can differ. Datagrams (network.ts) and byte streams (streams.ts) both look up
// their link here, and share its bandwidth.
//
// A link's settings are the common settings, overridden by each "rule" that matches the link. A test creates a rule by
// calling `world.network.set` for particular nodes. Hosts are identified here by their index in the simulated world.
// Whether two hosts can reach each other at all is decided in network.ts.
import { defineConfig, fractional, invariant, setting, type Millis } from '@grp/core';
import type { Delay } from './random.ts';

/**
 * The settings of one direction between two hosts. Probabilities range from 0 to 1, and apply to each datagram
 * separately. Only `delay`, `loss` and `bandwidth` also affect byte streams.
 */
export interface LinkSettings {
  /**
   * The one-way delay (default 0.2 to 1 ms, as in a local network). It is drawn for each datagram, so a variable delay
   * reorders datagrams.
   */
  readonly delay: Delay;
  /** The probability that a datagram is lost, or that a stream's segment has to be retransmitted (default 0). */
  readonly loss: number;
  /** The probability that a datagram is duplicated (default 0). */
  readonly duplication: number;
  /** The probability that a datagram gets an extra delay of up to `reorderMs` (default 0). */
  readonly reorder: number;
  /** The longest extra delay of a reordered datagram (default 20 ms). */
  readonly reorderMs: Millis;
  /** The probability that a datagram arrives with one bit flipped, as if the checksum had missed it (default 0). */
  readonly corruption: number;
  /** The link's speed in bytes per second (default: no limit). Excess traffic waits in a queue. */
  readonly bandwidth: number;
  /** The capacity of that queue (default 256 KiB). Datagrams that do not fit are dropped. */
  readonly queueBytesMax: number;
  /** The size of the largest datagram, including 28 bytes of headers (default 1,500). Larger datagrams are dropped. */
  readonly mtuBytes: number;
}

/** Declares a setting from 0 to 1 whose default is 0. `reason` is its description. */
const probability = (reason: string) => fractional(0, 'probability', [0, 1], { reason });

/** The default, the unit and the allowed range of each setting other than `delay`. */
const linkConfig = defineConfig({
  loss: probability('Share of the datagrams that are lost.'),
  duplication: probability('Share of the datagrams that arrive twice.'),
  reorder: probability('Share of the datagrams that get an extra delay. A variable delay reorders without this.'),
  /** The longest extra delay of a reordered datagram. The default is far longer than the usual delay. */
  reorderMs: fractional(20, 'ms', [0, 60_000]),
  corruption: probability('Share of the datagrams with a flipped bit. UDP checksums catch nearly all real ones.'),
  /** Speed of a link. Default: no limit. */
  bandwidth: fractional(Infinity, 'bytes/s', [1, Infinity]),
  /** How many bytes may queue for a link with limited bandwidth. The default resembles a small router. */
  queueBytesMax: setting(262_144, 'bytes', [1_500, 1e9]),
  /** The size of the largest datagram, including its headers. The default is that of Ethernet. */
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
  /** When the link will have transmitted all queued bytes. The queue needs no other state. */
  #freeAt: Millis = 0;

  constructor(settings: LinkSettings) {
    this.settings = settings;
  }

  /**
   * Queues `sizeBytes` for transmission, and returns the time in ms until the last of them has been transmitted.
   * Returns undefined, and queues nothing, if the queue would exceed `queueBytesMax`.
   */
  enqueue(now: Millis, sizeBytes: number, queueBytesMax: number): Millis | undefined {
    const { bandwidth } = this.settings;
    if (bandwidth === Infinity) return 0;
    const startsAt = this.#freeAt > now ? this.#freeAt : now;
    // The bytes that are still queued are those that the link transmits between now and `startsAt`.
    if (((startsAt - now) * bandwidth) / 1_000 + sizeBytes > queueBytesMax) return undefined;
    this.#freeAt = startsAt + (sizeBytes * 1_000) / bandwidth;
    return this.#freeAt - now;
  }
}

/** Overrides some settings for the links between two sets of hosts, given by index. Undefined matches all hosts. */
interface Rule {
  /** Identifies `from` and `to`, so that a later change for the same hosts can replace settings of this rule. */
  readonly key: string;
  readonly from: ReadonlySet<number> | undefined;
  readonly to: ReadonlySet<number> | undefined;
  readonly settings: Partial<LinkSettings>;
}

/** The indices of the hosts to which a change of settings applies. An omitted side means all hosts. */
export interface RuleHosts {
  readonly from?: readonly number[] | undefined;
  readonly to?: readonly number[] | undefined;
}

/** All links of a world. If several rules override the same setting of a link, the latest rule wins. */
export class Links {
  readonly #initial: LinkSettings;
  #common: LinkSettings;
  /** The one `Link` that all pairs use while `#uniform` is true. */
  #shared: Link;
  #rules: readonly Rule[] = [];
  /** The links of individual pairs, created on demand. The key is `from * 65_536 + to`. */
  readonly #pairs = new Map<number, Link>();
  /** Whether there are no rules and no bandwidth limit. All links are then alike, and none needs a queue. */
  #uniform = true;

  constructor(settings: Partial<LinkSettings>) {
    this.#initial = resolveLink({ delay: defaultDelay, ...linkConfig.defaults }, settings);
    this.#common = this.#initial;
    this.#shared = new Link(this.#common);
    this.#refresh();
  }

  /** The settings of the links that no rule matches. */
  get common(): LinkSettings {
    return this.#common;
  }

  /** Returns the link from one host to another. Do not keep it, because a change of settings may replace it. */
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

  /**
   * Changes the given settings for the links from `from` to `to`, or for all links if both are omitted.
   * @throws GrpError CONFIG_INVALID
   */
  set(settings: Partial<LinkSettings>, { from, to }: RuleHosts = {}): void {
    const resolved = resolveLink(this.#common, settings);
    const key = `${from?.join() ?? '*'}>${to?.join() ?? '*'}`;
    const isCommon = from === undefined && to === undefined;
    // Older rules lose the settings that this change replaces on all their links. Their other settings keep their place
    // in the order, so that they don't override a rule that came after them.
    const older = this.#rules
      .map((rule) => (isCommon || rule.key === key ? { ...rule, settings: without(rule.settings, settings) } : rule))
      .filter((rule) => Object.keys(rule.settings).length > 0);
    if (isCommon) this.#common = resolved;
    this.#rules = isCommon ? older : [...older, { key, from: asSet(from), to: asSet(to), settings: { ...settings } }];
    this.#refresh();
  }

  /** Restores the settings that the world was created with. */
  reset(): void {
    this.#common = this.#initial;
    this.#rules = [];
    this.#refresh();
  }

  /** Updates the cached links after a change of settings. */
  #refresh(): void {
    for (const [key, link] of this.#pairs) {
      const settings = this.#settingsOf(Math.floor(key / 65_536), key % 65_536);
      // A link with limited bandwidth must keep its queue. Any other link is simply recreated on demand.
      if (settings.bandwidth === Infinity) this.#pairs.delete(key);
      else link.settings = settings;
    }
    this.#shared = new Link(this.#common);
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

/** Validates the given settings, and fills in the missing ones from `base`. */
function resolveLink(base: LinkSettings, overrides: Partial<LinkSettings>): LinkSettings {
  const { delay: baseDelay, ...baseNumbers } = base;
  const { delay = baseDelay, ...numbers } = overrides;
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
