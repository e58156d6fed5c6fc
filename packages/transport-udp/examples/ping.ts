// One socket repeats its request until the other one responds, although half of its datagrams are lost.
import { openUdp } from '@grp/transport-udp';

const server = await openUdp({ bind: '127.0.0.1:0' }); // port 0: a free port
server.on('message', ({ message, from }) => server.send(from, `${String(message)}-pong`));

const client = await openUdp({ bind: '127.0.0.1:0', faults: { loss: 0.5 } });
const asking = setInterval(() => void client.send(server.self, 'ping'), 20);
console.log(await new Promise((resolve) => client.on('message', ({ message }) => resolve(message))));
clearInterval(asking);
await Promise.all([client.close(), server.close()]);
