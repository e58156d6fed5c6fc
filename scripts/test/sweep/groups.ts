// Valid calls of the packages for datagrams, membership and groups.
import { jsonCodec, Keyring, systemRandom } from '../../../packages/core/src/index.ts';
import {
  createGroup,
  createHeartbeatDetector,
  valueState,
  type StateTransfer,
} from '../../../packages/gms/src/index.ts';
import { openGroup } from '../../../packages/gms/src/nodejs/open.ts';
import { gmsAdapter } from '../../../packages/gms/src/nodejs/socket.io/index.ts';
import { createLinks } from '../../../packages/link/src/index.ts';
import { openLinks } from '../../../packages/link/src/nodejs/index.ts';
import { createOrdering } from '../../../packages/ordering/src/index.ts';
import { openOrdering } from '../../../packages/ordering/src/nodejs/open.ts';
import { createSwim } from '../../../packages/swim/src/index.ts';
import { openSwim } from '../../../packages/swim/src/nodejs/open.ts';
import * as udp from '../../../packages/transport-udp/src/index.ts';
import {
  bind,
  bytes,
  fresh,
  next,
  nothing,
  opaque,
  part,
  plain,
  subject,
  wait,
  without,
  type Opened,
  type Scene,
  type Subject,
} from './subject.ts';

export const codec = { ...jsonCodec };
export const keyring = (): Keyring =>
  new Keyring({ aead: udp.nodeAead(), random: systemRandom(), keys: [new Uint8Array(32)] });

export async function network(scene: Scene): Promise<Pick<Opened<typeof udp.openNetwork>, 'transport' | 'streams'>> {
  const { transport, streams } = scene.own(await udp.openNetwork({ bind }));
  return { transport: opaque(transport), streams: opaque(streams) };
}

const links = async (scene: Scene): Promise<Opened<typeof openLinks>> => opaque(scene.own(await openLinks({ bind })));

export const udpSubject = subject<Opened<typeof udp.openUdp>, Opened<typeof udp.openUdp>>({
  entry: udp.openUdp,
  args: () => [{ bind, codec }],
  start: async (_, scene) => scene.own(await udp.openUdp({ bind })),
  async works(socket, peer) {
    const response = next(peer, 'message');
    await socket.send(peer.self, 'ping');
    await response;
    // A codec that fails drops the datagram.
    const again = setInterval(() => void peer.send(socket.self, 'pong'), 5);
    await next(socket, 'message').finally(() => clearInterval(again));
  },
  event: 'message',
  methods: { send: (_, peer) => [peer.self, 'ping', wait], close: [] },
});

export const swimSubject = subject<Opened<typeof openSwim>, Opened<typeof openSwim>>({
  entry: openSwim,
  args: () => [{ bind, name: 'ann', tags: { role: 'web' }, config: { gossipIntervalMs: 10 } }],
  async start(swim, scene) {
    const peer = scene.own(await openSwim({ bind, name: 'bob', config: { gossipIntervalMs: 10 } }));
    await swim.join([]);
    await peer.join([swim.self.address]);
    return peer;
  },
  async works(swim, peer) {
    const heard = [next(swim, 'user-event'), next(peer, 'user-event')];
    swim.sendEvent(fresh(), bytes);
    await Promise.all(heard);
  },
  event: 'user-event',
  methods: {
    join: (_, peer) => [[peer.self.address], wait],
    leave: [wait],
    sendEvent: ['deploy', bytes, {}],
    setTags: [{ role: 'db' }],
    query: ['load', { timeoutMs: 10 }],
    hint: (_, peer) => [peer.self.id],
    forget: ['eve'],
    onSuspect: [nothing],
    onTrust: [nothing],
    ...without('members', 'start', 'stop', 'close', 'rtt', 'health', 'bandwidth', 'resetBandwidth'),
  },
  lenient: { 'setTags 0': 'Tags have any names.' },
  skipped: { 'query 1.timeoutMs huge': 'A query collects answers for as long as it is told.' },
});

export const groupSubject = subject<Opened<typeof openGroup>, Opened<typeof openGroup>>({
  entry: openGroup,
  args: () => [{ bind, name: 'ann', state: opaque(valueState({ capture: () => 1, restore: nothing })) }],
  async start(group, scene) {
    const peer = scene.own(await openGroup({ bind, name: 'bob' }));
    group.on('message', nothing); // a state needs all messages
    await group.join();
    await peer.join([group.self.address]);
    return peer;
  },
  async works(group, peer) {
    await Promise.all([next(group, 'message'), next(peer, 'message'), peer.multicast(bytes)]);
  },
  event: 'message',
  methods: {
    join: [[], wait],
    multicast: [bytes, wait],
    post: [bytes],
    // On a handle of its own, because it waits for the readers that the sweep of `messages` leaves.
    verify: (group) => group.join().then(() => [wait]),
    messages: [{}],
    onBatch: [nothing, {}],
    learn: (_, peer) => [[peer.self.address]],
    down: [['eve']],
    crashAfterSends: [1_000_000, nothing],
    leave: [wait],
    ...without('figures', 'close'),
  },
  beforeStart: ['join', 'verify'],
});

export const orderingSubject = subject<Opened<typeof openOrdering>, Opened<typeof openOrdering>>({
  entry: openOrdering,
  args: () => [{ bind, order: 'total' }],
  async start(member, scene) {
    const peer = scene.own(await openOrdering({ bind, order: member.order }));
    for (const one of [member, peer]) await one.setView({ number: 1, members: [member.self, peer.self] });
    return peer;
  },
  async works(member, peer) {
    const heard = [next(member, 'message'), next(peer, 'message')];
    member.send('tea');
    await Promise.all(heard);
  },
  event: 'message',
  beforeStart: ['setView'],
  methods: {
    setView: ({ self }) => [{ number: 1, members: [self.address] }, wait],
    send: ['tea'],
    hold: [false],
    settled: [wait],
    ...without('unsettled', 'statistics', 'close'),
  },
  lenient: { 'setView 0': 'A view of the tracker has further fields.' },
});

