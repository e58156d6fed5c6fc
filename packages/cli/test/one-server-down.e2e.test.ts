// Each command that changes the data of a cluster works on a new cluster of three, while one server is down.
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { COMMANDS } from '../src/commands.ts';
import { grpCommand } from './support/process.ts';

/** Lines of the shell, in order. The paragraphs run at the same time. */
const table = String.raw`
for name in ann bob; do echo 'long password' | grp chat register $name --password-stdin || exit; done
echo 'long password' | grp chat login ann --password-stdin
grp chat send general hello
grp chat create-room plans
grp chat add-member plans bob
grp chat remove-member plans bob
grp chat delete-room plans
grp chat invite general --page https://chat.example.org
grp chat uninvite $(grp chat members general | grep -o '[0-9a-f]\{64\}')
grp chat delete-message general 1
grp chat join lunch
grp chat leave lunch
grp chat close-room lunch
grp chat create-account guest
grp chat retention --days 365
printf 'long password\nlonger password\n' | grp chat passwd --password-stdin
grp chat logout
grp chat reset-password bob
grp chat close-account bob
echo 'longer password' | grp chat login ann --password-stdin && echo 'longer password' | grp chat delete-account --password-stdin

echo text > sent && grp dfs put sent file && grp dfs put sent other --keep 2000
grp dfs setrep 2
grp dfs repair
grp dfs restore-version file $(grp dfs stat file --json | grep -o '"version":[0-9]*' | head -n 1 | cut -d : -f 2)
grp dfs backup files.backup && grp dfs rm file --erase && grp dfs restore files.backup --only file
grp dfs delete other
grp dfs key ann --json > key.json
grp dfs bucket photos --owner ann --quota 1GB
grp dfs revoke $(grep -o 'GRP[0-9A-Z]*' key.json | head -n 1)

grp kv put colour blue
grp kv txn '{"if":[{"key":"colour","value":"blue"}],"do":[{"put":"colour","value":"green"}]}'
grp kv del colour
grp kv rm colour
grp kv compact 2
grp kv lease grant 60
grp kv lock backup -- true
grp kv elect worker -- true
grp job once report --cron '0 2 * * *' -- true
grp job pause report
grp job resume report
grp job run report
grp job rm report
grp raft map put colour blue
grp raft snapshot --group raft
grp raft transfer --group raft
grp raft demote n3 --group raft
grp raft remove n3 --group raft
grp raft add n4 --address 127.0.0.1:$(node -p "require('./cluster.json').nodes[2].ports.raft") --group raft
`;

/** Runs after the table, and may have to wait until the member list has the failure. */
const last = 'grp node forget n3';

/** These commands keep nothing in a Raft group. A topic stands for all its commands. */
const withoutData = `
  backup, bench, cluster, completion, console, demo, doctor, gms, keygen, lab, messenger, metrics, restore, sim, swim, top, tracker,
  chat export, chat history, chat import, chat members, chat rooms, chat search, chat unread, chat users, chat watch,
  dfs buckets, dfs cat, dfs export, dfs get, dfs get-versions, dfs keys, dfs ls, dfs stat, dfs store, dfs versions,
  job ls, job runs, kv endpoints, kv get, kv ls, kv members, kv watch,
  node api, node ca, node check-stop, node events, node faults, node set-aside, node start, node status, node stop,
  raft backup, raft fork, raft log, raft recover, raft refill, raft restore, raft status, raft verify`;

/** These commands give a vote to the third server, so they need it. */
const needThird = 'node retire, raft promote';

test('each command that changes data has a row', () => {
  const others = `${withoutData}, ${needThird}`.split(',').map((name) => name.trim());
  const names = Object.keys(COMMANDS).map((id) => id.replace(':', ' '));
  const isOther = (name: string) => others.includes(name) || others.includes(name.split(' ')[0] as string);
  const hasRow = (name: string) => new RegExp(`grp ${name}(?: |$)`, 'm').test(table + last);
  expect(names.filter((name) => !isOther(name) && !hasRow(name))).toEqual([]);
});

describe('with one of three servers down', () => {
  let cwd = '';

  /** Returns the output of a line that fails. */
  function problemOf(line: string): Promise<string | undefined> {
    const grp = `grp() { ${grpCommand.map((word) => `'${word}'`).join(' ')} "$@"; }`;
    const env = { ...process.env, HOME: cwd, GRP_BASE_PORT: '0', GRP_TIMEOUT: '60s' };
    return new Promise((resolve) => {
      const ended = (error: unknown, out: string, err: string) => resolve(error === null ? undefined : out + err);
      execFile('sh', ['-c', `${grp}; ${line}`], { cwd, env }, ended).stdin?.end();
    });
  }

  beforeAll(async () => {
    cwd = mkdtempSync(join(tmpdir(), 'grp-one-down-'));
    const up = 'grp cluster up -n 3 --role swim,raft,chat,dfs,kv --detach --timeout 2m';
    const problem = await problemOf(`${up} && grp cluster status --json > cluster.json && grp cluster kill n3`);
    if (problem !== undefined) throw new Error(problem);
  }, 180_000);

  afterAll(async () => {
    await problemOf('grp cluster down');
    rmSync(cwd, { recursive: true, force: true, maxRetries: 3 });
  }, 120_000);

  const paragraphs = table.trim().split('\n\n');
  const how = { concurrent: false, retry: 0, timeout: 180_000 };

  describe.concurrent.each(paragraphs)('paragraph %$', (paragraph) => {
    test.each(paragraph.split('\n'))('%s', how, async (line) => expect(await problemOf(line)).toBeUndefined());
  });

  test('the lost node can be forgotten', how, () =>
    expect.poll(() => problemOf(last), { timeout: 60_000 }).toBeUndefined(),
  );
});
