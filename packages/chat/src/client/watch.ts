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
import { namingCaller, stoppable } from '@grp/core/edge';
import type { ConverseResponse } from '../messages.ts';
import type { ConverseStream } from './channels.ts';
import type { Ways } from './local.ts';
import { WatchPosition, type Probed } from './position.ts';
import { messageOf, type ChatMessage } from './results.ts';

interface WatchOptions {
  readonly channels: Ways;
  readonly servers: FailoverServers;
  readonly clock: Clock;
  readonly random: Random;
  readonly timings: FailoverTimings;
  readonly warnIfStalled: <Result>(call: Promise<Result>) => Promise<Result>;
  readonly token: string | undefined;
  readonly room: string;
  /** Sequence of the last message that the reader has. */
  readonly after: number;
  /** The watch ends with this room. For a private room, the server names it. */
  incarnation: string | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** A stream on which the server has started to respond. */
interface Followed {
  readonly stream: ConverseStream;
  /** The first of the responses. */
  readonly first: ConverseResponse;
  readonly responses: AsyncIterable<ConverseResponse>;
  readonly server: string;
  /** @throws GrpError for final errors */
  readonly judge: (cause: unknown) => Setback;
}

/**
 * Follows a room, also after failovers. The reader gets each message once and in order. Each new stream starts with the
 * last returned message, which shows whether the chat was restored meanwhile. It ends when one of the signals aborts, or when its
 * reader calls `return`.
 */
export function watchRoom(
  options: Omit<WatchOptions, 'signal'>,
  signals: readonly (AbortSignal | undefined)[],
): AsyncGenerator<ChatMessage, void> {
  const over = new AbortController();
  return stoppable(messagesUntil(options, signals, over), () => over.abort());
}

async function* messagesUntil(
  options: Omit<WatchOptions, 'signal'>,
  signals: readonly (AbortSignal | undefined)[],
  over: AbortController,
): AsyncGenerator<ChatMessage, void> {
  const stop = (): void => over.abort();
  for (const signal of signals) signal?.addEventListener('abort', stop);
  try {
    if (!signals.some((signal) => signal?.aborted)) yield* streamMessages({ ...options, signal: over.signal });
  } catch (cause) {
    if (!over.signal.aborted) await namingCaller(undefined, () => Promise.reject(cause));
  } finally {
    for (const signal of signals) signal?.removeEventListener('abort', stop);
  }
}

async function* streamMessages(options: WatchOptions): AsyncGenerator<ChatMessage, void> {
  const { servers, clock, random, timings, signal } = options;
  const backoff = new FailoverBackoff({ firstMs: timings.backoffMinMs, maxMs: timings.backoffMaxMs, random });
  const position = new WatchPosition(options.after);
  const isOver = (): boolean => signal?.aborted === true;
  while (!isOver()) {
    const { stream, first, responses, server, judge } = await follow(options, position.last);
    if (!position.resume(probedIn(first, position.last))) {
      end(stream);
      await position.rewind((sequence) => probe(options, sequence));
      continue;
    }

    const stop = (): void => stream.cancel();
    signal?.addEventListener('abort', stop, { once: true });
    try {
      if (isOver()) return;
      for await (const response of responses) {
        if (response.response.case === 'following') options.incarnation ||= response.response.value.incarnation;
        if (response.response.case !== 'message') continue;
        const message = messageOf(response.response.value);
        if (!position.advance(message)) continue;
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

async function probe(options: WatchOptions, sequence: number): Promise<Probed> {
  const { stream, first } = await follow(options, sequence);
  end(stream);
  return probedIn(first, sequence);
}

/** Reads the first response of a stream that starts at this sequence. A server catches up with the log before it responds. */
function probedIn({ response }: ConverseResponse, sequence: number): Probed {
  if (response.case === 'message' && response.value.sequence === sequence) return messageOf(response.value);
  return response.case === 'following' && response.value.sequence < sequence ? 'absent' : 'forgotten';
}

/** Opens a stream that starts at the sequence `from`. Tries servers until one responds. */
async function follow(options: WatchOptions, from: number): Promise<Followed> {
  const { channels, token, room, incarnation, timings } = options;
  const request = {
    case: 'follow',
    value: { room, incarnation, afterSequence: BigInt(Math.max(0, from - 1)) },
  } as const;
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
      return { stream, server, judge, first: first.value, responses: beginningWith(first.value, iterator) };
    } catch (cause) {
      return judge(cause);
    }
  };
  const errorOf = ({ problem }: GivenUp): Error => new Error(problem); // cannot happen without a deadline
  try {
    const settings = { ...options, ...timings, timeoutMs: Infinity, isRepeatable: true, errorOf };
    const followed = await options.warnIfStalled(callServers(attempt, settings));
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
