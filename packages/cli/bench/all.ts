// The table of `docs/speed.md`: every headline figure beside the peers that are installed.
// `npm run bench -- all [SECTION…] [--long] [--turns 5] [--alone] [--json] [--page FILE] [--save FILE] [--compare FILE]`
//   SECTION    a name from `sections.ts`; without one, all but the long sections run, in about half an hour
//   --long     also the long sections: a million keys under load, restarts with much data, a refill, a backup, and a network, which needs root
//   --alone    measures no peer
//   --page     also writes the rows that `speed-page.ts` chooses between the two markers of this page
//   --save     also writes the JSON document, which has the value of every turn, to this file
//   --compare  also prints how grp's figures differ from those in a file of --save
// `npm run bench -- large` does the same with the sections that can measure ten times the size.
// It prints its progress, and the output of a section only if that fails. Then the exit code is 1.
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { text } from 'node:stream/consumers';
import { finished } from 'node:stream/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { causeText } from '@grp/core/internal';
import { load, machineOf, round } from '@grp/testkit/bench/measuring';
import { turnOptions, type Figure } from '@grp/testkit/bench/turns';
import { changesText, joined, notesIn, pageWith, runText, sections, type Run, type Section } from './sections.ts';
import { pageText } from './speed-page.ts';

/** Peer → the arguments with which its command reports its version. */
const peers = {
  etcd: ['etcd', '--version'],
  NATS: ['nats-server', '--version'],
  Serf: ['serf', 'version'],
  corosync: ['corosync', '-v'],
  ngircd: ['ngircd', '--version'],
  Ceph: ['ceph-osd', '--version'],
  rclone: ['rclone', '--version'],
} as const;

const { values, positionals } = parseArgs({
  options: {
    ...turnOptions,
    large: { type: 'boolean', default: false },
    long: { type: 'boolean', default: false },
    page: { type: 'string' },
    save: { type: 'string' },
    compare: { type: 'string' },
  },
  allowPositionals: true,
});
const turns = Number(values.turns);
const env = { ...process.env, PATH: `${process.env['PATH']}:/usr/sbin:/usr/local/sbin` };

/** The rows that a section printed. Its exit code tells only whether the figures met its own limits. */
async function runOnce({ name, of, isLong }: Section, args: readonly string[]): Promise<readonly Figure[]> {
  const path = fileURLToPath(new URL(`../../${of}/bench/${name}.ts`, import.meta.url));
  const child = spawn(process.execPath, [...process.execArgv, path, ...args], {
    env,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  let said = '';
  child.stderr.setEncoding('utf8').on('data', (more: string) => (said += more));
  const stop = (): void => void child.kill('SIGTERM');
  // A section that takes so long hangs, even on a slow machine.
  const timer = setTimeout(stop, Math.max(turns, 5) * (values.large || isLong === true ? 8 : 4) * 60_000);
  process.once('exit', stop);
  const [output, [code, signal]] = await Promise.all([text(child.stdout), once(child, 'exit')]);
  process.off('exit', stop);
  clearTimeout(timer);
  // A server that the section has left behind would keep this stream open for ever.
  await finished(child.stderr, { signal: AbortSignal.timeout(1_000) }).catch(() => child.stderr.destroy());
  try {
    const { table: figures } = JSON.parse(output.slice(output.indexOf('{'))) as Pick<Run, 'table'>;
    for (const note of notesIn(said)) process.stderr.write(`  ${note}\n`);
    return figures;
  } catch (cause) {
    process.stderr.write(`${said}${output}`);
    throw new Error(`it ended with ${signal ?? `exit code ${code}`}`, { cause });
  }
}

async function runSection(section: Section): Promise<readonly Figure[]> {
  const args = (values.large ? section.largeArgs : section.args) ?? [];
  const method = ['--table', '--json', '--turns', values.turns, ...(values.alone ? ['--alone'] : [])];
  if (section.isOneTurn !== true) return runOnce(section, [...args, ...method]);
  const figures: Figure[] = [];
  for (let turn = 0; turn < turns; turn++) figures.push(...(await runOnce(section, args)));
  return joined(figures);
}

/** The time that all cores have worked so far, and the part of it that was steal time. Only Linux reports it. */
function cpuTicks(): { readonly busy: number; readonly stolen: number } {
  const line = existsSync('/proc/stat') ? readFileSync('/proc/stat', 'utf8').split('\n', 1)[0] : '';
  const [user = 0, nice = 0, system = 0, , , hard = 0, soft = 0, stolen = 0] = (line?.match(/\d+/g) ?? []).map(Number);
  return { busy: user + nice + system + hard + soft + stolen, stolen };
}

function refuse(message: string): never {
  process.stderr.write(`${message}\n`);
  process.exit(2);
}

const known = sections.filter(({ largeArgs }) => !values.large || largeArgs !== undefined);
const names = known.map(({ name }) => name);
const unknown = positionals.filter((name) => !names.includes(name));
if (unknown.length > 0) refuse(`unknown: ${unknown.join(', ')}; the sections are ${names.join(', ')}`);
if (!Number.isInteger(turns) || turns < 1) refuse(`--turns must be a whole number from 1, not ${values.turns}`);
// A wrong file must fail now, not after the run.
if (values.page !== undefined) pageWith(readFileSync(values.page, 'utf8'), '');
const before = values.compare === undefined ? undefined : (JSON.parse(readFileSync(values.compare, 'utf8')) as Run);
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));

