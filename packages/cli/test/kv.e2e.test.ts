import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import type { KvLock } from '@grp/kv';
import { kvError } from '@grp/kv/internal';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { lookUp } from '../src/client/processes.ts';
import { killClusterNow } from '../src/commands/cluster/control.ts';
import { parseTransaction } from '../src/commands/kv/transaction.ts';
import { runHeld } from '../src/commands/kv/holding.ts';
import { grpCommand, runGrp, startGrp } from './support/process.ts';
import { grp } from './support/run.ts';

const dir = mkdtempSync(join(tmpdir(), 'grp-kv-'));
const kv = (...args: string[]) => {
  const end = args.indexOf('--');
  const at = end === -1 ? args.length : end;
  return runGrp('kv', ...args.slice(0, at), '--dir', dir, ...args.slice(at));
};

beforeAll(async () => {
  const up = await runGrp('cluster', 'up', '-n', '1', '--role', 'kv', '--base-port', '0', '--detach', '--dir', dir);
  if (up.code !== 0) throw new Error(`cluster up: ${JSON.stringify(up)}`);
}, 120_000);

afterAll(() => killClusterNow(dir));

test('keys are written, read, compared and deleted', async () => {
  expect(await kv('put', 'colour', 'blue')).toMatchObject({ code: 0, documents: [{ revision: 2 }] });
  expect(await kv('get', 'colour')).toMatchObject({ code: 0, documents: [{ entries: [{ value: 'blue' }] }] });
  const swap = { if: [{ key: 'colour', value: 'red' }], do: [{ put: 'colour', value: 'green' }] };
  expect(await kv('txn', JSON.stringify(swap))).toMatchObject({ code: 6 });
  expect(await kv('del', 'colour')).toMatchObject({ code: 0, documents: [{ deleted: 1 }] });
  expect(await kv('get', 'colour')).toMatchObject({ code: 3 });
});

test('keys that differ in an invisible character are listed as different lines', async () => {
  await Promise.all(['user/änn', 'user/änn\r'].map((key) => kv('put', key, 'x')));
  const { stdout } = await grp('kv', 'ls', 'user/', '--dir', dir);
  expect(stdout).toBe('user/änn\nuser/änn\\u000d\n');
});

test('a transaction comes from stdin, and an error says where its JSON is wrong', async () => {
  const [node = '', ...args] = grpCommand;
  const input = '{"do":[{"put":"piped","value":"yes"}]}';

  expect(spawnSync(node, [...args, 'kv', 'txn', '-', '--dir', dir], { input }).status).toBe(0);
  expect(await kv('get', 'piped')).toMatchObject({ documents: [{ entries: [{ value: 'yes' }] }] });
  expect(() => parseTransaction('{"do":[],}')).toThrow(/not JSON .*position 9/);
});

test('a command under a lock has the token, and its exit code passes through', async () => {
  const script = 'test "$GRP_LOCK_TOKEN" -gt 0 && exit 7';
  expect(await kv('lock', 'job', '--', 'sh', '-c', script)).toMatchObject({ code: 7 });
  expect(await kv('lock', 'job', '--', 'sh', '-c', 'kill -TERM $$')).toMatchObject({ code: 143 });
});

test('a command under a lock gets its words as typed, also those that occur twice', async () => {
  const script = 'test "$*" = "a --from job --to job"';
  expect(await kv('lock', 'job', '--', 'sh', '-c', script, 'sh', 'a', '--from', 'job', '--to', 'job')).toMatchObject({
    code: 0,
  });
});

test('a command under a lock that asks for the same lock is refused at once', async () => {
  const inner = [...grpCommand, 'kv', 'lock', 'job', '--dir', dir, '--', 'true'];
  expect(await kv('lock', 'job', '--', ...inner)).toMatchObject({ code: 6 });
  expect(await kv('lock', 'other', '--', ...inner)).toMatchObject({ code: 0 });
});

test.runIf(process.platform === 'linux').each([
  { verb: 'lock', effect: 'spares' },
  { verb: 'elect', effect: 'stops' },
])('SIGTERM to kv $verb $effect a daemon of its command', async ({ verb, effect }) => {
  // The starter lives long enough for a scan to see the daemon as its child, so grp knows of the daemon.
  const starter = `sh -c 'setsid sleep 600 >/dev/null 2>&1 & echo $!; sleep 2.5'`;
  const script = `${starter}; echo started; exec sleep 600`;
  const holder = startGrp(['kv', verb, `deploy-${verb}`, '--dir', dir, '--', 'sh', '-c', script]);
  onTestFinished(() => void holder.child.kill('SIGKILL'));
  const daemon = Number(await holder.line(/^\d+$/));
  onTestFinished(() => void (lookUp(daemon) !== undefined && process.kill(daemon, 'SIGKILL')));
  await holder.line(/^started$/);
  await sleep(2_500); // until a scan has seen the daemon without its starter

  holder.child.kill('SIGTERM');
  expect(await holder.ended).toBe(143);
  // A daemon must also survive the watcher, which acts only when grp has ended.
  await sleep(500);
  expect(lookUp(daemon) === undefined ? 'stops' : 'spares').toBe(effect);
});

