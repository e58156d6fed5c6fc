// The entry point of a worker process of `grp gms workers --level`. The worker runs one of the textbook multicast
// protocols ("levels") from @grp/lab. It takes orders from the command (levels.ts) over IPC, and reports its views and
// its colour, which changes with every message that it delivers.
//
// Workers talk to each other over TCP on loopback, with one message per line. The protocols assume the guarantees of
// Erlang's processes and monitors: one sender's messages arrive in order, and its crash is reported only after its last
// message. To provide this, a worker treats the end of the sender's connection as the report of its crash.
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { drive, systemClock, type Driver } from '@grp/core';
import { hexOf } from '@grp/core/internal';
import {
  createLevelMachine,
  decodeLevelMessage,
  encodeLevelMessage,
  type ClassicLevel,
  type LevelEffect,
  type LevelInput,
  type LevelMachine,
} from '@grp/lab/internal/levels';

/** A message from the command to a worker. A member's name is its port, so a restarted worker is a new member. */
export type WorkerOrder =
  | {
      readonly type: 'start';
      readonly level: ClassicLevel;
      /** The fraction of its messages that the worker drops instead of sending. */
      readonly loss: number;
      /** Proves that a connection comes from a worker of the same command. */
      readonly secret: string;
      /** The members of the first view. A worker that is not among them joins through the first. */
      readonly members: readonly string[];
    }
  | { readonly type: 'multicast' }
  /** Tells the worker to crash in its next multicast of a colour change, right after the first send. */
  | { readonly type: 'crash-later' };

/** A message from a worker to the command. */
export type WorkerReport =
  | { readonly type: 'listening'; readonly member: string }
  | { readonly type: 'view'; readonly view: number; readonly leads: boolean }
  | { readonly type: 'colour'; readonly view: number; readonly sequence: number; readonly colour: string };

/** A connection is closed if it sends more bytes than this without completing its first line, the greeting. */
const greetingBytesMax = 1_048_576;
/**
 * The most bytes that are queued for a member that is not reading, such as a paused one. Further messages are dropped.
 */
const queuedBytesMax = 16_777_216;

const report = (message: WorkerReport): void => void process.send?.(message);

class LevelWorker {
  readonly #self: string;
  readonly #options: Extract<WorkerOrder, { type: 'start' }>;
  readonly #machine: LevelMachine;
  readonly #driver: Driver<LevelInput>;
  /**
   * The connections on which this worker sends, by member. Each connection carries data in only one direction. If a
   * process dies with unread input on a socket, TCP resets the connection, which could discard its last messages.
   */
  readonly #outgoing = new Map<string, Socket>();
  /** The members that have connected to this worker and sent their greeting. */
  readonly #incoming = new Set<string>();
  #sentCount = 0;
  /** Set by the order `crash-later`. */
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

  /**
   * Reads another worker's messages from an incoming connection. The first line must be the greeting, which consists of
   * the secret and the sender's name. When the connection closes, the sender is reported as down.
   */
  accept(socket: Socket): void {
    let from: string | undefined;
    socket.on('data', () => {
      if (from === undefined && socket.bytesRead > greetingBytesMax) socket.destroy();
    });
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
    socket.on('close', () => {
      if (from !== undefined) this.#driver.push({ type: 'down', member: from });
    });
  }

  #perform(effect: LevelEffect): void {
    if (effect.type === 'send') {
      const socket = this.#connection(effect.to);
      const isLost = Math.random() < this.#options.loss || socket.writableLength > queuedBytesMax;
      // On an open connection, `write` hands the bytes to the kernel before it returns, so this message arrives even if
      // we kill the process on the next line.
      if (!isLost) socket.write(`${encodeLevelMessage(effect.wire)}\n`);
      if (this.isDoomed && effect.inMulticast && effect.wire.type === 'message') process.kill(process.pid, 'SIGKILL');
    } else if (effect.type === 'install') {
      // Connect to every member now, so that we notice a crash even if we never send anything to that member.
      for (const member of effect.view.members) if (member !== this.#self) this.#connection(member);
      report({ type: 'view', view: effect.view.id, leads: effect.view.leader === this.#self });
    } else if (effect.type === 'deliver' || effect.type === 'state') {
      const { colour, count } = effect.worker;
      report({ type: 'colour', view: effect.view, sequence: count, colour: `#${hexOf(Uint8Array.from(colour))}` });
    }
  }

  /** Returns the outgoing connection to a member, and opens it if necessary. */
  #connection(member: string): Socket {
    const known = this.#outgoing.get(member);
    if (known !== undefined) return known;
    const socket = connect({ host: '127.0.0.1', port: Number(member), noDelay: true });
    this.#outgoing.set(member, socket);
    socket.on('error', () => {});
    // `accept` normally reports a crash, after the member's last message. If the member never connected to us, there
    // are no messages to wait for, so report the crash here.
    socket.on('close', () => {
      if (!this.#incoming.has(member)) this.#driver.push({ type: 'down', member });
    });
    socket.write(`${this.#options.secret} ${this.#self}\n`);
    return socket;
  }
}

process.title = 'grp worker';
process.on('disconnect', () => process.exit(0));
// Ctrl-C reaches every process of the terminal. Ignore it, because the command kills its workers when it has finished.
process.on('SIGINT', () => {});
let worker: LevelWorker | undefined;
/** Connections from workers that received their `start` order before this one did. They wait until ours arrives. */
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
