// Keeps oversized transactions out of the log, for `KvService`. txn-size.ts measures them. The limits are themselves in
// the log, so a replica that lags behind may not know yet that they were raised. It therefore waits for a read barrier
// before it refuses a transaction that higher limits would allow.
import { smallRequestBytes } from '@grp/core/internal';
import type { ReadOptions } from './backend.ts';
import * as codec from './codec.ts';
import type { KvMachine } from './kv-machine.ts';
import { largestTxn, refusedTxn, sizeOfCommand, txnRefusal, type TxnSize } from './txn-size.ts';

export class TxnGuard {
  readonly #machine: KvMachine;
  readonly #barrier: (options: ReadOptions) => Promise<void>;

  constructor(machine: KvMachine, barrier: (options: ReadOptions) => Promise<void>) {
    this.#machine = machine;
    this.#barrier = barrier;
  }

  /** Replaces each large transaction of a batch that exceeds the limits with a short one that gets the same error. */
  async replaceOversized(batch: Uint8Array, options: ReadOptions): Promise<Uint8Array> {
    const commands: Uint8Array[] = [...(codec.commandsOfBatch(batch) ?? [])];
    let isChanged = false;
    for (const [at, command] of commands.entries()) {
      const size = command.length > smallRequestBytes ? sizeOfCommand(command) : undefined;
      if (size === undefined || (await this.#currentRefusal(size, options)) === undefined) continue;
      commands[at] = codec.encodeCommand({ case: 'txn', value: refusedTxn(size, this.#machine.state.config) });
      isChanged = true;
    }
    return isChanged ? codec.encodeBatch(commands, codec.requestIdOf(batch)) : batch;
  }

  /** Returns undefined within the limits, and otherwise a promise that rejects unless they were just raised. */
  check(size: TxnSize, options: ReadOptions): Promise<void> | undefined {
    if (txnRefusal(size, this.#machine.state.config) === undefined) return undefined;
    return this.#currentRefusal(size, options).then((refusal) => refusal && Promise.reject(refusal));
  }

  async #currentRefusal(size: TxnSize, options: ReadOptions): Promise<Error | undefined> {
    const mayBeAllowed = size.ops <= largestTxn.ops && size.depth <= largestTxn.depth;
    if (mayBeAllowed && txnRefusal(size, this.#machine.state.config) !== undefined) await this.#barrier(options);
    return txnRefusal(size, this.#machine.state.config);
  }
}
