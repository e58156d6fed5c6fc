// Starts three real nodes, and freezes, kills and cuts them while clients use and watch keys, and use files, locks, a group and the
// chat. Then judges what the clients saw. Prints one JSON document; exit code 8: a promise is broken. Partitions need root, `ip` and
// `nft`; without them, the nodes share the loopback interface and are never cut.
//
// It also judges `grp top`. Whenever that has said for ten seconds that all is well, a write and a read through each node and role
// must succeed. If it says that any node may fail, each file must be readable without any one node. The file store has grown from
// one server, and one fault is a link that passes only small datagrams.
//
// Then one host after the other fails half, with default settings: see `half-failures.ts`. Meanwhile, requests through the healthy
// nodes must work within ten seconds, or `top` must name the host and a command. A transfer or a stop must then help. Faults of the
// disk need `gcc`.
//
//   npm run soak -- histories [--minutes 10] [--seconds 25] [--faults NAME,…] [--on leader,follower] [--grp CHECKOUT] [--port 27000]
//
// --minutes is for the random crashes, freezes and partitions, and --seconds for each half failure. --faults chooses among half
// failures and `crashes`. With --grp, the nodes run the sources of another checkout, whose nodes must derive their
// certificates from the cluster key.
import { rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { Cluster, nodes } from './histories/cluster.ts';
import { halfFailures, neighbourOf, type HalfFailure } from './histories/half-failures.ts';
import { judgeProgress, namesHost, progressMs, type Progress, type Said } from './histories/judge.ts';
import type { OperatorReport } from './histories/operator.ts';

const allFaults = ['crashes', ...Object.keys(halfFailures)];
const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '10' },
    seconds: { type: 'string', default: '25' },
    faults: { type: 'string', default: allFaults.join() },
    on: { type: 'string', default: 'leader,follower' },
    grp: { type: 'string', default: fileURLToPath(new URL('../../../..', import.meta.url)) },
    port: { type: 'string', default: '27000' },
  },
});
const chosen = parseList('faults', allFaults);
const victims = parseList('on', ['leader', 'follower']);
if (!(Number(values.seconds) * 1_000 > progressMs)) throw new Error('--seconds must be more than 10.');

/** One of so many faults is long, and `top` is judged. */
const judgedEvery = 12;
const cluster = new Cluster(resolve(values.grp), Number(values.port));
const { dir, hosts, history, running } = cluster;
const faults: Record<string, number> = {};
const problems: string[] = [];
/** How often `top` was found to be right or wrong: that all is well, that something is wrong, and that a node may fail. */
const claims = { wellClaims: 0, troubleClaims: 0, failClaims: 0 };
/** What each half failure did to the healthy nodes. */
const outcomes: object[] = [];
/** The half failures that this machine cannot imitate. */
const leftOut: string[] = [];

function parseList(flag: 'faults' | 'on', known: readonly string[]): readonly string[] {
  const given = values[flag].split(',');
  const wrong = given.find((name) => !known.includes(name));
  if (wrong !== undefined) throw new Error(`--${flag} has no "${wrong}". Choose among: ${known.join(', ')}.`);
  return given;
}

/** Watches `top`, and returns what it says. @param stopped these nodes are stopped in turn if it says that any may fail */
async function judgeTop(withinMs: number, stopped: readonly number[] = []): Promise<OperatorReport> {
  const report = await cluster.operate({ task: 'watch', withinMs });
  problems.push(...report.problems);
  claims[report.wasWell === true ? 'wellClaims' : 'troubleClaims']++;
  if (report.wasWell !== true || report.said?.includes('The cluster tolerates 1 failure') !== true) return report;
  const [node, ...later] = stopped;
  if (node === undefined) return report;
  await cluster.stopNode(node, 'SIGKILL');
  const read = await cluster.operate(
    { task: 'read' },
    nodes.filter((one) => one !== node),
  );
  problems.push(...read.problems.map((problem) => `top said that any node may fail, but without n${node}, ${problem}`));
  claims.failClaims++;
  cluster.startNode(node);
  await cluster.untilReady();
  return later.length === 0 ? report : untilWell(later);
}

/** Without a fault, `top` must say that all is well. */
async function untilWell(stopped: readonly number[]): Promise<OperatorReport> {
  const report = await judgeTop(120_000, stopped);
  if (report.wasWell !== true) problems.push(`Without a fault, top says: ${report.said}`);
  return report;
}

