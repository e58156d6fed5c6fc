// Tells plain connections from TLS on a tracker's port that accepts both.
//
// A TLS client speaks first. In the tracker's protocol, however, the tracker speaks first, so a plain client may send
// nothing at all. Our clients therefore begin with an empty line, which the tracker ignores. Any other client is
// treated as plain after a short silence.
import type { ByteStream, Clock, StreamHandlers, Streams } from '@grp/core';

/** The first byte of a TLS handshake record. No line of the tracker's protocol begins with it. */
const handshakeRecord = 0x16;
const silenceMs = 500;

/** Returns streams whose connections tell the tracker immediately that they are plain. */
export function announcePlain(streams: Pick<Streams, 'dial'>): Pick<Streams, 'dial'> {
  return {
    dial(to, handlers, options) {
      const stream = streams.dial(to, handlers, options);
      stream.write(Buffer.from('\n'));
      return stream;
    },
  };
}

/**
 * Returns the handlers of an incoming connection. As soon as its kind is known, they pass everything on to the handlers
 * that `accept` returns. If it returns none, the connection is aborted.
 */
export function acceptPlainOrTls(
  connection: ByteStream,
  clock: Clock,
  accept: (kind: 'plain' | 'tls') => StreamHandlers | undefined,
): StreamHandlers {
  let isDecided = false;
  let handlers: StreamHandlers | undefined;
  const cancelTimer = clock.wakeAt(clock.now() + silenceMs, () => decide('plain'));
  function decide(kind: 'plain' | 'tls'): void {
    if (isDecided) return;
    isDecided = true;
    cancelTimer();
    handlers = accept(kind);
    if (handlers === undefined) connection.abort();
  }
  return {
    onData(bytes) {
      decide(bytes[0] === handshakeRecord ? 'tls' : 'plain');
      handlers?.onData?.(bytes);
    },
    onEnd() {
      decide('plain');
      handlers?.onEnd?.();
    },
    onDrain: () => handlers?.onDrain?.(),
    onClose(reason) {
      cancelTimer();
      handlers?.onClose?.(reason);
    },
  };
}
