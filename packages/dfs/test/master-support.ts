import { masterConfig, type MasterConfig } from '../src/config.ts';
import { MasterMachine } from '../src/master/machine.ts';
import type { CopyFinding, MasterEffect, MasterInput } from '../src/master/context.ts';
import type { MetaReply, RequestOf } from '../src/messages.ts';
import { blobId, joinOf, Log } from './support.ts';

export type Of<Type extends MasterEffect['type']> = Extract<MasterEffect, { type: Type }>;

/** A master under test, whose proposals the log executes at once. */
export class Master {
  readonly log = new Log();
  readonly machine: MasterMachine;
  readonly effects: MasterEffect[] = [];
  now = 1_000;
  isLogBusy = false;
  /** For `serve`: the corrupt replicas, each as its blob and server. */
  readonly corrupt = new Set<string>();
  #served = 0;

  constructor(servers: number, settings: Partial<MasterConfig> = {}) {
    this.log.join(servers);
    const config = masterConfig.resolve({ rebalanceIntervalMs: 86_400_000, ...settings });
    this.machine = new MasterMachine({ meta: this.log.meta, config, service: { reserveBytes: 0 } });
    this.up(...Array.from({ length: servers }, (_, index) => index + 1));
    this.give({ type: 'lead', leading: true });
    for (let number = 1; number <= servers; number++) this.beat(number);
  }

  beat(number: number, more: Partial<RequestOf<'heartbeat'>> = {}): void {
    const node = `n${number}`;
    const incarnation = this.log.meta.state.servers.get(node)?.incarnation ?? 0;
    this.ask({ kind: 'heartbeat', node, incarnation, freeBytes: 1e12, ...more });
  }

  up(...servers: readonly number[]): void {
    this.give({ type: 'up', servers: servers.map((number) => `n${number}`) });
  }

  give(...inputs: readonly MasterInput[]): void {
    const effects = this.machine.step(inputs, this.now);
    this.effects.push(...effects);
    if (this.effects.length > 20_000) throw new Error('the master never rests');
    for (const effect of effects) {
      if (effect.type !== 'propose') continue;
      const result = this.isLogBusy ? undefined : this.log.one(effect.command);
      this.give({ type: 'result', ticket: effect.ticket, result }, { type: 'applied' });
    }
  }

  wait(ms: number): void {
    const until = this.now + ms;
    for (let at = this.machine.nextDeadline(); at !== undefined && at <= until; at = this.machine.nextDeadline()) {
      this.now = at;
      this.give({ type: 'wake' } as never);
    }
    this.now = until;
  }

  of<Type extends MasterEffect['type']>(type: Type): readonly Of<Type>[] {
    return this.effects.filter((effect): effect is Of<Type> => effect.type === type);
  }

  put(blob: number, ...nodes: readonly number[]): void {
    this.log.put(
      `f${blob}`,
      blob,
      nodes.map((number) => `n${number}`),
    );
    this.give({ type: 'applied' });
  }

  copied(...copies: readonly Of<'copy'>[]): void {
    const inputs = copies.map(({ order: { copy, to, epoch } }) => {
      const ack = { node: to.id, incarnation: to.incarnation, epoch };
      return { type: 'copied', copy, ack } as const;
    });
    this.give(...inputs);
  }

  /** Ends the first copy of a blob. Those that were ordered because it was late then fail. */
  copiedFirst(blob: number): void {
    const [first, ...later] = this.of('copy').filter(({ order }) => order.blob === blobId(blob));
    this.copied(first as Of<'copy'>);
    for (const { order } of later) this.give({ type: 'not-copied', copy: order.copy, problem: 'target-unreachable' });
  }

  verified(finding: CopyFinding): void {
    const { order } = this.of('verify').at(-1) as Of<'verify'>;
    this.give({ type: 'verified', verification: order.verification, finding });
  }

  rot(blob: number, server: number): void {
    this.corrupt.add(`${blobId(blob)} n${server}`);
  }

  /** Lets time pass while the servers execute the orders. @param hanging no copy from this server ends */
  serve(ms: number, hanging?: string): void {
    for (const until = this.now + ms; this.now < until; this.wait(50)) {
      while (this.#served < this.effects.length) this.#execute(this.effects[this.#served++] as MasterEffect, hanging);
    }
  }

  #execute(effect: MasterEffect, hanging: string | undefined): void {
    if (effect.type === 'verify') {
      const { verification, blob, at } = effect.order;
      this.give({ type: 'verified', verification, finding: this.corrupt.has(`${blob} ${at.id}`) ? 'bad' : 'intact' });
    } else if (effect.type === 'delete') {
      for (const { blob } of effect.order.items) this.corrupt.delete(`${blob} ${effect.order.at.id}`);
      this.give({ type: 'deleted', deletion: effect.order.deletion });
    } else if (effect.type === 'copy' && effect.order.from.id !== hanging) {
      const { copy, blob, from } = effect.order;
      if (this.corrupt.has(`${blob} ${from.id}`)) this.give({ type: 'not-copied', copy, problem: 'source-bad' });
      else this.copied(effect);
    }
  }

  ask(request: Extract<MasterInput, { type: 'request' }>['request']): MetaReply | undefined {
    this.give({ type: 'request', ticket: 1, request });
    return this.of('reply').at(-1)?.reply;
  }
}

/** A master with one server for each letter, which is its zone. */
export function inZones(zones: string, settings: Partial<MasterConfig> = {}): Master {
  const master = new Master(0, settings);
  const numbers = Array.from(zones, (_, at) => at + 1);
  for (const number of numbers) master.log.do({ ...joinOf(`n${number}`), zone: zones[number - 1] } as never);
  master.up(...numbers);
  for (const number of numbers) master.beat(number);
  return master;
}

export const holdersOf = (master: Master) => master.log.meta.state.blobs.get(blobId(1))?.holders;

export function departureOf(master: Master, node: string, intent: string) {
  const reply = master.ask({ kind: 'repair-status', node, intent });
  return reply?.kind === 'repair-status-reply' ? reply.departure : reply;
}

export function retire(master: Master, node: string, isClosed = false): MetaReply | undefined {
  const incarnation = master.log.meta.state.servers.get(node)?.incarnation ?? 0;
  return master.ask({ kind: 'heartbeat', node, incarnation, freeBytes: 1e12, isRetiring: true, isClosed });
}
