// The three studies of `grp lab` that are about Raft. A study is a lesson that runs the same events under several
// variants (see `LabStudy` in engine/study.ts). All three run the real `@grp/raft` in the simulator.
//
// - `priorityStudy` crashes two leaders in a row and restarts them, with and without election priorities.
// - `diskStudy` slows down disks and then cuts the power, to show why a server must sync before it acknowledges.
// - `playground` starts five servers without a leader, for the user's own experiments.
//
// A "plan" is a list of timed steps, such as writes and crashes, which the user can edit (engine/plan.ts). The first
// study follows a fixed script, `runPriorities`, to which a plan only adds faults. The other two consist entirely of
// their plans, which `runLogPlan` executes.
//
// A run returns "facts", which are labelled results for the user to read, and a trace for the space-time diagram. A
// `tap` records that trace: the messages, and "marks" for other events. A `view` mark shows a server's role and term,
// and a `deliver` mark shows that it has applied a write. These fields of a study are not obvious:
// - `guess` is a quiz. `answer` returns the index of the right option, and `toldAt` the time at which the diagram gives
//   it away.
// - `expect` lists, for each variant, the checks that should fail.
// - `hidden` lists the kinds of messages that the diagram leaves out, and `isKey` selects marks that it should keep
//   when it is too long.
// - `isStory` says that the study follows a fixed script.
import { listText } from '@grp/core/internal';
import type { Plan } from '../engine/plan.ts';
import { runPlan, type PlannedSystem } from '../engine/run-plan.ts';
import { nodeNames } from '../engine/run.ts';
import { addFaults, sinceStart, storyPlan } from '../engine/story.ts';
import {
  factOf,
  firstMark,
  type LabStudy,
  type ServerState,
  type StudyFact,
  type StudyReport,
} from '../engine/study.ts';
import { writeOf } from '../raft/client.ts';
import type { RaftRunOptions } from '../raft/run.ts';
import { awaitElection, settleStory } from '../raft/story.ts';
import { decodeValue, watchRaft } from '../raft/watch.ts';

const servers = ['n1', 'n2', 'n3', 'n4', 'n5'];
const priorities = { n1: 1, n2: 2, n3: 3, n4: 4, n5: 5 };
/** Stands in for the leader's name while there is no leader. */
const nobody = 'nobody';
/** How long the study of priorities waits for a new leader. */
const electionWithinMs = 5_000;

/** Which server leads next, and which one leads when the first leader is back? */
export const priorityStudy: LabStudy = {
  name: 'priority',
  question:
    'There are five servers. The leader loses its power, then the next leader does, and then both come back. With priorities, n5 is preferred to n4, n4 to n3, and so on. Which server leads after each event, and does an election take longer with priorities?',
  explanation:
    'Without priorities, the server whose timeout ends first leads, and servers that come back follow it. With priorities, the up-to-date server with the highest priority leads. It waits the shortest time before it starts an election. Other servers may refuse one pre-vote to a candidate with a lower priority, but only if they could win themselves. They never refuse a real vote, so no election fails because of priorities. When a server with a higher priority is back, has the whole log and has been stable for a while, the leader transfers the leadership to it with one message and without an outage.',
  guess: {
    question: 'Who leads when both are back?',
    options: ['the one that led at first, again', 'the one that leads already'],
    answer: (report) => (factOf(report, 'changes of leader after they came back') === '0' ? 1 : 0),
    toldAt: (report) => firstMark(report, ({ label }) => label.endsWith(' come back')),
  },
  seed: 3,
  variant: 'priorities',
  variants: { priorities: 'n5 before n4 before n3 …', none: 'all alike' },
  expect: { priorities: [], none: [] },
  sound: ['priorities', 'none'],
  hidden: ['ack', 'heartbeat', 'append', 'read-index-request', 'read-index-response'],
  isKey: ({ label }) => label.startsWith('leader'),
  plan: storyPlan,
  isStory: true,
  run: runPriorities,
};

