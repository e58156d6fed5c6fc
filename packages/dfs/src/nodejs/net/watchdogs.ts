// Detects file servers that have gone silent. The side that dials (peer.ts) guards each connection with `awaitHello`
// until the handshake has succeeded, and with `keepAlive` from then on. A server that has stopped reading cannot answer
// the probes of `keepAlive`, so it calls `sendKeepalives` for that time.
import type { Clock } from '@grp/core';
import type { TransferConfig } from './config.ts';
import { bodies, kinds } from './frames.ts';
import { noRequest, type Session } from './session.ts';

/** The parts of a session that `keepAlive` needs. */
export type Watched = Pick<Session, 'receivedBytes' | 'sentBytes' | 'cut' | 'send'>;
/** Starts a timer, and returns a function that cancels it. */
type After = (milliseconds: number, callback: () => void) => () => void;

/** `dialMs` is measured in this many timer ticks, so that a pause of this process is not mistaken for silence. */
const dialTicks = 4;

/**
 * Cuts a new connection if the server's hello does not arrive within `dialMs`. A successful connect proves little,
 * because the kernel also accepts connections for a stopped process. Returns a function that ends the wait.
 *
 * A busy server accepts only one connection in each turn of its event loop, so its hello can be late. The wait is
 * therefore extended, up to `stallMs`, while the server responds on other connections.
 * @param frameCount returns the number of frames received from this server on all connections
 */
export function awaitHello(
  session: Pick<Session, 'cut'>,
  { dialMs, stallMs }: Pick<TransferConfig, 'dialMs' | 'stallMs'>,
  frameCount: () => number,
  after: After,
): () => void {
  const stepMs = dialMs / dialTicks;
  let lastCount = frameCount();
  let silentTicks = 0;
  let waitedMs = 0;
  const tick = (): void => {
    silentTicks = frameCount() > lastCount ? 0 : silentTicks + 1;
    lastCount = frameCount();
    waitedMs += stepMs;
    if (silentTicks >= dialTicks || waitedMs >= Math.max(dialMs, stallMs)) session.cut('no greeting');
    else cancel = after(stepMs, tick);
  };
  let cancel = after(stepMs, tick);
  return () => cancel();
}

/** How often `keepAlive` looks for new bytes from the server. */
const tickMs = 500;
/** A connection is closed after this many ticks without a byte from the server: 3 s. */
const silentTicksMax = 6;
/**
 * A server may send nothing while a frame is arriving. `keepAlive` therefore extends its timeout by the time
 * that the sent bytes would take at 100 kB/s, which is this many bytes per tick.
 */
const bytesPerTick = 50_000;
/** 30 s. By default, a server disconnects a stalled peer after this long, so the client waits no longer either. */
const timeoutTicksMax = 60;

/**
 * Cuts a connection to a file server that no longer responds. After a network outage, TCP's backoff can delay the next
 * retransmission by as long as the outage lasted, so a new connection recovers faster. Returns a function that stops
 * the watchdog.
 *
 * After a second of silence, the client probes the server by asking for an empty list. It
 * counts ticks instead of time, so that a pause of this process is not mistaken for silence.
 * @param graceMs returns the extra time that the server gets because the link to it is slow
 */
export function keepAlive(session: Watched, after: After, graceMs = (): number => 0): () => void {
  let silentTicks = 0;
  // The session's byte counts at the last tick that saw bytes from the server.
  let received = 0;
  let sent = 0;
  const tick = (): void => {
    cancel = after(tickMs, tick);
    if (session.receivedBytes > received) {
      received = session.receivedBytes;
      sent = session.sentBytes;
      silentTicks = 0;
      return;
    }
    const timeoutTicks = silentTicksMax + graceMs() / tickMs + (session.sentBytes - sent) / bytesPerTick;
    if (++silentTicks > Math.min(timeoutTicks, timeoutTicksMax)) session.cut('silent');
    else if (silentTicks > 1) {
      session.send(kinds.list, noRequest, [bodies.list.encode({ limit: 0, after: 'f'.repeat(32) })]);
    }
  };
  let cancel = after(tickMs, tick);
  return () => cancel();
}

/**
 * Sends an empty `listed` frame every second, to show the client that the server is alive while it has stopped reading.
 * Returns a function that stops it.
 */
export function sendKeepalives(session: Pick<Session, 'send'>, clock: Clock): () => void {
  const wait = (): (() => void) => clock.wakeAt(clock.now() + 2 * tickMs, sendKeepAlive);
  const sendKeepAlive = (): void => {
    session.send(kinds.listed, noRequest, [bodies.listed.encode([])]);
    cancel = wait();
  };
  let cancel = wait();
  return () => cancel();
}
