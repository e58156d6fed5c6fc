// The conformance suite for `Streams`, the interface for reliable byte streams such as TCP connections.
//
// The harness is in suite.ts. Each case receives a fresh environment as `opened`. `pass` waits for a number of ms and
// `until` for a condition, in real or virtual time. `pattern(length, salt)` returns repeatable pseudo-random bytes.
//
// The environment has the `Streams` of two nodes. Usually `a` opens a stream (the "dialler") and `b` accepts it (the
// "acceptor"). A `Side` records every handler call at one end of the stream, and the case then checks that record.
//
// The cases follow the life of a stream: opening, data and backpressure, and the ways in which it can end. `end` closes
// one direction only (a half-close), and the stream closes as `ended` once both sides have called it. `abort` closes
// the stream immediately, as `aborted` on that side and as `reset` on the other. `Streams.close` aborts all of a node's
// streams.
import type { Address, ByteStream, StreamEnd, StreamHandlers, Streams } from '@grp/core';
import { joined } from '@grp/core/internal';
import {
  check,
  checkBytes,
  checkEqual,
  pass,
  pattern,
  runSuite,
  until,
  type Cases,
  type CasesByFeature,
  type Environment,
  type SuiteOptions,
} from './suite.ts';

/**
 * The optional features of streams and their test environment:
 * - `reuse`: the writer may overwrite its buffer as soon as `write` returns.
 * - `blackhole`: the environment provides an address that never responds.
 */
export type StreamsFeature = 'reuse' | 'blackhole';

/**
 * Features that go beyond the `Streams` interface. They are tested only if `supports` sets them to `true`.
 * - `views`: `write` accepts every kind of typed array, and a `DataView`.
 * - `guards`: a handler that throws or rejects aborts its stream instead of crashing the process.
 */
export type StreamsExtra = 'views' | 'guards';

/** The environment that `open` must return for `streamsConformance`. */
export interface OpenStreams extends Environment {
  /** `a` and `b` belong to two nodes that can reach each other. */
  readonly a: Streams;
  readonly b: Streams;
  /** An address that silently drops everything. Required for the feature `blackhole`. */
  readonly blackhole?: Address;
}

/** Registers the tests that an implementation of the `Streams` interface must pass, using `options.test`. */
export function streamsConformance(options: SuiteOptions<StreamsFeature | StreamsExtra, OpenStreams>): void {
  // Skip the extras by default. Any string in `supports` skips a feature, and is printed as the reason.
  const supports = { views: 'optional', guards: 'optional', ...options.supports };
  const cases = {
    ...openingCases,
    ...earlyCases,
    ...bytesCases,
    ...endingCases,
    ...halfCloseCases,
    ...cutCases,
    ...closingCases,
  };
  runSuite({ ...options, supports }, cases, { ...optionalCases, ...extraCases });
}

/** One end of a stream. It records the calls of its handlers, with the data and the close reasons they receive. */
class Side {
  stream: ByteStream | undefined;
  /** `opened`, `ended` and `drained` count the calls of `onOpen`, `onEnd` and `onDrain`. */
  opened = 0;
  ended = 0;
  drained = 0;
  readonly closed: StreamEnd[] = [];
  readonly data: Uint8Array[] = [];
  /** The names of the handlers that were called after `onClose`. This must stay empty. */
  readonly late: string[] = [];
  readonly handlers: StreamHandlers;

  /**
   * @param extra handlers to call after each event is recorded. Their results are returned to the implementation, so
   * that it sees a rejected promise.
   */
  constructor(extra: StreamHandlers = {}) {
    const noteIfLate = (handler: string): void => {
      if (this.closed.length > 0) this.late.push(handler);
    };
    this.handlers = {
      onOpen: () => {
        noteIfLate('onOpen');
        this.opened++;
        return extra.onOpen?.();
      },
      onData: (bytes) => {
        noteIfLate('onData');
        this.data.push(bytes);
        return extra.onData?.(bytes);
      },
      onEnd: () => {
        noteIfLate('onEnd');
        this.ended++;
        return extra.onEnd?.();
      },
      onDrain: () => {
        noteIfLate('onDrain');
        this.drained++;
        return extra.onDrain?.();
      },
      onClose: (reason) => {
        noteIfLate('onClose');
        this.closed.push(reason);
        return extra.onClose?.(reason);
      },
    };
  }

  get bytes(): Uint8Array {
    return joined(this.data);
  }