function runPriorities(variant: string, seed: number, plan = storyPlan): StudyReport {
  const raft = watchRaft({
    seed,
    nodeCount: servers.length,
    clientCount: 1,
    pauseMs: 200,
    ...(variant === 'priorities' ? { priorities } : { config: { priorityElections: false } }),
  });
  const { run: cluster, tap } = raft;
  const { world } = cluster;
  cluster.until(() => cluster.leader() !== undefined, 5_000, 'the first election');
  // With priorities, the first leader may hand over to the preferred one.
  world.runFor(5_800);

  // Start the trace shortly before the first crash.
  const startsAt = world.now;
  const lastFaultAt = addFaults(plan, {
    world,
    tap,
    delay: () => ({ minMs: 1, maxMs: 5 }),
    crash: (name) => cluster.crash(name, 'host'),
  });
  world.runFor(200);
  const leader = (): string => cluster.leader() ?? nobody;
  const first = leader();
  const outages: number[] = [];
  // Crashes the given leader, records how long the election takes, and returns the new leader.
  const crashLeader = (name: string): string => {
    if (name !== nobody && world.state(name) !== 'crashed') {
      tap.mark(name, 'crash', 'crash');
      cluster.crash(name, 'host');
    }
    outages.push(awaitElection(cluster, plan, () => leader() !== nobody, electionWithinMs));
    world.runFor(2_000);
    return leader();
  };
  const second = crashLeader(first);
  const third = crashLeader(second);

  // The servers that the user has crashed come back, too.
  const crashed = [...new Set([first, second, ...servers])].filter(
    (name) => name !== nobody && world.state(name) === 'crashed',
  );
  tap.trouble(`${listText(crashed) || nobody} come back`);
  const cameBackAt = world.now;
  for (const name of servers) cluster.restart(name);
  world.runFor(10_000);
  const last = leader();
  const handovers = raft.leaders.filter(({ at }) => at >= cameBackAt);

  const unchecked = settleStory(cluster, lastFaultAt);
  const longestMs = Math.round(Math.max(...outages));
  const { violations, traceHash } = cluster.finish();
  return {
    variant,
    seed,
    traceHash,
    violations: sinceStart(violations, startsAt),
    unchecked,
    facts: [
      { what: 'leads at first', value: first },
      { what: first === nobody ? 'leads next' : `after the crash of ${first}`, value: second },
      { what: second === nobody ? 'leads after that' : `after the crash of ${second}`, value: third },
      { what: 'when both are back', value: last },
      { what: 'changes of leader after they came back', value: String(handovers.length) },
      {
        what: 'longest time without a leader',
        value: `${longestMs > electionWithinMs ? 'more than ' : ''}${longestMs} ms`,
      },
    ],
    trace: tap.trace(`priority, ${variant}, seed ${seed}`, startsAt),
  };
}

/** A slow disk takes up to this much longer for each sync. */
const slowMs = 400;
/** A write that waits for no slow disk is confirmed within this time. It needs one round trip and a fast sync. */
const fastWriteMs = 10;

/**
 * Each `multicast` is a write. The plan writes with no slow disk, with one and with two. It then cuts the power of all
 * servers just after another write, and restarts only n2 and n3, which had the slow disks. `founders` is the number of
 * servers, `settleMs` is how long the run continues after the last step, and `delayMs` is the range of link delays.
 */
const diskPlan: Plan = {
  founders: 3,
  settleMs: 500,
  delayMs: [1, 3],
  steps: [
    { type: 'multicast', at: 0, node: 'leader', count: 2, everyMs: 60 },
    { type: 'slow-disk', at: 150, node: 'n3', extraMs: slowMs },
    { type: 'multicast', at: 160, node: 'leader', count: 2, everyMs: 60 },
    { type: 'slow-disk', at: 300, node: 'n2', extraMs: slowMs },
    { type: 'multicast', at: 310, node: 'leader', count: 1, everyMs: 20 },
    { type: 'multicast', at: 1_000, node: 'leader', count: 1, everyMs: 10 },
    { type: 'crash', at: 1_020, node: 'n1' },
    { type: 'crash', at: 1_020, node: 'n2' },
    { type: 'crash', at: 1_020, node: 'n3' },
    { type: 'slow-disk', at: 1_100, node: 'n2', extraMs: 0 },
    { type: 'slow-disk', at: 1_100, node: 'n3', extraMs: 0 },
    { type: 'restart', at: 1_200, node: 'n2' },
    { type: 'restart', at: 1_200, node: 'n3' },
    { type: 'multicast', at: 2_000, node: 'leader', count: 1, everyMs: 10 },
  ],
};

