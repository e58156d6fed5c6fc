// Runs protocols in the simulator, from many seeds. Two processes share the work.
//
//   npm run soak -- seeds [SUBJECT…] [--seeds N] [--first 1] [--scenario NAME]
//
// Without a subject, it runs all of `subjects` below. For each, it prints one JSON document with the greatest of each
// figure, the sum of each count, and a command for each violation. Exit code 8: there is a violation.
//
// The document also has a `digest` of all runs: of their trace hashes, or else of their counts, figures and violations. A
// refactoring that leaves behaviour unchanged gives the same digest for the same seeds.
import { fork } from 'node:child_process';
import { hash } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { chainRun } from '../../../packages/dfs/test/nodejs/simulated-chain.ts';
import { clusterRun } from '../../../packages/dfs/test/nodejs/simulated-cluster.ts';
import { slowServerRun } from '../../../packages/dfs/test/nodejs/simulated-slow-server.ts';
import { storeRuns } from '../../../packages/dfs/test/nodejs/store-runs.ts';
import { twoStoresRun } from '../../../packages/dfs/test/nodejs/two-stores.ts';
import { simProtocols, type ScenarioOptions, type SimProtocol } from '../../../packages/lab/src/index.ts';
import { outageScenarios, runOutage } from '../../../packages/messenger/test/support/outages.ts';
import { powerFailures } from '../../../packages/raft/test/support/databases.ts';
import { rollOut } from '../../../packages/raft/test/support/deployment.ts';
import { playOperator } from '../../../packages/raft/test/support/operator.ts';
import { playDeployments } from '../../../packages/raft/test/support/two-deployments.ts';
import { RandomRuns } from '../../../packages/storage/test/random-runs.ts';
import { compareReplicas } from './support/store-replicas.ts';

/** The result of one seed. */
interface Run {
  readonly violations?: readonly (string | { readonly checker: string; readonly message: string })[];
  readonly counts?: Readonly<Record<string, number>>;
  readonly figures?: Readonly<Record<string, number>>;
  /** If a run has one, each tenth seed runs twice, and must give the same. */
  readonly traceHash?: string;
}

interface Subject {
  readonly seeds: number;
  readonly scenarios?: readonly string[];
  run(seed: number, scenario?: string): Run | Promise<Run>;
}

const short = (seed: number) => ({ durationMs: 15_000, loss: seed % 5 === 0 ? 0.05 : 0 });
const gms = protocol('gms', 5, () => ({ nodeCount: 5, durationMs: 10_000, loss: 0.1 }));
const deployments = protocol('gms', 0, (seed) => ({ nodeCount: 3 + (seed % 3), ...short(seed) }));

const subjects: Readonly<Record<string, Subject>> = {
  swim: protocol('swim', 7, (seed) => ({ nodeCount: 5 + (seed % 3), durationMs: 40_000 })),
  gms,
  founding: { seeds: 10_000, run: (seed) => gms.run(seed, 'founding') },
  // One cut of the network during a rolling deployment of a multicast group.
  'gms-deploy': { seeds: 3_000, run: (seed) => deployments.run(seed, 'deploy') },
  ordering: protocol('ordering', 0, (seed) => ({
    nodeCount: 3 + (seed % 5),
    durationMs: 2_000,
    loss: (seed % 4) * 0.03,
  })),
  // Further faults while members have lost their tracker.
  'tracker-outages': { seeds: 2_000, scenarios: outageScenarios, run: runOutage },
  raft: protocol('raft', 6, (seed) => ({ nodeCount: seed % 3 === 0 ? 5 : 3, ...short(seed) })),
  // An operator founds, grows, replaces, clones and recovers a cluster, and acts on its health checks.
  operators: { seeds: 500, run: (seed) => playOperator(seed, { count: 5 }) },
  // An operator works on two deployments with the same node names, and mixes up their addresses and disks.
  'two-deployments': { seeds: 200, run: (seed) => playDeployments(seed) },
  // Rolling upgrades and rollbacks of a state machine.
  'roll-outs': { seeds: 1_000, run: async (seed) => ({ violations: await rollOut(seed) }) },
  // A state in a database, whose servers lose power.
  databases: { seeds: 300, run: async (seed) => ({ violations: (await powerFailures(seed)).violations }) },
  // The replicas of kv, chat and dfs are never found different.
  replicas: { seeds: 1_000, run: compareReplicas },
  storage: { seeds: 2_000, run: useLogs },
  dfs: protocol('dfs', 7, (seed) => ({ nodeCount: 5 + (seed % 3), ...short(seed) })),
  // The real file store on simulated disks and streams: one server whose power fails, all servers, and one large put.
  'dfs-store': { seeds: 1_000, run: storeRuns },
  'dfs-cluster': { seeds: 1_000, run: (seed) => clusterRun(seed) },
  'dfs-chain': { seeds: 1_000, run: chainRun },
  // One of the real file servers is slow.
  'dfs-slow': { seeds: 200, run: slowServerRun },
  // Two file stores with the same server names get each other's disks and addresses.
  'dfs-two-stores': { seeds: 200, run: (seed) => twoStoresRun(seed) },
};

