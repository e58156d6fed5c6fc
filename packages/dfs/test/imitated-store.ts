// The real master and metadata with imitated file servers, in virtual time. A log entry takes 2 ms. A copy takes 5 ms, plus
// the time for its bytes on the line of its target, which carries 110 MB/s. Each server sends a heartbeat every second.
import { seededRandom } from '@grp/sim/internal';
import { masterConfig, type MasterConfig } from '../src/config.ts';
import type { CopyOrder, MasterEffect, MasterInput } from '../src/master/context.ts';
import { MasterMachine } from '../src/master/machine.ts';
import { blobIdFrom, type BlobId, type FileServer, type ServerId } from '../src/model.ts';
import { placeReplicas } from '../src/placement.ts';
import { Log, putOf } from './support.ts';

export interface StoreOptions {
  /** The number of servers, or one letter for each, which is its zone. */
  readonly servers: number | string;
  readonly files: number;
  readonly bytes?: number;
  readonly replicas?: number;
  readonly settings?: Partial<MasterConfig>;
  /** Runs each step of the master, for example to measure it. */
  readonly around?: <Result>(step: () => Result) => Result;
}

const [logMs, orderMs, heartbeatMs] = [2, 5, 1_000];
const lineBytesPerMs = 110_000;
const filesPerEntry = 100;

export class ImitatedStore {
  readonly log = new Log();
  readonly master: MasterMachine;
  /** All copies that the master has ordered. */
  readonly copies: CopyOrder[] = [];
  /** The size of a server's disk, if it is not practically unlimited. */
  readonly capacities = new Map<ServerId, number>();
  /** Copies to these servers fail. */
  readonly unreachable = new Set<ServerId>();
  /** Copies of these blobs fail, because their source does not deliver them. */
  readonly undeliverable = new Set<BlobId>();
  now = 0;
  readonly #random = seededRandom('holders');
  readonly #around: NonNullable<StoreOptions['around']>;
  readonly #lineFreeAt = new Map<ServerId, number>();
  #servers: FileServer[] = [];
  #due: { readonly at: number; readonly input: () => MasterInput }[] = [];
  #heartbeatAt = 0;

  constructor({ servers, files, bytes = 200_000, replicas = 3, settings, around = (step) => step() }: StoreOptions) {
    this.#around = around;
    for (const zone of typeof servers === 'string' ? servers : 'a'.repeat(servers)) this.#join(zone);
    for (let left = files; left > 0; left -= filesPerEntry) this.put(Math.min(left, filesPerEntry), bytes, replicas);
    const config = masterConfig.resolve({ smallCopiesAsOne: 16, ...settings });
    this.master = new MasterMachine({ meta: this.log.meta, config, service: { reserveBytes: 0 } });
    this.#step([{ type: 'lead', leading: true }]);
    this.#announce();
    this.run(2_500);
  }

  /** Stores new files. As in a real put, the holders are in the order of the placement. */
  put(count: number, bytes: number, replicas = 3): void {
    const epoch = this.log.meta.state.position;
    const puts = Array.from({ length: count }, () => {
      const blob = blobIdFrom(this.#random);
      const targets = placeReplicas({ blob, servers: this.#servers, count: replicas });
      const acks = targets.map(({ id, incarnation }) => ({ node: id, incarnation, epoch }));
      return putOf({ name: blob, requestId: blob, blob, epoch, bytes, acks, replicas });
    });
    this.log.do(...puts);
  }

  /** Adds an empty server, which sends its first heartbeat immediately. */
  add(zone = 'a', capacity?: number): ServerId {
    const server = this.#join(zone);
    if (capacity !== undefined) this.capacities.set(server.id, capacity);
    this.#announce();
    this.#step([this.#heartbeatOf(server)]);
    return server.id;
  }

  crash(id: ServerId): void {
    this.#servers = this.#servers.filter((server) => server.id !== id);
    this.#announce();
  }

  heldBytes(id: ServerId): number {
    return this.log.meta.state.servers.get(id)?.heldBytes ?? 0;
  }

  /** The difference between the fullest and the emptiest of these servers, as a share of their mean. */
  spread(ids = this.#servers.map(({ id }) => id)): number {
    const held = ids.map((id) => this.heldBytes(id));
    return ((Math.max(...held) - Math.min(...held)) * held.length) / held.reduce((sum, bytes) => sum + bytes);
  }

  /** Lets `ms` pass, or less if `isDone` holds after a step. Returns the time that has passed. */
  run(ms: number, isDone: () => boolean = () => false): number {
    const from = this.now;
    while (this.now < from + ms && !isDone()) {
      const wakeAt = Math.min(from + ms, this.#heartbeatAt, this.master.nextDeadline() ?? Infinity);
      this.now = this.#due.reduce((first, { at }) => Math.min(first, at), wakeAt);
      const ripe = this.#due.filter(({ at }) => at <= this.now);
      this.#due = this.#due.filter(({ at }) => at > this.now);
      const inputs = ripe.map(({ input }) => input());
      if (this.now >= this.#heartbeatAt) {
        this.#heartbeatAt = this.now + heartbeatMs;
        inputs.push(...this.#servers.map((server) => this.#heartbeatOf(server)));
      }
      this.#step(inputs);
    }
    return this.now - from;
  }

  #join(zone: string): FileServer {
    const id = `n${this.log.meta.state.servers.size + 1}`;
    this.log.do({ kind: 'join', node: id, life: id, address: `${id}:7952`, zone });
    const incarnation = this.log.meta.state.position;
    const server = { id, incarnation, address: `${id}:7952`, zone, freeBytes: 1e13, up: true };
    this.#servers.push(server);
    return server;
  }

  #announce(): void {
    this.#step([{ type: 'up', servers: this.#servers.map(({ id }) => id) }]);
  }

  #heartbeatOf({ id, incarnation }: FileServer): MasterInput {
    const freeBytes = (this.capacities.get(id) ?? 1e13) - this.heldBytes(id);
    return { type: 'request', ticket: 0, request: { kind: 'heartbeat', node: id, incarnation, freeBytes } };
  }

  #step(inputs: readonly MasterInput[]): void {
    for (const effect of this.#around(() => this.master.step(inputs, this.now))) this.#execute(effect);
  }

  #execute(effect: MasterEffect): void {
    const after = (ms: number, input: () => MasterInput): void => void this.#due.push({ at: this.now + ms, input });
    if (effect.type === 'propose') {
      after(logMs, () => ({ type: 'result', ticket: effect.ticket, result: this.log.one(effect.command) }));
    } else if (effect.type === 'verify') {
      after(orderMs, () => ({ type: 'verified', verification: effect.order.verification, finding: 'intact' }));
    } else if (effect.type === 'delete') {
      after(orderMs, () => ({ type: 'deleted', deletion: effect.order.deletion }));
    } else if (effect.type === 'copy') {
      const { copy, blob, to, epoch, bytes } = effect.order;
      this.copies.push(effect.order);
      if (this.unreachable.has(to.id)) {
        return after(orderMs, () => ({ type: 'not-copied', copy, problem: 'target-unreachable' }));
      }
      if (this.undeliverable.has(blob)) {
        return after(orderMs, () => ({ type: 'not-copied', copy, problem: 'source-unreachable' }));
      }
      const sentAt = Math.max(this.now, this.#lineFreeAt.get(to.id) ?? 0) + bytes / lineBytesPerMs;
      this.#lineFreeAt.set(to.id, sentAt);
      const ack = { node: to.id, incarnation: to.incarnation, epoch };
      after(sentAt - this.now + orderMs, () => ({ type: 'copied', copy, ack }));
    }
  }
}
