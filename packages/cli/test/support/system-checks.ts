// Runs the packed command on this operating system, and prints a line for each check. Exit code 8: one has failed.
// It imports only Node.js, so it runs without the set-up of a clone.
//
//   node system-checks.ts UNPACKED-PACKAGE BASE-PORT [PART-OF-A-TITLE-TO-SKIP]
import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, existsSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

const [unpacked = '', port = '7946', skipped] = process.argv.slice(2);
const { bin } = JSON.parse(readFileSync(join(unpacked, 'package.json'), 'utf8')) as { bin: { grp: string } };
const program = resolve(unpacked, bin.grp);
const isWindows = process.platform === 'win32';
const folder = mkdtempSync(join(tmpdir(), 'grp checks '));
const timeoutMs = 90_000;
const pathName = Object.keys(process.env).find((name) => name.toUpperCase() === 'PATH') ?? 'PATH';
const env = {
  ...process.env,
  [pathName]: [folder, dirname(process.execPath), process.env[pathName]].join(delimiter),
  // Options that libraries of the command stumble over.
  NODE_OPTIONS: `${process.env['NODE_OPTIONS'] ?? ''} --no-deprecation --frozen-intrinsics --no-warnings`,
  GRP_NODE: `127.0.0.1:${Number(port) + 7}`,
};

const inFolder = (name: string): string => join(folder, name);
const readText = (name: string): string => (existsSync(inFolder(name)) ? readFileSync(inFolder(name), 'utf8') : '');

/** Its output goes to the file with this name. */
function start(args: readonly string[], log: string): ChildProcess {
  const output = openSync(inFolder(log), 'w');
  const options = { cwd: folder, env: env };
  const child = spawn(process.execPath, [program, ...args], { ...options, stdio: ['ignore', output, output] });
  closeSync(output);
  return child;
}

async function kill(child: ChildProcess | undefined): Promise<void> {
  if (child?.kill('SIGKILL') === true) await once(child, 'exit');
}

async function grp(args: readonly string[], { code = 0 } = {}): Promise<string> {
  const child = start(args, 'command.log');
  const timer = setTimeout(() => child.kill('SIGKILL'), timeoutMs);
  await once(child, 'exit');
  clearTimeout(timer);
  const output = readText('command.log').trim();
  assert.equal(child.exitCode, code, `grp ${args.join(' ')} has ended with ${child.exitCode}: ${output}`);
  return output;
}

async function until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  for (const deadline = Date.now() + timeoutMs; !(await holds()); await sleep(200)) {
    assert.ok(Date.now() < deadline, `${what} has not happened. The node says: ${readText('node.log').slice(-1_000)}`);
  }
}

let node: ChildProcess | undefined;

async function startNode(dataDir: string, ...flags: readonly string[]): Promise<void> {
  await kill(node);
  const place = ['--bind', `127.0.0.1:${port}`, '--data-dir', dataDir, '--dfs-replicas', '1'];
  node = start(['node', 'start', '--name', 'a', '--role', 'kv,dfs', ...place, ...flags], 'node.log');
  const ask = (): Promise<Response> => fetch(`http://${env.GRP_NODE}/readyz`);
  await until('The start', async () => (await ask().catch(() => undefined))?.ok === true);
}

/** A script that runs a program of Node.js with its own arguments, as `npm` does. */
function writeTool(name: string, source: string): void {
  writeFileSync(inFolder(`${name}.cjs`), `const fs = require('node:fs');\n${source}`);
  if (isWindows) writeFileSync(inFolder(`${name}.cmd`), `@node "%~dp0${name}.cjs" %*\r\n`);
  else writeFileSync(inFolder(name), `#!/bin/sh\nnode "$0.cjs" "$@"\n`, { mode: 0o755 });
}

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

writeTool('note', 'fs.writeFileSync(process.argv[2], JSON.stringify(process.argv.slice(3)));');
writeTool('linger', "fs.writeFileSync('linger.pid', String(process.pid)); setTimeout(() => {}, 120_000);");
const content = randomBytes(300_000);

const checks: Readonly<Record<string, () => Promise<void>>> = {
  async 'a node stores a key and a file'() {
    await startNode('data');
    writeFileSync(inFolder('file.bin'), content);
    await grp(['kv', 'put', 'colour', 'blue']);
    await grp(['dfs', 'put', 'file.bin', 'kept.bin']);
    await grp(['raft', 'backup', 'kv.backup', '--group', 'kv']);
    await grp(['kv', 'put', 'after', 'the snapshot']);
  },
  async 'a second node cannot use the data directory'() {
    assert.match(await grp(['node', 'start', '--bind', '127.0.0.1:0', '--data-dir', 'data'], { code: 6 }), /in use/);
  },
  async 'a lock runs a script, and passes its arguments as they are'() {
    const words = ['two words', 'a&b', ''];
    await grp(['kv', 'lock', 'tool', '--', 'note', 'lock.json', ...words]);
    assert.deepEqual(JSON.parse(readText('lock.json')), words);
  },
  async 'the time limit of a job ends the program that its script has started'() {
    const job = ['job', 'once', 'slow', '--cron', '* * * * *', '--time-limit', '8s'];
    await grp([...job, '--', 'linger'], { code: isWindows ? 1 : 143 });
    const pid = Number(readText('linger.pid'));
    assert.ok(pid > 0, 'The program has not begun.');
    await until('The end of the program', () => !isRunning(pid));
  },
  async 'the data survives a kill, and a line in a file of jobs keeps its quotes'() {
    writeFileSync(inFolder('jobs.yaml'), 'quoted:\n  cron: 0 0 1 1 *\n  command: node note.cjs job.json "two words"\n');
    await startNode('data', '--jobs', 'jobs.yaml');
    assert.equal(await grp(['kv', 'get', 'after']), 'the snapshot');
    await grp(['dfs', 'get', 'kept.bin', 'copy.bin']);
    assert.ok(content.equals(readFileSync(inFolder('copy.bin'))), 'The file has changed.');
    await grp(['job', 'run', 'quoted']);
    await until('The job', () => readText('job.json') !== '');
    assert.equal(readText('job.json'), '["two words"]');
  },
  async 'a backup becomes a new store'() {
    await kill(node);
    await grp(['raft', 'restore', 'kv.backup', '--data-dir', 'restored', '--name', 'a']);
    await startNode('restored');
    assert.equal(await grp(['kv', 'get', 'colour']), 'blue');
  },
};

for (const [title, check] of Object.entries(checks)) {
  try {
    const isSkipped = skipped !== undefined && title.includes(skipped);
    if (!isSkipped) await check();
    console.log(`${isSkipped ? 'skipped' : 'ok'}: ${title}`);
  } catch (error) {
    console.log(`FAILED: ${title}: ${(error as Error).message}`);
    process.exitCode = 8;
  }
}
await kill(node);
rmSync(folder, { recursive: true, force: true, maxRetries: 10 });
