// One worker of `grp gms workers --level`, as a process of its own. It runs a textbook protocol of the lab over TCP on
// loopback. As with Erlang's processes and monitors, the messages of one sender keep their order, and a crash is
// reported after the last of them: the end of the sender's connection.
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { drive, systemClock, type Driver } from '@grp/core';
import { hexOf } from '@grp/core/wire';
import {
  createLevelMachine,
  decodeLevelMessage,
  encodeLevelMessage,
  type ClassicLevel,
  type LevelEffect,
  type LevelInput,
  type LevelMachine,
} from '@grp/lab/levels';

/** From the command to a worker. A member is named by its port, so each start is a new member. */
export type WorkerOrder =
  | {
      readonly type: 'start';
      readonly level: ClassicLevel;
      /** The share of its messages that the worker drops instead of sending. */
      readonly loss: number;
      /** Proves that a connection comes from a worker of the same command. */
      readonly secret: string;
      /** The members of the first view. A worker that is not among them joins through the first. */
      readonly members: readonly string[];
    }
  | { readonly type: 'multicast' }
  /** Crash in the next multicast of a change, after its first send. */
  | { readonly type: 'crash-later' };

/** From a worker to the command. */
export type WorkerReport =
  | { readonly type: 'listening'; readonly member: string }
  | { readonly type: 'view'; readonly view: number; readonly leads: boolean }
  | { readonly type: 'colour'; readonly view: number; readonly sequence: number; readonly colour: string };

/** A connection that sends more than this before its greeting is closed. */
const greetingBytesMax = 1_048_576;
/** Messages to a paused member wait up to this size. Further ones are lost. */
const queuedBytesMax = 16_777_216;

const report = (message: WorkerReport): void => void process.send?.(message);

class LevelWorker {
  readonly #self: string;
  readonly #options: Extract<WorkerOrder, { type: 'start' }>;
  readonly #machine: LevelMachine;
  readonly #driver: Driver<LevelInput>;
  /** Each connection has one direction. Otherwise, a crash with unread input would discard the last output. */
  readonly #outgoing = new Map<string, Socket>();
  readonly #incoming = new Set<string>();
  #sentCount = 0;
  isDoomed = false;

  constructor(self: string, options: Extract<WorkerOrder, { type: 'start' }>) {
    const { level, members } = options;
    const view = members.includes(self) ? { id: 1, members } : undefined;
    this.#self = self;
    this.#options = options;
    this.#machine = createLevelMachine(level, self, view);
    this.#driver = drive<LevelInput, LevelEffect>({
      machine: this.#machine,
      clock: systemClock(),
      perform: (effect) => this.#perform(effect),
      onFatal(cause) {
        throw cause;
      },
    });
    if (view === undefined) this.#driver.push({ type: 'join', contact: members[0] as string });
    else this.#perform({ type: 'install', view: { ...view, leader: members[0] as string } });
  }

  multicast(): void {
    if (!this.#machine.isMember) return;
    const count = ++this.#sentCount;
    const change = 1 + Math.floor(Math.random() * 255);
    const sender = this.#self;
    this.#driver.push({ type: 'multicast', message: { id: `${sender}-${count}`, sender, count, change } });
  }

  /** Reads the messages of another worker. Its first line is the secret and its name. */
  accept(socket: Socket): void {
    let from: string | undefined;
    socket.on('data', () => from === undefined && socket.bytesRead > greetingBytesMax && socket.destroy());
    createInterface({ input: socket })
      .on('error', () => {})
      .on('line', (line) => {
        if (from !== undefined) {
          this.#driver.push({ type: 'receive', from, wire: decodeLevelMessage(line) });
        } else if (line.startsWith(`${this.#options.secret} `)) {
          from = line.slice(line.indexOf(' ') + 1);
          this.#incoming.add(from);
        } else socket.destroy();
      });
    socket.on('close', () => from !== undefined && this.#driver.push({ type: 'down', member: from }));
  }

  #perform(effect: LevelEffect): void {
    if (effect.type === 'send') {
      const socket = this.#connection(effect.to);
      const isLost = Math.random() < this.#options.loss || socket.writableLength > queuedBytesMax;
      // On an open connection, the bytes are in the kernel when `write` returns.
      if (!isLost) socket.write(`${encodeLevelMessage(effect.wire)}\n`);
      if (this.isDoomed && effect.inMulticast && effect.wire.type === 'message') process.kill(process.pid, 'SIGKILL');
    } else if (effect.type === 'install') {
      for (const member of effect.view.members) if (member !== this.#self) this.#connection(member);
      report({ type: 'view', view: effect.view.id, leads: effect.view.leader === this.#self });
    } else if (effect.type === 'deliver' || effect.type === 'state') {
      const { colour, count } = effect.worker;
      report({ type: 'colour', view: effect.view, sequence: count, colour: `#${hexOf(Uint8Array.from(colour))}` });
    }
  }

  #connection(member: string): Socket {
    const known = this.#outgoing.get(member);
    if (known !== undefined) return known;
    const socket = connect({ host: '127.0.0.1', port: Number(member), noDelay: true });
    this.#outgoing.set(member, socket);
    socket.on('error', () => {});
    // A member that has crashed before it connected to this one has no last message to wait for.
    socket.on('close', () => this.#incoming.has(member) || this.#driver.push({ type: 'down', member }));
    socket.write(`${this.#options.secret} ${this.#self}\n`);
    return socket;
  }
}

process.title = 'grp worker';
process.on('disconnect', () => process.exit(0));
process.on('SIGINT', () => {}); // Ctrl-C reaches all processes of the terminal; the command ends its workers
let worker: LevelWorker | undefined;
/** Connections of workers that have got their order to start a moment earlier. */
const early: Socket[] = [];
const server = createServer((socket) => {
  socket.on('error', () => {});
  if (worker === undefined) early.push(socket);
  else worker.accept(socket);
});
server.maxConnections = 256;
await once(server.listen(0, '127.0.0.1'), 'listening');
const self = String((server.address() as AddressInfo).port);
process.on('message', (order: WorkerOrder) => {
  if (order.type === 'start') {
    worker = new LevelWorker(self, order);
    for (const socket of early.splice(0)) worker.accept(socket);
  } else if (order.type === 'multicast') worker?.multicast();
  else if (worker !== undefined) worker.isDoomed = true;
});
report({ type: 'listening', member: self });
