// The catalogue of everything that `grp sim run PROTOCOL --scenario NAME` can simulate.
//
// A scenario is a function that builds a simulated cluster from a seed, subjects it to faults, and returns a report of
// what the checkers found. The scenarios are implemented in the directory of their protocol. This file has one table
// per protocol, which names them and derives their parameters from the common `ScenarioOptions`.
//
// To add a scenario, add it to its table. The first one in a table is the default.
import type { Millis } from '@grp/core';
import { checkOptions, checkValue, is, required, type OptionChecks } from '@grp/core/internal';
import type { TraceOptions } from '@grp/sim';
import { chooseLayout, dfsChaosRun, dfsReadsRun, type DfsChaosKind } from './dfs/chaos.ts';
import type { RunOptions, RunReport } from './engine/run.ts';
import { gmsDeployRun } from './gms/deploy.ts';
import { gmsFoundingRun } from './gms/founding.ts';
import { gmsChaosRun, gmsLimitsRun, gmsPathRun, gmsSlowRun } from './gms/scenarios.ts';
import * as ordering from './ordering/scenarios.ts';
import { raftChaosRun } from './raft/chaos.ts';
import * as raft from './raft/scenarios.ts';
import * as swim from './swim/scenarios.ts';

/** Options of every scenario. */
export interface ScenarioOptions {
  /** The same seed gives the same run. */
  readonly seed: number;
  /** The number of simulated nodes. */
  readonly nodeCount: number;
  /** The share of datagrams that the network loses from the start of the run, from 0 to 1 (default 0). */
  readonly loss?: number;
  /**
   * How long the scenario injects faults or takes measurements, in virtual ms. The run can last longer, because the
   * cluster then gets time to recover.
   */
  readonly durationMs: Millis;
  readonly trace?: TraceOptions | undefined;
}

/** A protocol that the simulator can run by name. */
export interface SimProtocol {
  /** The names of the scenarios, in the order in which help lists them. The first is the default. */
  readonly scenarios: readonly string[];
  /** Runs one of `scenarios` under all checkers. The same options give the same report, including the trace hash. */
  run(scenario: string, options: ScenarioOptions): RunReport;
}

type TimedRunOptions = RunOptions & Pick<ScenarioOptions, 'seed' | 'durationMs'>;
type Scenarios = Readonly<Record<string, (options: TimedRunOptions) => RunReport>>;

/** Returns how many rounds of `eachMs` fit into `durationMs`, rounded and at least 1. */
const timesIn = (durationMs: Millis, eachMs: Millis): number => Math.max(1, Math.round(durationMs / eachMs));

const ofSwim = {
  chaos: swim.chaosRun,
  kill: ({ durationMs, ...options }) => swim.killRun({ ...options, kills: timesIn(durationMs, 10_000) }),
  flap(options) {
    const illCount = Math.max(1, Math.floor(options.nodeCount * 0.3));
    return swim.flappingRun({ ...options, illCount, stoppedMs: 8_000, runningMs: 500 });
  },
  partition: (options) => swim.partitionRun({ ...options, splitMs: options.durationMs }),
  leave: (options) => swim.leaveRun({ ...options, leaves: timesIn(options.durationMs, 10_000) }),
  steady: swim.steadyRun,
  deploy: (options) => swim.deployRun({ ...options, deploys: timesIn(options.durationMs, 15_000) }),
} satisfies Scenarios;

const ofGms = {
  chaos: gmsChaosRun,
  crash: (options) => gmsChaosRun({ ...options, kinds: ['crash', 'mid-multicast'] }),
  partition: (options) => gmsChaosRun({ ...options, kinds: ['partition', 'cut'] }),
  churn: (options) => gmsChaosRun({ ...options, kinds: ['leave', 'crash'] }),
  pause: (options) => gmsChaosRun({ ...options, kinds: ['pause'] }),
  steady: (options) => gmsChaosRun({ ...options, kinds: ['loss'] }),
  safe: (options) => gmsChaosRun({ ...options, delivery: 'safe' }),
  founding: (options) => gmsFoundingRun({ ...options, expect: Math.floor(options.nodeCount / 2) + 1 }),
  path: gmsPathRun,
  limits: gmsLimitsRun,
  slow: gmsSlowRun,
  deploy: gmsDeployRun,
} satisfies Scenarios;

/**
 * Unless a scenario sets `order`, `below` or `sequencer`, it uses total order over plain datagrams, without a
 * sequencer. The exception is `path`, which uses a sequencer for even seeds.
 */
