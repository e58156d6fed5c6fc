// A Socket.IO server as in the manual. Arguments: the sources of gms, its name, and the seeds.
import { Socket } from 'node:dgram';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { GrpError } from '@grp/core';
import { Server } from 'socket.io';
import type * as Opener from '../../src/nodejs/open.ts';
import type * as Adapter from '../../src/nodejs/socket.io/index.ts';

export type Order =
  | { readonly type: 'emit'; readonly id: string; readonly value?: unknown }
  | { readonly type: 'kick'; readonly room: string }
  | { readonly type: 'stop'; readonly ids: readonly string[] }
  | { readonly type: 'cut' | 'heal' };

export interface Status {
  readonly address: string;
  readonly port: number;
  readonly serverCount: number;
  readonly errors: readonly string[];
}

const [sources, name = '', ...seeds] = process.argv.slice(2);
const { openGroup } = (await import(`${sources}/nodejs/open.ts`)) as typeof Opener;
const { gmsAdapter } = (await import(`${sources}/nodejs/socket.io/index.ts`)) as typeof Adapter;

// A cut drops all datagrams of this process, which needs no root. With so little traffic, the group opens no streams.
let isCut = false;
for (const method of ['send', 'emit']) {
  const original = Reflect.get(Socket.prototype, method) as (...args: unknown[]) => unknown;
  Reflect.set(Socket.prototype, method, function (this: Socket, ...args: unknown[]) {
    return isCut && (method === 'send' || args[0] === 'message') ? undefined : original.apply(this, args);
  });
}

const errors: string[] = [];
const config = { leaveTimeoutMs: 30_000 }; // on a busy machine, the burst before a stop takes more than 5 s
const group = await openGroup({ name, bind: '127.0.0.1:0', quorum: 'none', config });
await group.join(seeds, { expect: 1 });
const http = createServer().listen(0, '127.0.0.1');
await once(http, 'listening');
const { port } = http.address() as AddressInfo;
const onError = (error: Error): void => void errors.push((error as Partial<GrpError>).code ?? error.name);
const io = new Server(http, { adapter: gmsAdapter(group, { onError }) });
io.on('connection', (socket) => void socket.join(name));

async function send(): Promise<void> {
  const serverCount = await io.of('/').adapter.serverCount();
  process.send?.({ address: group.self.address, port, serverCount, errors } satisfies Status);
}

/** Broadcasts more than the queue of the group holds, and stops. The process must then end by itself. */
async function stop(ids: readonly string[]): Promise<void> {
  for (const id of ids) io.emit('line', id, Buffer.alloc(200_000));
  await io.close();
  await group.leave();
  await send();
  process.channel?.unref();
}

setInterval(() => void send(), 100).unref();
process.on('disconnect', () => process.exit());
process.on('message', (order: Order) => {
  if (order.type === 'emit') io.emit('line', order.id, order.value);
  else if (order.type === 'kick') io.in(order.room).disconnectSockets();
  else if (order.type === 'stop') void stop(order.ids);
  else isCut = order.type === 'cut';
});