const hasEtcdctl = spawnSync('etcdctl', ['version']).status === 0;

describe.skipIf(!hasEtcdctl)("etcdctl of Debian's package etcd-client", () => {
  let endpoints = '';
  beforeAll(async () => {
    const { documents } = await kv('endpoints');
    endpoints = (documents[0] as { readonly endpoints: readonly string[] }).endpoints.join(',');
  });
  const start = (...args: string[]) => {
    const environment = { ...process.env, ETCDCTL_API: '3', ETCDCTL_ENDPOINTS: endpoints };
    return spawn('etcdctl', ['--dial-timeout=30s', '--command-timeout=60s', ...args], { env: environment });
  };
  const etcdctl = async (args: readonly string[], input = '') => {
    const child = start(...args);
    child.stdin.end(input);
    child.stderr.resume();
    const output = await text(child.stdout);
    return output.trim();
  };

  /** Of a command that continues: its lines may come one by one. */
  const firstLines = async ({ stdout }: ReturnType<typeof start>, count: number) => {
    let output = '';
    while (output.split('\n').length <= count) output += String(await once(stdout, 'data'));
    return output;
  };

  test('reads, writes and deletes keys', async () => {
    expect(await etcdctl(['put', 'e/1', 'one'])).toBe('OK');
    expect(await etcdctl(['get', '--prefix', 'e/'])).toBe('e/1\none');
    const swap = 'value("e/1") = "one"\n\nput e/2 two\nget e/1\n\nput e/2 three\n\n';
    expect(await etcdctl(['txn'], swap)).toBe('SUCCESS\n\nOK\n\ne/1\none');
    expect(await etcdctl(['del', '--prefix', 'e/'])).toBe('2');
  });

  test('watches, with the changes since a revision', async () => {
    const { revision } = (await kv('put', 'w', '1')).documents[0] as { readonly revision: number };
    const watch = start('watch', 'w', '--rev', String(revision));
    expect(await firstLines(watch, 3)).toBe('PUT\nw\n1\n');
    watch.kill();
  });

  test('grants leases, locks and elects', async () => {
    expect(await etcdctl(['lease', 'grant', '60'])).toMatch(/^lease \w{16} granted with TTL\(60s\)$/);
    expect(await etcdctl(['lock', 'job', '--', 'sh', '-c', 'echo "$ETCD_LOCK_KEY"'])).toMatch(/^job\/\w+$/);
    const leader = start('elect', 'room', 'here');
    expect(await firstLines(leader, 2)).toMatch(/^room\/\w+\nhere\n$/);
    leader.kill('SIGTERM');
  });

  test('reports the members, and saves a snapshot that grp restores', async () => {
    expect(await etcdctl(['member', 'list'])).toContain(', started, n1, ');
    expect(await etcdctl(['endpoint', 'status'])).toMatch(/3\.5\.\d+/);
    expect(await etcdctl(['endpoint', 'health', '-w', 'json'])).toContain('"health":true');
    const file = join(dir, 'kv.backup');
    expect(await etcdctl(['snapshot', 'save', file])).toContain(`Snapshot saved at ${file}`);
    expect(await runGrp('raft', 'restore', file, '--check')).toMatchObject({ code: 0, documents: [{ group: 'kv' }] });
  });
});

test('a command is stopped with all its children when the lock is lost', async () => {
  const lost = new AbortController();
  const lock = {
    name: 'job',
    token: 5,
    signal: lost.signal,
    check() {
      if (lost.signal.aborted) throw kvError('KV_LOCK_LOST', { context: { name: 'job' } });
    },
  } as unknown as KvLock;
  const running = runHeld(lock, ['sh', '-c', 'trap "" TERM; sleep 600 & wait; sleep 600'], 2);
  setTimeout(() => lost.abort(), 200);
  await expect(running).rejects.toMatchObject({ code: 'KV_LOCK_LOST' });
});

test.each([
  '[]',
  '{"when":[]}',
  '{"if":[{"key":1}]}',
  '{"do":[{"put":"a"}]}',
  '{"do":[{"get":"a","delete":"a"}]}',
  'x',
])('the transaction %s is refused', (text) => {
  expect(() => parseTransaction(text)).toThrow(expect.objectContaining({ code: 'CLI_VALUE' }));
});
