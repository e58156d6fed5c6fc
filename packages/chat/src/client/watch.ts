import {
  callServers,
  FailoverBackoff,
  sleep,
  type Clock,
  type FailoverServers,
  type FailoverTimings,
  type GivenUp,
  type Random,
  type Setback,
} from '@grp/core';
import type { ConverseResponse } from '../messages.ts';
import type { ConverseStream } from './channels.ts';
import type { Ways } from './local.ts';
import { messageOf, type ChatMessage } from './results.ts';

interface WatchOptions {
  readonly channels: Ways;
  readonly servers: FailoverServers;
  readonly clock: Clock;
  readonly random: Random;
  readonly timings: FailoverTimings;
  readonly token: string | undefined;
  readonly room: string;
  /** Sequence of the last message that the reader has. */
  readonly after: number;
  readonly signal?: AbortSignal | undefined;
}

/** A stream on which the server has started to respond. */
interface Followed {
  readonly stream: ConverseStream;
  readonly responses: AsyncIterable<ConverseResponse>;
  readonly server: string;
  /** @throws GrpError for final errors */
  readonly judge: (cause: unknown) => Setback;
}

/**
 * Follows a room, also after failovers. Each new stream starts after the last returned message, and repeated messages
 * are skipped. So the reader gets each message once and in order. It ends when one of the signals aborts.
 */
export async function* watchRoom(
  options: Omit<WatchOptions, 'signal'>,
  signals: readonly (AbortSignal | undefined)[],
): AsyncGenerator<ChatMessage, void> {
  const over = new AbortController();
  const stop = (): void => over.abort();
  for (const signal of signals) signal?.addEventListener('abort', stop);
  try {
    if (!signals.some((signal) => signal?.aborted)) yield* messagesOf({ ...options, signal: over.signal });
  } catch (cause) {
    if (!over.signal.aborted) throw cause;
  } finally {
    for (const signal of signals) signal?.removeEventListener('abort', stop);
  }
}

async function* messagesOf(options: WatchOptions): AsyncGenerator<ChatMessage, void> {
  const { servers, clock, random, timings, signal } = options;
  const backoff = new FailoverBackoff({ firstMs: timings.backoffMinMs, maxMs: timings.backoffMaxMs, random });
  let last = options.after;
  const isOver = (): boolean => signal?.aborted === true;
  while (!isOver()) {
    const { stream, responses, server, judge } = await follow(options, last);
    const stop = (): void => stream.cancel();
    signal?.addEventListener('abort', stop, { once: true });
    try {
      if (isOver()) return;
      for await (const response of responses) {
        if (response.response.case !== 'message') continue;
        const message = messageOf(response.response.value);
        if (message.sequence <= last) continue;
        last = message.sequence;
        backoff.reset(); // it works
        yield message;
      }
    } catch (cause) {
      if (isOver()) return;
      const { outcome, leader } = judge(cause);
      if (outcome === 'refused') servers.lead(leader);
      else servers.failed(server);
    } finally {
      signal?.removeEventListener('abort', stop);
      end(stream);
    }
    await sleep(clock, backoff.next(), signal);
  }
}

/** Tries servers until one responds. */
async function follow(options: WatchOptions, last: number): Promise<Followed> {
  const { channels, token, room, timings } = options;
  const request = { case: 'follow', value: { room, afterSequence: BigInt(last) } } as const;
  const streams = new Set<ConverseStream>();
  const attempt = async (server: string, over: AbortSignal): Promise<Followed | Setback> => {
    const opened = await channels.converse(server, token);
    if ('type' in opened) return opened;
    const { stream } = opened;
    streams.add(stream);
    if (over.aborted) end(stream);
    const judge = (cause: unknown): Setback => {
      const outcome = opened.judge(cause);
      if ('type' in outcome) return outcome;
      throw outcome;
    };
    stream.write({ request });
    const iterator = (stream as AsyncIterable<ConverseResponse>)[Symbol.asyncIterator]();
    try {
      const first = await iterator.next();
      if (first.done === true) return { type: 'setback', outcome: 'refused', problem: `${server} ended the stream` };
      return { stream, server, judge, responses: beginningWith(first.value, iterator) };
    } catch (cause) {
      return judge(cause);
    }
  };
  const errorOf = ({ problem }: GivenUp): Error => new Error(problem); // cannot happen without a deadline
  try {
    const settings = { ...options, ...timings, timeoutMs: Infinity, isRepeatable: true, errorOf };
    const followed = await callServers(attempt, settings);
    streams.delete(followed.stream);
    return followed;
  } finally {
    for (const slower of streams) end(slower);
  }
}

async function* beginningWith<Value>(first: Value, rest: AsyncIterator<Value>): AsyncGenerator<Value, void> {
  yield first;
  for (;;) {
    const next = await rest.next();
    if (next.done === true) return;
    yield next.value;
  }
}

/** Cancels a stream. grpc-js then emits an error, which is ignored. */
function end(stream: ConverseStream): void {
  stream.on('error', () => {});
  stream.cancel();
}
