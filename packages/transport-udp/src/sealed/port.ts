import type { SecureContext } from 'node:tls';
import {
  systemClock,
  type Address,
  type ByteStream,
  type Cancel,
  type Clock,
  type GrpError,
  type Keyring,
  type LogFields,
  type Logger,
  type Millis,
  type StreamHandlers,
  type Streams,
} from '@grp/core';
import {
  checkOptions,
  checkValue,
  guarded,
  guardedLogger,
  is,
  openChecks,
  reporterOf,
  required,
  secret,
  type OptionChecks,
  type Report,
} from '@grp/core/edge';
import { acceptedBy, checkDial, checkHandshake, clockCheck, guardedHandlers, streamReports } from '../edge.ts';
import { networkError } from '../errors.ts';
import { HandshakeMeter } from './meter.ts';
import { acceptOld, dialOld, oldMark } from './old-handshake.ts';
import { SealedStream, type Accepting, type Dialling, type SealingPort } from './stream.ts';
import { acceptTls, dialTls, runtimeWithoutTls, tlsContext, tlsMark } from './tls.ts';

/** The options of `sealStreams`. */
export interface SealStreamsOptions {
  readonly streams: Streams;
  readonly keyring: Keyring;
  /**
   * Whether streams from and to programs that do not know TLS are possible (default `accept`). They have no forward
   * secrecy. Two programs that know TLS always use it.
   */
  readonly oldHandshake?: 'accept' | 'refuse' | undefined;
  /** Counts the streams by their handshake. */
  readonly meter?: HandshakeMeter | undefined;
  /** Called for each stream whose peer has no common key (`no-key`), or whose bytes were changed (`altered`). */
  readonly onRefused?: (peer: Address, why: 'no-key' | 'altered') => void;
  /** Default: the system's. */
  readonly clock?: Clock;
  /**
   * Receives `network.unsealed` for refused streams and `network.old-handshake` for streams without TLS, each at most
   * once a minute and with their number (default: silent).
   */
  readonly logger?: Logger;
  /** Gets the errors of handlers and listeners. Default: a process warning. */
  readonly onError?: ((error: GrpError) => void) | undefined;
}

const sealChecks: OptionChecks<SealStreamsOptions> = {
  // A program that only accepts streams needs no `dial`.
  streams: required(is.objectWith('onAccept')),
  keyring: required(secret(is.objectWith('keys'))),
  oldHandshake: secret(is.anything),
  meter: is.objectWith('opened'),
  onRefused: is.function,
  clock: clockCheck,
  logger: openChecks.logger,
  onError: openChecks.onError,
};

/** Encrypted streams, and the unencrypted ones on the same port. */
export interface SealedStreams extends Streams {
  /**
   * Unencrypted streams on the same port, for peers of a version without encryption. A program that accepts them must
   * decide which peers to trust. Without a listener here, they are refused.
   */
  readonly plain: Streams;
}

type Accept = (stream: ByteStream) => StreamHandlers | undefined;

/** Incoming streams in their handshake at the same time. If there are more, the oldest is closed. */
const unprovenMax = 256;
/** Time for the handshake of an incoming stream. */
const handshakeMs = 3_000;
const dialMsDefault = 10_000;
/** An event is logged at once, and then at most once in this time. */
const quietMs = 60_000;

/**
 * Encrypts byte streams. Each stream is a connection of TLS 1.3, in which a key of the keyring is the pre-shared
 * key. A fresh key exchange gives it its own keys, so that a key that is stolen later does not decrypt
 * it (forward secrecy). Records cannot be repeated, reordered or sent to others. The dialer uses the primary key, and the
 * acceptor the same key as the dialer, so keys can be changed without interruption. A removed key opens no new stream.
 * A stream is reported only after its dialer has proved that it has a key. Unencrypted streams are refused.
 * @throws GrpError NETWORK_HANDSHAKE_INVALID if `oldHandshake` has another value; NETWORK_TLS_UNSUPPORTED
 */
