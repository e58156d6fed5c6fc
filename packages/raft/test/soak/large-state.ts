// A large state is saved, sent and restored by three processes: `npm run soak -- large-state [MEGABYTES]`. It fails after an
// election, or if a process needs over a quarter more memory than it has with the state alone.
import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '@grp/testkit/free-ports';
import { peakBytes } from '@grp/testkit/peak-memory';
import { until } from '@grp/testkit/until';
import { connectRaft } from '../../src/nodejs/connect-raft.ts';
import { openRaft } from '../../src/nodejs/open-raft.ts';

interface Report {
  readonly term: number;
  readonly appliedIndex: number;
  readonly snapshotIndex: number;
  readonly count: number;
  readonly peakMb: number;
}

const recordsPerMb = 100;

async function serve(id: string, servers: Record<string, string>, dataDir: string): Promise<void> {
  let records: string[] = [];
  const stateMachine = {
    version: 1,
    apply(megabytes: number) {
      for (let left = megabytes * recordsPerMb; left > 0; left--) {
        records.push(Buffer.alloc(10_000, `${records.length} `).toString('latin1'));
      }
    },
    snapshot: () => records.slice().values(),
    async restore(parts: AsyncIterable<string>) {
      records = [];
      for await (const part of parts) records.push(part);
    },
  };
  const server = await openRaft({ id, servers, dataDir, stateMachine, config: { trailingEntries: 0 } });
  process.on('message', (order) => {
    if (order === 'snapshot') server.raft.snapshot();
    const { term, appliedIndex, snapshotIndex } = server.raft.status();
    process.send?.({ term, appliedIndex, snapshotIndex, count: records.length, peakMb: peakBytes() / 1e6 });
  });
  process.send?.('open');
}

async function ask(child: ChildProcess, order = 'report'): Promise<Report> {
  child.send(order);
  return (await once(child, 'message'))[0] as Report;
}

async function run(megabytes: number, folder: string, children: ChildProcess[]): Promise<void> {
  const servers = Object.fromEntries((await freePorts(3)).map((port, at) => [`s${at}`, `127.0.0.1:${port}`]));
  const start = async (at: number): Promise<ChildProcess> => {
    const child = fork(import.meta.filename, ['serve', `s${at}`, JSON.stringify(servers), join(folder, `s${at}`)]);
    children.push(child);
    await once(child, 'message');
    return child;
  };
  const untilReported = (child: ChildProcess, holds: (report: Report) => boolean): Promise<unknown> =>
    until(async () => holds(await ask(child)), String(holds), Infinity);
  const [away, ...others] = await Promise.all([start(0), start(1), start(2)]);
  const client = connectRaft<number>({ servers: Object.values(servers), timeoutMs: 60_000 });
  await client.propose(0);
  await untilReported(away, ({ appliedIndex }) => appliedIndex > 0); // so that it returns as a member, with a log
  away.kill('SIGKILL');
  for (let count = 0; count < megabytes; count++) await client.propose(1);
  await sleep(3_000);
  const before = await Promise.all(others.map((child) => ask(child, 'snapshot')));
  for (const child of others) await untilReported(child, ({ snapshotIndex }) => snapshotIndex > megabytes);
  const back = await start(0);
  await untilReported(
    back,
    ({ count, snapshotIndex }) => count === megabytes * recordsPerMb && snapshotIndex > megabytes,
  );
  await client.close();
  const after = await Promise.all([back, ...others].map((child) => ask(child)));
  const [alone, peak] = [before, after].map((reports) => Math.max(...reports.map(({ peakMb }) => peakMb))) as [
    number,
    number,
  ];
  const elections = Math.max(...after.map(({ term }) => term)) - Math.max(...before.map(({ term }) => term));
  console.log(
    `${megabytes} MB: ${elections} elections; memory ${alone.toFixed(0)} MB with the state, at most ${peak.toFixed(0)} MB afterwards`,
  );
  if (elections > 0 || peak - alone > megabytes / 4) process.exitCode = 1;
}

const [first = '1000', id = '', servers = '{}', dataDir = ''] = process.argv.slice(2);
if (first === 'serve') await serve(id, JSON.parse(servers) as Record<string, string>, dataDir);
else {
  const [folder, children] = [mkdtempSync(join(tmpdir(), 'grp-large-')), [] as ChildProcess[]];
  await run(Number(first), folder, children).finally(() => {
    for (const child of children) child.kill('SIGKILL');
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  });
}
