// Each command of grp does its work once, as it is installed, on the oldest Node.js. Other tests look at what it prints.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { COMMANDS } from '../src/commands.ts';
import { foreignOutput, installed, type Installed, type InstalledProcess } from './support/installed.ts';

/**
 * Lines of the shell, in order. After `#`, `until: TEXT` says that a command continues, and what it prints first; it is
 * then ended, unless the line ends with `&`. `again` allows for an election or a slow peer. The paragraphs between two
 * lines `---` run at the same time. The first one needs no cluster, and has a directory of its own.
 */
const script = String.raw`
grp --help
grp help node
grp completion bash
grp metrics rules
grp metrics dashboard
grp lab ls
grp lab run gms2-crash --out lesson.json
grp lab replay lesson.json
grp lab export lesson.json --format html --out lesson.html
grp lab open gms2-crash --no-open # until: http://
echo '{"src":"c1","dest":"n1","body":{"type":"init","msg_id":1,"node_id":"n1","node_ids":["n1"]}}' | grp lab maelstrom --workload lin-kv
grp sim run swim --seed 1 --scenario kill --nodes 5 --duration 30s --trace run.ndjson
grp sim explain run.ndjson
grp gms workers --level gms1 --workers 2 --duration 1s
grp bench swim --sizes 3 --runs 1 --steady 0 --against none # until: 3 members
grp demo # until: 1. Starting
grp node start --name alone --bind 127.0.0.1:0 --http 127.0.0.1:0 # until: is ready

node -e 'console.log(crypto.randomBytes(32).toString("base64"))' > cluster.key && chmod 600 cluster.key
grp cluster up -n 3 --role swim,gms,raft,chat,dfs,kv,tracker --key-file cluster.key --detach --timeout 2m
grp cluster status --json > cluster.json
grp cluster logs n1
grp doctor --bind 127.0.0.1:0 # again
grp top --once # again
grp console --no-open
grp node status
grp node api
grp node faults --clear
grp node check-stop n3 # again
grp node events --duration 100ms
---
grp swim members
grp swim events --duration 100ms
grp swim tags --set rack=a
grp swim event deploy v1
grp swim query load --timeout 1s # again
grp swim rtt
grp swim health
grp swim bandwidth
grp swim reset
grp swim reset_time
grp swim keys # again
grp swim join 127.0.0.1:$(field 'nodes[1].ports.swim') --node n1
grp gms view
grp gms mcast hello
grp gms tail --duration 100ms
grp gms workers --duration 1s
grp messenger --tracker 127.0.0.1:$(field 'nodes[0].ports.tracker') --nick eve --group tea & # until: tea
grp tracker groups --node n1
grp tracker members tea --node n1 # again
grp tracker policy tea --moderated --node n1
grp tracker invite tea bob --node n1
grp tracker uninvite tea bob --node n1
grp tracker role tea eve owner --node n1
grp tracker kick tea eve --node n1
grp tracker ban tea eve --node n1
grp tracker unban tea eve --node n1
grp tracker motd welcome --node n1
grp tracker metrics --node n1
grp tracker drop tea --node n1

for name in ann bob; do echo 'long password' | grp chat register $name --password-stdin || exit; done
echo 'long password' | grp chat login ann --password-stdin
grp chat send general hello
grp chat history general
grp chat watch general --after 0 --count 1
grp chat rooms
grp chat users
grp chat unread
grp chat invite general --page https://chat.example.org
grp chat uninvite $(grp chat members general | grep -o '[0-9a-f]\{64\}')
grp chat members general
grp chat search hello
grp chat delete-message general 1
grp chat create-room plans
grp chat add-member plans bob
grp chat remove-member plans bob
grp chat delete-room plans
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
grp chat export chat.jsonl
grp chat import chat.jsonl --data-dir imported --name server1

yes grp | head -c 400000 > sent && grp dfs put sent file && grp dfs put sent other
grp dfs get file received && cmp sent received
grp dfs cat file --range 0-3
grp dfs ls
grp dfs stat file
grp dfs versions file
grp dfs get-versions file 1 versions
grp dfs store
grp dfs setrep 3
grp dfs repair # again
grp dfs export exported
grp dfs put -r exported
grp dfs rm -r exported --yes
grp dfs backup files.backup
grp dfs restore files.backup --check
grp dfs restore-version file $(grp dfs stat file --json | grep -o '"version":[0-9]*' | head -n 1 | cut -d : -f 2)
grp dfs rm file
grp dfs delete other
grp dfs key ann --json > key.json
grp dfs keys
grp dfs bucket photos --owner ann
grp dfs buckets
grp dfs revoke $(grep -o 'GRP[0-9A-Z]*' key.json | head -n 1)

grp kv put colour blue
grp kv get colour
grp kv watch colour --from 1 --prefix # until: blue
grp kv txn '{"if":[{"key":"colour","value":"blue"}],"do":[{"put":"colour","value":"green"}]}'
grp kv ls
grp kv del colour
grp kv rm colour
grp kv compact 2
grp kv lease grant 60
grp kv lock backup -- true
grp kv elect worker -- true
grp kv members
grp kv endpoints
grp job once report --cron '0 2 * * *' -- true
grp job ls
grp job runs report
grp job pause report
grp job resume report
grp job run report
grp job rm report
---
grp raft status --group raft
grp raft map put colour blue # again
grp raft log --group raft
grp raft snapshot --group raft
grp raft verify --group raft # again
grp raft transfer --group raft # again
grp backup backups # again
grp restore backups --data-dir all-restored --name server1
grp raft backup raft.backup --group raft
grp raft restore raft.backup --data-dir restored --name server1
grp raft demote n3 --group raft # again
grp raft remove n3 --group raft # again
grp raft add n3 --group raft # again
grp raft promote n3 --group raft # again
grp cluster pause n3
grp cluster resume n3
grp cluster partition n1,n2/n3
grp cluster heal
grp gms kill n3
grp cluster kill n2
grp cluster restart n2
grp node retire n2 --cancel # again
grp cluster wait --for leader
grp node forget n3 # again
grp swim leave --node n2
grp node stop --node n1
grp cluster down
grp raft recover --data-dir .grp/nodes/n1/data --group kv --accept-data-loss
grp raft refill --data-dir .grp/nodes/n2/data --group raft --accept-data-loss
grp node set-aside --data-dir .grp/nodes/n2/data
grp raft fork --data-dir .grp/nodes/n3/data --label staging
`;