export function sealStreams(wanted: SealStreamsOptions): SealedStreams {
  const options = checkOptions('sealStreams', wanted, sealChecks);
  const { streams, keyring, clock = systemClock(), oldHandshake = 'accept' } = options;
  checkHandshake(oldHandshake);
  const runtime = runtimeWithoutTls();
  if (runtime !== undefined) throw networkError('NETWORK_TLS_UNSUPPORTED', { context: { runtime } });
  const logger = guardedLogger(options.logger);
  const report = reporterOf({ onError: options.onError, logger }, 'network.listener-failed');
  const { self } = streams;
  const listeners: { sealed?: Accept | undefined; plain?: Accept | undefined } = {};
  const unproven = new Set<SealedStream>(); // sorted by arrival
  let cancelInner: Cancel | undefined;
  const { accepting, ...starts } = handshakes(keyring, oldHandshake === 'accept');
  const port: SealingPort = {
    clock,
    ...reports({ ...options, logger }, clock, report),
    closed: (stream) => unproven.delete(stream),
    proven(stream) {
      unproven.delete(stream);
      const handlers = acceptedBy(report, () => listeners.sealed?.(stream));
      if (handlers === undefined) stream.abort();
      else stream.attach(guardedHandlers(report, handlers, stream));
    },
  };
  const arrived = (inner: ByteStream): StreamHandlers => {
    const stream = new SealedStream(port, inner.peer);
    const [oldest] = unproven;
    if (unproven.size >= unprovenMax) oldest?.abort();
    unproven.add(stream);
    return stream.accept(inner, accepting, () => listeners.plain?.(inner));
  };
  const listen = (kind: keyof typeof listeners, accept: Accept): Cancel => {
    checkValue('onAccept', 'the listener', accept, is.function);
    listeners[kind] = accept;
    cancelInner ??= streams.onAccept(arrived);
    return () => {
      if (listeners[kind] === accept) listeners[kind] = undefined;
      if (listeners.sealed !== undefined || listeners.plain !== undefined) return;
      cancelInner?.();
      cancelInner = undefined;
    };
  };
  const sealed: SealedStreams = {
    self,
    plain: {
      self,
      dial: (to, handlers, given) => streams.dial(to, handlers, given),
      onAccept: (accept) => listen('plain', accept),
      close: () => streams.close(),
    },
    dial(to, handlers, given = {}) {
      checkDial(to, handlers, given);
      const stream = new SealedStream(port, to);
      stream.attach(guardedHandlers(report, handlers, stream));
      stream.dial({
        ...starts,
        connect: (inner) => streams.dial(to, inner, given),
        timeoutMs: given.timeoutMs ?? dialMsDefault,
      });
      return stream;
    },
    onAccept: (accept) => listen('sealed', accept),
    close: () => streams.close(),
  };
  streamReports.set(sealed, report);
  return sealed;
}

/** Chooses between TLS and the old handshake. Each stream gets the keys that the ring has at its start. */
function handshakes(
  keyring: Keyring,
  allowsOld: boolean,
): Pick<Dialling, 'start' | 'startOld'> & { accepting: Accepting } {
  let context: SecureContext | undefined;
  const sharedContext = (): SecureContext => (context ??= tlsContext());
  const primaryKey = (): Uint8Array => keyring.keys()[0] as Uint8Array;
  return {
    start: (connection, events) => dialTls(connection, events, sharedContext(), primaryKey()),
    startOld: allowsOld ? (connection, events) => dialOld(connection, events, primaryKey()) : undefined,
    accepting: {
      timeoutMs: handshakeMs,
      markBytes: tlsMark.length,
      start(connection, events, mark) {
        if (tlsMark.equals(mark)) return acceptTls(connection, events, sharedContext(), keyring.keys());
        if (oldMark.equals(mark)) return acceptOld(connection, events, keyring.keys(), allowsOld);
        return undefined;
      },
    },
  };
}

/** Counts opened and refused streams, and logs some of them. */
function reports(
  options: SealStreamsOptions & { readonly logger: Logger },
  clock: Clock,
  report: Report,
): Pick<SealingPort, 'opened' | 'refused'> {
  const { logger, meter = new HandshakeMeter() } = options;
  const onRefused = options.onRefused && guarded(report, 'onRefused', options.onRefused);
  const logOld = rateLimited(clock, (fields) => logger.log('info', 'network.old-handshake', fields));
  const logRefused = rateLimited(clock, (fields) => logger.log('warn', 'network.unsealed', fields));
  return {
    opened(kind, peer) {
      if (kind === 'old') logOld({ peer });
      return meter.opened(kind, peer);
    },
    refused(peer, why) {
      logRefused({ peer, why });
      if (why === 'old-handshake') meter.refusedOld(peer);
      else if (why !== 'downgrade') onRefused?.(peer, why);
    },
  };
}

/** Passes on one call in `quietMs`, with the number of calls since the last one that it passed on. */
function rateLimited(clock: Clock, log: (fields: LogFields) => void): (fields: LogFields) => void {
  let count = 0;
  let loggedAt: Millis = -Infinity;
  return (fields) => {
    count++;
    if (clock.now() - loggedAt < quietMs) return;
    loggedAt = clock.now();
    log({ ...fields, count });
    count = 0;
  };
}