/** @param firstOfTen of ten seeds, so many run the first scenario; the others go through all scenarios in turn */
function protocol(name: string, firstOfTen: number, options: (seed: number) => Omit<ScenarioOptions, 'seed'>): Subject {
  const simulated = simProtocols[name] as SimProtocol;
  const { scenarios } = simulated;
  const stride = scenarios.length % 5 === 0 ? 10 : 2; // else the first scenario would always take the turns of the same others
  return {
    seeds: 10_000,
    scenarios,
    run(seed, scenario = scenarios[seed % 10 < firstOfTen ? 0 : Math.floor(seed / stride) % scenarios.length] ?? '') {
      const { violations, figures, counts, traceHash } = simulated.run(scenario, { seed, ...options(seed) });
      // The same figure of different scenarios is not the same figure.
      const named = Object.entries(figures).map(([figure, value]) => [`${scenario}.${figure}`, value] as const);
      const lines = violations.map(({ checker, at, message }) => `${scenario}: ${checker} at ${at}: ${message}`);
      return { violations: lines, figures: Object.fromEntries(named), counts, traceHash };
    },
  };
}

/** Twelve starts of logs with random work, crashes and disk errors. */
async function useLogs(seed: number): Promise<Run> {
  const runs = new RandomRuns(seed);
  for (let start = 0; start < 12; start++) {
    const losses = await runs.runOnce();
    if (losses.length > 0) return { violations: [`start ${start}: ${losses.slice(0, 3).join('; ')}`] };
  }
  return { counts: { damagedRuns: runs.damagedRuns } };
}

const shards = 2;
const violationsMax = 100;
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seeds: { type: 'string' },
    first: { type: 'string', default: '1' },
    scenario: { type: 'string' },
    shard: { type: 'string' },
  },
});
const names = positionals.length > 0 ? positionals : Object.keys(subjects);
const first = Number(values.first);
const seedsOf = (name: string): number => Number(values.seeds ?? subjects[name]?.seeds);
const scenarioFlags = values.scenario === undefined ? [] : ['--scenario', values.scenario];

interface Outcome {
  runs: number;
  readonly figures: Record<string, number>;
  readonly counts: Record<string, number>;
  readonly violations: string[];
  /** Depends on the order in which outcomes are added, which is the same in every run. */
  digest: string;
}

function add(sum: Outcome, { runs, figures, counts, violations, digest }: Outcome): void {
  sum.runs += runs;
  sum.digest = hash('sha256', sum.digest + digest).slice(0, 16);
  for (const [figure, value] of Object.entries(figures)) {
    sum.figures[figure] = Math.max(sum.figures[figure] ?? 0, value);
  }
  for (const [what, count] of Object.entries(counts)) if (count > 0) sum.counts[what] = (sum.counts[what] ?? 0) + count;
  sum.violations.push(...violations.slice(0, violationsMax - sum.violations.length));
}

