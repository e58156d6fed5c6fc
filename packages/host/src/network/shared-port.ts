import type { ByteStream, Cancel, Clock, StreamHandlers, Streams } from '@grp/core';

type Accept = (stream: ByteStream) => StreamHandlers | undefined;

/** The first bytes of a stream that asks for a node's status. No stream of a role begins with them. */
const preface = Buffer.from('\u00FEgrp status 1\n', 'latin1');
/** A stream that is silent for this time belongs to the role, which has its own time limits. */
const silentMs = 1_000;

/** The two users of one TCP port. */
export interface SharedPort {
  readonly role: Streams;
  readonly status: Streams;
}

/**
 * Lets nodes ask each other for their status on the port of a role, so that no further port has to be open. The first
 * bytes of an incoming stream decide who gets it. Closing `role` closes the port.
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
    const cancelWait = clock.wakeAt(clock.now() + silentMs, () => handOver('role', first));
    return {
      onData(bytes) {
        if (target !== undefined) return target.onData?.(bytes);
        first = first.length === 0 ? bytes : Buffer.concat([first, bytes]);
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