  get size(): number {
    return this.data.reduce((sum, part) => sum + part.length, 0);
  }
}

type Link = { readonly dialler: Side; readonly acceptor: Side };

/** Starts to open a stream, and returns its dialling side without waiting. */
function dial(from: Streams, to: Address, side: Side = new Side(), timeoutMs = 2_000): Side {
  side.stream = from.dial(to, side.handlers, { timeoutMs });
  checkEqual([side.opened, side.closed.length], [0, 0], 'dial returns before any handler is called');
  return side;
}

/** Makes `side` the accepting end of incoming streams. */
function acceptWith(streams: Streams, side: Side): void {
  streams.onAccept((stream) => {
    side.stream = stream;
    return side.handlers;
  });
}

/** Opens a stream from `a` to `b`, and waits until both sides have it. */
async function connect(opened: OpenStreams, dialler = new Side(), acceptor = new Side()): Promise<Link> {
  acceptWith(opened.b, acceptor);
  dial(opened.a, opened.b.self, dialler);
  await until(
    opened,
    () => dialler.opened > 0 && acceptor.stream !== undefined,
    'a dialled stream opens on both sides',
  );
  return { dialler, acceptor };
}

/** Waits for `onClose` and returns its reason. Also checks that it is called only once, and that no handler follows. */
async function waitForClose(opened: OpenStreams, side: Side, withinMs = 5_000): Promise<StreamEnd> {
  await until(opened, () => side.closed.length > 0, 'onClose is called', withinMs);
  await pass(opened, 30);
  checkEqual(side.closed.length, 1, 'onClose is called exactly once');
  checkEqual(side.late, [], 'nothing follows onClose');
  return side.closed[0] as StreamEnd;
}

const openingCases: Cases<OpenStreams> = {
  async 'dials and accepts'(opened) {
    const { dialler, acceptor } = await connect(opened);
    await pass(opened, 30);
    checkEqual([dialler.opened, acceptor.opened], [1, 0], 'onOpen is called once, for the dialled side alone');
    checkEqual(dialler.stream?.peer, opened.b.self, 'the dialled stream knows its peer');
    const host = (address: string | undefined): string | undefined => address?.slice(0, address.lastIndexOf(':'));
    checkEqual(host(acceptor.stream?.peer), host(opened.a.self), 'the accepted stream knows the dialler’s host');
  },
  async 'sends what was written before it opened, also when it was ended at once'(opened) {
    const acceptor = new Side();
    acceptWith(opened.b, acceptor);
    const dialler = dial(opened.a, opened.b.self);
    dialler.stream?.write(pattern(100, 1));
    dialler.stream?.write(pattern(200, 2));
    dialler.stream?.end();
    await until(opened, () => acceptor.ended === 1, 'onEnd is called');
    checkBytes(acceptor.bytes, joined([pattern(100, 1), pattern(200, 2)]), 'early writes arrive in order');
  },
  async 'is refused where nobody listens'(opened) {
    const to = opened.b.self;
    await closeTwice(opened, opened.b);
    const dialler = dial(opened.a, to);
    dialler.stream?.write(pattern(10, 1));
    checkEqual(await waitForClose(opened, dialler), 'refused', 'a closed port refuses');
    checkEqual(dialler.opened, 0, 'a refused stream never opens');
  },
  async 'is refused or reset by an acceptor that wants it not, and without an acceptor'(opened) {
    const refusals: readonly StreamEnd[] = ['refused', 'reset'];
    check(refusals.includes(await waitForClose(opened, dial(opened.a, opened.b.self))), 'no acceptor refuses');
    const cancel = opened.b.onAccept(() => undefined);
    check(refusals.includes(await waitForClose(opened, dial(opened.a, opened.b.self))), 'undefined refuses');
    cancel();
    cancel();
  },
  async 'has one acceptor: a second replaces the first, and cancelling an old one changes nothing'(opened) {
    const first = new Side();
    const cancelFirst = opened.b.onAccept((stream) => {
      first.stream = stream;
      return first.handlers;
    });
    const second = new Side();
    acceptWith(opened.b, second);
    cancelFirst();
    const dialler = dial(opened.a, opened.b.self);
    await until(opened, () => dialler.opened === 1 && second.stream !== undefined, 'the second acceptor gets it');
    check(first.stream === undefined, 'the first acceptor gets nothing');
  },
  async 'dials nonsense without a throw'(opened) {
    for (const text of ['no address', '', '999.1.1.1:70000', '[::1', '10.0.0.1:']) {
      const reason = await waitForClose(opened, dial(opened.a, text as Address));
      check(reason === 'unreachable' || reason === 'refused', `${JSON.stringify(text)} is unreachable, not ${reason}`);
    }
  },
};

