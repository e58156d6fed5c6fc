// Groups of member processes: how fast they deliver, and how long they stand still when the leader is killed.
import {
  BenchProcess,
  readCpuSeconds,
  load,
  pause,
  percentile,
  ratesOf,
  type MemberFigures,
} from '@grp/testkit/bench/measuring';
import { until } from '@grp/testkit/until';
import type { DeliveryLevel } from '../src/index.ts';

/** What a member sends after the order `go`. */
export interface Sending {
  readonly payloadBytes: number;
  /** Own messages under way; 0: this one only receives. */
  readonly window: number;
  /** If true, the window counts calls of `multicast` that wait for their receipts. Otherwise, the member posts. */
  readonly awaitsReceipts?: boolean | undefined;
  /** Messages a second instead of a window. */
  readonly rate?: number;
}

/** One process of `gms-member.ts`. */
export interface MemberPlan {
  readonly name: string;
  readonly delivery: DeliveryLevel;
  /** `node`: a whole node with the roles swim and gms; `group`: the group alone with its own detector; `nats`: a client. */
  readonly kind: 'group' | 'node' | 'nats';
  /** If false, a member of the kind `group` runs without encryption. */
  readonly hasKey?: boolean;
  /** Base addresses of nodes, group addresses, or the address of NATS. */
  readonly seeds: readonly string[];
}

/** The response of a member, by the type of the request. */
export interface Responses {
  readonly ready: { readonly seed: string };
  readonly figures: MemberFigures & {
    /** µs from `post` to own delivery, sampled. */
    readonly latencies: readonly number[];
  };
  readonly mark: {
    readonly sequence: number;
    readonly orderHash: string;
    readonly leader: string;
    /** Own messages that were sent, those that came back, and of these the ones out of turn. */
    readonly sent: number;
    readonly returned: number;
    readonly faults: number;
  };
  readonly gap: {
    /** The longest time without a delivery since it was asked to watch, including the ongoing one. */
    readonly gapMs: number;
    readonly members: number;
    readonly deliveries: number;
  };
}

class Member extends BenchProcess<Responses> {
  readonly name: string;
  seed = '';

  constructor(plan: MemberPlan) {
    super(new URL('./gms-member.ts', import.meta.url), plan);
    this.name = plan.name;
  }
}

/** Adds a member to the group of the others. The first one founds the group, and leads it. */
async function add(members: Member[], plan: Omit<MemberPlan, 'seeds'> & Partial<MemberPlan>): Promise<Member> {
  const member = new Member({ seeds: members.slice(0, 1).map(({ seed }) => seed), ...plan });
  members.push(member);
  member.seed = (await member.response('ready')).seed;
  return member;
}

function sendToAll(members: readonly Member[], type: 'stop' | 'measure' | 'watch'): void {
  for (const member of members) member.send(type);
}

function askAll<Type extends keyof Responses>(members: readonly Member[], type: Type): Promise<Responses[Type][]> {
  return Promise.all(members.map((member) => member.ask(type)));
}

/** Stops sending. All rows should be equal then, and every own message should have come back once and in order. */
async function faultsAtEnd(members: readonly Member[]): Promise<readonly string[]> {
  sendToAll(members, 'stop');
  for (const deadline = performance.now() + 15_000; ; await pause(10)) {
    const marks = await askAll(members, 'mark');
    const rows = new Set(marks.map(({ sequence, orderHash }) => `${sequence} ${orderHash}`));
    const lost = marks.reduce((sum, { sent, returned }) => sum + Math.abs(sent - returned), 0);
    const wrong = marks.reduce((sum, { faults }) => sum + faults, 0);
    if ((rows.size > 1 || lost > 0) && performance.now() < deadline) continue;
    return [
      ...(rows.size === 1 ? [] : [`rows differ: ${[...rows].join(', ')}`]),
      ...(lost === 0 ? [] : [`${lost} own messages lost or doubled`]),
      ...(wrong === 0 ? [] : [`${wrong} own messages out of turn`]),
    ];
  }
}

/** With a window of 1, only the last member sends, which does not lead. Otherwise all members do. */
export interface Cell {
  readonly members: number;
  readonly payloadBytes: number;
  /** Own messages under way at each sender. */
  readonly window: number;
  readonly awaitsReceipts?: boolean;
}

export interface CellTimes {
  readonly warmUpMs: number;
  readonly measureMs: number;
}

