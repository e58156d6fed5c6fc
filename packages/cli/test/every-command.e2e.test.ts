// Each command of grp does its work once, as it is installed, on the oldest Node.js. Other tests look at what it prints.
import { once } from 'node:events';
import { mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { isLong } from '@grp/testkit/long';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { COMMANDS } from '../src/commands.ts';
import { foreignOutput, installed, type Installed, type InstalledProcess } from './support/installed.ts';

/**
 * Lines of the shell, in order. After `#`, `until: TEXT` says that a command continues, and what it prints first; it is
 * then ended, unless the line ends with `&`. `again` allows for an election or a slow peer. The paragraphs between two
 * lines `---` run at the same time. The first one needs no cluster, and has a directory of its own.
 *
 * Two columns run a line once more. `full` is for commands that print and can be repeated: stdout has room for one byte.
 * `signal: CODE` is the exit code after a SIGINT while a node is silent, or after `until` (default: 0).
 *
 * Commands that only print a result share the code for that, so only the long run tries `full` on all of them.
 */
const script = String.raw`
grp --help # full
grp --version # full
grp help node # full
grp completion bash # full
grp metrics rules # full
grp metrics dashboard # full
grp lab ls # full
grp lab run gms2-crash --out lesson.json # full
grp lab replay lesson.json # full
grp lab export lesson.json --format html --out lesson.html # full
grp lab open gms2-crash --no-open # until: http://
echo '{"src":"c1","dest":"n1","body":{"type":"init","msg_id":1,"node_id":"n1","node_ids":["n1"]}}' | grp lab maelstrom --workload lin-kv
grp sim run swim --seed 1 --scenario kill --nodes 5 --duration 30s --trace run.ndjson # full
grp sim explain run.ndjson # full
grp gms workers --level gms1 --workers 2 --duration 1s
grp demo # until: 1. Starting # signal: 130
grp node start --name alone --bind 127.0.0.1:0 --http 127.0.0.1:0 # until: is ready

grp keygen cluster.key
grp cluster up -n 3 --role swim,gms,raft,chat,dfs,kv,tracker --key-file cluster.key --detach --timeout 2m
grp cluster status --json > cluster.json
grp cluster logs n1 # full
grp doctor --bind 127.0.0.1:0 # again # full
grp top --once # again # full
grp console --no-open # until: http://
grp node status # full
grp node ca # full
grp node api # full
grp node faults --clear # full
grp node check-stop n3 # again # full
grp node events --duration 100ms # signal: 0
---
grp swim members # full
grp swim events --duration 100ms
grp swim tags --set rack=a # full
grp swim event deploy v1 # full
grp swim query load --timeout 1s # again
grp swim rtt # full
grp swim health # full
grp swim bandwidth # full
grp swim reset # full
grp swim reset_time # full
grp swim keys # again # full
grp swim join 127.0.0.1:$(field 'nodes[1].ports.swim') --node n1
grp gms view # full
grp gms mcast hello # full
grp gms tail --duration 100ms
grp gms workers --duration 1s
grp messenger --tracker 127.0.0.1:$(field 'nodes[0].ports.tracker') --nick eve --group tea & # until: tea
grp tracker groups --node n1 # full
grp tracker members tea --node n1 # again # full
grp tracker policy tea --moderated --node n1 # full
grp tracker invite tea bob --node n1
grp tracker uninvite tea bob --node n1
grp tracker role tea eve owner --node n1
grp tracker kick tea eve --node n1
grp tracker ban tea eve --node n1
grp tracker unban tea eve --node n1
grp tracker motd welcome --node n1 # full
grp tracker metrics --node n1 # full
grp tracker drop tea --node n1

for name in ann bob; do echo 'long password' | grp chat register $name --password-stdin || exit; done
echo 'long password' | grp chat login ann --password-stdin
grp chat send general hello # signal: 130
grp chat history general # full
grp chat watch general --after 0 --count 1 # full
grp chat rooms # full
grp chat users # full
grp chat unread # full
grp chat invite general --page https://chat.example.org
grp chat uninvite $(grp chat members general | grep -o '[0-9a-f]\{64\}')
grp chat members general # full
grp chat search hello # full
grp chat delete-message general 1
grp chat create-room plans
grp chat add-member plans bob
grp chat remove-member plans bob
grp chat delete-room plans
grp chat join lunch
grp chat leave lunch
grp chat close-room lunch
grp chat create-account guest
grp chat retention --days 365 # full
printf 'long password\nlonger password\n' | grp chat passwd --password-stdin
grp chat logout
grp chat reset-password bob
grp chat close-account bob
echo 'longer password' | grp chat login ann --password-stdin && echo 'longer password' | grp chat delete-account --password-stdin
grp chat export chat.jsonl # full # signal: 130
grp chat export - # full # signal: 130
grp chat import chat.jsonl --data-dir imported --name server1

yes grp | head -c 400000 > sent && grp dfs put sent file && grp dfs put sent other
grp dfs get file received && cmp sent received
grp dfs get file - # full # signal: 130
grp dfs get file again # signal: 130
grp dfs put - piped # signal: 130
grp dfs cat file --range 0-3 # full # signal: 130
grp dfs ls # full
grp dfs stat file # full
grp dfs versions file # full
grp dfs get-versions file 1 versions # full # signal: 130
grp dfs store # full
grp dfs setrep 3
grp dfs repair # again
grp dfs export exported # full # signal: 130
grp dfs put -r exported # full # signal: 130
grp dfs rm -r exported --yes # signal: 130
grp dfs backup files.backup # full # signal: 130
grp dfs backup - # full # signal: 130
grp dfs restore files.backup --check # full
grp dfs restore files.backup # full # signal: 130
grp dfs restore-version file $(grp dfs stat file --json | grep -o '"version":[0-9]*' | head -n 1 | cut -d : -f 2)
grp dfs rm file
grp dfs delete other
grp dfs key ann --json > key.json
grp dfs keys # full
grp dfs bucket photos --owner ann
grp dfs buckets # full
grp dfs revoke $(grep -o 'GRP[0-9A-Z]*' key.json | head -n 1)

grp kv put colour blue # full # signal: 130
grp kv get colour # full
grp kv watch colour --from 1 --prefix # until: blue # full
grp kv get colour --json # full
grp kv watch colour --from 1 --count 1 # full # signal: 130
grp kv txn '{"if":[{"key":"colour","value":"blue"}],"do":[{"put":"colour","value":"green"}]}' # full
grp kv ls # full
grp kv del colour # full
grp kv rm colour # full
grp kv compact 2
grp kv lease grant 60 # full
grp kv lock backup -- true # signal: 130
grp kv elect worker -- true # signal: 130
grp kv members # full
grp kv endpoints # full
grp job once report --cron '0 2 * * *' -- true # signal: 130
grp job ls # full
grp job runs report # full
grp job pause report # full
grp job resume report # full
grp job run report
grp job rm report
---
grp raft status --group raft # full
grp raft map put colour blue # again # full
grp raft log --group raft # full
grp raft snapshot --group raft
grp raft verify --group raft # again
grp raft transfer --group raft # again
grp backup backups # again # full # signal: 130
grp restore backups --data-dir all-restored --name server1
grp raft backup raft.backup --group raft # full # signal: 130
grp raft backup - --group raft # full # signal: 130
grp raft restore raft.backup --data-dir restored --name server1
grp raft demote n3 --group raft # again
grp raft remove n3 --group raft # again
grp raft add n3 --group raft # again
grp raft promote n3 --group raft # again
grp cluster pause n3
grp cluster resume n3
grp cluster partition n1,n2/n3
grp cluster heal # full
grp gms kill n3
grp cluster wait --for converged
grp cluster kill n2
grp cluster restart n2
grp node retire n2 --cancel # again
grp cluster wait --for leader # full
grp node forget n3 # again
grp swim leave --node n2
grp node stop --node n1
grp cluster down
grp raft recover --data-dir .grp/nodes/n1/data --group kv --key-file cluster.key --accept-data-loss
grp raft refill --data-dir .grp/nodes/n2/data --group raft --accept-data-loss
grp node set-aside --data-dir .grp/nodes/n2/data
grp raft fork --data-dir .grp/nodes/n3/data --label staging
`;

/** Prints a field of the cluster's state. */
const field = `field() { node -p "require('./cluster.json').$1"; }`;

/** Matches the lines that stream their output, or print it without the code that all commands share. */
const hasOwnOutput = /# (?:signal|until): |^grp (?:--|help |completion |top |cluster logs |chat watch |metrics )/;

function parseSteps(paragraph: string) {
  return paragraph.split('\n').map((text) => {
    const [command = '', ...columns] = text.split(' # ');
    const valueOf = (name: string) => columns.find((one) => one.startsWith(`${name}: `))?.slice(name.length + 2);
    return {
      line: command.replace(/ &$/, ''),
      stays: command.endsWith(' &'),
      until: valueOf('until'),
      isRepeated: columns.includes('again'),
      fillsStdout: columns.includes('full') && (isLong || hasOwnOutput.test(text)),
      signalCode: valueOf('signal'),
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
  return { code, problem: foreignOutput.test(printed.stderr) ? printed.stderr : '' };
}

/** A limit on the size of files stands for a full disk. The file is sparse, so the command's other files have room. */
async function runOnFullDisk(line: string, cwd: string): Promise<object> {
  const blocks = 200_000;
  const file = join(mkdtempSync(join(alone, 'full-')), 'stdout');
  writeFileSync(file, '');
  truncateSync(file, blocks * 512 - 1);
  return runToEnd(`ulimit -f ${blocks}; ${line} >> ${file}`, cwd);
}

async function runInterrupted(line: string, cwd: string): Promise<number | string> {
  const silent = createServer((socket) => socket.resume().on('error', () => {}));
  await once(silent.listen(0, '127.0.0.1'), 'listening');
  const running = start(
    `export GRP_NODE=http://127.0.0.1:${(silent.address() as AddressInfo).port}; exec ${line}`,
    cwd,
  );
  staying.push(running);
  silent.once('connection', () => running.child.kill('SIGINT'));
  const { code, stderr } = await running.ended;
  silent.close();
  expect(stderr).not.toMatch(foreignOutput);
  return code === 'SIGINT' ? 130 : code;
}

test('the script has every command', () => {
  const names = Object.keys(COMMANDS).map((id) => id.replace(':', ' '));
  expect(names.filter((name) => !new RegExp(`grp ${name}(?: |$)`, 'm').test(script))).toEqual([]);
});

const success = { code: 0, problem: '' };
const incomplete = {
  code: expect.toSatisfy((code: number) => code > 0),
  problem: expect.stringContaining('The output is incomplete'),
};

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
      const { line, until, fillsStdout, signalCode } = step;
      const isSignalled = until === undefined && signalCode !== undefined;
      expect({
        usual: await runStep(step, cwd),
        full: fillsStdout && (await runOnFullDisk(line, cwd)),
        signal: isSignalled && (await runInterrupted(line, cwd)),
      }).toEqual({
        usual: { ...success, code: isSignalled ? 0 : Number(signalCode ?? 0) },
        full: fillsStdout && incomplete,
        signal: isSignalled && Number(signalCode),
      });
      expect(grp.warnings()).toBe('');
    });
  });
});
