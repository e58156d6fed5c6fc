import { drive, type Driver } from '@grp/core';
import { ChainMachine, type ChainEffect, type ChainInput } from '../../client/chain-machine.ts';
import type { OutgoingPut } from '../net/outgoing-put.ts';
import { frameBytes } from '../store/config.ts';
import type { ClientContext } from './meta-client.ts';

/** A shorter file gains less from a chain than it loses by waiting for the responses to its first frame. */
export const chainBytesMin = 4 * frameBytes + 1;

/** Runs the machine of a chain over the streams of one put to other processes. */
export class PutChain {
  readonly #driver: Driver<ChainInput>;
  readonly #puts = new Map<number, OutgoingPut>();

  constructor({ clock, config }: ClientContext, onFatal: (cause: unknown) => void) {
    const machine = new ChainMachine({ frameBytes, stallMs: config.stallMs });
    this.#driver = drive({ machine, clock, onFatal, perform: (effect) => this.#perform(effect) });
  }

  /** Call it before the first frame is written to `put`. */
  opened(stream: number, put: OutgoingPut): void {
    this.#puts.set(stream, put);
    put.allow(0);
    this.#driver.push({ type: 'opened', stream });
  }

  taken(stream: number, bytes: number): void {
    const windowBytes = this.#puts.get(stream)?.chainWindowBytes;
    if (windowBytes !== undefined) this.#driver.push({ type: 'taken', stream, bytes, windowBytes });
  }

  ended(stream: number, type: 'stored' | 'lost'): void {
    this.#driver.push({ type, stream });
  }

  /** Call it before the streams get the frame or the end. */
  read(bytes: number, isEnded: boolean): void {
    this.#driver.push({ type: 'source', bytes, isEnded });
  }

  stop(): void {
    this.#driver.stop();
  }

  #perform(effect: ChainEffect): void {
    if (effect.type === 'allow') return this.#puts.get(effect.stream)?.allow(effect.bytes);
    const puts = effect.streams.flatMap((stream) => this.#puts.get(stream) ?? []);
    if (effect.type === 'link') puts[0]?.link(puts.slice(1), effect.offset);
    else for (const put of puts) put.unlink();
  }
}