/** Grows the file store from one server to three, and does what `top` advises. */
async function grow(): Promise<void> {
  cluster.startNode(1, { isAlone: true });
  await cluster.operate({ task: 'put' }, [1]);
  await cluster.stopNode(1, 'SIGTERM');
  for (const node of nodes) cluster.startNode(node);
  cluster.startClients();
  await cluster.untilReady();
  const [, advised] = /^ {2}(grp dfs setrep \d+)/m.exec((await judgeTop(20_000, [1])).said ?? '') ?? [];
  if (advised !== undefined) await cluster.follow(advised, 1);
  await untilWell(nodes);
}

/** One fault at a time, so that a majority can continue. Some last long enough to judge `top` during and after them. */
async function disturb(number: number): Promise<void> {
  const node = nodes[Math.floor(Math.random() * nodes.length)] as number;
  const others = nodes.filter((one) => one !== node);
  const isJudged = number % judgedEvery === 0;
  const last = (): Promise<unknown> => (isJudged ? judgeTop(22_000) : sleep(300 + Math.random() ** 2 * 6_000));
  const freeze = async (name: string): Promise<void> => {
    running.get(name)?.kill('SIGSTOP');
    await last();
    running.get(name)?.kill('SIGCONT');
  };
  const kinds: Record<string, () => Promise<void>> = {
    freeze: () => freeze(`n${node}`),
    freezeClients: () => freeze(Math.random() < 0.5 ? 'c1' : 'c2'),
    async kill() {
      running.get(`n${node}`)?.kill('SIGKILL');
      await last();
      cluster.startNode(node);
    },
    ...(hosts !== undefined && {
      async split() {
        await hosts.split([node], others);
        await last();
        await hosts.heal();
      },
      async cutOneDirection() {
        for (const other of others) await hosts.cut(node, other);
        await last();
        await hosts.heal();
      },
      async smallDatagrams() {
        await hosts.narrow(node, 700);
        await cluster.operate({ task: 'send-long' });
        await last();
        await hosts.heal();
      },
      /** The node continues before it can hear the others. */
      async freezeAndSplit() {
        await hosts.split([node], others);
        await freeze(`n${node}`);
        await sleep(500);
        await hosts.heal();
      },
    }),
  };
  const names = Object.keys(kinds);
  const isFirst = number === 0 && hosts !== undefined;
  const name = isFirst ? 'smallDatagrams' : (names[Math.floor(Math.random() * names.length)] as string);
  faults[name] = (faults[name] ?? 0) + 1;
  await kinds[name]?.();
  await cluster.untilReady();
  await (isJudged ? untilWell([node]) : sleep(Math.random() * 2_000));
}

async function crashes(): Promise<void> {
  // A lease lasts more than a second then, so an outdated read is more likely, and a busy machine is no fault.
  cluster.preset = 'wan';
  await grow();
  const endsAt = performance.now() + Number(values.minutes) * 60_000;
  for (let number = 0; performance.now() < endsAt; number++) await disturb(number);
}

/** Starts the nodes with default settings, or restarts them in turn. */
async function startWithDefaults(): Promise<void> {
  const areRunning = cluster.preset !== undefined;
  cluster.preset = undefined;
  if (!areRunning) cluster.startClients();
  for (const node of nodes) {
    await cluster.stopNode(node, 'SIGTERM');
    cluster.startNode(node);
    if (areRunning) await cluster.untilReady();
  }
  await cluster.untilReady();
  await untilWell([]);
}