/** Writes until `write` signals backpressure by returning false. Returns the number of bytes written. */
function fill({ stream }: Side): number {
  const chunk = new Uint8Array(65_536);
  let bytes = chunk.length;
  for (; stream?.write(chunk) === true; bytes += chunk.length) {
    check(bytes < 33_554_432, 'write returns false before 32 MiB');
  }
  return bytes;
}

/** Cases that use a stream before it has opened. */
const earlyCases: Cases<OpenStreams> = {
  async 'holds the writer back before it is open, and then lets it continue'(opened) {
    const acceptor = new Side();
    acceptWith(opened.b, acceptor);
    const dialler = dial(opened.a, opened.b.self);
    const written = fill(dialler);
    await until(opened, () => dialler.drained > 0, 'onDrain follows an early write that returned false', 20_000);
    await until(opened, () => acceptor.size === written, 'all early bytes arrive', 20_000);
  },
  async 'opens and sends although it was paused at once'(opened) {
    const acceptor: Side = new Side({ onData: (bytes) => void acceptor.stream?.write(bytes) });
    acceptWith(opened.b, acceptor);
    const dialler = dial(opened.a, opened.b.self);
    dialler.stream?.pause();
    dialler.stream?.write(pattern(5, 1));
    await until(opened, () => dialler.opened === 1 && acceptor.size === 5, 'a paused stream opens and sends');

    await pass(opened, 100);
    checkEqual(dialler.size, 0, 'a paused reader hears nothing');
    dialler.stream?.resume();
    await until(opened, () => dialler.size === 5, 'the response arrives after resume');
  },
};

/**
 * Builds a case in which the writer calls `cut` to abort its stream, right after writing more than a kernel can
 * buffer. If the reader misses any bytes, it must see a reset and no `onEnd`, or it would mistake the truncated data
 * for the whole stream. With `isEnded`, the writer calls `end` before the cut.
 */
function cutCase(cut: (stream: ByteStream, streams: Streams) => unknown, { isEnded = false } = {}) {
  return async (opened: OpenStreams): Promise<void> => {
    const size = 12_000_000;
    const acceptor: Side = new Side({ onEnd: () => acceptor.stream?.end() });
    const { dialler } = await connect(opened, new Side(), acceptor);
    dialler.stream?.write(new Uint8Array(size));
    if (isEnded) dialler.stream?.end();
    cut(dialler.stream as ByteStream, opened.a);

    const reason = await waitForClose(opened, acceptor);
    if (acceptor.size < size) checkEqual([acceptor.ended, reason], [0, 'reset'], 'a cut stream has no orderly end');
    checkEqual(await waitForClose(opened, dialler), 'aborted', 'the side that cuts hears so');
  };
}

/** Cases in which one side finishes while the other has not read everything yet. */
const cutCases: Cases<OpenStreams> = {
  'is reset by abort with unsent bytes': cutCase((stream) => stream.abort()),
  'is reset by end and abort with unsent bytes': cutCase((stream) => stream.abort(), { isEnded: true }),
  'is reset by close with unsent bytes': cutCase((_, streams) => streams.close()),
  'is reset by end and close with unsent bytes': cutCase((_, streams) => streams.close(), { isEnded: true }),
  async 'keeps the last bytes and their end for a paused reader that has ended its own side'(opened) {
    const acceptor: Side = new Side({
      onEnd: () => {
        acceptor.stream?.write(pattern(100, 1));
        acceptor.stream?.end();
      },
    });
    const { dialler } = await connect(opened, new Side(), acceptor);
    dialler.stream?.pause();
    dialler.stream?.end();
    await until(opened, () => acceptor.ended === 1, 'the peer hears onEnd');

    await pass(opened, 100);
    dialler.stream?.resume();
    checkEqual(
      [await waitForClose(opened, dialler), dialler.size, dialler.ended],
      ['ended', 100, 1],
      'nothing is lost',
    );
  },
};

