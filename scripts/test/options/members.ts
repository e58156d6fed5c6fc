// The effect of each option of the openers for datagrams, membership and groups.
import { once } from 'node:events';
import { createServer } from 'node:net';
import { expect, onTestFinished, vi } from 'vitest';
import { freeAddress } from '@grp/testkit/free-ports';
import { parseAddress } from '../../../packages/core/src/address.ts';
import { BandwidthMeter, jsonCodec, Keyring, systemClock } from '../../../packages/core/src/index.ts';
import { gmsConfig, heartbeatConfig } from '../../../packages/gms/src/index.ts';
import { openGroup } from '../../../packages/gms/src/nodejs/open.ts';
import { linkConfig, type OpenedLinks } from '../../../packages/link/src/index.ts';
import { orderingConfig } from '../../../packages/ordering/src/index.ts';
import { openOrdering } from '../../../packages/ordering/src/nodejs/open.ts';
import { swimConfig, swimPresets } from '../../../packages/swim/src/index.ts';
import { openSwim } from '../../../packages/swim/src/nodejs/open.ts';
import {
  faultConfig,
  networkConfig,
  type OpenedNetwork,
  type openUdp,
} from '../../../packages/transport-udp/src/index.ts';
import {
  drained,
  groupSubject,
  linksSubject,
  networkSubject,
  orderingSubject,
  swimSubject,
  udpSubject,
} from '../sweep/groups.ts';
import { bind, bytes, next, nothing, type Opened, type Scene, type Subject } from '../sweep/subject.ts';
import {
  arrives,
  called,
  clock,
  insecure,
  keyEffects,
  keys,
  poke,
  reporting,
  settings,
  shown,
  signal,
  soon,
  through,
  type Effect,
  type Effects,
} from './effect.ts';
import { arrivalsAt, unusualValues, type Values } from './settings.ts';

/** The options of `openNetwork`, which these openers pass on. */
export function ofNetwork<Handle>(addressOf: (handle: Handle) => string): Effects<Handle> {
  const address: Effect<Handle> = async (use) => shown(await freeAddress(), addressOf)(use);
  const setting: Effect<unknown> = (use) => {
    const values = { [use.name]: unusualValues(networkConfig)[use.name] } as Values;
    return arrives(networkConfig, values, values)(use);
  };
  return {
    ...Object.fromEntries(Object.keys(networkConfig.table).map((name) => [name, setting])),
    // Some openers have their own default.
    async connect(use) {
      const arrivals = arrivalsAt(networkConfig);
      for (const connect of [true, false]) await use.open({ connect });
      expect(arrivals.map(({ config }) => config['connect'])).toEqual([true, false]);
    },
    signal,
    clock,
    bind: address,
    advertise: address,
    async allow({ open }) {
      const meter = new BandwidthMeter(systemClock());
      void poke(addressOf(await open({ allow: ['127.0.0.9/32'], meter })));
      await soon(() => Object.keys(meter.report().dropped).join()).toMatch(/not-allowed|stream.refused/);
    },
    async meter({ open }) {
      const meter = new BandwidthMeter(systemClock());
      void poke(addressOf(await open({ meter, onError: nothing })));
      await soon(() => meter.report().total.bytesIn + meter.report().streams.bytesIn).toBeGreaterThan(0);
    },
  };
}

/** Whatever arrives must be opened with the key. */
export function sealedBy<Handle>(addressOf: (handle: Handle) => string): Effect<Handle> {
  return async ({ open }) => {
    const spy = vi.spyOn(Keyring.prototype, 'open');
    onTestFinished(() => spy.mockRestore());
    void poke(addressOf(await open({ keys })));
    await soon(() => (spy.mock.contexts[0] as Keyring | undefined)?.keys()).toEqual(keys);
  };
}

/** Only a handle with streams needs the TCP port of its address. */
const streams: Effect<unknown> = async ({ open, scene }) => {
  const address = await freeAddress();
  const { host, port } = parseAddress(address);
  await once(scene.own(createServer()).listen(port, host), 'listening');
  await expect(open({ bind: address, streams: true })).rejects.toMatchObject({ code: 'NETWORK_PORT_IN_USE' });
  await open({ bind: address, streams: false });
};

/** `logger` and `onError` of a handle whose `works` causes its event. */
export function reportingOf({ event = '', ...subject }: Subject): Effects<unknown> {
  return reporting(event, async (handle, scene) => subject.works?.(handle, await subject.start?.(handle, scene)));
}

const codec = called<unknown>(() => jsonCodec);
const ownAddress = ({ self }: { readonly self: { readonly address: string } }): string => self.address;

const ofUdp: Effects<Opened<typeof openUdp>> = {
  ...ofNetwork(({ self }) => self),
  ...reportingOf(udpSubject),
  codec,
  ...keyEffects(sealedBy(({ self }) => self)),
  faults: settings(faultConfig),
};

const listenable = ({ self, transport }: OpenedNetwork) => ({
  self,
  on: (_: string, listener: () => void) => transport.onReceive(listener),
});

const ofOpenedNetwork: Effects<OpenedNetwork> = {
  ...ofNetwork(({ self }) => self),
  ...through(
    listenable,
    reporting('datagram', ({ self }) => void poke(self)),
  ),
};