/** Programs pass `...network`, so these names are allowed, and not used. */
export function restOfNetwork(...names: readonly string[]): Record<string, string> {
  return Object.fromEntries(names.map((name) => [`0.${name}`, 'It is not used.']));
}

const key = (fill: number): Uint8Array => new Uint8Array(16).fill(fill);

async function swimKeys(scene: Scene): Promise<Opened<typeof openSwim>['keys']> {
  const options = { bind, keys: [key(1)], config: { gossipIntervalMs: 10 } };
  const [swim, peer] = [scene.own(await openSwim(options)), scene.own(await openSwim(options))];
  await peer.join([swim.self.address]);
  return peer.keys;
}

const ownState = { 0: 'The state is an object of the program.' };

export async function drained(items: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of items);
}

/** `capture` runs in the member that is there, and `restore` in the one that joins. */
function stateSubjects(name: string, valid: () => object, wrap: (state: never) => StateTransfer): readonly Subject[] {
  const entry = async (state: unknown) => openGroup({ bind, state: wrap(state as never) });
  return (['gives', 'takes'] as const).map((side) =>
    subject<Opened<typeof openGroup>, Opened<typeof openGroup>>({
      name: `the ${name} that a member of a group ${side}`,
      entry,
      args: () => [valid()],
      async start(group, scene) {
        const peer = scene.own(await entry(valid()));
        const [first, second] = side === 'gives' ? [group, peer] : [peer, group];
        for (const member of [first, second]) member.on('message', nothing); // a state needs all messages
        await first.join();
        await second.join([first.self.address]);
        return peer;
      },
      works: (group, peer) => Promise.all([next(group, 'message'), peer.multicast(bytes)]),
      methods: 'As openGroup.',
      lenient: ownState,
      skipped: name === 'state' ? { '0 missing': 'The members of a group all have a state, or none has.' } : {},
    }),
  );
}

export const networkSubject: Subject = { entry: udp.openNetwork, args: () => [{ bind }], methods: without('close') };

export const linksSubject = subject<Opened<typeof openLinks>, Opened<typeof openLinks>>({
  entry: openLinks,
  args: () => [{ bind }],
  start: (_, scene) => links(scene),
  async works(own, peer) {
    const heard = [next(own, 'message'), next(peer, 'message')];
    own.send(peer.self, bytes);
    peer.send(own.self, bytes);
    await Promise.all(heard);
  },
  event: 'message',
  methods: {
    send: (_, peer) => [peer.self, bytes],
    forget: ['127.0.0.1:1'],
    progress: ['127.0.0.1:1'],
    resetIfStalled: ['127.0.0.1:1'],
    track: ['127.0.0.1:1'],
    ...Object.fromEntries(['onWritable', 'onTrouble', 'onReset', 'onReceive'].map((name) => [name, [nothing]])),
    ...without('flush', 'stats', 'close'),
  },
});

export const groupSubjects: readonly Subject[] = [
  udpSubject,
  networkSubject,
  plain(udp.resolveAddress, ['127.0.0.1:1', {}]),
  plain(udp.resolveSeeds, [['127.0.0.1:1'], { defaultPort: 1 }]),
  linksSubject,
  {
    entry: createLinks,
    args: async (scene) => [{ transport: (await network(scene)).transport }],
    methods: 'As openLinks.',
  },
  swimSubject,
  part('swim.keys', swimKeys, {
    works: (keys) => keys.list(),
    methods: {
      list: [wait],
      install: [key(2), wait],
      use: [key(1), wait],
      async remove(keys) {
        await keys.install(key(3));
        return [key(3), wait];
      },
    },
  }),
  {
    entry: createSwim,
    args: async (scene) => [await network(scene), {}],
    methods: 'As openSwim.',
    lenient: restOfNetwork('self', 'bound', 'faults', 'close', 'closed'),
  },
  groupSubject,
  {
    entry: createGroup,
    async args(scene) {
      const own = await links(scene);
      return [{ links: own, detector: opaque(scene.own(createHeartbeatDetector({ links: own, id: 'ann' }))) }, {}];
    },
    methods: 'As openGroup.',
  },
  {
    entry: createHeartbeatDetector,
    args: async (scene) => [{ links: await links(scene), id: 'ann' }],
    methods: { watch: [[]], hint: ['bob', 'silent'], onSuspect: [nothing], onTrust: [nothing], close: [] },
  },
  ...stateSubjects(
    'state',
    () => ({ capture: () => [bytes], restore: drained }),
    (state) => state,
  ),
  ...stateSubjects('valueState', () => ({ capture: () => 1, restore: nothing }), valueState),
  {
    entry: valueState,
    args: () => [{ capture: () => 1, restore: nothing, codec }],
    methods: 'A group calls them: see the subjects of its state.',
    lenient: ownState,
  },
  plain(gmsAdapter, async (scene) => [opaque(scene.own(await openGroup({ bind }))), {}]),
  orderingSubject,
  {
    entry: createOrdering,
    async args(scene) {
      const own = await links(scene);
      return [{ order: 'total', self: { id: 'ann', address: own.self }, links: own }];
    },
    methods: 'As openOrdering.',
  },
];
