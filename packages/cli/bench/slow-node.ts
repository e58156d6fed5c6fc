// Three nodes with default settings, of which one has a slow line, beside etcd:
//
//   npm run bench -- slow-node [--parts kv,etcd,gms,files] [--slow leader,follower] [--megabits 1] [--seconds 45]
//                              [--direction both|incoming|outgoing] [--alone] [--json]
//
// Ten calls a second need 1.6 times that line. It counts the calls that succeed within 5 s, of those that begin 20 s
// or more after the line has become slow. There is one turn. A slow leader sometimes keeps leading, so repeat a
// run before you quote its figure.
// Needs Linux, root and iproute2. Exit code 8: a limit was missed.
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { atMost, isInstalled, report } from '@grp/testkit/bench/measuring';
import { turnOptions, type Figure } from '@grp/testkit/bench/turns';
import { directions, runSite, type Direction } from './network-hosts.ts';
import type { SlowNodePlan, SlowNodeResult } from './slow-node-site.ts';

const allParts: readonly SlowNodePlan['part'][] = ['kv', 'etcd', 'gms', 'files'];
const allRoles: readonly SlowNodePlan['slow'][] = ['leader', 'follower'];
const { values } = parseArgs({
  options: {
    ...turnOptions,
    parts: { type: 'string', default: allParts.join(',') },
    slow: { type: 'string', default: allRoles.join(',') },
    direction: { type: 'string', default: 'both' },
    megabits: { type: 'string', default: '1' },
    seconds: { type: 'string', default: '45' },
    dir: { type: 'string', default: tmpdir() },
  },
});
const wanted = values.parts.split(',') as SlowNodePlan['part'][];
const roles = values.slow.split(',') as SlowNodePlan['slow'][];
const direction = values.direction as Direction;
const megabits = Number(values.megabits);
const seconds = Number(values.seconds);
if (!wanted.every((part) => allParts.includes(part))) throw new Error(`--parts takes ${allParts.join(', ')}.`);
if (!roles.every((role) => allRoles.includes(role))) throw new Error(`--slow takes ${allRoles.join(', ')}.`);
if (!directions.includes(direction)) throw new Error(`--direction takes ${directions.join(', ')}.`);
if (!Number.isInteger(megabits) || megabits < 1) throw new Error('--megabits takes a whole number above 0.');
if (!Number.isInteger(seconds) || seconds <= 20) throw new Error('--seconds takes a whole number above 20.');
if (process.getuid?.() !== 0) throw new Error('This benchmark creates network namespaces. Run it on Linux as root.');

const parts = wanted.filter((part) => part !== 'etcd' || (!values.alone && isInstalled('etcd')));
const over = new AbortController();
process.once('exit', () => over.abort());

/** A part that could not be measured has no result. */
type Row = Pick<SlowNodePlan, 'part' | 'slow'> & Partial<SlowNodeResult>;

async function measure(folder: string): Promise<readonly Row[]> {
  const rows: Row[] = [];
  for (const part of parts) {
    for (const slow of roles) {
      const plan: SlowNodePlan = { part, slow, direction, megabits, seconds, folder: mkdtempSync(join(folder, part)) };
      const output = await runSite(new URL('./slow-node-site.ts', import.meta.url), plan, over.signal);
      process.stderr.write(`${part}, slow ${slow}: ${output ?? 'the part has failed'}\n`);
      rows.push({ part, slow, ...(JSON.parse(output ?? '{}') as Partial<SlowNodeResult>) });
    }
  }
  return rows;
}

function figuresOf(own: Row, rows: readonly Row[]): Figure[] {
  const peer = rows.find(({ part, slow }) => own.part === 'kv' && part === 'etcd' && slow === own.slow);
  if (own.percentFrom20s === undefined) return [];
  const what = `${megabits} Mbit/s at the ${own.slow} of ${own.part}: calls that succeed from 20 s on`;
  const peers = peer?.percentFrom20s === undefined ? {} : { etcd: [peer.percentFrom20s] };
  return [{ what, unit: '%', isLessBetter: false, grp: [own.percentFrom20s], peers }];
}

function limitOf({ part, slow, percentFrom20s = 0 }: Row) {
  return atMost(`${part}, slow ${slow}: percent of the calls that fail from 20 s on`, 5, 100 - percentFrom20s);
}

const plan = { parts, roles, direction, megabits, seconds };
await report({ name: 'slow-node', isJson: values.json, dir: values.dir, plan }, async (folder) => {
  const rows = await measure(folder);
  const own = rows.filter(({ part }) => part !== 'etcd');
  return { rows, promises: own.flatMap(limitOf), table: own.flatMap((row) => figuresOf(row, rows)) };
});
