import { randomInt } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { createServer } from 'node:net';

/** Below what systems give to outgoing connections: such a port stays free while the process that had it is away. */
const lowest = 12_000;
const highest = 31_999;

/**
 * Loopback ports that are free now, for UDP and TCP alike, with `width` free ones from each on. They are drawn by chance:
 * a test that loses one to another test gets others at its next try.
 */
export async function freePorts(count: number, width = 1): Promise<readonly number[]> {
  const ports = new Set<number>();
  while (ports.size < count) {
    const first = lowest + randomInt(Math.floor((highest - lowest) / width)) * width;
    const range = Array.from({ length: width }, (_, offset) => first + offset);
    const free = await Promise.all(range.map(async (port) => (await tcpIsFree(port)) && (await udpIsFree(port))));
    if (free.every(Boolean)) ports.add(first);
  }
  return [...ports];
}

/** A loopback address that is opened later, or twice. In all other cases, use port 0. */
export async function freeAddress(): Promise<string> {
  const [port] = await freePorts(1);
  return `127.0.0.1:${port}`;
}

function tcpIsFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}

function udpIsFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createSocket('udp4');
    socket.once('error', () => resolve(false));
    socket.bind(port, '127.0.0.1', () => socket.close(() => resolve(true)));
  });
}
