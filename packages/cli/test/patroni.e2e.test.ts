// Patroni chooses the leader of a PostgreSQL cluster with etcd's API. Its part for this runs here without a database.
import { spawn, spawnSync } from 'node:child_process';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect, onTestFinished, test } from 'vitest';
import { killClusterNow } from '../src/commands/cluster/control.ts';
import { runGrp } from './support/process.ts';

const python = '/usr/bin/python3';
const hasPatroni = spawnSync(python, ['-c', 'import patroni.dcs.etcd3']).status === 0;
const why = hasPatroni ? '' : " (did not run: Debian's package patroni is not installed)";

/** Two candidates, which do in each round what Patroni does, and print who leads. */
const candidates = `
import sys, threading
from patroni.dcs.etcd3 import Etcd3
from patroni.exceptions import DCSError

def run(name):
    times = {"ttl": 6, "loop_wait": 1, "retry_timeout": 3}
    dcs = Etcd3({"name": name, "scope": "test", "hosts": sys.argv[1], **times})
    while True:
        try:
            dcs.touch_member({"state": "running"})
            cluster = dcs.get_cluster()
            if cluster.is_unlocked():
                dcs.attempt_to_acquire_leader()
            elif cluster.leader.name == name:
                dcs.update_leader(None)
            print(name, "nobody" if cluster.is_unlocked() else cluster.leader.name, flush=True)
        except DCSError as cause:
            print(repr(cause), file=sys.stderr, flush=True)
        dcs.watch(None, 1)

for name in "ab":
    threading.Thread(target=run, args=name).start()
`;

test.skipIf(!hasPatroni)(`a leader that Patroni has elected stays when a server is killed${why}`, async () => {
  const dir = mkdtempSync(join(tmpdir(), 'grp-patroni-'));
  onTestFinished(() => killClusterNow(dir));
  const grp = (...args: string[]) => runGrp(...args, '--dir', dir);
  expect(await grp('cluster', 'up', '-n', '3', '--role', 'kv', '--base-port', '0', '--detach')).toMatchObject({
    code: 0,
  });
  const [{ endpoints }] = (await grp('kv', 'endpoints')).documents as [{ readonly endpoints: readonly string[] }];
  const child = spawn(python, ['-c', candidates, endpoints.join(',')], { stdio: ['ignore', 'pipe', 'inherit'] });
  onTestFinished(() => void child.kill('SIGKILL'));
  let seen: string[] = [];
  createInterface({ input: child.stdout }).on('line', (line) => seen.push(line));
  const leaderSeenBy = (name: string): string | undefined =>
    seen.findLast((line) => line.startsWith(name) && !line.endsWith('nobody'))?.slice(2);
  await expect.poll(() => leaderSeenBy('a') ?? leaderSeenBy('b')).toMatch(/^[ab]$/);
  const leader = leaderSeenBy('a') ?? leaderSeenBy('b');

  const [{ servers }] = (await grp('kv', 'members')).documents as [
    { readonly servers: readonly { readonly name: string; readonly leader: boolean }[] },
  ];
  const killed = servers.find((server) => server.leader)?.name ?? '';
  seen = [];
  expect(await grp('cluster', 'kill', killed)).toMatchObject({ code: 0 });
  // More rounds than the leader's lease would last without a renewal.
  await expect.poll(() => seen.length).toBeGreaterThan(16);
  expect(new Set(seen)).toEqual(new Set([`a ${leader}`, `b ${leader}`]));
});
