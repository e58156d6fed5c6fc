// A client that sends frames to `Http2Connection` and reads those that come back.
import { Http2Connection } from '../../src/http2/connection.ts';
import type { MemoryPool } from '../../src/http2/memory.ts';
import type { Http2Stream, StreamHandlers } from '../../src/http2/stream.ts';

export const types = {
  data: 0,
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  push: 5,
  ping: 6,
  goAway: 7,
  window: 8,
  more: 9,
};
export const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
/** `:method: POST` */
export const block = Buffer.of(0x83);

export function frame(type: number, flags: number, stream: number, content: Uint8Array = Buffer.alloc(0)): Buffer {
  const head = Buffer.alloc(9);
  head.writeUIntBE(content.length, 0, 3);
  head[3] = type;
  head[4] = flags;
  head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, content]);
}

export function number(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

export function setting(name: number, value: number): Buffer {
  return Buffer.concat([Buffer.of(0, name), number(value)]);
}

interface Sent {
  readonly type: number;
  readonly flags: number;
  readonly stream: number;
  readonly content: Buffer;
}

interface OpenOptions {
  readonly streamsMax?: number;
  readonly isGreeted?: boolean;
  readonly pool?: MemoryPool;
  /** Serves the calls (default: they are noted). */
  readonly serve?: (stream: Http2Stream) => StreamHandlers;
}

export function open({
  streamsMax = 100,
  isGreeted = true,
  pool = { used: 0, max: 268_435_456 },
  serve,
}: OpenOptions = {}) {
  const streams: Http2Stream[] = [];
  const heard: string[] = [];
  let [now, step] = [0, 0];
  const connection = new Http2Connection({
    now: () => (now += step),
    pool,
    streamsMax,
    onOutput: () => {},
    accept: (stream) => {
      streams.push(stream);
      if (serve !== undefined) return serve(stream);
      return {
        onData: (bytes) => {
          heard.push(`${stream.id}: ${bytes.toString()}`);
          return bytes.length;
        },
        onEnd: () => void heard.push(`${stream.id} ends`),
        onCancel: () => void heard.push(`${stream.id} is cancelled`),
        onDrain: () => void heard.push(`${stream.id} drains`),
      };
    },
  });
  const sent = (): readonly Sent[] => {
    const bytes = connection.output.take();
    const frames: Sent[] = [];
    for (let at = 0; at < bytes.length;) {
      const length = bytes.readUIntBE(at, 3);
      const content = bytes.subarray(at + 9, at + 9 + length);
      frames.push({ type: bytes[at + 3] ?? 0, flags: bytes[at + 4] ?? 0, stream: bytes.readUInt32BE(at + 5), content });
      at += 9 + length;
    }
    return frames;
  };
  const receive = (...frames: readonly Buffer[]): void => {
    connection.receive(Buffer.concat(frames));
    connection.proceed();
  };
  if (isGreeted) {
    receive(preface, frame(types.settings, 0, 0));
    sent();
  }
  /** With what the connection ended. */
  const goodbye = (): readonly [code: number | undefined, reason: string | undefined] => {
    const last = sent().findLast(({ type }) => type === types.goAway);
    return [last?.content.readUInt32BE(4), last?.content.subarray(8).toString()];
  };
  const wait = (ms: number): void => void (now += ms);
  /** From now on, each read of the clock takes `ms`. */
  const passTime = (ms: number): void => void (step = ms);
  return { connection, pool, streams, heard, sent, receive, goodbye, wait, passTime };
}
