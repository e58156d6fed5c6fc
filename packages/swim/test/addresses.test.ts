import type { Address, Clock, Transport } from '@grp/core';
import type { Host } from '@grp/sim';
import { seededRandom } from '@grp/sim/internal';
import { scaled } from '@grp/testkit/long';
import { describe, expect, test } from 'vitest';
import { createSwim, type Swim, type SwimPorts } from '../src/index.ts';
import { MemberList } from '../src/membership/members.ts';
import { Cluster, port, type ClusterOptions } from './support/cluster.ts';

const dayMs = 86_400_000;

/** The log lines of one event, with the name of the node that wrote them. */
type Lines = { readonly by: string; readonly event: string; readonly fields: Readonly<Record<string, unknown>> }[];

function logging(lines: Lines): (host: Host) => Partial<SwimPorts> {
  return (host) => ({
    logger: { log: (_, event, fields = {}) => void lines.push({ by: host.name, event, fields }) },
  });
}

describe('a host with two addresses', () => {
  const announced = '10.0.0.2:7946' as Address;
  const other = '192.168.7.2:7946' as Address;

  /** What n2 sends leaves by its other interface, so that everybody sees the other address. */
  function seenFromElsewhere(_: Host, inner: Transport): Partial<SwimPorts> {
    const transport: Transport = {
      self: inner.self,
      maxPayloadBytes: inner.maxPayloadBytes,
      delivery: inner.delivery,
      send: (to, payload) => inner.send(to === other ? announced : to, payload),
      onReceive: (listener) => inner.onReceive((from, payload) => listener(from === announced ? other : from, payload)),
      close: () => inner.close(),
    };
    return { transport };
  }

  test.each([2, 5])('is alive among %i members, by its own responses, and its news are heard', (count) => {
    const cluster = new Cluster({ count, ports: seenFromElsewhere, config: { pushPullIntervalMs: 0 } });
    cluster.form();
    cluster.world.runFor(60_000);
    expect(cluster.eventsOf('suspect', 'down')).toEqual([]);
    for (const name of cluster.names) cluster.node(name).resetBandwidth();
    cluster.streamed.length = 0;
    cluster.world.runFor(10_000);
    expect(cluster.streamed).toEqual([]); // no probe needed a stream
    cluster.node('n2').setTags({ role: 'web' });
    cluster.world.runFor(1_000);
    for (const name of cluster.names) {
      expect(
        cluster
          .node(name)
          .members()
          .find((member) => member.name === 'n2')?.tags,
      ).toEqual({ role: 'web' });
      expect(cluster.drops(name)['unknown-source']).toBeUndefined();
    }
  });

  // With a label, a ping is long enough to get an empty ack.
  test.each([{}, { label: 'a-label' }])(
    'is heard by one that advertises its address in the other network: %o',
    (own) => {
      // n1 advertises its address in the network 10, and n2 that in the network 11. The destination decides the source.
      const inNetwork = (network: string, one: Address): Address => (network + one.slice(2)) as Address;
      const ports = (host: Host, inner: Transport): Partial<SwimPorts> => ({
        transport: {
          ...inner,
          self: inNetwork(host.name === 'n2' ? '11' : '10', inner.self),
          send: (to, payload) => inner.send(inNetwork('10', to), Uint8Array.of(Number(to.slice(0, 2)), ...payload)),
          onReceive: (listener) =>
            inner.onReceive((from, payload) => listener(inNetwork(String(payload[0]), from), payload.subarray(1))),
        },
      });
      const cluster = new Cluster({ count: 2, ports, config: { pushPullIntervalMs: 0 }, ...own });
      cluster.form();
      cluster.world.runFor(10_000);
      for (const name of cluster.names) cluster.node(name).resetBandwidth();
      for (const name of cluster.names) cluster.node(name).setTags({ role: 'web' });
      cluster.world.runFor(1_000);
      for (const name of cluster.names) {
        const members = cluster.node(name).members();
        expect(members.map(({ tags }) => tags)).toEqual([{ role: 'web' }, { role: 'web' }]);
        expect(cluster.drops(name)['unknown-source']).toBeUndefined();
      }
    },
  );

  test('sends no datagram that a narrow path drops', () => {
    let longest = 0;
    const ports = (_: Host, inner: Transport): Partial<SwimPorts> => ({
      transport: {
        ...inner,
        pathPayloadBytes: 1_200,
        send(to, payload) {
          longest = Math.max(longest, payload.length);
          inner.send(to, payload);
        },
      },
    });
    const cluster = new Cluster({ count: 2, ports });
    cluster.form();
    for (let count = 0; count < 30; count++) cluster.node('n1').sendEvent(`e${count}`, new Uint8Array(100));
    cluster.world.runFor(2_000);
    expect(longest).toBeGreaterThan(1_000);
    expect(longest).toBeLessThanOrEqual(1_200);
  });

  test('has four other addresses in a list at most: the latest', () => {
    const list = new MemberList('a', seededRandom(1));
    const facts = {
      name: 'b',
      address: announced,
      incarnation: 1,
      meta: new Uint8Array(0),
      versions: new Uint8Array(0),
    };
    const record = list.add(facts, 'alive', 0);
    const gateway = (number: number): Address => `192.168.7.1:${4_000 + number}` as Address;
    for (let number = 0; number < 10; number++) list.learnAddress(record, gateway(number));
    const known = Array.from({ length: 10 }, (_, number) => number).filter((number) => list.at(gateway(number)));
    expect(known).toEqual([6, 7, 8, 9]);
    list.forget(record);
    expect(list.at(gateway(9))).toBeUndefined();
  });
});

