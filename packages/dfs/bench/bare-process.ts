// One side of "the limit": the least that a Node.js program must do to read a checked file from another process. The server reads
// from the page cache and writes to TCP, and the client compares each MiB with its CRC-32. There are no names, replicas or timeouts.
// Both sides treat their memory as grp does, because that is faster than the plain way.
import { once } from 'node:events';
import { openSync, readSync } from 'node:fs';
import { connect, createServer, type AddressInfo } from 'node:net';
import { crc32 } from 'node:zlib';
import { YoungGarbage } from '../src/nodejs/client/young-garbage.ts';

/** The server has a `file`, and the client has the server's `port`. All MiB of the file have the same `crc`. */
export type BarePlan = { readonly file: string } | { readonly port: number; readonly crc: number };

/** Gets of `mib` MiB that go round the first `fileMib` MiB of the file, until `count` gets or `seconds`. */
export interface BareLoad {
  readonly mib: number;
  readonly fileMib: number;
  readonly atOnce: number;
  readonly count?: number;
  readonly seconds?: number;
  /** `new`: each MiB arrives in new memory. */
  readonly memory: 'same' | 'new';
}

/** The messages of these processes, by type. */
export interface BareResponses {
  readonly listening: { readonly port: number };
  readonly get: { readonly perSecond: number };
}

const mebibyte = 1_048_576;
const plan = JSON.parse(process.argv[2] ?? '') as BarePlan;
/** The memory of each reader, for all turns. */
const memories: Buffer[] = [];
const garbage = new YoungGarbage();

process.on('disconnect', () => process.exit(0));
process.on('message', (message: BareLoad & { readonly type: string }) => {
  if ('file' in plan || message.type !== 'get') process.exit(0);
  void measure(plan, message).then((perSecond) => process.send?.({ type: 'get', perSecond }));
});
if ('file' in plan) await serve(openSync(plan.file, 'r'));

/** A request has two numbers: the first MiB, and the one after the last. */
async function serve(file: number): Promise<void> {
  // They begin at a page boundary, which makes the system's copies faster. The client's heap stays small without this module.
  const buffers = new (await import('../src/nodejs/store/frame-buffers.ts')).FrameBuffers();
  const server = createServer({ noDelay: true }, (socket) => {
    const send = (at: number, end: number): void => {
      const buffer = buffers.take();
      readSync(file, buffer.content, 0, mebibyte, at * mebibyte);
      socket.write(buffer.content, (cause) => {
        buffers.giveBack(buffer);
        if (!cause && at + 1 < end) send(at + 1, end);
      });
    };
    socket.on('data', (request: Buffer) => send(request.readUInt32LE(0), request.readUInt32LE(4)));
  });
  server.listen(0, '127.0.0.1', () => process.send?.({ type: 'listening', ...(server.address() as AddressInfo) }));
}

async function measure({ port, crc }: { port: number; crc: number }, load: BareLoad): Promise<number> {
  const { mib, fileMib, atOnce, count = Infinity, seconds = Infinity } = load;
  const readers = await Promise.all(
    Array.from({ length: atOnce }, (_, index) => {
      if (load.memory === 'new') return reader(port, crc, newMemory);
      if (memories[index]?.length !== mib * mebibyte) memories[index] = Buffer.alloc(mib * mebibyte, 1);
      return reader(port, crc, (at) => (memories[index] as Buffer).subarray(at * mebibyte, (at + 1) * mebibyte));
    }),
  );
  const from = performance.now();
  let next = 0;
  await Promise.all(
    readers.map(async ({ get, close }) => {
      while (next < count && performance.now() - from < seconds * 1_000) await get((next++ * mib) % fileMib, mib);
      close();
    }),
  );
  return (next * 1_000) / (performance.now() - from);
}

function newMemory(): Buffer {
  garbage.note(mebibyte);
  return Buffer.allocUnsafeSlow(mebibyte);
}

/** One connection. The system copies the bytes straight into the memory that `memoryOf` gives for each MiB of a get. */
async function reader(port: number, crc: number, memoryOf: (at: number) => Buffer) {
  let [memory, filled, sum, at, wanted] = [memoryOf(0), 0, 0, 0, 0];
  let onDone = (): void => {};
  const callback = (bytes: number): boolean => {
    sum = crc32(memory.subarray(filled, filled + bytes), sum);
    filled += bytes;
    if (filled < mebibyte) return true;
    if (sum !== crc) throw new Error('The bare client has received wrong bytes.');
    at = (at + 1) % wanted;
    [memory, filled, sum] = [memoryOf(at), 0, 0];
    if (at === 0) onDone();
    return true;
  };
  const onread = { buffer: () => memory.subarray(filled), callback };
  const socket = connect({ host: '127.0.0.1', port, noDelay: true, onread });
  await once(socket, 'connect');
  const get = (first: number, mib: number): Promise<void> =>
    new Promise((resolve) => {
      [onDone, wanted] = [resolve, mib];
      const request = Buffer.allocUnsafe(8);
      request.writeUInt32LE(first, 0);
      request.writeUInt32LE(first + mib, 4);
      socket.write(request);
    });
  return { get, close: () => socket.end() };
}