/** Makes one host sick, and judges the requests through the others. Afterwards, the cluster must be well again. */
async function failHalf(name: string, failure: HalfFailure, on: string): Promise<void> {
  const leader = Number((await cluster.operate({ task: 'gather-leaders' })).leader?.slice(1));
  const node = on === 'leader' ? leader : neighbourOf(leader);
  const sick = { all: [], 'the third': [node, neighbourOf(node)], others: [node] }[failure.spares ?? 'others'];
  const healthy = nodes.filter((one) => !sick.some((other) => other === one));
  faults[name] = (faults[name] ?? 0) + 1;

  let begun = failure.restarts ? await failure.begin(cluster, node) : undefined;
  let beginning = Promise.resolve();
  const begin = async (): Promise<void> => void (begun ??= await failure.begin(cluster, node));
  const task = { task: 'progress', forMs: Number(values.seconds) * 1_000, warmsUp: begun === undefined } as const;
  const report = await cluster.operate(task, healthy, () => void (beginning = begin()).catch(() => {}));
  await beginning;

  const progress = report.progress as Progress;
  const { problems: seen, advice } = judgeProgress(progress, sick.length === 0 ? undefined : `n${node}`);
  const found = [
    ...seen,
    ...(advice === undefined ? [] : await tryAdvice(advice, healthy)),
    ...((await begun?.()) ?? []),
  ];
  const isStopped = advice?.commands.some((command) => command.startsWith('grp node stop')) === true;
  for (const ended of nodes.filter((one) => cluster.hasEnded(one))) {
    if (healthy.includes(ended) || !(failure.mayEnd || isStopped)) found.push(`n${ended} has ended`);
    cluster.startNode(ended);
  }

  const longest = progress.pauses.reduce((most, pause) => (pause.ms > most.ms ? pause : most));
  const isNamed = progress.saidLast.some((said) => namesHost(said, `n${node}`));
  const outcome = { fault: name, on, node, pauseMs: longest.ms, role: longest.role, isNamed, excuse: advice?.text };
  outcomes.push(outcome);
  process.stderr.write(`${JSON.stringify({ ...outcome, problems: found })}\n`);
  problems.push(...found.map((problem) => `${name} on the ${on} n${node}: ${problem}`));
  await cluster.untilReady();
  await untilWell([]);
}

/** Runs the transfers and stops that `top` advises. Other commands need a person, or the sick host. */
async function tryAdvice({ text, commands }: Said, healthy: readonly number[]): Promise<readonly string[]> {
  const runnable = commands.filter((command) => /^grp (?:raft transfer|node stop)\b/.test(command));
  if (runnable.length === 0) return [];
  const named = /\bn(\d) for UDP and TCP, or stop the node on its host/.exec(text)?.[1];
  try {
    for (const command of runnable) await cluster.follow(command, Number(named ?? healthy[0]));
  } catch (cause) {
    return [`top advises a command that fails: ${String(cause)}`];
  }

  const { progress } = await cluster.operate({ task: 'progress', forMs: progressMs, warmsUp: false }, healthy);
  return judgeProgress(progress as Progress, undefined).problems.map((one) => `after "${runnable.join('; ')}", ${one}`);
}

async function failHalves(): Promise<void> {
  const isPossible = { disk: cluster.hasSickDisk, network: hosts !== undefined };
  const wanted = Object.entries(halfFailures).filter(([name]) => chosen.includes(name));
  if (wanted.length > 0) await startWithDefaults();
  for (const [name, failure] of wanted) {
    if (failure.needs !== undefined && !isPossible[failure.needs]) leftOut.push(name);
    else for (const on of victims) await failHalf(name, failure, on);
  }
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => {
    cluster.killAll();
    void Promise.resolve(hosts?.tearDown()).finally(() => process.exit(130));
  });
}

if (hosts === undefined) process.stderr.write('Without root, `ip` and `nft`, the network is not cut.\n');
try {
  await cluster.layOut();
  if (chosen.includes('crashes')) await crashes();
  await failHalves();
  await sleep(5_000);
} catch (cause) {
  problems.push(String(cause instanceof Error ? cause.stack : cause));
} finally {
  cluster.killAll();
  await sleep(500);
  await hosts?.tearDown();
}
problems.push(...history.problems());
const figures = { ...history.figures(), ...claims };
for (const [what, count] of Object.entries(chosen.includes('crashes') ? figures : history.figures())) {
  if (count === 0) problems.push(`${what}: none, so nothing was judged`);
}
const report = {
  schema: 'grp.soak.histories/1',
  faults,
  ...figures,
  halfFailures: outcomes,
  leftOut,
  problems: problems.slice(0, 20),
  problemCount: problems.length,
};
process.stdout.write(`${JSON.stringify(report)}\n`);
if (problems.length === 0) rmSync(dir, { recursive: true, force: true });
else {
  const { operations, holds, watches, messages } = history;
  const seen = { operations: [...operations.values()], holds, watches: [...watches], messages };
  writeFileSync(join(dir, 'history.json'), JSON.stringify(seen));
  process.stderr.write(`Logs, data and history: ${dir}\n`);
}
process.exitCode = problems.length === 0 ? 0 : 8;
