import type { ByteStream, Cancel, Clock, StreamHandlers, Streams } from '@grp/core';

type Accept = (stream: ByteStream) => StreamHandlers | undefined;

/** The first bytes of a stream that asks for a node's status. No stream of a role begins with them. */
const preface = Buffer.from('\u00FEgrp status 1\n', 'latin1');
/** A stream that has not sent the preface within this time goes to the role, which has timeouts of its own. */
const prefaceTimeoutMs = 1_000;

/** The two users of one TCP port. */
export interface SharedPort {
  readonly role: Streams;
  readonly status: Streams;
}

/**
 * Shares a role's TCP port with the status requests that nodes send each other, so that these need no port of their
 * own. An incoming stream goes to `status` if it starts with `preface`, and otherwise to `role`. Closing `role` closes
 * the port, while closing `status` does nothing.
 */
export function sharePort(streams: Streams, clock: Clock): SharedPort {
  const listeners: Partial<Record<keyof SharedPort, Accept | undefined>> = {};
  const listen = (user: keyof SharedPort, accept: Accept): Cancel => {
    listeners[user] = accept;
    return () => {
      if (listeners[user] === accept) listeners[user] = undefined;
    };
  };
  streams.onAccept((stream) => {
    // `first` buffers the incoming bytes until we know whose stream this is. From then on, `target` gets all events.
    let first: Uint8Array = new Uint8Array(0);
    let target: StreamHandlers | undefined;
    const handOver = (user: keyof SharedPort, bytes: Uint8Array): StreamHandlers => {
      cancelWait();
      const handlers = listeners[user]?.(stream);
      target = handlers ?? {};
      if (handlers === undefined) stream.abort();
      else if (bytes.length > 0) handlers.onData?.(bytes);
      return target;
    };
    const cancelWait = clock.wakeAt(clock.now() + prefaceTimeoutMs, () => handOver('role', first));
    return {
      onData(bytes) {
        if (target !== undefined) return target.onData?.(bytes);
        first = first.length === 0 ? bytes : Buffer.concat([first, bytes]);
        // The preface may arrive in pieces. While the bytes so far are only a prefix of it, wait for more.
        const known = Math.min(first.length, preface.length);
        if (!preface.subarray(0, known).equals(first.subarray(0, known))) handOver('role', first);
        else if (known === preface.length) handOver('status', first.subarray(known));
      },
      onEnd: () => (target ?? handOver('role', first)).onEnd?.(),
      onDrain: () => target?.onDrain?.(),
      onClose(reason) {
        cancelWait();
        target?.onClose?.(reason);
      },
    };
  });
  const { self } = streams;
  return {
    role: {
      self,
      dial: (to, handlers, options) => streams.dial(to, handlers, options),
      onAccept: (accept) => listen('role', accept),
      close: () => streams.close(),
    },
    status: {
      self,
      dial(to, handlers, options) {
        const stream = streams.dial(to, handlers, options);
        stream.write(preface);
        return stream;
      },
      onAccept: (accept) => listen('status', accept),
      close: async () => {},
    },
  };
}