async function runSeed(name: string, seed: number): Promise<Outcome> {
  const run = async (): Promise<Run> => (subjects[name] as Subject).run(seed, values.scenario);
  const {
    violations = [],
    figures,
    counts,
    traceHash,
  } = await run().catch((cause: unknown): Run => ({ violations: [String(cause)] }));
  const lines = violations.map((one) => (typeof one === 'string' ? one : `${one.checker}: ${one.message}`));
  if (traceHash !== undefined && seed % 20 < shards && (await run()).traceHash !== traceHash) {
    lines.push('not deterministic');
  }
  const replay = ['npm run soak -- seeds', name, ...scenarioFlags, `--first ${seed} --seeds 1`].join(' ');
  return {
    runs: 1,
    figures: { ...figures },
    counts: { ...counts },
    violations: lines.map((line) => `${replay}: ${line}`),
    digest: traceHash ?? JSON.stringify([counts, figures, lines]),
  };
}

async function work(name: string, shard: number): Promise<Outcome> {
  const sum: Outcome = { runs: 0, figures: {}, counts: {}, violations: [], digest: '' };
  let reportedAt = performance.now();
  for (
    let seed = first + shard;
    seed < first + seedsOf(name) && sum.violations.length < violationsMax;
    seed += shards
  ) {
    add(sum, await runSeed(name, seed));
    await setImmediate(); // frees what promises still hold of a world, and notices the end of the parent
    if (performance.now() - reportedAt < 10_000) continue;
    reportedAt = performance.now();
    process.stderr.write(`${name}, seed ${seed}: ${sum.runs} runs here, ${sum.violations.length} violations\n`);
  }
  return sum;
}

/** Runs this program once more as a shard, and resolves with the message that it sends. */
function inProcess(name: string, shard: number): Promise<Outcome> {
  const range = ['--first', String(first), '--seeds', String(seedsOf(name))];
  const child = fork(import.meta.filename, [name, ...range, ...scenarioFlags, '--shard', String(shard)]);
  return new Promise((resolve, reject) => {
    child.on('message', (message) => resolve(message as Outcome));
    child.on('error', reject);
    child.on('close', (code) => reject(new Error(`shard ${shard} ended with code ${code} and no result`)));
  });
}

function problemOf(name: string): string | undefined {
  if (!Object.hasOwn(subjects, name)) return `There is no subject ${name}. Use ${Object.keys(subjects).join(', ')}.`;
  if (!Number.isInteger(first) || !(seedsOf(name) >= 1)) return '--first and --seeds need whole numbers.';
  const { scenarios = [] } = subjects[name] as Subject;
  if (values.scenario === undefined || scenarios.includes(values.scenario)) return undefined;
  return `${name} has no scenario ${values.scenario}. It has: ${scenarios.join(', ') || 'none'}.`;
}

const problem = names.map(problemOf).find((text) => text !== undefined);
if (problem !== undefined) {
  process.stderr.write(`${problem}\n`);
  process.exitCode = 2;
} else if (values.shard !== undefined) {
  process.once('disconnect', () => process.exit()).channel?.unref();
  process.send?.(await work(names[0] as string, Number(values.shard)));
} else {
  for (const name of names) {
    const startedAt = performance.now();
    const [outcome, other] = await Promise.all([inProcess(name, 0), inProcess(name, 1)]);
    add(outcome, other);
    const ok = outcome.violations.length === 0;
    const seconds = Math.round((performance.now() - startedAt) / 1_000);
    const head = { soak: 'seeds', subject: name, ok, node: process.version, seeds: seedsOf(name), first, seconds };
    process.stdout.write(`${JSON.stringify({ ...head, ...outcome })}\n`);
    if (!ok) process.exitCode = 8;
  }
}
