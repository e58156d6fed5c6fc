// Ports that no other test gets, also while the node that has them is down. A process takes a block of ports for its
// lifetime by listening on the first one, and runs one file of tests at a time.
import { createSocket } from 'node:dgram';
import { createServer, type Server } from 'node:net';

/** Below what systems give to outgoing connections. The tests of `examples/` have 20,000 to 29,999. */
const blocks = [12, 13, 14, 15, 16, 17, 18, 19, 30, 31].map((thousand) => thousand * 1_000);
const blockSize = 1_000;
/** `freePorts` has this many ports of a block, and `--base-port 0` has the rest. */
const listedCount = 300;

let block: Promise<number> | undefined;
let nextOffset = 1;

async function takeBlock(): Promise<number> {
  for (const first of blocks) if ((await listen(first))?.unref() !== undefined) return first;
  throw new Error(`Other processes have all blocks of ports for tests. They listen on ${blocks.join(', ')}.`);
}

/** The value of `GRP_FREE_PORTS` for this process. */
export async function ownPorts(): Promise<string> {
  const first = await (block ??= takeBlock());
  return `${first + listedCount}-${first + blockSize - 1}`;
}

/**
 * Loopback ports that are free for UDP and TCP alike, with `width` free ones from each on. They are given out in turn,
 * so a port comes again only after all others.
 */
export async function freePorts(count: number, width = 1): Promise<readonly number[]> {
  const first = await (block ??= takeBlock());
  const ports = new Set<number>();
  for (let triedCount = 0; ports.size < count; triedCount += width) {
    if (triedCount > listedCount) throw new Error(`Fewer than ${count} × ${width} ports after ${first} are free.`);
    if (nextOffset + width > listedCount) nextOffset = 1;
    const port = first + nextOffset;
    nextOffset += width;
    const range = Array.from({ length: width }, (_, offset) => port + offset);
    const free = await Promise.all(range.map(async (one) => (await tcpIsFree(one)) && (await udpIsFree(one))));
    if (free.every(Boolean)) ports.add(port);
  }
  return [...ports];
}

/** A loopback address that is opened later, or twice. In all other cases, use port 0. */
export async function freeAddress(): Promise<string> {
  const [port] = await freePorts(1);
  return `127.0.0.1:${port}`;
}

function listen(port: number): Promise<Server | undefined> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.once('error', () => resolve(undefined));
    server.listen({ port, host: '127.0.0.1', exclusive: true }, () => resolve(server));
  });
}

async function tcpIsFree(port: number): Promise<boolean> {
  const server = await listen(port);
  return server !== undefined && new Promise((resolve) => server.close(() => resolve(true)));
}

function udpIsFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createSocket('udp4');
    socket.once('error', () => socket.close(() => resolve(false)));
    socket.bind(port, '127.0.0.1', () => socket.close(() => resolve(true)));
  });
}