const ofOrdering = {
  chaos: ordering.orderingChaosRun,
  crash: ordering.crashPointRun,
  join: ordering.joinRun,
  steady: ordering.steadyOrderingRun,
  fifo: (options) => ordering.orderingChaosRun({ ...options, order: 'fifo' }),
  causal: (options) => ordering.orderingChaosRun({ ...options, order: 'causal' }),
  link: (options) => ordering.orderingChaosRun({ ...options, below: 'link' }),
  step: ordering.stepRun,
  sequencer: (options) => ordering.orderingChaosRun({ ...options, sequencer: 'all' }),
  'sequencer-crash': (options) => ordering.crashPointRun({ ...options, sequencer: 'all' }),
  'sequencer-link': (options) => ordering.orderingChaosRun({ ...options, sequencer: 'all', below: 'link' }),
  'sequencer-step': (options) => ordering.stepRun({ ...options, sequencer: 'all' }),
  'sequencer-mixed': (options) => ordering.orderingChaosRun({ ...options, sequencer: 'mixed' }),
  path: ordering.brokenPathRun,
} satisfies Scenarios;

const ofRaft = {
  chaos: raftChaosRun,
  lease: raft.leaseRun,
  kill: (options) => raft.leaderKillRun({ ...options, kills: timesIn(options.durationMs, 2_000) }),
  transfer: (options) => raft.transferRun({ ...options, transfers: timesIn(options.durationMs, 2_000) }),
  partition: raft.partitionRaftRun,
  power: raft.powerCutRun,
  steady: raft.steadyRaftRun,
  slow: raft.slowServerRun,
  import: raft.importRun,
} satisfies Scenarios;

/**
 * Ensures that there are at least four servers. With three servers and three replicas, every server would hold every
 * file, and the choice of servers would go untested.
 */
const atLeastFour = (options: TimedRunOptions): TimedRunOptions => ({
  ...options,
  nodeCount: Math.max(4, options.nodeCount),
});
/** A chaos run of the file store in which every seed uses all of these kinds of faults, and no others. */
const dfsWith = (options: TimedRunOptions, ...kinds: readonly DfsChaosKind[]): RunReport =>
  dfsChaosRun({ ...chooseLayout(options.seed), ...atLeastFour(options), kinds, swarm: false });

/**
 * The files of the scenario `repair`. Most have a single replica, so the faults can destroy hundreds of them. These
 * lost files must not hold up the repair of the others.
 */
const manyFiles = { storedFiles: 600, factors: [1, 1, 1, 2, 3], zoneCount: 3 };

const ofDfs = {
  chaos: (options) => dfsChaosRun({ ...chooseLayout(options.seed), ...atLeastFour(options) }),
  wipe: (options) => dfsWith(options, 'wipe', 'crash'),
  master: (options) => dfsWith(options, 'master', 'log'),
  partition: (options) => dfsWith(options, 'partition', 'suspicion', 'pause'),
  rot: (options) => dfsWith(options, 'rot', 'disk'),
  lease: (options) => dfsReadsRun('bounded', atLeastFour(options)),
  clocks: (options) => dfsReadsRun('any', { ...atLeastFour(options), reads: 'majority' }),
  steady: (options) => dfsWith(options, 'client'),
  repair: (options) => dfsWith({ ...manyFiles, ...options }, 'wipe', 'rot', 'disk', 'crash', 'master'),
} satisfies Scenarios;

const scenarioChecks: OptionChecks<ScenarioOptions> = {
  seed: required(is.number()),
  nodeCount: required(is.whole({ min: 1 })),
  loss: is.number({ min: 0, max: 1 }),
  durationMs: required(is.duration),
  trace: is.anything, // `createWorld` checks it
};

function protocolOf(scenarios: Scenarios): SimProtocol {
  const names = Object.keys(scenarios);
  return {
    scenarios: names,
    run(name, given) {
      checkValue('protocol.run', 'scenario', name, is.oneOf(...names));
      const { loss = 0, ...options } = checkOptions('protocol.run', given, scenarioChecks);
      return (scenarios[name] as Scenarios[string])({ ...options, network: { loss } });
    },
  };
}

/** Every protocol that can be simulated, by the name that `grp sim run` takes. */
export const simProtocols: Readonly<Record<string, SimProtocol>> = {
  swim: protocolOf(ofSwim),
  gms: protocolOf(ofGms),
  ordering: protocolOf(ofOrdering),
  raft: protocolOf(ofRaft),
  dfs: protocolOf(ofDfs),
};
