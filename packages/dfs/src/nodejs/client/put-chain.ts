// Runs `ChainMachine` (src/client/chain-machine.ts) for one put. In a chain, the client sends a large file only to the
// first server, and each server relays it to the next. `PutRun` reports what happens on its streams, one per remote
// server, and this class links and unlinks them as the machine decides.
import { drive, type Driver } from '@grp/core';
import { ChainMachine, type ChainEffect, type ChainInput } from '../../client/chain-machine.ts';
import type { OutgoingPut } from '../net/outgoing-put.ts';
import { frameBytes } from '../store/config.ts';
import type { ClientContext } from './meta-client.ts';

/**
 * The smallest file that uses a chain. A put must wait for the responses to its first frame before it can form a chain,
 * and a shorter file would lose more time by that than it gains.
 */
export const chainBytesMin = 4 * frameBytes + 1;

/** The chain of one put. A server in the client's own process is never part of it. */
export class PutChain {
  readonly #driver: Driver<ChainInput>;
  readonly #puts = new Map<number, OutgoingPut>();

  constructor({ clock, config }: ClientContext, onFatal: (cause: unknown) => void) {
    const machine = new ChainMachine({ frameBytes, stallMs: config.stallMs });
    this.#driver = drive({ machine, clock, onFatal, perform: (effect) => this.#perform(effect) });
  }

  /** Adds a stream. Call this before the first frame is written to `put`, so that the machine controls what is sent. */
  opened(stream: number, put: OutgoingPut): void {
    this.#puts.set(stream, put);
    put.allow(0);
    this.#driver.push({ type: 'opened', stream });
  }

  /** Reports that the stream's server has received this many bytes in total. */
  taken(stream: number, bytes: number): void {
    const windowBytes = this.#puts.get(stream)?.chainWindowBytes;
    if (windowBytes !== undefined) this.#driver.push({ type: 'taken', stream, bytes, windowBytes });
  }

  ended(stream: number, type: 'stored' | 'lost'): void {
    this.#driver.push({ type, stream });
  }

  /** Reports how much of the source has been read. Call this before passing the frame or the end to the streams. */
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
