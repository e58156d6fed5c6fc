// Three processes with a cluster key. One is killed, and gets the strokes, the catalogue and the files back when it returns.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const folder = mkdtempSync(join(tmpdir(), 'whiteboard-'));
const keyFile = join(folder, 'cluster.key');
writeFileSync(keyFile, randomBytes(32).toString('base64'), { mode: 0o600 });
const firstPort = 20_000 + 30 * Math.floor(Math.random() * 300);
const seeds = [0, 10, 20].map((offset) => `127.0.0.1:${firstPort + offset}`);
const children = [];

/** Starts an instance, and returns a function that sends it a request. */
async function start(index) {
  const env = { ...process.env, DATA_DIR: join(folder, String(index)), KEY_FILE: keyFile };
  const args = [...process.execArgv, 'server.js', '0', seeds[index], ...seeds];
  const child = spawn(process.execPath, args, { env, stdio: ['ignore', 'pipe', 'inherit'] });
  children[index] = child;
  const [line] = await Promise.race([once(child.stdout, 'data'), once(child, 'exit')]);
  const [, port] = /port (\d+)/.exec(line) ?? assert.fail(`the instance ${index} has ended`);
  return async (method, path, value) => {
    const response = await fetch(`http://127.0.0.1:${port}${path}`, { method, body: JSON.stringify(value) });
    return response.ok ? response.json() : response.status;
  };
}

try {
  const [ann, bob, cem] = await Promise.all([0, 1, 2].map(start));
  await ann('POST', '/strokes', 'line');
  assert.deepEqual(await cem('POST', '/strokes', 'circle'), ['line', 'circle']);
  assert.deepEqual(await cem('PUT', '/saved/plan'), ['plan']);
  assert.equal(await bob('PUT', '/saved/plan'), 409);

  children[2].kill('SIGKILL');
  await bob('POST', '/strokes', 'dot');
  const back = await start(2);
  assert.deepEqual(await back('POST', '/strokes', 'arrow'), ['line', 'circle', 'dot', 'arrow']);
  assert.deepEqual(await back('GET', '/saved/plan'), ['line', 'circle']);
  console.log('well: the instance that was killed has the strokes and the saved drawing');
} finally {
  for (const child of children) child.kill('SIGKILL');
  rmSync(folder, { recursive: true, force: true, maxRetries: 10 });
}