/** How long does a write wait for disks, and what happens if it does not wait? */
export const diskStudy: LabStudy = {
  name: 'disk',
  question:
    'A log has three servers. First the disk of n3 becomes slow, and later the disk of n2, too. Then all servers lose their power, and n2 and n3 come back. Which writes take longer? What changes if a server responds before the entry is on its disk?',
  explanation:
    'One slow disk of three costs nothing: a write is confirmed when it is on the disks of a majority, and the leader with one follower is a majority. With two slow disks, every write waits for one of them. A server that does not wait for its disk is fast again, but then confirmed writes may be on one disk only, or on none. After the power cut, the two servers that come back are a majority, so a write that neither of them has is lost. Under "disk", no confirmed write is lost, because every majority contains a server that has it on disk.',
  guess: {
    question: 'Which writes are slow, and is one lost that was confirmed?',
    options: [
      'from the first slow disk on all wait; none is lost',
      'with two slow disks they wait; none is lost',
      'none waits; at least one is lost',
      'none waits; none is lost',
    ],
    answer(report) {
      const waits = (write: string): boolean => {
        const [, afterMs = Infinity] = /^confirmed after ([\d.]+)/.exec(factOf(report, `${write},`)) ?? [];
        return Number(afterMs) > fastWriteMs;
      };
      // w3 and w4 are written with one slow disk, and w5 and w6 with two.
      if (['w3', 'w4'].every(waits)) return 0;
      if (['w5', 'w6'].some(waits)) return 1;
      return factOf(report, 'confirmed and lost') === 'none' ? 3 : 2;
    },
    // The diagram gives the answer away when the first write is applied after a disk has become slow.
    toldAt(report) {
      const slowAt = firstMark(report, ({ label }) => label.startsWith('slow disk'));
      return firstMark(report, ({ at, mark }) => at > slowAt && mark === 'deliver');
    },
  },
  seed: 1,
  variant: 'disk',
  variants: { disk: 'responds when it is on disk', memory: 'responds when it is in memory' },
  expect: { disk: [], memory: ['leader completeness', 'state machine safety'] },
  sound: ['disk'],
  hidden: ['ack', 'heartbeat', 'read-index-request', 'read-index-response'],
  isKey: ({ label }) => label.startsWith('leader'),
  plan: diskPlan,
  run: (variant, seed, changed = diskPlan) =>
    runLogPlan({
      plan: changed,
      variant,
      seed,
      title: `disk, ${variant}, seed ${seed}`,
      rules: variant === 'memory' ? { appendsWaitForDisk: false } : {},
    }),
};

/** The playground's default plan, which users are meant to change. */
const freePlan: Plan = {
  founders: 5,
  settleMs: 2_000,
  delayMs: [5, 15],
  steps: [
    { type: 'multicast', at: 600, node: 'leader', count: 2, everyMs: 100 },
    { type: 'crash', at: 1_200, node: 'leader' },
    { type: 'multicast', at: 2_000, node: 'leader', count: 1, everyMs: 100 },
  ],
};

/**
 * The election timeout of 150 to 300 ms is that of the Raft paper (§5.6 and §9.3). `appendBytesMax` limits each message
 * to one entry, so that the diagram shows every entry separately.
 */
const timings = { heartbeatMs: 50, electionTimeoutMs: 150, electionJitterMs: 150, appendBytesMax: 1 };
/** The settings for grp's extensions to the paper. Only the variant `grp` leaves them on. */
const additions = ['preVote', 'checkQuorum', 'priorityElections'];