export type CellFigures = Awaited<ReturnType<typeof measureTurn>>;

/** The members of one system, which stay from turn to turn. */
export interface Members {
  readonly turn: (cell: Cell) => Promise<CellFigures>;
  readonly end: () => Promise<void>;
}

/** @param servers processes besides the members whose CPU time counts */
export async function openMembers(
  count: number,
  times: CellTimes,
  plan: Omit<MemberPlan, 'name' | 'seeds'> & Partial<MemberPlan>,
  servers: readonly number[] = [],
): Promise<Members> {
  const members: Member[] = [];
  for (let rank = 0; rank < count; rank++) await add(members, { name: `m${rank}`, ...plan });
  return {
    turn: (cell) => measureTurn(cell, times, members, servers),
    end: async () => void (await Promise.all(members.map((member) => member.end()))),
  };
}

async function measureTurn(cell: Cell, times: CellTimes, members: readonly Member[], servers: readonly number[]) {
  for (const member of members) {
    const window = cell.window > 1 || member === members.at(-1) ? cell.window : 0;
    member.send('go', { payloadBytes: cell.payloadBytes, window, awaitsReceipts: cell.awaitsReceipts });
  }
  await pause(times.warmUpMs);
  sendToAll(members, 'measure');
  const [startedAt, before] = [performance.now(), readCpuSeconds(servers)];
  await pause(times.measureMs);
  const serverCores = (readCpuSeconds(servers) - before) / ((performance.now() - startedAt) / 1_000);
  const figures = await askAll(members, 'figures');
  // From sending to the sender's own delivery, of senders that do not lead.
  const latencies = figures.slice(1).flatMap((member) => member.latencies);
  return {
    ...cell,
    ...ratesOf(figures, serverCores),
    p50Us: Math.round(percentile(latencies, 0.5)),
    p99Us: Math.round(percentile(latencies, 0.99)),
    faults: await faultsAtEnd(members),
    load: load(),
  };
}

const settleMs = 500;

/** The leader is killed, over and over, while all members send: the longest time without a delivery at any survivor. */
export async function measureFailover(plan: { readonly members: number; readonly kills: number }) {
  const base = { delivery: 'agreed', kind: 'node' } as const;
  const sending: Sending = { payloadBytes: 100, window: 0, rate: 1_000 };
  let members: Member[] = [];
  const [gapsMs, quietMs]: [number[], number[]] = [[], []];
  const areWhole = (deliveriesMin: number): Promise<true> =>
    until(
      async () => {
        const gaps = await askAll(members, 'gap');
        const fits = gaps.every((gap) => gap.members === members.length && gap.deliveries >= deliveriesMin);
        return fits ? true : undefined;
      },
      'one view',
      20_000,
    );
  const longestGap = async (): Promise<number> => {
    await pause(settleMs);
    return Math.max(...(await askAll(members, 'gap')).map(({ gapMs }) => gapMs));
  };
  try {
    for (let rank = 0; rank < plan.members; rank++) await add(members, { ...base, name: `m${rank}` });
    for (const member of members) member.send('go', sending);
    for (let kill = 0; kill < plan.kills; kill++) {
      await areWhole(0);
      sendToAll(members, 'watch');
      quietMs.push(await longestGap());
      const leader = (await (members[0] as Member).ask('mark')).leader;
      const victim = members.find(({ name }) => name === leader) as Member;
      members = members.filter((member) => member !== victim);
      sendToAll(members, 'watch');
      await members[0]?.ask('gap'); // they watch before the kill
      await victim.kill();
      await areWhole(1);
      gapsMs.push(await longestGap());
      // A new process has a new name: nobody takes it for the one that was killed.
      (await add(members, { ...base, name: `m${plan.members + kill}` })).send('go', sending);
    }
    await areWhole(0);
    return {
      ...plan,
      detector: 'node',
      gapsMs,
      p50Ms: Math.round(percentile(gapsMs, 0.5)),
      p99Ms: Math.round(percentile(gapsMs, 0.99)),
      maxMs: Math.round(Math.max(...gapsMs)),
      // While nobody is killed: what the machine itself does.
      quietMaxMs: Math.round(Math.max(...quietMs)),
      faults: await faultsAtEnd(members),
      load: load(),
    };
  } finally {
    await Promise.all(members.map((member) => member.end()));
  }
}
