import {
  tryParseAddress,
  type Address,
  type ByteStream,
  type Clock,
  type StreamEnd,
  type StreamHandlers,
  type Streams,
} from '@grp/core';

/**
 * Returns the addresses of the host name in `host:port`. If it returns none or rejects, the name is unknown at the
 * moment.
 */
export type ResolveAddress = (address: string) => Promise<readonly Address[]>;

/** Like `dial` of `Streams`, also for host names. */
export type Dial = (to: string, handlers: StreamHandlers, options?: { readonly timeoutMs?: number }) => ByteStream;

/**
 * Connects to IP addresses at once, and to names after a lookup. Names are looked up each time, because a server may
 * have a new address.
 */
export function dialer(
  { streams, clock }: { readonly streams: Streams; readonly clock: Clock },
  resolve: ResolveAddress | undefined,
): Dial {
  let turn = 0;
  return (to, handlers, { timeoutMs = 10_000 } = {}) => {
    if (resolve === undefined || isNumeric(to)) return streams.dial(to as Address, handlers, { timeoutMs });
    const deadline = clock.now() + timeoutMs;
    let stream: ByteStream | undefined;
    let isOver = false;
    const calls: ((stream: ByteStream) => void)[] = [];
    const call = (action: (stream: ByteStream) => void): void =>
      stream === undefined ? void calls.push(action) : action(stream);
    const fail = (reason: StreamEnd): void => {
      if (isOver || stream !== undefined) return;
      isOver = true;
      cancel();
      handlers.onClose?.(reason);
    };
    const cancel = clock.wakeAt(deadline, () => fail('timeout'));
    const connect = (addresses: readonly Address[]): void => {
      // A name may have several addresses, and only some may respond. So each attempt uses the next one.
      const address = addresses[turn++ % Math.max(1, addresses.length)];
      if (address === undefined) return fail('unreachable');
      if (isOver) return;
      cancel();
      stream = streams.dial(address, handlers, { timeoutMs: Math.max(1, deadline - clock.now()) });
      for (const action of calls) action(stream);
    };
    // A function of the program may also throw at once, or return something else.
    (async () => [...(await resolve(to))])().then(connect, () => connect([]));
    return {
      get peer() {
        return stream?.peer ?? (to as Address);
      },
      write(bytes) {
        if (stream !== undefined) return stream.write(bytes);
        const copy = new Uint8Array(bytes);
        calls.push((opened) => opened.write(copy));
        return true;
      },
      pause: () => call((opened) => opened.pause()),
      resume: () => call((opened) => opened.resume()),
      end: () => call((opened) => opened.end()),
      abort() {
        call((opened) => opened.abort());
        queueMicrotask(() => fail('aborted'));
      },
    };
  };
}

function isNumeric(address: string): boolean {
  const host = tryParseAddress(address)?.host ?? '';
  return host.includes(':') || /^[\d.]+$/.test(host);
}
