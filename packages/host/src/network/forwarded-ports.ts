// Finds out on which outer port of a NAT each port of a node can be reached.
//
// Each role of a node, which is a service such as the chat, normally listens on the node's "base port" plus a fixed
// offset. Take a node with `--bind :7946 --advertise HOST:8946`. Its base port is 7946, and its chat role listens on
// 7951. The operator may have forwarded either of two outer ports to that role:
// - the "moved" port 8951, which is shifted by the same distance as the base port, or
// - the "same" port 7951.
//
// We assume the moved port until a test connection shows otherwise. There are two ways to test:
// - With `OwnForwarding`, a node connects to its own advertised host, and watches whether the connection comes back to
//   it. This needs a NAT with hairpinning, that is, one that also forwards connections from the inside.
// - A node that cannot test itself reports both candidates to the other Raft servers. Each of them tests the candidates
//   from the outside, with `PeerForwarding`.
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { connect, type Socket } from 'node:net';
import { formatAddress, type Clock, type HostPort, type Millis } from '@grp/core';
import { causeText, sleep, tryParseAddress } from '@grp/core/internal';
import type { HostContext } from '../options/options.ts';
import type { Membership } from '../roles/membership.ts';
import { advertisedPort } from './ports.ts';

/** The timeout of a test connection. */
const dialMs: Millis = 2_000;
/** How long an incoming connection must stay open and silent to be taken for our own test connection. */
const silenceMs: Millis = 500;
/**
 * The pause between tests, which doubles each time. Tests are repeated because the forwarding may be set up after the
 * node has started, or change while it runs.
 */
const pauseMs = { first: 1_000, max: 60_000 } as const;
/** The diagnostics channel on which Node.js reports every accepted connection. */
const acceptedChannel = 'net.server.socket';

/**
 * The result of a test connection:
 * - `arrived`: it came back to the expected port of this process.
 * - `open`: something accepted it, but it is not known to have come back.
 * - `closed`: it failed or timed out.
 */
type Outcome = 'arrived' | 'open' | 'closed';

/**
 * Opens a test connection to `to`, and sends nothing on it.
 *
 * A NAT rewrites the source address, so we cannot recognize the connection by its address when it comes back. We
 * recognize it by its silence instead: a real client that arrives at the same time sends bytes, and a health check
 * closes its connection immediately.
 * @param ownPort the local port on which the connection should arrive. Without it, only tests whether `to` is open.
 */
function dial(to: HostPort, ownPort?: number): Promise<Outcome> {
  return new Promise((resolve) => {
    let isOpen = false;
    let arrivals: Socket[] = [];
    const socket = connect({ host: to.host, port: to.port, timeout: dialMs }).unref();
    const onAccepted = (message: unknown): void => {
      const arrival = (message as { readonly socket: Socket }).socket;
      if (arrival.localPort !== ownPort) return;
      arrivals.push(arrival);
      if (arrivals.length === 1) socket.setTimeout(silenceMs);
    };
    if (ownPort !== undefined) subscribe(acceptedChannel, onAccepted);

    socket.on('connect', () => {
      isOpen = true;
      if (ownPort === undefined) socket.destroy();
    });
    socket.on('timeout', () => {
      // After the process has stalled, timers fire before the sockets are read. Let the event loop read them first, so
      // that a real client is not mistaken for a silent one. Then discard the arrivals that have closed.
      setImmediate(() => {
        arrivals = arrivals.filter(({ readable }) => readable);
        socket.destroy();
      });
    });
    socket.on('error', () => {});
    socket.on('close', () => {
      unsubscribe(acceptedChannel, onAccepted);
      if (isOpen) resolve(arrivals.some(({ bytesRead }) => bytesRead === 0) ? 'arrived' : 'open');
      else resolve('closed');
    });
  });
}

type Context = Pick<HostContext, 'options' | 'clock' | 'logger'>;

/**
 * Finds the outer ports of this node by connecting to its advertised host. The node announces the results as its
 * ordinary addresses, so nodes and clients of every release use them.
 *
 * A role switches to its "same" port only after a connection to some "moved" port has come back, which proves that our
 * test connections pass through the NAT. They may bypass it: an iptables rule in PREROUTING leaves 8951 closed and 7951
 * open for the host itself, although the opposite is true for every other host.
 */
export class OwnForwarding {
  readonly #context: Context;
  readonly #stopping = new AbortController();
  /** The test result for each role. `moved` is final, while `same` can still change to `moved`. */
  readonly #results = new Map<string, 'moved' | 'same'>();
  /** Whether a connection to a moved port has come back to this node. */
  #passesNat = false;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Returns the outer port for the local `port` of a role. `role` may also be `http`, for the HTTP API. */
  outerPort(role: string, port: number): number {
    return this.#results.get(role) === 'same' ? port : advertisedPort(this.#context.options, role, port);
  }