const bytesCases: Cases<OpenStreams> = {
  async 'carries bytes both ways, in order'(opened) {
    const { dialler, acceptor } = await connect(opened);
    const parts = Array.from({ length: 200 }, (_, index) => pattern(1 + index * 3, index));
    for (const part of parts) {
      dialler.stream?.write(part);
      acceptor.stream?.write(part);
    }
    const whole = joined(parts);
    await until(opened, () => acceptor.size >= whole.length && dialler.size >= whole.length, 'all bytes arrive');
    checkBytes(acceptor.bytes, whole, 'the bytes of the dialler are unaltered');
    checkBytes(dialler.bytes, whole, 'the bytes of the acceptor are unaltered');
  },
  async 'keeps streams apart'(opened) {
    const accepted: Side[] = [];
    opened.b.onAccept((stream) => {
      const side = new Side();
      side.stream = stream;
      accepted.push(side);
      return side.handlers;
    });
    const diallers = [1, 2, 3].map(() => dial(opened.a, opened.b.self));
    for (const [index, side] of diallers.entries()) side.stream?.write(pattern(5_000, index));
    await until(opened, () => accepted.reduce((sum, side) => sum + side.size, 0) >= 15_000, 'all bytes arrive');
    const received = accepted.map((side) => side.bytes.join(',')).toSorted();
    checkEqual(received, [0, 1, 2].map((salt) => pattern(5_000, salt).join(',')).toSorted(), 'each stream has its own');
  },
  async 'holds the writer back while the reader is paused, within bounds, and loses nothing'(opened) {
    const { dialler, acceptor } = await connect(opened);
    acceptor.stream?.pause();
    await pass(opened, 30);
    const chunk = pattern(65_536, 6);
    const chunksMax = 512; // 32 MiB: more than any kernel buffers by itself
    let chunksWritten = 0;
    // Keep writing until the writer is stuck: `write` has returned false, and no `onDrain` follows within 300 ms.
    for (let stuckMs = 0; stuckMs < 300 && chunksWritten < chunksMax;) {
      const drained = dialler.drained;
      chunksWritten++;
      if (dialler.stream?.write(chunk) === true) continue;
      for (stuckMs = 0; stuckMs < 300 && dialler.drained === drained; stuckMs += 10) await pass(opened, 10);
    }
    check(chunksWritten < chunksMax, 'a writer is held back before 32 MiB');
    checkEqual(acceptor.size, 0, 'a paused reader hears nothing');

    const drained = dialler.drained;
    acceptor.stream?.resume();
    await until(opened, () => acceptor.size >= chunksWritten * chunk.length, 'everything arrives after resume', 20_000);
    await until(opened, () => dialler.drained > drained, 'onDrain is called after a write that returned false');
    checkEqual(acceptor.size, chunksWritten * chunk.length, 'no byte too many');
    const bytes = acceptor.bytes;
    for (let index = 0; index < chunksWritten; index++) {
      checkBytes(bytes.subarray(index * chunk.length, (index + 1) * chunk.length), chunk, `chunk ${index}`);
    }
  },
  async 'never calls a handler during write'(opened) {
    const { dialler, acceptor } = await connect(opened);
    for (let count = 0; count < 20; count++) {
      const before = [acceptor.data.length, dialler.drained];
      dialler.stream?.write(pattern(100_000, count));
      checkEqual([acceptor.data.length, dialler.drained], before, 'write returns first');
    }
    await until(opened, () => acceptor.size === 2_000_000, 'everything arrives, whatever write returned', 20_000);
  },
};