const ofLinks: Effects<OpenedLinks> = {
  ...ofNetwork(({ self }) => self),
  ...reportingOf(linksSubject),
  insecure,
  config: settings(linkConfig),
  ...keyEffects(sealedBy(({ self }) => self)),
  streams,
};

const listsKeys: Effect<Opened<typeof openSwim>> = async ({ open }) =>
  expect((await (await open({ keys })).keys.list()).keys).toEqual({ [btoa('\x07'.repeat(32))]: 1 });

const ofSwim: Effects<Opened<typeof openSwim>> = {
  ...ofNetwork(ownAddress),
  ...reportingOf(swimSubject),
  insecure,
  name: shown('eve', ({ self }) => self.name),
  tags: shown({ zone: 'a' }, ({ self }) => self.tags),
  preset: arrives(swimConfig, { preset: 'wan', config: {} }, swimPresets.wan),
  config: settings(swimConfig),
  ...keyEffects(listsKeys),
  async label({ open, scene }) {
    const seeds = [ownAddress(await open({ label: 'tea' }))];
    await scene.own(await openSwim({ bind, label: 'tea' })).join(seeds);
    await expect(scene.own(await openSwim({ bind })).join(seeds, { timeoutMs: 200 })).rejects.toThrow(/./);
  },
};

type Group = Opened<typeof openGroup>;

async function joiner(scene: Scene, group: Group, options: object, timeoutMs = 20_000): Promise<Group> {
  const peer = scene.own(await openGroup({ bind, ...options }));
  await peer.join([group.self.address], { timeoutMs });
  return peer;
}

/** Only a member with the same value can join. */
function agreed(value: string): Effect<Group> {
  return async ({ name, open, scene }) => {
    const group = await open({ [name]: value });
    await group.join();
    await joiner(scene, group, { [name]: value });
    await expect(joiner(scene, group, {}, 200)).rejects.toThrow(/./);
  };
}

const ofGroup: Effects<Group> = {
  ...ofNetwork(ownAddress),
  ...reportingOf(groupSubject),
  insecure,
  name: shown('eve', ({ self }) => self.name),
  id: shown('eve#1', ({ self }) => self.id),
  group: agreed('tea'),
  delivery: agreed('safe'),
  async quorum({ open, scene }) {
    const first = scene.own(await openGroup({ bind, quorum: 'none' }));
    await first.join();
    const second = await open({ quorum: 'none' });
    await second.join([first.self.address]);
    await first.close();
    await soon(() => second.view?.members).toHaveLength(1);
  },
  config: settings(gmsConfig),
  heartbeat: settings(heartbeatConfig),
  ...keyEffects(sealedBy(ownAddress)),
  async codec({ open }) {
    const group = await open({ codec: jsonCodec });
    await group.join();
    const [message] = await Promise.all([next(group, 'message'), group.multicast({ item: 'tea' })]);
    expect(message).toMatchObject({ payload: { item: 'tea' } });
  },
  async state({ open, scene }) {
    const state = { capture: vi.fn<() => Uint8Array[]>(() => [bytes]), restore: drained };
    const group = await open({ state });
    await group.join();
    await joiner(scene, group, { state: { capture: () => [], restore: drained } });
    expect(state.capture).toHaveBeenCalled();
  },
  async label({ open, scene }) {
    const group = await open({ label: 'tea' });
    await group.join();
    await expect(joiner(scene, group, { label: 'milk' }, 200)).rejects.toThrow(/./);
    await joiner(scene, group, { label: 'tea' });
  },
  async hasUniqueNames({ open, scene }) {
    const group = await open({ hasUniqueNames: true });
    await group.join();
    await joiner(scene, group, { name: 'cat' });
    await joiner(scene, group, { name: 'bob', id: 'bob#1' });
    await expect(joiner(scene, group, { name: 'bob', id: 'bob#2' })).rejects.toThrow('already has its name');
  },
};

const ofOrdering: Effects<Opened<typeof openOrdering>> = {
  ...ofNetwork(ownAddress),
  ...reportingOf(orderingSubject),
  insecure,
  codec,
  id: shown('eve#1', ({ self }) => self.id),
  order: shown('causal', ({ order }) => order),
  config: settings(orderingConfig),
  ...keyEffects(sealedBy(ownAddress)),
  streams,
  async members({ open }) {
    const address = await freeAddress();
    const member = await open({ bind: address, members: [address] });
    await soon(() => member.view?.members).toMatchObject([{ address }]);
  },
  async sequencer({ open, scene }) {
    const all = [await open({ sequencer: true }), scene.own(await openOrdering({ bind, sequencer: true }))];
    for (const one of all) await one.setView({ number: 1, members: all.map(({ self }) => self) });
    const heard = all.map((one) => next(one, 'message'));
    for (const one of all) one.send('tea');
    await Promise.all(heard);
    expect(all.map((one) => one.statistics().numbers.proposed)).toEqual([0, 0]);
  },
};

export const memberEffects: readonly (readonly [Subject, Effects<never>])[] = [
  [udpSubject, ofUdp],
  [networkSubject, ofOpenedNetwork],
  [linksSubject, ofLinks],
  [swimSubject, ofSwim],
  [groupSubject, ofGroup],
  [orderingSubject, ofOrdering],
] as never;
