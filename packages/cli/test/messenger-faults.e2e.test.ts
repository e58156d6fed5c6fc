// The output of real messengers with default settings, while one of them has a fault. Needs root, `ip` and `nft`.
// With GRP_RELEASE=CHECKOUT, Eve runs that release.
import { spawn, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Hosts } from '@grp/testkit/namespaces';
import { until } from '@grp/testkit/until';
import { describe, expect, onTestFinished, test } from 'vitest';
import { grpCommand } from './support/process.ts';
import { membersOf, talkerOf, type Talker } from './support/talker.ts';

const hasHosts = spawnSync('unshare', ['-n', 'sh', '-c', 'ip link && nft list tables']).status === 0;
const release = process.env['GRP_RELEASE'];
const otherCommand =
  release === undefined
    ? grpCommand
    : [process.execPath, '--conditions=@grp/source', join(release, 'packages/cli/bin/dev.ts')];

/** Ann is on host 2. Bob, who owns the channel, Eve and the tracker are on host 1. */
interface Scene extends Readonly<Record<'ann' | 'bob' | 'eve', Talker>> {
  readonly hosts: Hosts;
  /** Each of the three types 30 lines. Those of Bob and Eve are more than the history holds. */
  readonly talk: () => void;
}

interface Fault {
  readonly cause: (scene: Scene) => Promise<unknown>;
  /** What becomes of Ann. */
  readonly end: 'stays' | 'returns' | 'leaves' | 'dies';
}

const hasReported = ({ lines }: Talker, code: string): boolean => lines.some((line) => line.code === code);
const untilOut = ({ bob }: Scene): Promise<unknown> => until(() => membersOf(bob).length === 2, 'ann is out');

async function pause({ ann, talk }: Scene, during: Promise<unknown>): Promise<void> {
  ann.child.kill('SIGSTOP');
  talk();
  await during;
  ann.child.kill('SIGCONT');
}

const faults: Readonly<Record<string, Fault>> = {
  'a pause': { end: 'stays', cause: (scene) => pause(scene, sleep(1_500)) },
  'a long pause': { end: 'returns', cause: (scene) => pause(scene, untilOut(scene)) },
  'a cut network': {
    end: 'returns',
    async cause(scene) {
      await scene.hosts.cutAll();
      scene.talk();
      await untilOut(scene);
      await scene.hosts.heal();
    },
  },
  'a kick': {
    end: 'leaves',
    async cause({ ann, bob, talk }) {
      bob.type('!k ann');
      talk();
      await until(() => hasReported(ann, 'removed'), 'ann is removed');
      talk();
      ann.type('!q');
      expect(await ann.ended).toBe(1);
    },
  },
  'a clean stop': {
    end: 'leaves',
    async cause({ ann, talk }) {
      talk();
      ann.type('!q');
      expect([await ann.ended, namedBy(ann)]).toEqual([0, []]);
    },
  },
  'a clean stop without a network': {
    end: 'leaves',
    async cause({ ann, hosts, talk }) {
      await hosts.cutAll();
      talk();
      ann.type('!q');
      expect(await ann.ended).toBe(1);
    },
  },
  'a kill': {
    end: 'dies',
    async cause({ ann, bob, talk }) {
      ann.child.kill('SIGKILL');
      talk();
      bob.type('!q'); // he waits until the tracker has removed Ann
      expect(await bob.ended).toBe(0);
    },
  },
};

function namedBy({ lines }: Talker): readonly unknown[] {
  return lines.flatMap(({ line }) => line ?? []);
}

function readBy({ lines }: Talker): readonly unknown[] {
  return lines.filter(({ type }) => type === 'message').map(({ text }) => text);
}

async function gather(order: string): Promise<Omit<Scene, 'talk'>> {
  const hosts = new Hosts('messenger', 2);
  onTestFinished(() => hosts.tearDown());
  await hosts.layOut();
  const start = (host: number, ...argv: readonly string[]) => {
    const child = spawn('ip', [...hosts.inside(host), ...argv], { env: { ...process.env, GRP_INSECURE: '1' } });
    onTestFinished(() => void child.kill('SIGKILL'));
    return child;
  };
  const enter = async (nick: string, host: number, command: readonly string[]): Promise<Talker> => {
    const flags = ['--tracker', hosts.addressOf(1), '--nick', nick, '--group', 'tea', '--order', order];
    const talker = talkerOf(nick, start(host, ...command, 'messenger', ...flags, '--json', '--timeout', '60s'));
    await until(() => membersOf(talker).length > 0, `${nick} is in`);
    return talker;
  };

  start(1, ...grpCommand, 'node', 'start', '--role', 'tracker', '--bind', hosts.addressOf(1));
  const bob = await enter('bob', 1, grpCommand);
  const [ann, eve] = await Promise.all([enter('ann', 2, grpCommand), enter('eve', 1, otherCommand)]);
  await until(() => [ann, bob, eve].every((talker) => membersOf(talker).length === 3), 'a view of three');
  return { hosts, ann, bob, eve };
}

describe.skipIf(!hasHosts).each(['fifo', 'total', 'isis'])('in the order %s', (order) => {
  test.each(Object.entries(faults))(
    'each line arrives once or is reported, after %s',
    async (_, { cause, end }) => {
      const { hosts, ann, bob, eve } = await gather(order);
      const typed = new Map([ann, bob, eve].map((talker) => [talker, [] as string[]]));
      const talk = (): void => {
        for (const [talker, lines] of typed) {
          lines.push(...Array.from({ length: 30 }, (__, index) => `${talker.nick} ${lines.length + index}`));
          talker.type(...lines.slice(-30));
        }
      };

      talk();
      await cause({ hosts, ann, bob, eve, talk });
      if (end === 'returns') await until(() => hasReported(ann, 'MESSENGER_GAP'), 'ann learns of her gap');
      if (end === 'returns' || end === 'stays') talk();

      const missing = (reader: Talker, from = 0): readonly string[] =>
        [...typed].flatMap(([sender, lines]) => {
          const known = new Set([...readBy(reader), ...namedBy(sender)]);
          return sender === ann && end === 'dies' ? [] : lines.slice(from).filter((line) => !known.has(line));
        });
      const readers = { stays: [ann, bob, eve], returns: [bob, eve], leaves: [bob, eve], dies: [eve] }[end];
      await expect.poll(() => readers.flatMap((reader) => missing(reader)), { timeout: 60_000 }).toEqual([]);
      if (end === 'returns') await until(() => missing(ann, -30).length === 0, 'ann reads the new lines');

      for (const lines of [...[ann, bob, eve].map(readBy), namedBy(ann)]) expect(lines).toEqual([...new Set(lines)]);
      for (const reader of readers) {
        expect([namedBy(reader), hasReported(reader, 'MESSENGER_GAP')]).toEqual([[], false]);
      }
    },
    240_000,
  );
});
