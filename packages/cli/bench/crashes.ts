// Whether repeated crashes make the start of a file server longer:
// `npm run bench -- crashes [--objects 1000000] [--command FILE] [--json]`
// A single node with a key crashes five times: first when it is idle, and then each time as soon as it has reported its
// replicas, which is before it has written the snapshot that follows. Its store comes from a generated backup, because
// a million puts would take much longer. Exit code 8: the fifth start takes more than 1.3 times the CPU of the first.
import { spawn } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { createWriteStream, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { setTimeout } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { loadOfflineRestore } from '@grp/dfs-server/internal';
import { BackupEncoder } from '@grp/dfs/internal/node';
import { restoreGroups } from '@grp/host/internal/recovery';
import { roleDefinitions } from '@grp/node/internal';
import { writeKeyFile } from '@grp/testkit/bench/encryption';
import { atMost, endingWithUs, freePorts, over, readCpuSeconds, report, round } from '@grp/testkit/bench/measuring';
import { packedCommand } from '@grp/testkit/bench/packed-command';
import { NodeClient } from '../src/client/http-client.ts';
import { fetchRepair } from '../src/commands/dfs/files.ts';

const { values } = parseArgs({
  options: {
    objects: { type: 'string', default: '1000000' },
    command: { type: 'string' },
    json: { type: 'boolean', default: false },
  },
});
const plan = { objects: Number(values.objects) };

/** Yields a backup whose files have the names and attributes of S3 objects. */
function* backupPieces(count: number): Generator<Uint8Array> {
  const encoder = new BackupEncoder();
  const at = new Date().toISOString();
  const content = randomBytes(100);
  const facts = { bytes: content.length, sha256: createHash('sha256').update(content).digest('hex'), replicas: 1, at };
  yield encoder.begin();
  yield encoder.facts({ kind: 'dfs', files: count, bytes: count * content.length, at, position: count });
  for (let number = 0; number < count; number++) {
    // In 7,300 directories in turn, so that the names do not arrive in their order.
    const name = `bucket/${2_000 + (number % 20)}/${Math.floor(number / 20) % 365}/${String(number).padStart(9, '0')}`;
    const attributes = JSON.stringify({ e: number.toString(16).padStart(32, '0'), t: 'image/jpeg' });
    const file = encoder.facts({
      type: 'file',
      name,
      keep: 1,
      versions: [{ ...facts, version: number + 1, attributes }],
    });
    yield Buffer.concat([file, encoder.facts({ type: 'version', index: 0 }), encoder.headOf(content), content]);
  }
  yield encoder.end();
}

async function writeStore(folder: string): Promise<string> {
  const [file, dataDir] = [join(folder, 'files.backup'), join(folder, 'n1')];
  await pipeline(backupPieces(plan.objects), createWriteStream(file, { highWaterMark: 1_048_576 }));
  const { group } = await (await loadOfflineRestore()).openOfflineRestore(file, statSync(file).size, () => {});
  await restoreGroups(
    { dataDir, name: 'n1' },
    [],
    roleDefinitions.map((definition) => ({ definition })),
    [group],
  );
  return dataDir;
}

/** Waits until a process uses less than a twentieth of a core. */
async function untilIdle(pid: number): Promise<void> {
  for (let before = -Infinity; readCpuSeconds([pid]) - before > 0.25; await setTimeout(5_000)) {
    before = readCpuSeconds([pid]);
  }
}

await report({ name: 'crashes', isJson: values.json, dir: tmpdir(), plan }, async (folder) => {
  const command = values.command ?? packedCommand(folder);
  const [keyFile, dataDir, [port = 0]] = [writeKeyFile(folder), await writeStore(folder), await freePorts(1, 10)];
  const flags = ['--role', 'swim,dfs', '--name', 'n1', '--bind', `127.0.0.1:${port}`, '--data-dir', dataDir];
  const client = await NodeClient.open({ url: `http://127.0.0.1:${port + 7}`, timeoutMs: 10_000, keyFile });
  const probe = NodeClient.local(client.url, 10_000);
  const hasReported = async (): Promise<boolean> => {
    const status = await fetchRepair([client]).catch(() => undefined);
    if (status !== undefined && status.files !== plan.objects) throw new Error(`The store has ${status.files} files.`);
    return status?.idle === true && status.lost === 0;
  };

  /** Starts the node, and kills it when it has reported its replicas and `beforeCrash` has ended. */
  async function live(beforeCrash?: (pid: number) => Promise<void>) {
    const startedAt = performance.now();
    const args = [command, 'node', 'start', ...flags, '--key-file', keyFile];
    const child = endingWithUs(spawn(process.execPath, args, { stdio: 'ignore' }));
    const { pid = 0 } = child;
    while (!(await probe.ready())) {
      if (child.exitCode !== null) throw new Error(`${args.join(' ')} has exited with ${child.exitCode}`);
      await setTimeout(100);
    }
    const start = { seconds: round((performance.now() - startedAt) / 1_000, 1), cpuSeconds: readCpuSeconds([pid]) };
    while (!(await hasReported())) await setTimeout(200);
    const reportCpuSeconds = round(readCpuSeconds([pid]) - start.cpuSeconds, 1);
    await beforeCrash?.(pid);
    await over(child, () => child.kill('SIGKILL'));
    console.error(
      `Ready after ${start.seconds} s and ${start.cpuSeconds} s of CPU; then ${reportCpuSeconds} s of CPU.`,
    );
    return { ...start, reportCpuSeconds };
  }

  await live(untilIdle);
  const starts = [];
  while (starts.length < 5) starts.push(await live());
  const growth = round((starts[4]?.cpuSeconds ?? NaN) / (starts[0]?.cpuSeconds ?? NaN), 2);
  return { promises: atMost('CPU of the fifth start, divided by that of the first', 1.3, growth), starts };
});