const [startedAt, loadBefore, ticksBefore] = [new Date(), load(), cpuTicks()];
const table: Figure[] = [];
const failed: Run['failed'][number][] = [];
const isWanted = ({ name, isLong }: Section): boolean =>
  positionals.length > 0 ? positionals.includes(name) : values.long || isLong !== true;
const wanted = known.filter(isWanted);
for (const [index, section] of wanted.entries()) {
  const from = Date.now();
  const took = (): string => `${Math.round((Date.now() - from) / 1_000)} s`;
  process.stderr.write(`[${index + 1}/${wanted.length}] ${section.name} …\n`);
  try {
    table.push(...(await runSection(section)));
    process.stderr.write(`  ${section.name} took ${took()}\n`);
  } catch (cause) {
    process.stderr.write(`  ${section.name} failed after ${took()}\n`);
    failed.push({ section: section.name, reason: causeText(cause) });
  }
}
const versions = (values.alone ? [] : Object.entries(peers)).map(([peer, [command, argument]]) => {
  const { stdout, error } = spawnSync(command, [argument], { encoding: 'utf8', env });
  return { peer, version: error === undefined ? `${peer} ${/\d+(\.\d+)+/.exec(stdout)?.[0]}` : undefined };
});
const ticks = cpuTicks();
const run: Run = {
  startedAt: startedAt.toISOString(),
  minutes: round((Date.now() - startedAt.getTime()) / 60_000, 1),
  turns,
  machine: {
    ...machineOf(loadBefore),
    memoryGiB: Math.round(totalmem() / 1_073_741_824),
    stealPercent: round((100 * (ticks.stolen - ticksBefore.stolen)) / Math.max(1, ticks.busy - ticksBefore.busy), 1),
    peers: versions.flatMap(({ version }) => version ?? []),
  },
  table,
  missing: versions.filter(({ version }) => version === undefined).map(({ peer }) => peer),
  failed,
};
const document = JSON.stringify({ schema: 'grp.bench.all/2', ...run });
console.log(values.json ? document : runText(run));
if (values.save !== undefined) writeFileSync(values.save, `${document}\n`);
if (values.page !== undefined) writeFileSync(values.page, pageWith(readFileSync(values.page, 'utf8'), pageText(run)));
if (before !== undefined) (values.json ? console.error : console.log)(`\n${changesText(before.table, table)}`);
process.exitCode = failed.length === 0 ? 0 : 1;
