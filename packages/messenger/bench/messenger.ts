// Client to client on loopback, beside ngircd and bare sockets: `npm run bench -- messenger [--messages N] [--clients N] [--turns 5] [--alone]`.
// One client sends one message after the other to another one, and then to a whole group, all in one process.
import { spawn } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { openMessenger } from '@grp/messenger';
import { createTracker } from '@grp/tracker';
import { nodeCrypto } from '@grp/tracker/internal/node';
import { openNetwork } from '@grp/transport-udp';
import { endingWithUs, freePorts, percentile, startPeer } from '@grp/testkit/bench/measuring';
import { figureOf, inTurns, medianTurn, turnOptions } from '@grp/testkit/bench/turns';

/** Messengers in one of the two orders, IRC, or bare sockets: its name, and how to open a client. */
type System = readonly [name: string, open: (nick: string) => Promise<Talker>];

interface Talker {
  readonly send: (text: string) => void;
  /** Messages of the others. */
  readonly onMessage: (listener: (text: string) => void) => void;
  /** Resolves when this client is in a group of this many. */
  readonly meets: (count: number) => Promise<void>;
  /** Resolves when it has a path to all others. Until then, their handshakes would be part of the figures. */
  readonly reaches?: (count: number) => Promise<void>;
  readonly close: () => Promise<void>;
}

/** It looks up nothing and punishes nobody for writing fast. Returns how to stop it. */
function startIrc(program: string, port: number): () => void {
  const folder = mkdtempSync(join(tmpdir(), 'grp-irc-'));
  const file = join(folder, 'ngircd.conf');
  const limits = '[Limits]\nMaxConnections = 500\nMaxConnectionsIP = 0\nMaxPenaltyTime = 0\n';
  const global = `[Global]\nName = irc.test\nInfo = bench\nListen = 127.0.0.1\nPorts = ${port}\nMotdPhrase = hi\n`;
  writeFileSync(file, `${global}${limits}[Options]\nDNS = no\nIdent = no\nPAM = no\n`);
  const server = endingWithUs(spawn(program, ['-n', '-f', file], { stdio: 'ignore' }));
  return () => {
    server.kill();
    rmSync(folder, { recursive: true, force: true });
  };
}

async function openGrp(order: 'fifo' | 'total', tracker: string, nick: string): Promise<Talker> {
  // The floods that it lets nobody make are what is measured here.
  const config = { receiveBytesPerSecond: 1_073_741_824, receiveBytesBurst: 1_073_741_824 };
  const opened = await openMessenger({ tracker, nick, config });
  const { messenger } = opened;
  const group = `tea-${order}`;
  await messenger.start({ timeoutMs: 120_000 });
  await messenger.join(group, { order, timeoutMs: 120_000 });
  const isMet = (count: number): boolean => {
    const { status, others } = messenger.group(group).state;
    return status === 'active' && others === count - 1;
  };
  return {
    send: (text) => messenger.send(group, text),
    onMessage: (listener) =>
      void messenger.on((event) => {
        if (event.type === 'message' && !event.isOwn && !event.isReplay) listener(event.text);
      }),
    async meets(count) {
      while (!isMet(count)) await sleep(10);
    },
    async reaches(count) {
      while (messenger.group(group).state.reached < count - 1) await sleep(100);
    },
    close: () => opened.close(),
  };
}

async function openIrc(port: number, nick: string): Promise<Talker> {
  let listener: (text: string) => void = () => {};
  for (let attempt = 0; attempt < 100; attempt++) {
    const socket = connect({ port, host: '127.0.0.1', noDelay: true });
    const isIn = await new Promise<boolean>((resolve) => {
      let rest = '';
      socket.on('error', () => resolve(false));
      socket.on('connect', () => socket.write(`NICK ${nick}\r\nUSER ${nick} 0 * :${nick}\r\nJOIN #tea\r\n`));
      socket.setEncoding('utf8').on('data', (chunk: string) => {
        const lines = (rest + chunk).split('\r\n');
        rest = lines.pop() ?? '';
        for (const line of lines) {
          const [source, command] = line.split(' ', 2);
          if (source === 'PING') socket.write(`${line.replace('PING', 'PONG')}\r\n`);
          else if (command === '366') resolve(true); // the end of the names in the channel
          else if (command === 'PRIVMSG') listener(line.slice(line.indexOf(' :') + 2));
        }
      });
    });
    if (isIn) {
      return {
        send: (text) => void socket.write(`PRIVMSG #tea :${text}\r\n`),
        onMessage: (given) => (listener = given),
        meets: () => Promise.resolve(),
        close: async () => void socket.destroy(),
      };
    }
    await sleep(50); // the server has just been started
  }
  throw new Error('ngircd does not respond');
}

const barePorts = new Set<number>();

/** The floor of Node.js: one datagram to each reader, and an acknowledgement from each. */
async function openBare(): Promise<Talker> {
  const socket = createSocket({ type: 'udp4', lookup: (host, _, done) => done(null, host, 4) });
  const listening = once(socket, 'listening');
  socket.bind(0, '127.0.0.1');
  await listening;
  const { port } = socket.address();
  barePorts.add(port);
  const ack = Buffer.alloc(24);
  let listener: (text: string) => void = () => {};
  socket.on('message', (bytes, from) => {
    if (bytes.length === ack.length) return;
    socket.send(ack, from.port, from.address);
    listener(bytes.toString());
  });
  return {
    send(text) {
      const bytes = Buffer.from(text);
      for (const to of barePorts) {
        if (to !== port) socket.send(bytes, to, '127.0.0.1');
      }
    },
    onMessage: (given) => (listener = given),
    meets: () => Promise.resolve(),
    async close() {
      barePorts.delete(port);
      await once(socket.close(), 'close');
    },
  };
}

