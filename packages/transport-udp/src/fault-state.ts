// The settings and the current state of injected faults, which datagrams (faults.ts) and streams (fault-streams.ts)
// share.
import {
  defineConfig,
  fractional,
  type Address,
  type Clock,
  type ConfigOf,
  type Millis,
  type Random,
  type Report,
} from '@grp/core';
import { fraction } from '@grp/core/internal';

/** The settings of simulated faults. */
export const faultConfig = defineConfig({
  /** Probability that an outgoing datagram is lost. Set it on all nodes to simulate a network with this loss rate. */
  loss: fractional(0, 'probability', [0, 1]),
  /** Probability that an incoming datagram is lost. Use it if the peers do not simulate loss themselves. */
  lossIncoming: fractional(0, 'probability', [0, 1]),
  /** Probability that an outgoing datagram is sent twice, unless it is lost. */
  duplicate: fractional(0, 'probability', [0, 1]),
  /** The delay that is added to everything that is sent, both datagrams and streams. */
  delayMs: fractional(0, 'ms', [0, 60_000]),
  /** The maximum random delay that is added on top of delayMs. It lets datagrams overtake each other. */
  delayJitterMs: fractional(0, 'ms', [0, 60_000]),
});

/** The current faults; see `faultConfig`. */
export type FaultSettings = ConfigOf<typeof faultConfig.table>;

/** The current faults of one network. */
export interface FaultState {
  settings: FaultSettings;
  readonly blocked: Set<Address>;
  readonly clock: Clock;
  readonly pendingMax: number;
  readonly stallTimeoutMs: Millis;
  /** Counts an injected fault in the meter, as `fault.<what>`. */
  readonly countFault: (what: string) => void;
  /** Receives the errors that handlers throw. */
  readonly report: Report;
}

export function delayOf({ delayMs, delayJitterMs }: FaultSettings, random: Random): Millis {
  return delayMs + (delayJitterMs > 0 ? delayJitterMs * fraction(random) : 0);
}
