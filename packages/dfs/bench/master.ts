// The CPU time that the master of a large file store needs, with imitated file servers in virtual time:
// npm run bench -- master [--servers 50] [--files 1000000] [--replicas 3] [--zones 1] [--copies 20000] [--json]
// It measures a master that begins to lead, one without work, one that fills a new server, and one that repairs a lost one.
import { parseArgs } from 'node:util';
import { markdownTable } from '@grp/testkit/bench/turns';
import { ImitatedStore } from '../test/imitated-store.ts';

const { values } = parseArgs({
  options: {
    servers: { type: 'string', default: '50' },
    files: { type: 'string', default: '1000000' },
    replicas: { type: 'string', default: '3' },
    zones: { type: 'string', default: '1' },
    /** Filling and repairing each end after this many copies, or after a minute of virtual time. */
    copies: { type: 'string', default: '20000' },
    json: { type: 'boolean', default: false },
  },
});

let [totalMs, longestMs] = [0, 0];

/** Counts only this thread, whose time is what delays clients and heartbeats. */
function around<Result>(step: () => Result): Result {
  const before = process.threadCpuUsage();
  const result = step();
  const { user, system } = process.threadCpuUsage(before);
  totalMs += (user + system) / 1_000;
  longestMs = Math.max(longestMs, (user + system) / 1_000);
  return result;
}

const zoneOf = (index: number): string => String.fromCodePoint(97 + (index % Number(values.zones)));
const servers = Array.from({ length: Number(values.servers) }, (_, index) => zoneOf(index)).join('');
const store = new ImitatedStore({ servers, files: Number(values.files), replicas: Number(values.replicas), around });
const groups = store.log.meta.state.blobs.groups().length;

/** The figures since the last call. */
function endPhase(phase: string) {
  const figures = { phase, totalMs, longestMs, copies: store.copies.length };
  [totalMs, longestMs, store.copies.length] = [0, 0, 0];
  return figures;
}

const hasEnoughCopies = (): boolean => store.copies.length >= Number(values.copies);
const phases = [endPhase('begin to lead')];
store.run(60_000);
phases.push(endPhase('the next minute'));
store.add();
store.run(60_000, hasEnoughCopies);
phases.push(endPhase('fill a new server'));
around(() => store.master.status());
phases.push(endPhase('one status meanwhile'));
store.crash('n1');
store.run(60_000, () => store.log.meta.state.blobs.deficientCount > 0);
phases.push(endPhase('wait for a lost server'));
store.run(60_000, hasEnoughCopies);
phases.push(endPhase('repair its replicas'));

const lines = phases.map((one) => [
  one.phase,
  `${one.totalMs.toFixed(0)} ms`,
  `${one.longestMs.toFixed(0)} ms`,
  String(one.copies),
  one.copies === 0 ? '' : `${(one.totalMs / one.copies).toFixed(2)} ms`,
]);
const table = markdownTable(['Phase', 'CPU time', 'Longest step', 'Copies', 'For each copy'], lines);
console.log(
  values.json
    ? JSON.stringify({ schema: 'grp.bench.master/1', groups, phases })
    : `${groups.toLocaleString('en-US')} groups of holders\n${table}`,
);