const endingCases: Cases<OpenStreams> = {
  async 'half-closes: the other side may go on writing'(opened) {
    const { dialler, acceptor } = await connect(opened);
    dialler.stream?.write(pattern(10, 1));
    dialler.stream?.end();
    dialler.stream?.write(pattern(10, 9)); // A write after `end` must be ignored.
    await until(opened, () => acceptor.ended === 1, 'the peer hears onEnd');
    checkBytes(acceptor.bytes, pattern(10, 1), 'nothing after end is sent');
    acceptor.stream?.write(pattern(3_000, 2));
    await until(opened, () => dialler.size === 3_000, 'the other direction still works');
    checkEqual([dialler.closed, acceptor.closed], [[], []], 'a half-closed stream is not closed');
    acceptor.stream?.end();
    checkEqual(await waitForClose(opened, dialler), 'ended', 'both sides ended');
    checkEqual(await waitForClose(opened, acceptor), 'ended', 'both sides ended');
    checkEqual([dialler.ended, acceptor.ended], [1, 1], 'each side hears onEnd once');
    // None of these calls may throw on a closed stream.
    acceptor.stream?.write(pattern(1, 1));
    acceptor.stream?.end();
    acceptor.stream?.abort();
  },
  async 'sends all that is queued before the end'(opened) {
    const { dialler, acceptor } = await connect(opened);
    for (let count = 0; count < 32; count++) dialler.stream?.write(pattern(65_536, count));
    dialler.stream?.end();
    await until(opened, () => acceptor.ended === 1, 'the end comes after the bytes', 20_000);
    checkEqual(acceptor.size, 32 * 65_536, 'all bytes came before it');
  },
  async 'aborts: the peer sees a reset'(opened) {
    const { dialler, acceptor } = await connect(opened);
    dialler.stream?.abort();
    dialler.stream?.abort();
    checkEqual(await waitForClose(opened, dialler), 'aborted', 'the side that aborts hears so');
    checkEqual(await waitForClose(opened, acceptor), 'reset', 'the other side hears of a reset');
  },
  async 'aborts before it is open'(opened) {
    acceptWith(opened.b, new Side());
    const dialler = dial(opened.a, opened.b.self);
    dialler.stream?.abort();
    checkEqual(await waitForClose(opened, dialler), 'aborted', 'an aborted dial says so');
    checkEqual(dialler.opened, 0, 'and never opens');
  },
  async 'may be aborted from its own handlers'(opened) {
    const acceptor: Side = new Side({ onData: () => acceptor.stream?.abort() });
    const { dialler } = await connect(opened, new Side(), acceptor);
    dialler.stream?.write(pattern(10, 1));
    await until(opened, () => acceptor.data.length === 1, 'bytes arrive');
    dialler.stream?.write(pattern(10, 2));
    checkEqual(await waitForClose(opened, acceptor), 'aborted', 'the acceptor aborted');
    checkEqual(await waitForClose(opened, dialler), 'reset', 'the dialler hears it');
    checkEqual(acceptor.data.length, 1, 'no bytes after the abort');
  },
};

/**
 * The moments at which the reader of `halfCloseCase` can end its own direction. With `paused`, it ends immediately, but
 * starts reading only after the writer has had time to finish.
 */
const moments = ['at once', 'in onData', 'in onEnd', 'paused'] as const;

/**
 * Builds a case in which one side writes `size` bytes and ends immediately. The other side, `reading`, writes nothing
 * and ends its direction at `moment`. It must still receive every byte.
 */
function halfCloseCase(reading: keyof Link, moment: (typeof moments)[number], size: number) {
  return async (opened: OpenStreams): Promise<void> => {
    const sent = pattern(size, 1);
    const writer = new Side();
    const reader: Side = new Side({
      onData: () => (moment === 'in onData' ? reader.stream?.end() : undefined),
      onEnd: () => reader.stream?.end(),
    });
    // What each side does as soon as it has its stream.
    const begin = (side: Side): void => {
      // Write in four parts, so that an encrypted stream carries several records.
      if (side === writer) {
        for (let at = 0; at < size; at += size / 4) side.stream?.write(sent.slice(at, at + size / 4));
      }
      if (side === reader && moment === 'paused') side.stream?.pause();
      if (side === writer || moment === 'at once' || moment === 'paused') side.stream?.end();
    };

    const [dialler, acceptor] = reading === 'dialler' ? [reader, writer] : [writer, reader];
    opened.b.onAccept((stream) => {
      acceptor.stream = stream;
      begin(acceptor);
      return acceptor.handlers;
    });
    begin(dial(opened.a, opened.b.self, dialler));

    if (moment === 'paused') {
      await until(opened, () => writer.ended === 1, 'the writer hears the end of a paused reader');
      await pass(opened, 100);
      reader.stream?.resume();
    }
    const ends = [await waitForClose(opened, reader, 20_000), await waitForClose(opened, writer)];
    checkBytes(reader.bytes, sent, 'all bytes arrive');
    checkEqual([...ends, reader.ended, writer.ended], ['ended', 'ended', 1, 1], 'both sides end in order');
  };
}

const halfCloseCases: Cases<OpenStreams> = Object.fromEntries(
  (['dialler', 'acceptor'] as const).flatMap((reading) => [
    [`half-closes: the ${reading} reads an empty stream`, halfCloseCase(reading, 'at once', 0)],
    ...moments.map((moment) => [
      `half-closes: the ${reading} ends ${moment}, and still reads everything`,
      halfCloseCase(reading, moment, moment === 'paused' ? 2_000_000 : 400),
    ]),
  ]),
);

