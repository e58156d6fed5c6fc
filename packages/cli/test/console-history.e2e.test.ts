// The console's headline and history when a node crashes during a real network cut, in which neither side gets any
// report from the other. Needs root, `ip` and `nft`.
import { execFile, spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { ClusterOverview } from '@grp/node/api';
import { Hosts } from '@grp/testkit/namespaces';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { until } from '@grp/testkit/until';
import { expect, onTestFinished, test } from 'vitest';
import { grpCommand } from './support/process.ts';

const hasHosts = spawnSync('unshare', ['-n', 'sh', '-c', 'ip link && nft list tables']).status === 0;
/** How far a time in the console may be from the real one. The cut and the crash are further apart than this. */
const errorMs = 8_000;
const closeTo = (at: number): unknown => expect.toSatisfy((time: number) => Math.abs(time - at) < errorMs);

/** Lays out five hosts, each of which can run a node with the key-value store and a multicast group. */
async function fiveHosts() {
  const hosts = new Hosts('history', 5);
  const folder = await temporaryFolder();
  onTestFinished(() => hosts.killAll().then(() => hosts.tearDown()));
  await hosts.layOut();
  const seeds = hosts.numbers.map((host) => hosts.addressOf(host)).join(',');
  const common = [
    'node',
    'start',
    '--role',
    'swim,gms,kv',
    '--quorum',
    'none',
    '--join',
    seeds,
    '--expect',
    '5',
    '--insecure',
  ];

  const start = (host: number): ChildProcess => {
    const own = ['--name', `n${host}`, '--bind', hosts.addressOf(host), '--data-dir', join(folder, `n${host}`)];
    return spawn('ip', [...hosts.inside(host), ...grpCommand, ...common, ...own], { stdio: 'ignore' });
  };
  const script = "fetch('http://127.0.0.1:7953/v1/cluster/overview').then((one) => one.text()).then(console.log)";
  /** Waits until the overview of a host's node meets a condition, and returns it. */
  const overviewOf = (host: number, isAwaited: (overview: ClusterOverview) => boolean): Promise<ClusterOverview> => {
    let last: ClusterOverview | undefined;
    const poll = async (): Promise<ClusterOverview | false> => {
      const asked = promisify(execFile)('ip', [...hosts.inside(host), process.execPath, '-e', script]);
      last = await asked.then(
        ({ stdout }) => JSON.parse(stdout) as ClusterOverview,
        () => undefined,
      );
      return last?.nodes !== undefined && isAwaited(last) ? last : sleep(500, false);
    };
    return until(poll, `n${host}: ${String(isAwaited)}`, 90_000, () => [last?.headlines, last?.incidents]);
  };
  return { hosts, start, overviewOf };
}

const isWhole = ({ nodes, services }: ClusterOverview): boolean =>
  nodes.every(({ shownState }) => shownState === 'alive') &&
  services.length === 2 &&
  services.every(({ running, leader }) => running === 5 && leader !== undefined);
const has =
  (title: string) =>
  ({ incidents }: ClusterOverview): boolean =>
    incidents.some((incident) => incident.title === title);
const outageOf = ({ findings }: ClusterOverview) => findings.find(({ what }) => what.startsWith('No writes'));
const spansOf = ({ timeline }: ClusterOverview, lane: string, after: number) =>
  timeline.lanes
    .find(({ name }) => name === lane)
    ?.spans.filter(({ kind, from }) => kind !== 'election' && from > after);

test.skipIf(!hasHosts)('a crash during a network cut', { timeout: 400_000 }, async () => {
  const { hosts, start, overviewOf } = await fiveHosts();
  const nodes = hosts.numbers.map(start);
  await overviewOf(3, isWhole);
  await sleep(6_000); // so that the first election is not taken for an effect of the cut

  // The smaller side does not claim to know what the larger one does. The console of n2 is not opened until the end.
  const cutAt = Date.now();
  await hosts.split([1, 2], [3, 4, 5]);
  await overviewOf(5, has('n1 and n2 are down or cut off'));
  const smaller = await overviewOf(1, (one) => JSON.stringify(one.headlines).includes('may have split'));
  expect(smaller.headlines[0]?.effect).toContain('own view');
  expect(spansOf(smaller, 'the key-value store', cutAt)).toMatchObject([{ kind: 'unknown' }]);
  await sleep(Math.max(5_000, cutAt + 3 * errorMs - Date.now()));

  const crashedAt = Date.now();
  nodes[3]?.kill('SIGKILL');
  const larger = await overviewOf(5, (one) => outageOf(one)?.since !== undefined && has('n4 is down')(one));
  expect(outageOf(larger)?.since).toEqual(closeTo(crashedAt));
  await sleep(5_000);

  const healedAt = Date.now();
  await hosts.heal();
  const partition = {
    title: 'n1 and n2 were cut off from n3, n4 and n5',
    startedAt: closeTo(cutAt),
    backAt: closeTo(healedAt),
    effects: expect.arrayContaining(['Both sides of the multicast group continued.']),
  };
  const stoppedWrites = expect.stringMatching(/^Writes to the key-value store waited for \d/);
  const crash = { startedAt: closeTo(crashedAt), effects: expect.arrayContaining([stoppedWrites]) };
  for (const host of [1, 5]) {
    const healed = await overviewOf(
      host,
      (one) => has(partition.title)(one) && !JSON.stringify(one).includes('No writes'),
    );
    expect(healed.incidents).toMatchObject([{ ...crash, title: 'n4 is down' }, partition]);
    expect(healed.findings.find(({ what }) => what === 'n4 is down')?.since).toEqual(closeTo(crashedAt));
  }

  start(4);
  for (const host of [1, 2, 4, 5]) {
    const whole = await overviewOf(host, (one) => isWhole(one) && has('n4 was down')(one));
    expect(whole.incidents).toMatchObject([{ ...crash, title: 'n4 was down' }, partition]);
    expect(['n1', 'n2', 'n4'].map((lane) => spansOf(whole, lane, cutAt - errorMs))).toMatchObject([
      [{ kind: 'cut' }],
      [{ kind: 'cut' }],
      [{ kind: 'down' }],
    ]);
  }
});
