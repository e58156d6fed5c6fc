import { expect, test } from 'vitest';
import { verifyTicket } from '../src/index.ts';
import { Journal } from '../src/server/journal.ts';
import { crypto, trackerWorld, type TrackerWorld } from './support/world.ts';

const yearMs = 365 * 86_400_000;
const keepMs = 80_000;
const config = { groupKeepMs: keepMs, nickKeepMs: keepMs };

async function restart({ world }: TrackerWorld): Promise<void> {
  world.restart('tracker');
  await world.run(1_000);
}

/** Leaves the empty group tea and the reserved nick ann. */
async function visit({ add, settle }: TrackerWorld): Promise<void> {
  const { client } = await add('ann', { reserve: true });
  await settle(client.join('tea', { create: true }));
  await settle(client.close());
}

async function kept({ add, tracker, world, settle }: TrackerWorld): Promise<readonly boolean[]> {
  const { client } = await add(`guest${world.names.length}`, { nick: 'ann' });
  const isReserved = client.state !== 'ready';
  await settle(client.close());
  return [tracker().groups().length === 1, isReserved];
}

test.each([yearMs, -yearMs])(
  'a clock that is off by %i ms at a start or a write neither deletes nor keeps',
  async (jumpMs) => {
    for (const wrongAt of ['write', 'start']) {
      const party = await trackerWorld({ config });
      const { world } = party;
      if (wrongAt === 'start') await visit(party);
      world.setClock('tracker', { jumpMs });
      await restart(party);
      if (wrongAt === 'write') await visit(party);
      expect(await kept(party)).toEqual([true, true]);
      world.setClock('tracker', { jumpMs: -jumpMs });
      await restart(party);
      expect(await kept(party)).toEqual([true, true]);
      // Crashes do not make the time begin again.
      for (let count = 0; count < 4; count++) {
        await world.run(keepMs / 3);
        await restart(party);
      }
      expect(await kept(party)).toEqual([false, false]);
    }
  },
);

test.each([yearMs, -yearMs])(
  'a group of release 0.1.0 with a time that is off by %i ms is kept for the usual time',
  async (offMs) => {
    const party = await trackerWorld({ config });
    const { world, settle, tracker } = party;
    await settle(tracker().close());
    const { disk, logger, clock } = world.host('tracker');
    const journal = new Journal({ disk, crypto, logger, onDurable: () => {}, onFailure: () => {} });
    await settle(journal.load());
    const policy = { access: 'open', allow: [], deny: [], limit: 9, moderated: false, secret: false };
    const group = { name: 'tea', order: 'fifo', ownerHash: 'A'.repeat(43), firstNumber: 0, topic: '', ...policy };
    journal.put(1, 'group/tea', {
      ...group,
      roles: [],
      bans: [],
      invited: [],
      emptySince: Math.round(clock.wallMs() + offMs),
    });
    await settle(journal.close());
    await restart(party);
    await world.run(keepMs / 2);
    await restart(party);
    expect(tracker().groups()).toHaveLength(1);
    await world.run(keepMs * 0.7);
    expect(tracker().groups()).toEqual([]);
  },
);

test.each([yearMs, -yearMs])(
  'after a clock was off by %i ms, the next heartbeat brings the time and a valid ticket',
  async (jumpMs) => {
    const party = await trackerWorld();
    const { world, add, settle, tracker } = party;
    world.setClock('tracker', { jumpMs });
    await restart(party);
    const { client } = await add('ann');
    await settle(client.join('tea', { create: true }));
    world.setClock('tracker', { jumpMs: -jumpMs });
    await world.run(2_500);
    const wallMs = world.host('ann').clock.wallMs();
    const { ticket = '', view = { number: 0, members: [] } } = client.group('tea') ?? {};
    const verdict = verifyTicket(ticket, { crypto, trackerKey: tracker().publicKey, group: 'tea', wallMs, view });
    expect(Math.abs(client.trackerWallMs() - wallMs)).toBeLessThan(1_000);
    expect('expiresAt' in verdict && verdict.expiresAt - wallMs).toBeCloseTo(300_000, -4);
  },
);
