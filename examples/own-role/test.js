// Runs the role on three nodes, kills the leader with SIGKILL, starts it again, and checks that no seat is lost.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

const folder = mkdtempSync(join(tmpdir(), 'seats-'));
try {
  const { nodes } = grp('cluster up -n 3 --role swim,./seats.js --capacity 4 --base-port 0 --detach');
  for (const [index, node] of nodes.entries()) assert.equal((await book(node, `guest of ${node.id}`)).seat, index + 1);

  const { leader } = grp('cluster wait --for leader');
  const killed = nodes.find(({ id }) => id === leader);
  const survivor = nodes.find(({ id }) => id !== leader);
  grp(`cluster kill ${leader}`);
  assert.equal((await book(survivor, 'ann')).seat, 4);
  assert.match((await book(survivor, 'bob')).error.message, /all 4 seats are taken/);

  grp(`cluster restart ${leader}`);
  const { guests } = await ask(killed, '/v1/seats/list');
  assert.deepEqual(guests, ['guest of n1', 'guest of n2', 'guest of n3', 'ann']);
  assert.match(await (await fetch(`${killed.http}/metrics`)).text(), /^seats_booked 4$/m);
  assert.deepEqual(grp(`node status --node ${leader}`).summaries, { seats: '4 of 4 seats booked' });
  console.log(`booked 4 seats on three nodes, and ${leader} was killed once`);
} finally {
  try {
    grp('cluster down');
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

function grp(line) {
  const words = [...line.split(' '), '--dir', folder, '--json'];
  return JSON.parse(execFileSync('grp', words, { cwd: import.meta.dirname, encoding: 'utf8' }));
}

function book(node, guest) {
  const headers = { 'content-type': 'application/json' };
  return ask(node, '/v1/seats/book', { method: 'POST', headers, body: JSON.stringify({ guest }) });
}

/** Asks again while the nodes have no leader. That is safe, because both requests are idempotent. */
async function ask(node, path, request) {
  for (let tries = 1; ; tries++) {
    const response = await fetch(node.http + path, request);
    const reply = await response.json();
    if (response.status < 500 || tries === 100) return reply;
    await sleep(200);
  }
}
