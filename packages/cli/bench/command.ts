// How long one command takes: `npm run bench -- command [--turns 5] [--alone] [--json]`. The packed command asks a running
// node with the cluster key. Beside it are the same command and node without a key, etcdctl with TLS, and the floor:
// Node.js that loads oclif from one file and makes one plain request. `--command FILE` measures this installed `grp`
// instead. Exit code 8: the key makes a command more than 15 % slower.
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { buildSync } from 'esbuild';
import { writeCertificate, writeKeyFile } from '@grp/testkit/bench/encryption';
import { startEtcd } from '@grp/testkit/bench/etcd';
import { atMost, report, round, stoppedWith } from '@grp/testkit/bench/measuring';
import { packedCommand } from '@grp/testkit/bench/packed-command';
import { figureOf, inTurns, median, turnOptions, type Figure } from '@grp/testkit/bench/turns';
import { putFiles, startCluster, type LocalCluster } from './local-cluster.ts';

const { values } = parseArgs({ options: { ...turnOptions, command: { type: 'string' } } });
/** A start is short and noisy, so each turn has four. */
const plan = { starts: Number(values.turns) * 4 };
const lines = {
  'kv get': 'kv get colour',
  'kv get of 500 KB': 'kv get large',
  'swim members': 'swim members',
  'dfs ls': 'dfs ls',
};

function timed(program: string, ...args: readonly string[]): () => Promise<number> {
  const run = (): void => void execFileSync(program, args, { stdio: ['ignore', 'ignore', 'inherit'] });
  run(); // fills the compile cache
  return async () => {
    const startedAt = performance.now();
    run();
    return performance.now() - startedAt;
  };
}

function writeFloor(folder: string, http: string): string {
  const oclif = join(folder, 'oclif.cjs');
  const stdin = { contents: `require('@oclif/core');`, resolveDir: import.meta.dirname };
  buildSync({
    stdin,
    outfile: oclif,
    bundle: true,
    platform: 'node',
    minifyWhitespace: true,
    external: ['typescript'],
  });
  const file = join(folder, 'floor.cjs');
  const program = [
    `require('node:module').enableCompileCache();`,
    `require(${JSON.stringify(oclif)});`,
    `require('node:http').get('${http}/readyz', { agent: false }, (response) => response.resume());`,
  ];
  writeFileSync(file, program.join('\n'));
  return file;
}

async function fill(cluster: LocalCluster): Promise<void> {
  await using kv = cluster.connectKv();
  await Promise.all([kv.put('colour', 'blue'), kv.put('large', 'v'.repeat(500_000)), putFiles(cluster, 1)]);
}

await report({ name: 'command', version: 2, isJson: values.json, dir: tmpdir(), plan }, async (folder) => {
  const command = values.command ?? packedCommand(folder);
  await using stack = new AsyncDisposableStack();
  const nodes = { role: 'swim,kv,dfs', size: 3 };
  using keyed = await startCluster(command, folder, { ...nodes, keyFile: writeKeyFile(folder) });
  using plain = await startCluster(command, folder, nodes);
  for (const cluster of [keyed, plain]) await fill(cluster);
  const grp = ({ http, keyFlags }: LocalCluster, line: string) =>
    timed(process.execPath, command, ...line.split(' '), '--node', http, ...keyFlags);
  const floor = timed(process.execPath, writeFloor(folder, plain.http));

  const etcd = values.alone ? undefined : stoppedWith(stack, await startEtcd(1, folder));
  const { cert, key } = writeCertificate(folder);
  const toEtcd = ['--endpoints', `https://${etcd?.endpoints[0]}`, '--cacert', cert, '--cert', cert, '--key', key];
  if (etcd !== undefined) await timed('etcdctl', 'put', 'colour', 'blue', ...toEtcd)();

  const table: Figure[] = [];
  for (const [name, line] of Object.entries(lines)) {
    const results = await inTurns(plan.starts, {
      grp: grp(keyed, line),
      'without a key': grp(plain, line),
      etcdctl: name === 'kv get' && etcd !== undefined ? timed('etcdctl', 'get', 'colour', ...toEtcd) : undefined,
      'Node.js with oclif': floor,
    });
    table.push(figureOf({ what: `Command: grp ${name}`, unit: 'ms', isLessBetter: true }, results, (tookMs) => tookMs));
  }
  const promises = table.flatMap(({ what, grp: own, peers }) =>
    atMost(`${what}: times as long with a key`, 1.15, round(median(own) / median(peers?.['without a key'] ?? []), 2)),
  );
  return { promises, table };
});