  /**
   * Returns the port that other servers should try if `outerPort` is closed. Returns undefined if there is no second
   * candidate, or if this node can run the test itself.
   */
  otherPort(role: string, port: number): number | undefined {
    return this.#passesNat || this.outerPort(role, port) === port ? undefined : port;
  }

  /**
   * Repeats the tests until every moved port has accepted a connection, or until `stop` is called.
   * @param ports the ports on which the node listens, by role
   */
  async run(ports: Readonly<Record<string, number>>, membership: Membership | undefined): Promise<void> {
    const { options, clock } = this.#context;
    const { signal } = this.#stopping;
    const host = tryParseAddress(options.given.advertise ?? '')?.host ?? '';
    const candidates = Object.entries(ports)
      .map(([role, port]) => ({ role, port, moved: advertisedPort(options, role, port) }))
      .filter(({ port, moved }) => moved !== port && moved <= 65_535);
    const unsettled = () => candidates.filter(({ role }) => this.#results.get(role) !== 'moved');

    for (
      let ms: Millis = pauseMs.first;
      !signal.aborted && unsettled().length > 0;
      ms = Math.min(2 * ms, pauseMs.max)
    ) {
      // Test the moved ports. They are what we assume anyway, so an open one is kept without proof that it is ours.
      await Promise.all(
        unsettled().map(async ({ role, port, moved }) => {
          const outcome = await dial({ host, port: moved }, port);
          this.#passesNat ||= outcome === 'arrived';
          if (outcome !== 'closed') this.#recordResult(role, 'moved', moved, membership);
        }),
      );
      // Where the moved port is closed, test the "same" port. Switch to it only if the connection comes back to us.
      await Promise.all(
        unsettled().map(async ({ role, port }) => {
          if (signal.aborted || !this.#passesNat || this.#results.has(role)) return;
          if ((await dial({ host, port }, port)) === 'arrived') this.#recordResult(role, 'same', port, membership);
        }),
      );
      await sleep(clock, ms, signal);
    }
  }

  stop(): void {
    this.#stopping.abort();
  }

  /** Records a test result. If it changes the role's outer port, announces the new one in the member's tag `ports`. */
  #recordResult(role: string, result: 'moved' | 'same', port: number, membership: Membership | undefined): void {
    const { options, logger } = this.#context;
    const before = this.#results.get(role) ?? 'moved';
    this.#results.set(role, result);
    if (result === before || this.#stopping.signal.aborted) return;

    logger.log('info', 'node.forwarded-port', { role, port });
    // The role with offset 0 uses the base port. That is part of the member's address, so a tag cannot change it.
    if (membership === undefined || options.ports.get(role)?.offset === 0) return;
    const { tags } = membership.self;
    const others = tags['ports']?.split(',').filter((entry) => !entry.startsWith(`${role}:`)) ?? [];
    try {
      membership.setTags({ ...tags, ports: [...others, `${role}:${port}`].join(',') });
    } catch (cause) {
      logger.log('warn', 'node.port-unannounced', { role, port, message: causeText(cause) }); // the tags are too long
    }
  }
}

/** The two candidates that a server reports for a port that it cannot test, because its NAT has no hairpinning. */
interface Offer {
  /** The address with the moved port. */
  readonly address: string;
  /** The "same" port, on the host of `address`. */
  readonly otherPort: number;
  /** The server's Raft address. If that is open, the server is running. */
  readonly peer: string;
}

/**
 * Finds the outer address of one port of another server, by testing the two candidates in its `Offer`.
 *
 * Even if the "same" port is open, it may lead to another node behind that NAT. So it is used only if the "moved" port
 * has never been open, and is still closed while the server is running.
 */
export class PeerForwarding {
  readonly offer: Offer;
  readonly #clock: Clock;
  #address: string;
  /** When the next test is due. It is `Infinity` during a test, and after the result has become final. */
  #testAt: Millis = -Infinity;
  #pauseMs: Millis = pauseMs.first;

  constructor(offer: Offer, clock: Clock) {
    this.offer = offer;
    this.#clock = clock;
    this.#address = offer.address;
  }

  /** Returns the best address known so far. Also starts a test in the background if one is due. */
  address(): string {
    if (this.#clock.now() >= this.#testAt) void this.#test();
    return this.#address;
  }

  /** Tests the candidates. An open moved port is final, and otherwise the test is repeated after a pause. */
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