/** Prints a field of the cluster's state. */
const field = `field() { node -p "require('./cluster.json').$1"; }`;

function parseSteps(paragraph: string) {
  return paragraph.split('\n').map((text) => {
    const [command = '', comment = ''] = text.split(' # ');
    return {
      line: command.replace(/ &$/, ''),
      stays: command.endsWith(' &'),
      until: /^until:\s*(.*)/.exec(comment)?.[1],
      isRepeated: comment === 'again',
    };
  });
}

type Step = ReturnType<typeof parseSteps>[number];

const stages = script
  .trim()
  .split('\n---\n')
  .map((stage) => stage.split('\n\n').map(parseSteps));
const [alone, cluster] = ['alone', 'cluster'].map((name) => mkdtempSync(join(tmpdir(), `grp-every-${name}-`))) as [
  string,
  string,
];
const staying: InstalledProcess[] = [];
let grp: Installed;

beforeAll(async () => void (grp = await installed()), 600_000);
afterAll(async () => {
  for (const { child } of staying) child.kill('SIGKILL');
  await start('grp cluster down', cluster).ended;
  for (const cwd of [alone, cluster]) rmSync(cwd, { recursive: true, force: true, maxRetries: 3 });
});

function start(line: string, cwd: string): InstalledProcess {
  return grp.start(`${field}; ${line}`, { cwd, env: { GRP_TIMEOUT: '60s' } });
}

async function runToEnd(line: string, cwd: string): Promise<object> {
  const { child, ended } = start(line, cwd);
  child.stdin.end();
  const { code, stdout, stderr } = await ended;
  return { code, problem: code !== 0 || foreignOutput.test(stderr) ? stdout + stderr : '' };
}

async function runUntil(line: string, cwd: string, text: string, stays: boolean): Promise<object> {
  const running = start(`exec ${line}`, cwd);
  const { child, printed, ended } = running;
  staying.push(running);
  await vi.waitFor(() => expect(printed.stdout + printed.stderr).toContain(text), { timeout: 60_000 });
  if (!stays) child.kill('SIGINT');
  const code = stays ? 0 : (await ended).code;
  // A command that is interrupted before its work is done says so with 130.
  return { code: code === 130 ? 0 : code, problem: foreignOutput.test(printed.stderr) ? printed.stderr : '' };
}

test('the script has every command', () => {
  const names = Object.keys(COMMANDS).map((id) => id.replace(':', ' '));
  expect(names.filter((name) => !new RegExp(`grp ${name}(?: |$)`, 'm').test(script))).toEqual([]);
});

const success = { code: 0, problem: '' };

async function runStep({ line, until, stays, isRepeated }: Step, cwd: string): Promise<object> {
  const run = () => (until === undefined ? runToEnd(line, cwd) : runUntil(line, cwd, until, stays));
  const deadline = performance.now() + (isRepeated ? 60_000 : 0);
  let result = await run();
  while (!isDeepStrictEqual(result, success) && performance.now() < deadline) result = await sleep(500).then(run);
  return result;
}

describe.each(stages.map((paragraphs) => ({ paragraphs })))('stage %$', ({ paragraphs }) => {
  describe.concurrent.each(paragraphs.map((steps) => ({ steps })))('paragraph %$', ({ steps }) => {
    const cwd = steps === stages[0]?.[0] ? alone : cluster;
    test.each(steps)('$line', { concurrent: false, retry: 0, timeout: 180_000 }, async (step) => {
      expect(await runStep(step, cwd)).toEqual(success);
      expect(grp.warnings()).toBe('');
    });
  });
});