/** Five servers for experiments. Users can stop them, cut their links and send writes. */
export const playground: LabStudy = {
  name: 'raft',
  question:
    'Five servers start, and none of them leads. Who becomes leader? What happens to the log if you stop the leader, or cut it off from the others?',
  explanation:
    'The server whose random election timeout ends first asks the others for their votes. Each server votes once in a term, so at most one server gets a majority and leads. The leader sends each write to all servers and commits it when a majority has it on disk. If the leader stops, the others hear no heartbeat, and the next election begins in a new term. Only a server with all committed entries can win it. Choose an instant, then stop or restart a server, cut a link or send a write: the simulator runs the rest again.',
  guess: {
    question: 'Which server leads first?',
    options: nodeNames(5),
    answer: (report) => Math.max(0, nodeNames(5).indexOf(factOf(report, 'leads first'))),
    toldAt: (report) => firstMark(report, ({ label }) => /^(?:pre-candidate|candidate|leader)/.test(label)),
  },
  seed: 3,
  variant: 'paper',
  variants: {
    paper: 'Raft as in the paper',
    grp: 'with pre-votes and priorities, as grp runs it',
    'old-terms':
      'wrong on purpose: a leader also commits entries of earlier terms by counting their replicas (figure 8)',
  },
  expect: { paper: [], grp: [], 'old-terms': [] },
  sound: ['paper', 'grp'],
  hidden: ['ack', 'heartbeat'],
  isKey: ({ label }) => label.startsWith('leader'),
  plan: freePlan,
  run(variant, seed, changed = freePlan) {
    const disabled = variant === 'grp' ? {} : Object.fromEntries(additions.map((name) => [name, false]));
    const config = { ...timings, ...disabled };
    const rules = variant === 'old-terms' ? { mayCommit: () => true } : {};
    const title = `raft, ${variant}, seed ${seed}`;
    const report = runLogPlan({ plan: changed, variant, seed, title, config, rules, isFresh: true });
    const first = report.servers?.find(({ role }) => role === 'leader')?.node ?? 'nobody';
    return { ...report, facts: [{ what: 'leads first', value: first }, ...report.facts] };
  },
};

interface LogPlanOptions {
  readonly plan: Plan;
  readonly title: string;
  readonly variant: string;
  readonly seed: number;
  /** Replaces some of Raft's rules, to simulate servers that are broken on purpose. */
  readonly rules?: NonNullable<RaftRunOptions['rules']>;
  readonly config?: NonNullable<RaftRunOptions['config']>;
  /** If true, the plan starts before the first election. By default, it starts once n1 is the established leader. */
  readonly isFresh?: boolean;
}

/** A simulated cluster (`run`), with the `tap` that records it and a list of its `leaders` so far. */
type Watched = ReturnType<typeof watchRaft>;

/** A write that the plan has made. `outcome` is updated when the write ends. */
interface Write {
  readonly value: string;
  readonly askedAt: number;
  readonly node: string;
  outcome:
    | { readonly type: 'pending' | 'refused' | 'unknown' }
    | { readonly type: 'confirmed'; readonly afterMs: number };
}

/** How long `settleUnder` waits for the election. */
const electionMs = 10_000;
/** How long `settleUnder` keeps running after the election. */
const settledMs = 1_000;
/** The maximum number of writes that a report lists. */
const factsMax = 24;
/** How often `join` repeats its request to the leader. */
const joinRetryMs = 20;

