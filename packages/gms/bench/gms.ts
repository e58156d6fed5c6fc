// Throughput, latency and failover of groups on loopback, also beside corosync and NATS JetStream: `npm run bench -- gms
// [--quick] [--json] [--against corosync,nats] [--sizes 3,4,8] [--turns 5] [--runs KILLS] [--dir DIR]`. Tables, or one JSON
// document; exit code 8 when a promise was not kept. All systems encrypt, except in the row "without a key".
import { tmpdir } from 'node:os';
import { parseArgs } from 'node:util';
import { atLeast, atMost, report, stoppedWith, type Promised } from '@grp/testkit/bench/measuring';
import { startNats } from '@grp/testkit/bench/nats';
import { figureOf, inTurns, medianTurn, turnOptions, type Figure, type Turns } from '@grp/testkit/bench/turns';
import type { DeliveryLevel } from '../src/index.ts';
import { corosyncMissing, openCorosync } from './gms-corosync.ts';
import { measureFailover, openMembers, type Cell, type CellFigures, type Members } from './gms-members.ts';

const { values } = parseArgs({
  options: {
    ...turnOptions,
    turns: { type: 'string' },
    quick: { type: 'boolean', default: false },
    against: { type: 'string' },
    sizes: { type: 'string' },
    runs: { type: 'string' },
    dir: { type: 'string', default: tmpdir() },
  },
});
const isShort = values.quick || values.table;
const plan = {
  sizes: (values.sizes ?? (isShort ? '4' : '3,4,8')).split(',').map(Number),
  kills: Number(values.runs ?? (values.quick ? 3 : isShort ? 5 : 20)),
  turns: Number(values.turns ?? (values.quick ? 1 : turnOptions.turns.default)),
  measureMs: values.table ? 700 : 1_000,
  warmUpMs: 100,
};
const peers = values.alone ? [] : (values.against ?? (values.table ? 'corosync,nats' : 'none')).split(',');
const whyNoCorosync = peers.includes('corosync') ? corosyncMissing() : undefined;
if (whyNoCorosync !== undefined) progress(`corosync is not measured: ${whyNoCorosync}`);

/** All members send as much as they can, and one sends one message at a time. */
const loads = [100, 1_000].flatMap((payloadBytes) =>
  (isShort && payloadBytes !== 100 ? [256] : [256, 1]).map((window) => ({ payloadBytes, window })),
);

type OwnFigures = CellFigures & { readonly delivery: DeliveryLevel };

const [throughput, latency]: [OwnFigures[], OwnFigures[]] = [[], []];
const corosync: CellFigures[] = [];
const table: Figure[] = [];
const faults: string[] = [];

async function measureSize(members: number, folder: string): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const turnOf = (opened: Members): Members['turn'] => stack.adopt(opened, () => opened.end()).turn;
  const agreed = turnOf(await openMembers(members, plan, { kind: 'group', delivery: 'agreed' }));
  const systems: Record<string, Members['turn']> = {
    agreed,
    safe: turnOf(await openMembers(members, plan, { kind: 'group', delivery: 'safe' })),
    plain: turnOf(await openMembers(members, plan, { kind: 'group', delivery: 'agreed', hasKey: false })),
  };
  const ring =
    peers.includes('corosync') && whyNoCorosync === undefined ? await openCorosync(members, plan) : undefined;
  if (ring !== undefined) systems['corosync'] = turnOf(ring);
  const nats = peers.includes('nats') ? stoppedWith(stack, await startNats(3, folder, 'group')) : undefined;
  if (nats !== undefined) {
    const seeds = [await nats.leader()];
    systems['NATS'] = turnOf(await openMembers(members, plan, { kind: 'nats', delivery: 'agreed', seeds }, nats.pids));
  }
  for (const [index, load] of loads.entries()) {
    const cell = { members, ...load };
    const isWanted = (name: string): boolean =>
      name === 'plain' ? index === 0 : name !== 'safe' || !values.table || cell.payloadBytes === 100;
    const wanted = Object.entries(systems).filter(([name]) => isWanted(name));
    const sides = Object.fromEntries(wanted.map(([name, turn]) => [name, () => turn(cell)]));
    // V8 needs about a second of CPU time in each member to compile its code, and again for a new kind of load.
    await inTurns(index === 0 ? Math.ceil(members / 2) : 1, sides);
    note(cell, await inTurns(plan.turns, sides));
    progress(`${JSON.stringify(cell)}: measured after ${Math.round(process.uptime())} s`);
  }
  await measureReceipts(
    members,
    turnOf(await openMembers(members, plan, { kind: 'group', delivery: 'agreed' })),
    agreed,
  );
}

