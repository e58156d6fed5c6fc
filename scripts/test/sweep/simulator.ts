// Valid calls of core, the simulator and the lab.
import * as core from '../../../packages/core/src/index.ts';
import { measureLevel } from '../../../packages/lab/src/index.ts';
import * as sim from '../../../packages/sim/src/index.ts';
import { nodeAead } from '../../../packages/transport-udp/src/index.ts';
import { bytes, each, fresh, nothing, opaque, plain, subject, without, type Subject } from './subject.ts';

const world = (): sim.World<number> => sim.createWorld({ seed: 1, nodes: ['a'], start: () => 1 });
const key = (fill: number): Uint8Array => new Uint8Array(16).fill(fill);
const clock = opaque(core.systemClock());
const perMessage = 'grp calls it for each message, with values that it has checked.';
const ofTest = 'The function belongs to a test, which its error must fail.';
const run = (): sim.SeedOutcome => ({ traceHash: 'same' });

export const simulatorSubjects: readonly Subject[] = [
  {
    entry: core.systemClock,
    args: () => [{}],
    methods: { wakeAt: [0, nothing], ...without('now', 'wallMs') },
  },
  {
    entry: core.BandwidthMeter,
    args: () => [clock],
    methods: { ...without('report', 'reset'), ...each('datagram stream message drop droppedCount', perMessage) },
  },
  subject<core.Keyring>({
    entry: core.Keyring,
    args: () => [{ aead: opaque(nodeAead()), random: opaque(core.systemRandom()), keys: [key(1)] }],
    works: (keyring) => keyring.seal(bytes, bytes),
    methods: {
      keys: [],
      install: [key(2)],
      use: [key(1)],
      remove(keyring) {
        keyring.install(key(3));
        return [key(3)];
      },
      onChange: [() => {}],
      seal: 'Transports call it for each datagram.',
      open: 'The same.',
    },
  }),
  subject<sim.World<number>>({
    entry: sim.createWorld,
    args: () => [{ seed: 1, nodes: ['a'], start: () => 1 }],
    async works(own) {
      own.calm();
      await own.run(10);
    },
    methods: {
      addNode: () => [fresh(), () => 1],
      ...Object.fromEntries(['node', 'host', 'state', 'pause', 'resume', 'disk'].map((name) => [name, ['a']])),
      address: ['a', 1],
      everyNode: [() => true],
      crash: ['a', 'process'],
      restart: ['a', {}],
      setClock: ['a', {}],
      setCpuMs: ['a', 1],
      onCalm: 'As at.',
      at: [1, nothing],
      runFor: [1],
      run: [1],
      runUntil: [() => true, {}],
      runUntilSync: [() => true, {}],
      note: ['text', undefined],
      ...without('calm', 'traceHash', 'trace', 'counts'),
    },
    lenient: { 'note 1': 'The fields only go into the trace.' },
    skipped: Object.fromEntries(
      ['at 1 rejects', 'addNode 1 throws', 'addNode 1 rejects', '0.start rejects'].map((one) => [one, ofTest]),
    ),
  }),
  { entry: sim.chaos, args: () => [world(), {}], methods: without('report', 'stop') },
  {
    ...plain(sim.runSeeds, [{ from: 1, to: 1, run }]),
    skipped: {
      '0.to huge': 'It runs as many seeds as it is told.',
      '0.run throws': 'The report names the error.',
      '0.run rejects': 'The same.',
    },
  },
  plain(sim.assertSeeds, async () => [opaque(await sim.runSeeds({ from: 1, to: 1, run })), {}]),
  plain(measureLevel, ['gms1', 'calm', 0]),
];