// Sockets of their own for those who are sent much, and the compiler, come first.
const warmUp = 100;
const text = 'of about a hundred bytes, as people write them when they talk to each other';

function figures(name: string, tookUs: readonly number[]) {
  const at = (share: number): number => Math.round(percentile(tookUs, share));
  return { name, p50Us: at(0.5), p95Us: at(0.95), p99Us: at(0.99) };
}

/** From a send to its readers, one message after the other: until half of them have it, and until all have. */
async function fanOut(name: string, [sender, ...readers]: readonly Talker[], messages: number) {
  let onRead: () => void = () => {};
  for (const reader of readers) reader.onMessage(() => onRead());
  const [halfUs, allUs]: [number[], number[]] = [[], []];
  for (let count = 0; count < messages + warmUp; count++) {
    const startedAt = performance.now();
    let missing = readers.length;
    await new Promise<void>((resolve, reject) => {
      // A client that is slower than this has lost a message: a figure would be a lie.
      const timer = setTimeout(() => reject(new Error(`${missing} readers of ${name} wait`)), 120_000);
      onRead = () => {
        missing--;
        const tookUs = (performance.now() - startedAt) * 1_000;
        if (missing === Math.floor(readers.length / 2) && count >= warmUp) halfUs.push(tookUs);
        if (missing > 0) return;
        if (count >= warmUp) allUs.push(tookUs);
        clearTimeout(timer);
        resolve();
      };
      sender?.send(`message ${count} ${text}`);
    });
  }
  return { half: figures(name, halfUs), all: figures(name, allUs) };
}

/** How long a group of this size needs to form if all join at once, and messages from one member to all others. */
async function measure([name, open]: System, clients: number, messages: number, turn: number) {
  const [startedAt, cpu] = [performance.now(), process.cpuUsage()];
  const nicks = Array.from(
    { length: clients },
    (_, index) => `${name.at(-1)}${turn}${clients === 2 ? 'p' : 'g'}${index}`,
  );
  const talkers = await Promise.all(nicks.map((nick) => open(nick)));
  for (const talker of talkers) await talker.meets(clients);
  const formMs = Math.round(performance.now() - startedAt);
  const { user, system } = process.cpuUsage(cpu);
  const formCpuMs = Math.round((user + system) / 1_000);
  for (const talker of talkers) await talker.reaches?.(clients);
  const figures = { formMs, formCpuMs, ...(await fanOut(name, talkers, messages)) };
  await Promise.all(talkers.map((talker) => talker.close()));
  return figures;
}

const { values } = parseArgs({
  options: {
    ...turnOptions,
    messages: { type: 'string', default: '4000' },
    clients: { type: 'string', default: '100' },
  },
});
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));
const [messages, clients] = [Number(values.messages), Number(values.clients)];
const network = await openNetwork({ bind: '127.0.0.1:0', maxStreams: 1_000, maxStreamsPerPeer: 1_000 });
const tracker = createTracker({ streams: network.streams, crypto: nodeCrypto() });
await tracker.start();
const systems: System[] = [
  ['grp fifo', (nick) => openGrp('fifo', network.self, nick)],
  ['grp total', (nick) => openGrp('total', network.self, nick)],
  ['bare sockets', openBare],
];
const program = ['/usr/sbin/ngircd', '/usr/local/sbin/ngircd'].find((place) => existsSync(place));
const [port = 0] = await freePorts(1);
const stopIrc = program === undefined || values.alone ? undefined : startIrc(program, port);
const probe = stopIrc && (await startPeer('ngircd', () => openIrc(port, 'probe')));
await probe?.close();
if (probe !== undefined) systems.push(['ngircd', (nick) => openIrc(port, nick)]);
const turnsOf = (turns: number, size: number, count: number) =>
  inTurns(
    turns,
    Object.fromEntries(systems.map((system) => [system[0], (turn) => measure(system, size, count, turn)])),
  );
const ofPairs = await turnsOf(1, 2, messages); // this also warms up
const ofGroups = await turnsOf(Number(values.turns), clients, Math.ceil(messages / 20));
stopIrc?.();
await tracker.close();
await network.close();
const pairs = Object.values(ofPairs).flatMap((turns) => turns.map(({ all }) => all));
const group = Object.values(ofGroups).map((turns) => medianTurn(turns, ({ all }) => all.p50Us));
const { 'grp fifo': fifo = [], 'grp total': total = [], ngircd = [], 'bare sockets': bare = [] } = ofGroups;
const table = [
  ...Object.entries({ FIFO: fifo, total }).map(([order, grp]) => {
    const what = `Messenger: one message reaches ${clients} clients, ${order} order`;
    return figureOf(
      { what, unit: 'ms', isLessBetter: true },
      { grp, ngircd, 'bare sockets': bare },
      ({ all }) => all.p50Us / 1_000,
    );
  }),
  figureOf(
    { what: `Messenger: ${clients} clients in one process form a group`, unit: 's', isLessBetter: true },
    { grp: fifo },
    ({ formMs }) => formMs / 1_000,
  ),
];
const report = { bench: 'messenger', node: process.version, messages, clients, pairs, group, table };
process.stdout.write(`${JSON.stringify(report, undefined, 2)}\n`);