/** Compares awaited calls of `multicast` with `post`. They need two groups, because receipts change a view's acks. */
async function measureReceipts(members: number, calling: Members['turn'], posting: Members['turn']): Promise<void> {
  for (const window of [256, 1]) {
    const cell = { members, payloadBytes: 100, window };
    const sides = { grp: () => calling({ ...cell, awaitsReceipts: true }), post: () => posting(cell) };
    await inTurns(window === 1 ? 1 : Math.ceil(members / 2), sides);
    const turns = await inTurns(plan.turns, sides);
    faults.push(
      ...Object.values(turns)
        .flat()
        .flatMap((turn) => turn.faults),
    );
    const what = `Group of ${members}: multicast of 100 bytes with a receipt, ${window} in flight`;
    table.push(figureOf({ what, unit: '/s' }, turns, ({ perSecond }) => perSecond));
  }
}

function note(
  cell: Cell,
  { agreed = [], safe = [], plain = [], corosync: ring = [], NATS = [] }: Turns<CellFigures>,
): void {
  const isLatency = cell.window === 1;
  const middleOf = (turns: readonly CellFigures[]): CellFigures =>
    medianTurn(turns, ({ p50Us, perCpuSecond }) => (isLatency ? p50Us : perCpuSecond));
  const own = isLatency ? latency : throughput;
  own.push({ ...middleOf(agreed), delivery: 'agreed' });
  if (safe.length > 0) own.push({ ...middleOf(safe), delivery: 'safe' });
  if (ring.length > 0) corosync.push(middleOf(ring));
  faults.push(...[agreed, safe, plain].flat().flatMap((turn) => turn.faults));
  for (const fault of [ring, NATS].flat().flatMap((turn) => turn.faults)) progress(`Fault: of a peer: ${fault}`);

  const row = (level: string, detail: string, turns: Turns<CellFigures>, field?: 'perCpuSecond'): void => {
    const what = `Group of ${cell.members}: ${level} message of ${cell.payloadBytes.toLocaleString('en-US')} bytes${detail}`;
    const quantity = isLatency ? { what: `${what}, latency`, unit: 'µs', isLessBetter: true } : { what, unit: '/s' };
    table.push(figureOf(quantity, turns, (turn) => turn[field ?? (isLatency ? 'p50Us' : 'perSecond')]));
  };
  row('agreed', '', { grp: agreed, corosync: ring, NATS });
  if (plain.length > 0) {
    row('agreed', ', per CPU-second', { grp: agreed, corosync: ring, NATS }, 'perCpuSecond');
    row('agreed', ', without a key', { grp: plain, 'with a key': agreed });
  }
  if (safe.length > 0) row('safe', '', { grp: safe, NATS });
}

/** The target with four members. */
function judge(failover: { readonly p99Ms: number; readonly faults: readonly string[] }): readonly Promised[] {
  const rate = (bytes: number, level: 'agreed' | 'safe'): number | undefined =>
    throughput.find((cell) => cell.members === 4 && cell.payloadBytes === bytes && cell.delivery === level)
      ?.perCpuSecond;
  const share = (bytes: number): number | undefined => {
    const [safe, agreed] = [rate(bytes, 'safe'), rate(bytes, 'agreed')];
    return safe && agreed && Math.round((safe / agreed) * 100);
  };
  faults.push(...failover.faults);
  for (const fault of faults) progress(`Fault: ${fault}`);
  return [
    ...atMost('rows that differ, own messages lost or out of turn', 0, faults.length),
    ...atLeast('100 B: multicasts per CPU-second', 180_000, rate(100, 'agreed')),
    ...atLeast('1 KB: multicasts per CPU-second', 50_000, rate(1_000, 'agreed')),
    ...[100, 1_000].flatMap((bytes) => atLeast(`${bytes} B: safe, % of agreed`, 60, share(bytes))),
    ...atMost('leader killed: p99 without deliveries, ms', 500, failover.p99Ms),
  ];
}

function progress(text: string): void {
  process.stderr.write(`${text}\n`);
}

await report({ name: 'gms', isJson: values.json, dir: values.dir, plan }, async (folder) => {
  for (const size of plan.sizes) await measureSize(size, folder);
  const { gapsMs, ...failover } = await measureFailover({ members: 4, kills: plan.kills });
  const what = 'Group of 4: pause in deliveries after the leader is killed';
  table.push({ what, unit: 'ms', isLessBetter: true, grp: gapsMs });
  return { throughput, latency, corosync, failover: [failover], promises: judge(failover), table };
});