/** Runs a plan on a Raft cluster of the servers n1 … nN. Each message of a `multicast` step becomes a write. */
function runLogPlan({ plan, title, variant, seed, rules, config = {}, isFresh = false }: LogPlanOptions): StudyReport {
  const [minMs, maxMs] = plan.delayMs;
  const names = nodeNames(plan.founders);
  // The extra delay of each server's disk, remembered so that it can be applied again after a restart.
  const diskDelaysMs = new Map<string, number>();
  const writes: Write[] = [];
  // The values that each server has applied since it last started.
  const executed = new Map<string, Set<string>>();

  // Start the cluster. Unless the run is fresh, the priorities make n1 the leader.
  const watched = watchRaft({
    seed,
    nodeCount: plan.founders,
    clientCount: 0,
    showsValues: true,
    onExecuted: (name, value) => {
      executed.set(name, (executed.get(name) ?? new Set()).add(value));
      tap.mark(name, 'deliver', value);
    },
    network: { delay: { minMs, maxMs } },
    priorities: isFresh ? {} : Object.fromEntries(names.map((name, index) => [name, plan.founders - index])),
    rules,
    config,
  });
  const { run, tap } = watched;
  const { world } = run;
  if (!isFresh) settleUnder('n1', watched);
  const startsAt = world.now;
  const serverStates = watchServers(world);

  // `runPlan` injects network faults and pauses itself, and calls `system` for the other steps.
  const system: PlannedSystem = {
    world,
    leader: () => run.leader() ?? 'n1',
    delay: (_from, _to, extraMs) => ({ minMs: minMs + extraMs, maxMs: maxMs + extraMs }),
    trouble: (label) => tap.trouble(label),
    multicast(node) {
      if (run.running().includes(node)) writes.push(proposeWrite(watched, node, `w${writes.length + 1}`));
    },
    crash(name) {
      if (!world.names.includes(name) || world.state(name) === 'crashed') return;
      tap.mark(name, 'crash', 'crash');
      // A `clean` crash is a power cut that loses every write that wasn't synced.
      run.crash(name, 'clean');
    },
    // Executes the steps that only some systems support. Those for multicast groups just leave a note in the trace.
    take(step) {
      const isKnown = 'node' in step && world.names.includes(step.node);
      if (step.type === 'join') {
        if (!isKnown) join(watched, step.node);
      } else if (step.type === 'restart') {
        if (!isKnown || world.state(step.node) !== 'crashed') return;
        executed.delete(step.node);
        // The mark comes first, because the server may apply entries of its log while it starts.
        tap.mark(step.node, 'state', 'restarted');
        run.restart(step.node);
        run.storage(step.node).setTrouble({ slowMs: diskDelaysMs.get(step.node) ?? 0 });
      } else if (step.type === 'slow-disk') {
        if (!isKnown) return;
        diskDelaysMs.set(step.node, step.extraMs);
        if (world.state(step.node) !== 'crashed') run.storage(step.node).setTrouble({ slowMs: step.extraMs });
        tap.trouble(`${step.extraMs === 0 ? 'fast' : 'slow'} disk ${step.node}`);
      } else tap.trouble(`no ${step.type}: it is for groups`);
    },
  };
  world.runFor(runPlan(plan, system, world.random.fork('plan')) + plan.settleMs);

  const { violations, traceHash } = run.finish();
  const leader = run.leader();
  const facts = factsOf(writes, startsAt, leader, executed.get(leader ?? ''));
  const trace = tap.trace(title, startsAt);
  const shiftedViolations = violations.map((violation) => ({ ...violation, at: violation.at - startsAt }));
  return { variant, seed, traceHash, facts, trace, servers: serverStates, violations: shiftedViolations };
}

/** Waits until this server leads, and until the others have followed it for a while. */
function settleUnder(leader: string, { run, tap }: Watched): void {
  run.until(() => run.leader() === leader, electionMs, `the election of ${leader}`);
  run.world.runFor(settledMs);
  // The trace starts after the election, so mark the current roles for the diagram to show.
  for (const name of run.world.names) {
    const { role, term } = run.world.node(name).replica.status();
    tap.mark(name, 'view', `${role} t${term}`);
  }
}

/** Proposes a write at `node`. Returns a record whose `outcome` is updated when the proposal ends. */
function proposeWrite({ run: { world }, tap }: Watched, node: string, value: string): Write {
  const write: Write = { value, askedAt: world.now, node, outcome: { type: 'pending' } };
  tap.mark(node, 'send', value);
  world.node(node).replica.propose(writeOf('colour', value), ({ type }) => {
    if (type === 'done') {
      write.outcome = { type: 'confirmed', afterMs: world.now - write.askedAt };
      return;
    }
    // A proposal that fails in the same instant is treated as refused. After a later failure, the outcome is unknown.
    const isRefused = world.now === write.askedAt;
    write.outcome = { type: isRefused ? 'refused' : 'unknown' };
    tap.mark(node, 'trouble', `${value} ${isRefused ? 'refused' : 'not confirmed'}`);
  });
  return write;
}