describe('a member that advertises a wrong address', () => {
  const wrong = '172.30.9.1:7946' as Address;

  function joinWrongly(options: ClusterOptions = {}, count = 2) {
    const lines: Lines = [];
    const cluster = new Cluster({ count, ...options, ports: logging(lines) });
    if (count > 1) cluster.form();
    const misled = (inner: Transport): Partial<SwimPorts> => ({ transport: { ...inner, self: wrong } });
    cluster.world.addNode('odd', (host) => cluster.startOn(host, misled));
    cluster
      .node('odd')
      .join([cluster.address('n1')])
      .catch(() => {});
    return { cluster, lines, said: () => lines.filter(({ event }) => event === 'swim.unreached') };
  }

  test.each([1, 2, 6])('says so itself within 15 s, and so does the one of %i that it joined through', (count) => {
    const { cluster, said } = joinWrongly({}, count);
    cluster.world.runFor(15_000);
    expect(said().map(({ by, fields }) => [by, fields['name'], fields['address'], fields['from']])).toEqual([
      ['n1', 'odd', wrong, cluster.address('odd').split(':')[0]],
      ['odd', 'odd', wrong, undefined],
    ]);
    expect(cluster.node('odd').health().unreachedAt).toBe(wrong);
    expect(cluster.node('n1').health().unreachedAt).toBeUndefined();
  });

  test('stays down in the lists instead of coming back again and again', () => {
    const { cluster, said } = joinWrongly();
    cluster.world.runFor(20_000);
    cluster.events.length = 0;
    cluster.world.runFor(300_000);
    expect(cluster.eventsOf('alive', 'join', 'suspect', 'down')).toEqual([]);
    expect(said()).toHaveLength(2);
  });
});

describe('a member that others do not hear for another reason does not blame its address', () => {
  test.each([
    ['in a partition', (cluster: Cluster) => cluster.world.network.partition(['n1'], ['n2', 'n3', 'n4'])],
    ['when its own datagrams are lost', (cluster: Cluster) => cluster.world.network.cut({ from: 'n1', to: 'n2' })],
    ['when it stands still', (cluster: Cluster) => cluster.world.pause('n1')],
  ])('%s, and afterwards', (_, harm) => {
    const lines: Lines = [];
    const cluster = new Cluster({ count: 4, ports: logging(lines) }).form();
    for (let round = 0; round < 3; round++) {
      harm(cluster);
      cluster.world.runFor(45_000);
      cluster.world.calm();
      cluster.world.runUntilSync(() => cluster.isWhole(), { withinMs: 20_000 });
      cluster.world.runFor(30_000);
    }
    expect(lines.filter(({ event }) => event === 'swim.unreached')).toEqual([]);
  });
});

