// One process: a note survives a restart, the job counts it, and SIGTERM ends the process with 0.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

const folder = mkdtempSync(join(tmpdir(), 'service-'));
let child;

async function until(what, find) {
  for (const end = Date.now() + 60_000; Date.now() < end; await sleep(50)) {
    const found = await find();
    if (found) return found;
  }
  throw new Error(`not within 60 s: ${what}`);
}

async function run(use) {
  const env = { ...process.env, PORT: '0', BIND: '127.0.0.1:0', DATA_DIR: folder };
  child = spawn(process.execPath, ['server.js'], { env, stdio: ['ignore', 'pipe', 'inherit'] });
  let output = '';
  child.stdout.on('data', (text) => (output += text));
  const [, port] = await until('it listens', () => /port (\d+)/.exec(output));
  const url = `http://127.0.0.1:${port}`;
  await until('it is ready', async () => (await fetch(`${url}/readyz`)).ok);
  await use(url);
  await until('the job has counted the note', () => output.includes(': 1 notes'));
  child.kill('SIGTERM');
  assert.deepEqual(await once(child, 'exit'), [0, null]);
}

try {
  await run(async (url) => assert((await fetch(`${url}/notes/milk`, { method: 'PUT', body: 'buy some' })).ok));
  await run(async (url) => assert.deepEqual(await (await fetch(`${url}/notes`)).json(), { milk: 'buy some' }));
  console.log('well: the note is kept, and the job counts it');
} finally {
  child?.kill('SIGKILL');
  rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
}
