// Finds out from which outer port a NAT forwards to each port of a node. With `--bind :7946 --advertise HOST:8946`, the chat
// on 7951 is either at the *moved* port 8951, or at the *same* port 7951. The moved port counts until a test shows otherwise.
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { connect, type Socket } from 'node:net';
import { causeText, formatAddress, sleep, tryParseAddress, type Clock, type HostPort, type Millis } from '@grp/core';
import type { HostContext } from '../options/options.ts';
import type { Membership } from '../roles/membership.ts';
import { advertisedPort } from './ports.ts';

const dialMs: Millis = 2_000;
const silenceMs: Millis = 500;
/** The pause between tests doubles, because the forwarding may begin after the node, or change while it runs. */
const pauseMs = { first: 1_000, max: 60_000 } as const;
/** Node.js reports each accepted connection here. */
const accepted = 'net.server.socket';

/** `arrived`: a port of this process has got the connection. `open`: something has accepted it. */
type Outcome = 'arrived' | 'open' | 'closed';

/**
 * Opens a connection, and sends nothing. A NAT hides its source, so it is known by its silence: a client that arrives at the
 * same time sends bytes, and a health check closes at once.
 * @param ownPort where the connection should arrive
 */
function dial(to: HostPort, ownPort?: number): Promise<Outcome> {
  return new Promise((resolve) => {
    let isOpen = false;
    let arrivals: Socket[] = [];
    const socket = connect({ host: to.host, port: to.port, timeout: dialMs }).unref();
    const onAccepted = (message: unknown): void => {
      const arrival = (message as { readonly socket: Socket }).socket;
      if (arrival.localPort === ownPort && arrivals.push(arrival) === 1) socket.setTimeout(silenceMs);
    };
    if (ownPort !== undefined) subscribe(accepted, onAccepted);

    socket.on('connect', () => {
      isOpen = true;
      if (ownPort === undefined) socket.destroy();
    });
    socket.on('timeout', () => {
      // After a stall of the process, timers run before the sockets are read.
      setImmediate(() => {
        arrivals = arrivals.filter(({ readable }) => readable);
        socket.destroy();
      });
    });
    socket.on('error', () => {});
    socket.on('close', () => {
      unsubscribe(accepted, onAccepted);
      if (isOpen) resolve(arrivals.some(({ bytesRead }) => bytesRead === 0) ? 'arrived' : 'open');
      else resolve('closed');
    });
  });
}

type Context = Pick<HostContext, 'options' | 'clock' | 'logger'>;

/**
 * The outer ports of this node, which it finds by connecting to its advertised host. It announces the result, so nodes and
 * clients of all releases follow it.
 *
 * It changes to the same port only if another moved port has led back to it. Otherwise, its own connections may bypass the
 * NAT: a rule in PREROUTING leaves 8951 closed and 7951 open for the host itself, and the opposite for all others.
 */
export class OwnForwarding {
  readonly #context: Context;
  readonly #over = new AbortController();
  /** By role. `moved` is final. */
  readonly #found = new Map<string, 'moved' | 'same'>();
  #passesNat = false;

  constructor(context: Context) {
    this.#context = context;
  }

  /** The port at which others reach this port of a role, or of `http`. */
  outerPort(role: string, port: number): number {
    return this.#found.get(role) === 'same' ? port : advertisedPort(this.#context.options, role, port);
  }

  /** The port that others should try if the outer one is closed. Undefined: none, or this node can test it itself. */
  otherPort(role: string, port: number): number | undefined {
    return this.#passesNat || this.outerPort(role, port) === port ? undefined : port;
  }

  /** Resolves when all moved ports are open, or after `stop`. @param ports the listening ones, by role */
  async run(ports: Readonly<Record<string, number>>, membership: Membership | undefined): Promise<void> {
    const { options, clock } = this.#context;
    const { signal } = this.#over;
    const host = tryParseAddress(options.given.advertise ?? '')?.host ?? '';
    const all = Object.entries(ports)
      .map(([role, port]) => ({ role, port, moved: advertisedPort(options, role, port) }))
      .filter(({ port, moved }) => moved !== port && moved <= 65_535);
    const unsettled = () => all.filter(({ role }) => this.#found.get(role) !== 'moved');

    for (
      let ms: Millis = pauseMs.first;
      !signal.aborted && unsettled().length > 0;
      ms = Math.min(2 * ms, pauseMs.max)
    ) {
      await Promise.all(
        unsettled().map(async ({ role, port, moved }) => {
          const outcome = await dial({ host, port: moved }, port);
          this.#passesNat ||= outcome === 'arrived';
          if (outcome !== 'closed') this.#note(role, 'moved', moved, membership);
        }),
      );
      await Promise.all(
        unsettled().map(async ({ role, port }) => {
          if (signal.aborted || !this.#passesNat || this.#found.has(role)) return;
          if ((await dial({ host, port }, port)) === 'arrived') this.#note(role, 'same', port, membership);
        }),
      );
      await sleep(clock, ms, signal);
    }
  }

  stop(): void {
    this.#over.abort();
  }

  #note(role: string, way: 'moved' | 'same', port: number, membership: Membership | undefined): void {
    const { options, logger } = this.#context;
    const before = this.#found.get(role) ?? 'moved';
    this.#found.set(role, way);
    if (way === before || this.#over.signal.aborted) return;

    logger.log('info', 'node.forwarded-port', { role, port });
    if (membership === undefined || options.ports.get(role)?.offset === 0) return; // the base port is a part of the member's address
    const { tags } = membership.self;
    const others = tags['ports']?.split(',').filter((entry) => !entry.startsWith(`${role}:`)) ?? [];
    try {
      membership.setTags({ ...tags, ports: [...others, `${role}:${port}`].join(',') });
    } catch (cause) {
      logger.log('warn', 'node.port-unannounced', { role, port, message: causeText(cause) }); // the tags are too long
    }
  }
}

/** What a server says about one of its ports if it cannot test it, because its NAT has no hairpinning. */
interface Offer {
  /** With the moved port. */
  readonly address: string;
  readonly otherPort: number;
  /** Its address for Raft. */
  readonly peer: string;
}

/**
 * The outer address of one port of another server.
 *
 * The same port may belong to another node behind that NAT. So it counts only if the moved port has never been open, and is
 * closed while the server runs.
 */
export class PeerForwarding {
  readonly offer: Offer;
  readonly #clock: Clock;
  #address: string;
  #testAt: Millis = -Infinity;
  #pauseMs: Millis = pauseMs.first;

  constructor(offer: Offer, clock: Clock) {
    this.offer = offer;
    this.#clock = clock;
    this.#address = offer.address;
  }

  /** The address as far as it is known. Begins a test if one is due. */
  address(): string {
    if (this.#clock.now() >= this.#testAt) void this.#test();
    return this.#address;
  }

  async #test(): Promise<void> {
    const { address, otherPort } = this.offer;
    const [moved, peer] = [tryParseAddress(address), tryParseAddress(this.offer.peer)];
    this.#testAt = Infinity;
    if (moved === undefined || peer === undefined) return;
    if ((await dial(moved)) === 'open') {
      this.#address = address;
      return;
    }

    const same = { host: moved.host, port: otherPort };
    if (this.#address === address && (await dial(same)) === 'open' && (await dial(peer)) === 'open') {
      this.#address = formatAddress(same.host, same.port);
    }
    this.#testAt = this.#clock.now() + this.#pauseMs;
    this.#pauseMs = Math.min(2 * this.#pauseMs, pauseMs.max);
  }
}
