// A server and a client, built from the log, the network and the state machine. It writes to ./data.
import { silentLogger, systemClock } from '@grp/core';
import { createRaft, decodeMapAnswer, encodeMapCommand, MapStateMachine, RaftClient, RaftNetwork } from '@grp/raft';
import { openLog } from '@grp/storage';
import { nodeDisk } from '@grp/storage/node';
import { openNetwork } from '@grp/transport-udp';

const clock = systemClock();
const disk = nodeDisk('data');
const log = await openLog({ disk, clock });
const port = await openNetwork({ bind: '127.0.0.1:0' });
const network = new RaftNetwork({ streams: port.streams, clock, logger: silentLogger }); // for any number of groups
const stateMachine = new MapStateMachine(); // a map of strings
const bootstrap = { voters: ['n1'], addresses: { n1: port.self } };
const raft = createRaft({ log, network, defer: setImmediate }, { id: 'n1', stateMachine, bootstrap, clients: true });
await raft.start();

const client = new RaftClient({ streams: port.streams, clock }, { servers: [port.self] });
await client.propose(encodeMapCommand({ type: 'put', key: 'colour', value: 'blue' }));
console.log(decodeMapAnswer(await client.read(encodeMapCommand({ type: 'get', key: 'colour' }))).value);
console.log(await raft.read(() => stateMachine.get('colour'))); // on any server, linearizable

await client.close();
await raft.close();
network.close();
await port.close();
await log.close();
disk.close();