/** Closes a node's `Streams` twice, and checks that both calls resolve within a second. */
async function closeTwice(opened: OpenStreams, streams: Streams): Promise<void> {
  let closed = 0;
  void streams.close().then(() => closed++);
  void streams.close().then(() => closed++);
  await until(opened, () => closed === 2, 'close resolves within a second, also the second time', 1_000);
}

const closingCases: Cases<OpenStreams> = {
  async 'close aborts what is open and refuses what comes'(opened) {
    const { dialler, acceptor } = await connect(opened);
    await closeTwice(opened, opened.b);
    checkEqual(await waitForClose(opened, acceptor), 'aborted', 'the closing side aborts');
    checkEqual(await waitForClose(opened, dialler), 'reset', 'the other side sees a reset');
    checkEqual(await waitForClose(opened, dial(opened.a, opened.b.self)), 'refused', 'a closed port refuses');
  },
  async 'dialling after close fails without a throw'(opened) {
    await closeTwice(opened, opened.a);
    await waitForClose(opened, dial(opened.a, opened.b.self));
  },
};

const optionalCases: CasesByFeature<StreamsFeature, OpenStreams> = {
  blackhole: {
    async 'gives up dialling a silent address at the timeout'(opened) {
      const { blackhole } = opened;
      check(blackhole !== undefined, 'the environment names a silent address');
      const dialler = dial(opened.a, blackhole, new Side(), 200);
      await pass(opened, 100);
      checkEqual(dialler.closed, [], 'it waits for the timeout');
      checkEqual(await waitForClose(opened, dialler, 1_000), 'timeout', 'then it says so');
    },
  },
  reuse: {
    async 'copies what it writes'(opened) {
      const { dialler, acceptor } = await connect(opened);
      const buffer = pattern(50, 5);
      dialler.stream?.write(buffer);
      buffer.fill(0);
      await until(opened, () => acceptor.size === 50, 'the bytes arrive');
      checkBytes(acceptor.bytes, pattern(50, 5), 'the bytes are those at the time of write');
    },
  },
};

/**
 * Builds a case that uses `fail` as each handler in turn, on a new stream each time, and checks that the stream is
 * aborted. `onClose` fails on every one of these streams too.
 */
function failureCase(fail: () => unknown) {
  return async (opened: OpenStreams): Promise<void> => {
    for (const handler of ['onOpen', 'onData', 'onEnd', 'onDrain']) {
      // Provoke every handler of the dialler. The response causes `onData` and `onEnd`, and `fill` causes `onDrain`.
      const acceptor: Side = new Side({
        onData: () => {
          acceptor.stream?.write(pattern(1, 1));
          acceptor.stream?.end();
        },
      });
      acceptWith(opened.b, acceptor);
      const dialler = dial(opened.a, opened.b.self, new Side({ [handler]: fail, onClose: fail }));
      fill(dialler);
      checkEqual(await waitForClose(opened, dialler), 'aborted', `a failure of ${handler} aborts the stream`);
    }
  };
}

const extraCases: CasesByFeature<StreamsExtra, OpenStreams> = {
  views: {
    async 'sends the bytes of every kind of view'(opened) {
      const { dialler, acceptor } = await connect(opened);
      const bytes = pattern(32, 1);
      const kinds = [Int8Array, Uint8ClampedArray, Uint16Array, Int32Array, Float32Array, BigInt64Array, DataView];
      // Each view starts 8 bytes into the buffer, to catch an implementation that ignores `byteOffset`.
      for (const Kind of kinds) dialler.stream?.write(Reflect.construct(Kind, [bytes.buffer, 8]) as Uint8Array);
      dialler.stream?.end();
      await until(opened, () => acceptor.ended === 1, 'onEnd is called');
      checkBytes(acceptor.bytes, joined(kinds.map(() => bytes.subarray(8))), 'each view arrives as its bytes');
    },
  },
  guards: {
    'is aborted by a handler that throws': failureCase(() => {
      throw new Error('a handler of the conformance suite fails on purpose');
    }),
    'is aborted by a handler that rejects': failureCase(() =>
      Promise.reject(new Error('a handler of the conformance suite fails on purpose')),
    ),
  },
};
