// How long one command takes: `npm run bench -- command [--turns 5] [--alone] [--json]`. The packed command asks a running
// node, beside etcdctl, and beside the floor: Node.js that loads the command's oclif and makes one request.
// etcd needs its etcdctl. `--command FILE` measures this installed `grp` instead.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { parseArgs } from 'node:util';
import { isInstalled, startEtcd } from '@grp/testkit/bench/measuring';
import { packedCommand } from '@grp/testkit/bench/packed-command';
import { figureOf, inTurns, tableText, turnOptions, type Figure } from '@grp/testkit/bench/turns';
import { readState } from '../src/client/cluster-state.ts';

const { values } = parseArgs({ options: { ...turnOptions, command: { type: 'string' } } });
/** A start is short and noisy. */
const startsPerTurn = 4;

const folder = mkdtempSync(join(tmpdir(), 'grp-bench-command-'));
const command = values.command ?? packedCommand(folder);
const dir = join(folder, 'cluster');

function run(program: string, ...args: readonly string[]): void {
  execFileSync(program, args, { cwd: folder, stdio: ['ignore', 'ignore', 'inherit'] });
}

function timed(program: string, ...args: readonly string[]): () => Promise<number> {
  run(program, ...args); // fills the compile cache
  return async () => {
    const startedAt = performance.now();
    run(program, ...args);
    return performance.now() - startedAt;
  };
}

function writeFloor(http: string): string {
  const oclif = join(dirname(command), 'node_modules/@grp/cli/dist/frame/oclif.cjs');
  const file = join(folder, 'floor.cjs');
  const lines = [
    `require('node:module').enableCompileCache();`,
    `require(${JSON.stringify(oclif)});`,
    `require('node:http').get('${http}/readyz', { agent: false }, (response) => response.resume());`,
  ];
  writeFileSync(file, lines.join('\n'));
  return file;
}

const table: Figure[] = [];
const etcd = !values.alone && isInstalled('etcd') ? await startEtcd(1, folder) : undefined;
try {
  const nodes = ['-n', '3', '--role', 'swim,kv,dfs', '--base-port', '0'];
  run(process.execPath, command, 'cluster', 'up', ...nodes, '--detach', '--dir', dir);
  const http = (await readState(dir))?.nodes[0]?.http ?? '';
  const grp = (line: string) => timed(process.execPath, command, ...line.split(' '), '--node', http);
  const etcdctl = (line: string) => timed('etcdctl', ...line.split(' '), '--endpoints', etcd?.endpoints[0] ?? '');
  const floor = timed(process.execPath, writeFloor(http));
  await grp('kv put colour blue')();
  await grp('dfs put floor.cjs floor.cjs')();
  if (etcd !== undefined) await etcdctl('put colour blue')();

  for (const [name, line] of Object.entries({
    'kv get': 'kv get colour',
    'swim members': 'swim members',
    'dfs ls': 'dfs ls',
  })) {
    const peer = name === 'kv get' && etcd !== undefined ? etcdctl('get colour') : undefined;
    const sides = { grp: grp(line), etcdctl: peer, 'Node.js with oclif': floor };
    const results = await inTurns(Number(values.turns) * startsPerTurn, sides);
    table.push(figureOf({ what: `Command: grp ${name}`, unit: 'ms', isLessBetter: true }, results, (tookMs) => tookMs));
  }
} finally {
  await etcd?.stop();
  run(process.execPath, command, 'cluster', 'down', '--timeout', '1ms', '--dir', dir);
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
}
console.log(values.json ? JSON.stringify({ schema: 'grp.bench.command/1', table }) : tableText(table));