describe('a member that comes back on another host, whose clock is wrong', () => {
  const behind = (clock: Clock, ms: number): Clock => ({
    now: () => clock.now(),
    wallMs: () => clock.wallMs() - ms,
    wakeAt: (at, callback) => clock.wakeAt(at, callback),
  });

  /** Another host starts a member with the name n5; nothing responds at the old address if that host is cut off. */
  function second(cluster: Cluster, wrongMs: number): Swim {
    cluster.world.addNode('other', (host) => {
      const ports = { transport: host.transport(port), streams: host.streams(port), random: host.random };
      const swim = createSwim({ ...ports, clock: behind(host.clock, wrongMs) }, { name: 'n5' });
      swim.start();
      return swim;
    });
    const swim = cluster.world.node('other');
    swim.join([cluster.address('n1'), cluster.address('n2')]).catch(() => {});
    return swim;
  }

  test.each([
    ['a day behind', dayMs],
    ['right', 0],
    ['a day ahead', -dayMs],
  ])('%s: it is alive in all lists within 6 s, though the old address is silent', (_, wrongMs) => {
    for (const waitMs of [0, 1_000, 4_000, 20_000]) {
      const cluster = new Cluster({ count: 5, seed: waitMs + 1 }).form();
      cluster.world.crash('n5', 'host');
      cluster.world.runFor(waitMs);
      const { id, address } = second(cluster, wrongMs).self;
      for (const name of ['n1', 'n2', 'n3', 'n4', 'other']) {
        cluster.world.network.cut({ from: name, to: 'n5' }); // a host that is off refuses nothing
        cluster.world.network.cut({ from: 'n5', to: name });
      }
      cluster.world.runFor(6_000);
      for (const name of ['n1', 'n2', 'n3', 'n4']) {
        const listed = cluster
          .node(name)
          .members()
          .find((member) => member.name === 'n5');
        expect(listed).toMatchObject({ id, address, status: 'alive' });
      }
    }
  });

  test.each([
    ['a day behind', dayMs],
    ['a day ahead', -dayMs],
  ])('%s: it takes the name of no live member', (_, wrongMs) => {
    const cluster = new Cluster({ count: 5 }).form();
    const ended: string[] = [];
    cluster.node('n5').on((event) => void (event.type === 'conflict' && ended.push('n5')));
    const newcomer = second(cluster, wrongMs);
    newcomer.on((event) => void (event.type === 'conflict' && ended.push('newcomer')));
    cluster.world.runFor(20_000);
    expect(ended).toEqual(['newcomer']);
    expect(cluster.eventsOf('down')).toEqual([]);
  });
});

test.each([
  ['2 members', { count: 2 }],
  ['3 members', { count: 3 }],
  ['20 members', { count: 20 }],
  ['3 members with a key', { count: 3, key: new Uint8Array(32).fill(7) }],
])('%s: one that restarts at once without seeds is told about the others', (_, options) => {
  for (let seed = 1; seed <= scaled(10); seed++) {
    const cluster = new Cluster({ ...options, seed, config: { pushPullIntervalMs: 0 } }).form();
    const { world } = cluster;
    world.crash('n1');
    world.restart('n1');
    world.runFor(4_000);
    expect(cluster.isWhole(), `seed ${seed}`).toBe(true);
    const ids = cluster.names.map(
      (name) =>
        cluster
          .node(name)
          .members()
          .find((one) => one.name === 'n1')?.id,
    );
    expect(new Set(ids)).toEqual(new Set([cluster.node('n1').self.id]));
  }
});

test('a member that responds only over TCP stays alive, and the log says so once', () => {
  const lines: Lines = [];
  const ports = (host: Host, inner: Transport) => ({ ...logging(lines)(host), transport: { ...inner, send() {} } });
  const cluster = new Cluster({ count: 2, ports }).form();
  cluster.world.runFor(60_000);
  expect(cluster.isWhole()).toBe(true);
  const said = lines.filter(({ by, event }) => by === 'n1' && event === 'swim.udp-silent');
  expect(said.map(({ fields }) => fields['address'])).toEqual([cluster.address('n2')]);
});
