// The measurements of the benchmark `swim`, which swim-run.ts runs and prints. They show how quickly a crash, a leave or a
// join reaches every member of a cluster, and what an idle cluster costs in traffic, CPU time and memory.
//
// Each member is a real process on loopback. A `Driver` starts the processes of one system, grp or Serf, and reports
// each change in a member's list of members as `News`. The rest of the code is the same for both systems.
//
// `measureSize` starts a cluster of one size and takes it through a series of rounds:
// 1. An idle period (`steadyState`).
// 2. Crashes, in which members are killed with SIGKILL and then restarted (`killRound`).
// 3. "Moves", in which one member leaves gracefully and a new member joins (`moveRound`).
//
// Before each round the cluster must be "whole": every member lists exactly the running members as alive. The result of
// a change is a `Spread`: the time until the first list showed the change, and the time until the last list did. A
// running member that some list reports as down or as having left is "wronged", which is a false positive.
//
// Finally, `judge` checks grp's results against its guarantees, and `compare` puts them next to Serf's.
import { spawn, spawnSync } from 'node:child_process';
import { createWriteStream, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { loadavg } from 'node:os';
import { dirname, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { systemRandom, type Random } from '@grp/core';
import { fraction, pick, sample } from '@grp/core/internal';
import { readCpuSeconds, percentile, round } from '@grp/host/internal';
import { swimApi, timeText } from '@grp/node/api';
import { NodeClient } from '../src/client/http-client.ts';
import { untilReady } from '../src/commands/cluster/control.ts';
import { nodeFiles } from '../src/client/cluster-state.ts';
import { lookUp } from '../src/client/processes.ts';
import { freeBasePorts } from '../src/commands/cluster/up.ts';
import { spreadOf, type Spread } from '../src/commands/demo/stage.ts';
import { waitFor } from '../src/frame/wait.ts';
import { nodeEntry } from '../src/entry.ts';
import { startGuarded } from '../src/frame/guarded-command.ts';

const host = '127.0.0.1';
/** How long a grp member may take to start and join. */
const readyMs = 60_000;

/** An event in one member's list: `observer` has seen the member `about` join, become suspect, go down or leave. */
export interface News {
  /** When the event arrived in this process, by `performance.now()`. */
  readonly at: number;
  readonly observer: string;
  readonly about: string;
  readonly kind: 'join' | 'suspect' | 'down' | 'leave';
}

/**
 * The name and the ports of a member. `port` is for gossip, and `control` is for operators: HTTP in grp, RPC in Serf.
 */
export interface Slot {
  readonly name: string;
  readonly port: number;
  readonly control: number;
}

/** The process of a member. It is killed if the benchmark process exits. */
export interface Started {
  readonly pid: number;
  readonly kill: (signal: NodeJS.Signals) => void;
  readonly ended: Promise<unknown>;
  /** Resolves when the member has started and the driver is receiving its events. */
  readonly ready: Promise<unknown>;
}

/** An amount of network traffic. `ipBytes` includes the IP headers. */
export interface Traffic {
  readonly packets: number;
  readonly ipBytes: number;
}

/** Starts and queries the members of one system. */
export interface Driver {
  readonly system: 'grp' | 'serf';
  readonly version: string;
  /**
   * Starts a member, and calls `onNews` for each event in its list.
   * @param seed the port of the member to join through, or undefined for the cluster's first member
   */
  start(slot: Slot, seed: number | undefined, onNews: (news: News) => void): Started;
  /** Returns the names that this member lists as alive. */
  alive(slot: Slot): Promise<readonly string[]>;
  /** Returns what this member has sent according to its own counters. Only the grp driver has this. */
  readonly sent?: (slot: Slot) => Promise<Traffic>;
}

/** Runs grp nodes with the default settings, and follows each node's HTTP event stream. */
export function grpDriver(dir: string, version: string, keyFile?: string): Driver {
  const clientOf = ({ control }: Slot): Promise<NodeClient> =>
    NodeClient.open({ url: `http://${host}:${control}`, timeoutMs: 5_000, keyFile });
  const listen = async (slot: Slot, pid: number, onNews: (news: News) => void): Promise<void> => {
    await untilReady(dir, slot.name, { pid, startTicks: lookUp(pid)?.startTicks ?? null }, { timeoutMs: readyMs });
    const kinds = ['join', 'suspect', 'down', 'leave'];
    const events = await (await clientOf(slot)).events({ kinds, signal: new AbortController().signal });
    const follow = async (): Promise<void> => {
      for await (const { type, member } of events) {
        if (member !== undefined) {
          onNews({ at: performance.now(), observer: slot.name, about: member.name, kind: type as News['kind'] });
        }
      }
    };
    // The stream breaks when the member is killed, and then its list no longer matters.
    follow().catch(() => {});
  };
  return {
    system: 'grp',
    version,
    start(slot, seed, onNews) {
      // The node reads its options from a file. Once it has started, it writes `files.ready`, which `listen` waits for.
      const { name, port, control } = slot;
      const files = nodeFiles(resolve(dir), name);
      for (const folder of [files.folder, dirname(files.log)]) mkdirSync(folder, { recursive: true });
      rmSync(files.ready, { force: true });
      const join = seed === undefined ? [] : [`${host}:${seed}`];
      const options = { name, roles: ['swim'], bind: `${host}:${port}`, http: `${host}:${control}`, join, keyFile };
      const output = { logFormat: 'pretty', logFile: files.log, readyFile: files.ready };
      writeFileSync(files.options, JSON.stringify({ options, joinTimeoutMs: readyMs, ...output }));
      // Limit V8's young generation to the size that `grp cluster up` gives such a node. It affects the memory figure.
      const command = [process.execPath, '--max-semi-space-size=2', ...nodeEntry(), files.options, files.exit];
      const stdio = ['ignore', 'inherit', 'inherit'] as const;
      const { child, kill, exitCode } = startGuarded(command, { env: {}, keepsTerminal: false, stdio });
      const pid = child.pid ?? 0;
      return { pid, kill, ended: exitCode, ready: listen(slot, pid, onNews) };
    },
    async alive(slot) {
      const { members } = await (await clientOf(slot)).ask(swimApi.members, {});
      return members.filter(({ status }) => status === 'alive').map(({ name }) => name);
    },
    async sent(slot) {
      const { total } = await (await clientOf(slot)).ask(swimApi.bandwidth, {});
      return { packets: total.packetsOut, ipBytes: total.bytesOut };
    },
  };
}

const linePatterns: readonly (readonly [News['kind'], RegExp])[] = [
  ['join', /\bserf: EventMemberJoin: (\S+)/],
  ['down', /\bserf: EventMemberFailed: (\S+)/],
  ['leave', /\bserf: EventMemberLeave: (\S+)/],
  ['suspect', /\bmemberlist: Suspect (\S+) has failed/],
];

/** Parses a line of a Serf agent's log. Returns undefined if the line is not about a change of membership. */
export function newsOfLine(observer: string, line: string, at: number): News | undefined {
  for (const [kind, pattern] of linePatterns) {
    const about = pattern.exec(line)?.[1];
    if (about !== undefined) return { at, observer, about, kind };
  }
  return undefined;
}

/**
 * Returns the version of Serf, or undefined if it is not installed. The version of the Debian package is preferred,
 * because the binary may report an older one.
 */
export function serfVersion(): string | undefined {
  const { status, stdout } = spawnSync('serf', ['version'], { encoding: 'utf8' });
  if (status !== 0) return undefined;
  const debian = spawnSync('dpkg-query', ['-W', '-f', '${Version}', 'serf'], { encoding: 'utf8' });
  return (debian.stdout || stdout.split('\n', 1)[0]?.replace(/^Serf\s+/, ''))?.trim();
}

/** Runs Serf agents with the LAN profile, and parses the events from their logs. */
export function serfDriver(dir: string, version: string, keyFile?: string): Driver {
  const encryption = keyFile === undefined ? [] : [`-encrypt=${readFileSync(keyFile, 'utf8')}`];
  mkdirSync(dir, { recursive: true });
  return {
    system: 'serf',
    version,
    start({ name, port, control }, seed, onNews) {
      const places = [`-node=${name}`, `-bind=${host}:${port}`, `-rpc-addr=${host}:${control}`];
      const join = seed === undefined ? [] : [`-join=${host}:${seed}`];
      const command = ['serf', 'agent', ...places, '-profile=lan', '-log-level=info', ...encryption, ...join];
      const stdio = ['ignore', 'pipe', 'pipe'] as const;
      const { child, kill, exitCode } = startGuarded(command, { env: {}, keepsTerminal: false, stdio });
      const log = createWriteStream(resolve(dir, `${name}.log`), { flags: 'a' });
      const ready = new Promise<void>((done, reject) => {
        exitCode.then(() => reject(new Error(`the serf agent ${name} ended by itself; its log is in ${dir}`)), reject);
        for (const stream of [child.stdout, child.stderr]) {
          createInterface({ input: stream as NodeJS.ReadableStream }).on('line', (line) => {
            const news = newsOfLine(name, line, performance.now());
            log.write(`${line}\n`);
            if (news !== undefined) onNews(news);
            // This is the last line of the agent's startup banner. The log follows it.
            if (line.includes('Log data will now stream in')) done();
          });
        }
      });
      // Avoid an unhandled rejection if the agent exits while nobody is waiting for `ready`.
      ready.catch(() => {});
      return { pid: child.pid ?? 0, kill, ended: exitCode, ready };
    },
    async alive({ control }) {
      const { stdout } = spawnSync('serf', ['members', '-format=json', `-rpc-addr=${host}:${control}`]);
      const { members } = JSON.parse(String(stdout)) as { members: readonly { name: string; status: string }[] };
      return members.filter(({ status }) => status === 'alive').map(({ name }) => name);
    },
  };
}

/** How much to measure, and how long to wait for each step. */
export type Plan = ReturnType<typeof planOf>;

/** Only clusters of this size get "triples": rounds in which three members are killed simultaneously. */
const tripleSize = 10;

/** Returns the full plan, or a short one with `quick`. The other options override single values of either plan. */
export function planOf(overrides: {
  readonly sizes?: readonly number[] | undefined;
  readonly runs?: number | undefined;
  readonly steadyMs?: number | undefined;
  readonly quick?: boolean | undefined;
}) {
  const { quick = false } = overrides;
  const kills = overrides.runs ?? (quick ? 3 : 20);
  return {
    sizes: overrides.sizes ?? (quick ? [5] : [5, 10, 30]),
    /** The number of rounds that kill one member, for each size. */
    kills,
    /** The number of rounds that kill three members, in a cluster of `tripleSize`. */
    triples: Math.ceil(kills * 0.3),
    /** The number of rounds with a leave and a join, for each size. */
    moves: Math.ceil(kills * 0.4),
    /** How long to measure the idle cluster. 0 skips this round. */
    steadyMs: overrides.steadyMs ?? (quick ? 5_000 : 60_000),
    /** The next round starts when the cluster is whole and no event has arrived for this long. */
    quietMs: quick ? 1_000 : 1_500,
    /** How long to wait before measuring the idle cluster. */
    settleMs: quick ? 1_000 : 5_000,
    /** A member that has not reported a change after this long is considered to have missed it. */
    missedMs: 30_000,
    /** How long to wait for the cluster to become whole and quiet before replacing it. */
    wholeTimeoutMs: 60_000,
  };
}

/**
 * The result of one crash round. Times are in ms since the SIGKILL. `firstMs` is null if no member detected the crash,
 * and `lastMs` is null if any member missed it. With several victims, each is the latest of the victims' times.
 */
export interface DetectionRun extends Spread {
  readonly victims: readonly string[];
  /** The time until any member first suspected a victim, or null if no suspicion was reported. */
  readonly suspectedMs: number | null;
  /** The false positives during this round, each as `observer: member`. */
  readonly wronged: readonly string[];
  /**
   * For debugging a round that was too slow or had a false positive: up to 500 events, starting 5 s before the kill.
   */
  readonly news?: readonly (Omit<News, 'at'> & { readonly ms: number })[];
}

/** How quickly one leave or join reached the other members, in ms since the SIGINT or the start of the new member. */
export interface MoveRun extends Spread {
  readonly type: 'leave' | 'join';
  readonly member: string;
}

/** Everything measured on clusters of one size of one system. */
export type SizeResult = ReturnType<typeof emptyResult>;

function emptyResult(members: number) {
  return {
    members,
    /** The machine's one-minute load average at the start. */
    load: round(loadavg()[0] ?? 0, 2),
    /** For each cluster that formed, the time from starting its first process until it was whole and quiet. */
    formedMs: [] as number[],
    steady: null as Awaited<ReturnType<typeof steadyState>> | null,
    kills: [] as DetectionRun[],
    triples: [] as DetectionRun[],
    moves: [] as MoveRun[],
    /** All false positives, including those between rounds, each as `observer: member`. */
    wronged: [] as string[],
    /** How often a running member was suspected. This is harmless if the member refutes the suspicion. */
    healthySuspected: 0,
    /** An error message for each time that the cluster did not become whole and had to be abandoned. */
    notWhole: [] as string[],
  };
}

export interface Member extends Slot {
  /** Whether the benchmark has started the member and has not stopped it since. The lists are checked against this. */
  isUp: boolean;
  process?: Started;
}

/** Thrown if a cluster does not become whole and quiet within `wholeTimeoutMs`. */
class NotWhole extends Error {}

/**
 * A running cluster and the events that its members have reported. The first member is the seed, through which the
 * others join. No round stops it.
 */
class Cluster {
  readonly news: News[] = [];
  /** The false positives so far, each as `observer: member`. */
  readonly wronged: string[] = [];
  readonly members: Member[] = [];
  readonly options: MeasureOptions;
  /** How often a running member has been suspected. */
  healthySuspected = 0;

  constructor(options: MeasureOptions) {
    this.options = options;
  }

  get up(): readonly Member[] {
    return this.members.filter(({ isUp }) => isUp);
  }

  /** Creates members with new names and ports, and starts them concurrently. */
  async add(count: number): Promise<void> {
    const ports = await freeBasePorts(host, count);
    const first = this.members.length + 1;
    // Each base port starts a block of eight free ports, of which the last is used for `control`.
    const added = ports.map((port, index) => ({ name: `n${first + index}`, port, control: port + 7, isUp: false }));
    this.members.push(...added);
    await this.start(added);
  }

  /** Starts or restarts members, and waits until all of them are ready. */
  async start(members: readonly Member[]): Promise<void> {
    const { driver, signal } = this.options;
    const seed = this.up[0]?.port;
    signal.throwIfAborted();
    for (const member of members) {
      member.isUp = true;
      member.process = driver.start(member, seed, (news) => this.#recordNews(news));
      // A process that cannot start never becomes ready either, so `ready` reports the failure.
      member.process.ended.catch(() => {});
    }
    await Promise.race([Promise.all(members.map(async ({ process }) => process?.ready)), once(signal, 'abort')]);
    signal.throwIfAborted();
  }

  /** Stops members with a signal. Returns the time just before the first signal was sent. */
  end(members: readonly Member[], signal: NodeJS.Signals): number {
    const at = performance.now();
    for (const member of members) {
      member.isUp = false;
      member.process?.kill(signal);
    }
    return at;
  }

  /**
   * Waits, for at most `missedMs`, until every observer has reported an event of this kind about the member. Returns
   * how long after `since` the first and the last observer reported it.
   */
  async spread(kind: News['kind'], about: Member, observers: readonly Member[], since: number): Promise<Spread> {
    const { plan, signal } = this.options;
    const times = (): readonly number[] => {
      const reported = this.news.filter((news) => news.at >= since && news.kind === kind && news.about === about.name);
      return observers.flatMap(({ name }) => reported.find(({ observer }) => observer === name)?.at ?? []);
    };
    await waitFor(() => times().length === observers.length, { timeoutMs: plan.missedMs, signal });
    return spreadOf(times(), since, observers.length);
  }

  /**
   * Waits until the cluster is whole and no event has arrived for `quietMs`.
   * @throws NotWhole
   */
  async untilQuiet(): Promise<void> {
    const { plan, signal, driver } = this.options;
    const began = performance.now();
    const isQuiet = (): boolean => performance.now() - Math.max(began, this.news.at(-1)?.at ?? 0) >= plan.quietMs;
    let reason = '';
    const poll = async (): Promise<boolean> => {
      const wrong = isQuiet() ? await this.#findWrongLists() : undefined;
      reason = wrong === undefined ? 'news kept coming' : `not the list of ${wrong.join(', ')}`;
      // Check `isQuiet` again, because an event may have arrived while the lists were being fetched.
      return wrong?.length === 0 && isQuiet();
    };
    const everyMs = Math.min(250, plan.quietMs + 1);
    if (!(await waitFor(poll, { timeoutMs: plan.wholeTimeoutMs, everyMs, signal }))) {
      throw new NotWhole(`${driver.system}: the lists were not complete and stable in time: ${reason}`);
    }
  }

  async close(): Promise<void> {
    this.end(this.members, 'SIGKILL');
    await Promise.allSettled(this.members.map(async ({ process }) => process?.ended));
  }

  /** Records an event, and counts it if it accuses a running member. Events from stopped members are ignored. */
  #recordNews(news: News): void {
    const isUp = (name: string): boolean => this.up.some((member) => member.name === name);
    if (!isUp(news.observer)) return;
    this.news.push(news);
    if (!isUp(news.about)) return;
    if (news.kind === 'suspect') this.healthySuspected++;
    if (news.kind === 'down' || news.kind === 'leave') this.wronged.push(`${news.observer}: ${news.about}`);
  }

  /** Returns the names of the members that do not respond, or that do not list exactly the running members as alive. */
  async #findWrongLists(): Promise<readonly string[]> {
    const wanted = this.up.map(({ name }) => name).toSorted();
    const lists = await Promise.all(this.up.map((member) => this.options.driver.alive(member).catch(() => [])));
    return this.up.filter((_, index) => lists[index]?.toSorted().join() !== wanted.join()).map(({ name }) => name);
  }
}

export interface MeasureOptions {
  readonly driver: Driver;
  /** The size of the cluster. */
  readonly members: number;
  readonly plan: Plan;
  readonly signal: AbortSignal;
  readonly onProgress: (text: string) => void;
}

/** A cluster that does not become whole is replaced. After this many clusters, the remaining rounds are skipped. */
const clustersMax = 5;

/**
 * Runs all rounds of the plan for one system and one cluster size. If the cluster does not become whole again after a
 * round, a new cluster continues with the next round.
 */
export async function measureSize(options: MeasureOptions): Promise<SizeResult> {
  const { driver, members, plan, onProgress } = options;
  const result = emptyResult(members);
  const random = systemRandom();
  const say = (what: string): void => onProgress(`${driver.system}, ${members} members: ${what}`);

  // Each round stores its result as soon as it has one, so the result survives if the round then throws `NotWhole`.
  const killing = (count: number, runs: DetectionRun[], planned: number) => async (cluster: Cluster) =>
    killRound(cluster, count, random, (run) => {
      runs.push(run);
      const wrong = run.wronged.length === 0 ? '' : `, WRONGED ${run.wronged.join(', ')}`;
      const times = `first list ${secondsText(run.firstMs)}, last ${secondsText(run.lastMs)}${wrong}`;
      say(`kill ${runs.length}/${planned}${count === 1 ? '' : ` (${count} at once)`}: ${times}`);
    });
  const move = async (cluster: Cluster): Promise<void> =>
    moveRound(cluster, random, (run) => {
      result.moves.push(run);
      // Each round reports two runs, a leave and a join.
      say(`${run.type} ${Math.ceil(result.moves.length / 2)}/${plan.moves}: all ${secondsText(run.lastMs)}`);
    });
  const idling = async (cluster: Cluster): Promise<void> => {
    result.steady = await steadyState(cluster);
  };

  const rounds = [
    ...(plan.steadyMs > 0 ? [idling] : []),
    ...Array.from({ length: plan.kills }, () => killing(1, result.kills, plan.kills)),
    ...Array.from({ length: members === tripleSize ? plan.triples : 0 }, () =>
      killing(3, result.triples, plan.triples),
    ),
    ...Array.from({ length: plan.moves }, () => move),
  ];

  for (let clusters = 0; rounds.length > 0 && clusters < clustersMax; clusters++) {
    say('starting');
    const cluster = new Cluster(options);
    try {
      const began = performance.now();
      // The seed must be ready before the others can join through it.
      await cluster.add(1);
      await cluster.add(members - 1);
      await cluster.untilQuiet();
      result.formedMs.push(Math.round(performance.now() - began));
      for (let next = rounds.shift(); next !== undefined; next = rounds.shift()) await next(cluster);
    } catch (cause) {
      if (!(cause instanceof NotWhole)) throw cause;
      result.notWhole.push(cause.message);
    } finally {
      result.wronged.push(...cluster.wronged);
      result.healthySuspected += cluster.healthySuspected;
      await cluster.close();
    }
  }
  return result;
}

/** grp guarantees that some member detects a crash within `firstMs`, and that all members do within `lastMs`. */
const limits = { firstMs: 5_000, lastMs: 6_000 } as const;

/**
 * Kills `count` random members other than the seed, measures how long the others take to detect it, and restarts the
 * victims. It begins with a random delay, so that the crashes fall at different points of the probe interval.
 */
async function killRound(
  cluster: Cluster,
  count: number,
  random: Random,
  onRun: (run: DetectionRun) => void,
): Promise<void> {
  await sleep(fraction(random) * 1_000, undefined, { signal: cluster.options.signal });
  const victims = sample(random, cluster.up.slice(1), count);
  const observers = cluster.up.filter((member) => !victims.includes(member));
  const wrongedBefore = cluster.wronged.length;
  const since = cluster.end(victims, 'SIGKILL');
  const spreads = await Promise.all(victims.map((victim) => cluster.spread('down', victim, observers, since)));

  // Report the result. The events are attached only if the round went wrong.
  const names = victims.map(({ name }) => name);
  const recentNews = cluster.news.filter(({ at }) => at >= since - 5_000);
  const suspicion = recentNews.find(
    ({ at, kind, about }) => at >= since && kind === 'suspect' && names.includes(about),
  );
  const run = {
    victims: names,
    suspectedMs: suspicion === undefined ? null : Math.round(suspicion.at - since),
    firstMs: latest(spreads.map(({ firstMs }) => firstMs)),
    lastMs: latest(spreads.map(({ lastMs }) => lastMs)),
    wronged: cluster.wronged.slice(wrongedBefore),
  };
  const isInTime = (run.firstMs ?? Infinity) <= limits.firstMs && (run.lastMs ?? Infinity) <= limits.lastMs;
  const news = recentNews.slice(0, 500).map(({ at, ...rest }) => ({ ms: Math.round(at - since), ...rest }));
  onRun(isInTime && run.wronged.length === 0 ? run : { ...run, news });

  await Promise.all(victims.map(async ({ process }) => process?.ended));
  await cluster.start(victims);
  await cluster.untilQuiet();
}

/** Returns the latest of the times, or null if any of them is null, which means "never". */
function latest(times: readonly (number | null)[]): number | null {
  return times.reduce((late, time) => (late === null || time === null ? null : Math.max(late, time)), 0);
}

/**
 * Makes a random member other than the seed leave with SIGINT, and then adds a member with a new name. Measures both
 * changes.
 */
async function moveRound(cluster: Cluster, random: Random, onRun: (run: MoveRun) => void): Promise<void> {
  await sleep(fraction(random) * 1_000, undefined, { signal: cluster.options.signal });
  const leaver = pick(random, cluster.up.slice(1)) as Member;
  const others = cluster.up.filter((member) => member !== leaver);
  const measure = async (type: MoveRun['type'], member: Member, since: number): Promise<void> =>
    onRun({ type, member: member.name, ...(await cluster.spread(type, member, others, since)) });

  await measure('leave', leaver, cluster.end([leaver], 'SIGINT'));
  // Give the process 15 s to exit by itself.
  await Promise.race([leaver.process?.ended, sleep(15_000)]);
  leaver.process?.kill('SIGKILL');
  await cluster.untilQuiet();

  const joined = performance.now();
  await cluster.add(1);
  await measure('join', cluster.members.at(-1) as Member, joined);
  await cluster.untilQuiet();
}

/**
 * Measures an idle cluster. The results are averages per member, and are null if they could not be measured:
 * - `wire` is the traffic per second that the packet capture saw. Without a capture, `wireMissing` says why.
 * - `own` is the UDP traffic per second according to the members' own counters.
 * - `cpuPercent` is the CPU usage, as a percentage of one core.
 * - `residentBytes` is the resident memory at the end.
 */
async function steadyState({ up, options: { driver, plan, signal } }: Cluster) {
  await sleep(plan.settleMs, undefined, { signal });
  const capture = await openCapture(up.map(({ port }) => port));
  const poll = async () => {
    const pids = up.map(({ process }) => process?.pid ?? 0);
    const own = await Promise.all(up.map(async (member) => driver.sent?.(member)));
    const total = (field: keyof Traffic): number => own.reduce((sum, one) => sum + (one?.[field] ?? NaN), 0);
    return {
      at: performance.now(),
      cpuSeconds: readCpuSeconds(pids),
      residentBytes: readResidentBytes(pids),
      own: { packets: total('packets'), ipBytes: total('ipBytes') },
      wire: typeof capture === 'string' ? undefined : await capture.read(),
    };
  };
  try {
    const before = await poll();
    await sleep(plan.steadyMs, undefined, { signal });
    const after = await poll();
    const seconds = (after.at - before.at) / 1_000;
    const perMemberAndSecond = (value: number, digits: number): number => round(value / up.length / seconds, digits);
    const rate = (from: Traffic, to: Traffic): Traffic => ({
      packets: perMemberAndSecond(to.packets - from.packets, 2),
      ipBytes: perMemberAndSecond(to.ipBytes - from.ipBytes, 1),
    });
    const from = before.wire;
    const to = after.wire;
    return {
      seconds: round(seconds, 2),
      wire: from && to ? { udp: rate(from.udp, to.udp), tcp: rate(from.tcp, to.tcp) } : null,
      ...(typeof capture === 'string' && { wireMissing: capture }),
      own: driver.sent === undefined ? null : rate(before.own, after.own),
      // `readCpuSeconds` ignores failures to read /proc, so the NaN of the memory reading is used to detect them.
      cpuPercent: Number.isNaN(after.residentBytes)
        ? null
        : perMemberAndSecond((after.cpuSeconds - before.cpuSeconds) * 100, 3),
      residentBytes: Number.isNaN(after.residentBytes) ? null : Math.round(after.residentBytes / up.length),
    };
  } finally {
    if (typeof capture !== 'string') capture.close();
  }
}

// A Python program that captures packets, because Node.js has no packet sockets. It counts the UDP and TCP packets from
// or to the ports in its arguments. It prints the totals as JSON once at the start, and again for each line on stdin.
//
// On loopback, every packet appears twice, once outgoing and once incoming. The program therefore counts only outgoing
// packets (`direction == 4`, PACKET_OUTGOING) of IPv4 (`protocol == 0x0800`). `htons(3)` is ETH_P_ALL. In the IP
// header, byte 0 has the header's length, bytes 2 and 3 the packet's length, and byte 9 the protocol. The source and
// destination ports come right after the header.
const captureProgram = `
import json, select, socket, struct, sys
ports = set(map(int, sys.argv[1:]))
tap = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(3))
tap.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 23)
tap.bind(("lo", 0))
names = {17: "udp", 6: "tcp"}
seen = {name: {"packets": 0, "ipBytes": 0} for name in names.values()}
print(json.dumps(seen), flush=True)
while True:
    ready = select.select([tap, sys.stdin], [], [])[0]
    if tap in ready:
        packet, (_, protocol, direction, *_) = tap.recvfrom(96)
        if protocol == 0x0800 and direction == 4 and len(packet) >= 24:
            name = names.get(packet[9])
            ends = struct.unpack_from("!HH", packet, (packet[0] & 15) * 4)
            if name and (ends[0] in ports or ends[1] in ports):
                seen[name]["packets"] += 1
                seen[name]["ipBytes"] += struct.unpack_from("!H", packet, 2)[0]
    elif not sys.stdin.readline():
        break
    else:
        print(json.dumps(seen), flush=True)
`;

/**
 * Starts a packet capture on loopback, which measures both systems in the same way. If capturing is not possible,
 * returns a string that says why.
 */
async function openCapture(ports: readonly number[]) {
  const child = spawn('python3', ['-I', '-c', captureProgram, ...ports.map(String)], {
    stdio: ['pipe', 'pipe', 'ignore'],
  });
  // These errors can be ignored: if the program cannot start or has exited, its output ends, which the reader notices.
  child.on('error', () => {});
  child.stdin.on('error', () => {});
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  if ((await lines.next()).done === true) return 'it needs Linux, root and python3';
  return {
    async read() {
      child.stdin.write('\n');
      return JSON.parse((await lines.next()).value as string) as { readonly udp: Traffic; readonly tcp: Traffic };
    },
    close: () => void child.kill('SIGKILL'),
  };
}

/** Returns the total resident memory of the processes, or NaN if there is no /proc or a process has exited. */
function readResidentBytes(pids: readonly number[]): number {
  try {
    const statuses = pids.map((pid) => readFileSync(`/proc/${pid}/status`, 'latin1'));
    return statuses.reduce((sum, status) => sum + Number(/^VmRSS:\s+(\d+)/m.exec(status)?.[1]) * 1_024, 0);
  } catch {
    return NaN;
  }
}

/**
 * Returns percentiles of the values, or undefined if there are none. It uses the nearest-rank method, so each
 * percentile is a value that was measured. A null, which means "never", is treated as Infinity.
 */
export function summarize(values: readonly (number | null)[]) {
  if (values.length === 0) return undefined;
  const rank = (share: number): number =>
    percentile(
      values.map((value) => value ?? Infinity),
      share,
    );
  return { p50: rank(0.5), p90: rank(0.9), p99: rank(0.99), max: rank(1) };
}

function secondsText(ms: number | null): string {
  return ms === null ? 'never' : `${(ms / 1_000).toFixed(2)} s`;
}

/** The result of checking one measurement against its limit. `kept` is true if it is within the limit. */
export interface Verdict {
  readonly what: string;
  readonly measured: string;
  readonly wanted: string;
  readonly kept: boolean;
}

/**
 * The guaranteed limit on the UDP bytes that an idle member sends per second, including IP headers. It applies to
 * clusters of up to ten members.
 */
const udpBytesMax = 170;
/** `udpBytesMax` is checked only after an idle period of at least this length. A shorter one gives no reliable rate. */
const steadySecondsMin = 30;

/**
 * Checks grp's results. `promises` are its guarantees, and the benchmark fails if one is violated. `targets` are
 * stricter goals, which are only reported.
 */
export function judge(sizes: readonly SizeResult[]) {
  const first = ({ firstMs }: Spread) => firstMs;
  const last = ({ lastMs }: Spread) => lastMs;
  const promises = sizes.flatMap(({ members, kills, triples, wronged, notWhole, steady }): readonly Verdict[] => {
    // Prefer the packet capture to the members' own counters.
    const udp = members <= 10 && (steady?.seconds ?? 0) >= steadySecondsMin ? (steady?.wire?.udp ?? steady?.own) : null;
    const verdicts = [
      ...within('one killed: first list, worst', kills.map(first), limits.firstMs),
      ...within('one killed: last list, worst', kills.map(last), limits.lastMs),
      ...within('three killed at once: first list, worst', triples.map(first), limits.firstMs),
      ...within('three killed at once: last list, worst', triples.map(last), limits.lastMs),
      none('running members taken for gone', wronged),
      none('lists that did not become whole', notWhole),
      ...(udp ? [atMost('UDP sent per member and second', udp.ipBytes, udpBytesMax)] : []),
    ];
    return verdicts.map((verdict) => ({ ...verdict, what: `${members} members: ${verdict.what}` }));
  });
  const targets = sizes.flatMap(({ members, kills }) => [
    ...within(`${members} members, one killed: first list, p50`, kills.map(first), 1_500, 'p50'),
    ...within(`${members} members, one killed: last list, worst`, kills.map(last), 5_000),
  ]);
  return { promises, targets };
}

function atMost(what: string, bytes: number, max: number): Verdict {
  return { what, measured: `${bytes} B`, wanted: `≤ ${max} B`, kept: bytes <= max };
}

/** Checks the worst or the median time against a limit. Returns no verdict if nothing was measured. */
function within(
  what: string,
  times: readonly (number | null)[],
  limitMs: number,
  part: 'p50' | 'max' = 'max',
): readonly Verdict[] {
  const value = summarize(times)?.[part];
  if (value === undefined) return [];
  const missed = times.filter((time) => time === null).length;
  const measured = Number.isFinite(value) ? timeText(value) : `never in ${missed} of ${times.length}`;
  return [{ what, measured, wanted: `≤ ${limitMs / 1_000} s`, kept: value <= limitMs }];
}

/** Checks that there are no problems. The verdict shows the first five. */
function none(what: string, problems: readonly string[]): Verdict {
  const measured = problems.length === 0 ? 'none' : problems.slice(0, 5).join('; ');
  return { what, measured, wanted: 'none', kept: problems.length === 0 };
}

type Times = (size: SizeResult) => readonly (number | null)[];
type Percentile = keyof NonNullable<ReturnType<typeof summarize>>;

const allPercentiles: readonly Percentile[] = ['p50', 'p90', 'p99', 'max'];
const moveTimes = (type: MoveRun['type'], end: keyof Spread): Times => {
  return ({ moves }) => moves.filter((move) => move.type === type).map((move) => move[end]);
};

/** The timing rows of the report: a label, a function that selects the times, and the percentiles to show. */
const timingRows: readonly (readonly [what: string, of: Times, parts: readonly Percentile[]])[] = [
  ['killed: first list', ({ kills }) => kills.map(({ firstMs }) => firstMs), allPercentiles],
  ['killed: last list', ({ kills }) => kills.map(({ lastMs }) => lastMs), allPercentiles],
  ['three killed: all in some list', ({ triples }) => triples.map(({ firstMs }) => firstMs), ['p50', 'max']],
  ['three killed: last list', ({ triples }) => triples.map(({ lastMs }) => lastMs), ['p50', 'max']],
  ['join: first list', moveTimes('join', 'firstMs'), ['p50']],
  ['join: last list', moveTimes('join', 'lastMs'), ['p50', 'max']],
  ['leave: first list', moveTimes('leave', 'firstMs'), ['p50']],
  ['leave: last list', moveTimes('leave', 'lastMs'), ['p50', 'max']],
];

/** Returns every row of the report for one cluster size. The value is null if it was not measured. */
function figuresOf(size: SizeResult): readonly (readonly [what: string, unit: string, value: number | null])[] {
  const { wronged, steady } = size;
  const { wire, own, cpuPercent, residentBytes } = steady ?? {};
  return [
    ...timingRows.flatMap(([what, of, parts]) => {
      const summary = summarize(of(size));
      return parts.map((part) => [`${what}, ${part}`, 's', summary ? summary[part] / 1_000 : null] as const);
    }),
    ['running members taken for gone', 'times', wronged.length],
    ['idle: UDP sent, with headers', 'B/s', wire?.udp.ipBytes ?? null],
    ['idle: UDP packets sent', '1/s', wire?.udp.packets ?? null],
    ['idle: UDP sent, own count', 'B/s', own?.ipBytes ?? null],
    ['idle: TCP sent, with headers', 'B/s', wire?.tcp.ipBytes ?? null],
    ['idle: CPU per member', '%', cpuPercent ?? null],
    ['idle: memory per member', 'MB', residentBytes ? round(residentBytes / 1e6, 1) : null],
  ];
}

/**
 * One row of the comparison. `ours` and `theirs` are null if they were not measured, and `ratio` is grp's value divided
 * by Serf's.
 */
export type Comparison = ReturnType<typeof compare>[number];

/**
 * Pairs grp's results (`ours`) with Serf's (`theirs`) for each cluster size. Rows that neither system has a value for
 * are left out.
 */
export function compare(ours: readonly SizeResult[], theirs: readonly SizeResult[]) {
  return ours.flatMap((size) => {
    const other = theirs.find(({ members }) => members === size.members);
    const others = new Map(other && figuresOf(other).map(([what, , value]) => [what, value]));
    return figuresOf(size).flatMap(([what, unit, a]) => {
      const b = others.get(what) ?? null;
      if (a === null && b === null) return [];
      const ratio = a !== null && b ? a / b : NaN;
      const hasRatio = Number.isFinite(ratio) && Number.isFinite(b);
      const row = { members: size.members, what, unit, ours: reportedValue(a), theirs: reportedValue(b) };
      return [{ ...row, ratio: hasRatio ? round(ratio, 2) : null }];
    });
  });
}

/** Replaces Infinity, which JSON cannot represent, with 'never'. */
function reportedValue(value: number | null): number | 'never' | null {
  return value === null || Number.isFinite(value) ? value : 'never';
}