/**
 * Samples all servers every virtual millisecond, starting now. Returns an array that grows while the world runs: it
 * gets an entry whenever a server's state has changed.
 */
function watchServers(world: Watched['run']['world']): readonly ServerState[] {
  const startsAt = world.now;
  const states: ServerState[] = [];
  const last = new Map<string, string>();
  const check = (): void => {
    for (const node of world.names) {
      const state = stateOf(world, node, startsAt);
      const text = JSON.stringify(state);
      if (last.get(node) === text) continue;
      last.set(node, text);
      states.push({ at: world.now - startsAt, ...state });
    }
    world.at(world.now + 1, check);
  };
  check();
  return states;
}

/** Returns what the lab shows of a server. `timerAt` is when its next timer fires, in ms since `startsAt`. */
function stateOf(world: Watched['run']['world'], node: string, startsAt: number): Omit<ServerState, 'at'> {
  if (world.state(node) === 'crashed') {
    const none = { vote: undefined, votes: [], log: [], durable: 0, commit: 0, timerAt: undefined };
    return { node, role: 'stopped', term: 0, ...none };
  }
  const { replica, storage, timerMs } = world.node(node);
  const { role, term, vote, votes, durableIndex: durable, commitIndex: commit } = replica.status();
  const log = storage.entries.map((entry) => ({
    index: entry.index,
    term: entry.term,
    text: decodeValue(entry) ?? entry.payload.type,
  }));
  const timerAt = timerMs === undefined ? undefined : Math.round(world.now - startsAt + timerMs);
  return { node, role, term, vote, votes, log, durable, commit, timerAt };
}

/**
 * Starts a new server and adds it to the cluster. Keeps asking the current leader, first to add the server as a learner
 * and then to promote it to a voter, which succeeds once the server has caught up with the log.
 */
function join({ run, tap }: Watched, id: string): void {
  const { world } = run;
  world.addNode(id);
  tap.mark(id, 'state', 'started');
  const ask = (): void => {
    const leader = run.leader();
    if (leader !== undefined) {
      const { replica } = world.node(leader);
      const { voters, learners } = replica.status().configuration;
      if (voters.includes(id)) return;
      replica.change([{ type: learners.includes(id) ? 'promote' : 'add-learner', id }], () => {});
    }
    world.at(world.now + joinRetryMs, ask);
  };
  ask();
}

/**
 * Summarizes a run for the report. A confirmed write is reported as lost if the final leader hasn't applied it.
 * @param kept the values that the final leader has applied
 */
function factsOf(
  writes: readonly Write[],
  startsAt: number,
  leader: string | undefined,
  kept: ReadonlySet<string> | undefined,
): readonly StudyFact[] {
  const lost = writes.filter(({ value, outcome }) => outcome.type === 'confirmed' && !kept?.has(value));
  const writeFacts = writes.slice(0, factsMax).map((write) => ({
    what: `${write.value}, asked of ${write.node} at ${(write.askedAt - startsAt).toFixed(0)} ms`,
    value: outcomeText(write),
  }));
  const lostText = leader === undefined ? 'unknown: there is no leader' : lost.map(({ value }) => value).join(' ');
  return [
    { what: 'leads at the end', value: leader ?? 'nobody' },
    { what: 'confirmed and lost', value: lostText === '' ? 'none' : lostText },
    ...writeFacts,
  ];
}

function outcomeText({ node, outcome }: Write): string {
  switch (outcome.type) {
    case 'pending':
      return 'never confirmed';
    case 'confirmed':
      return `confirmed after ${outcome.afterMs.toFixed(1)} ms`;
    case 'refused':
      return `refused: ${node} does not lead`;
    default:
      return 'not confirmed: it may or may not have been stored';
  }
}
