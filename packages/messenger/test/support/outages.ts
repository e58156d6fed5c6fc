// Members of a real tracker talk while some or all of them have lost it, and further faults fall into that outage.
import type { Logger, Random } from '@grp/core';
import { below, chance, pick } from '@grp/core/internal';
import { createLinks } from '@grp/link';
import { createOrdering } from '@grp/ordering';
import { createWorld, type Host, type World } from '@grp/sim';
import { seededRandom } from '@grp/sim/internal';
import { createTracker, createTrackerClient } from '@grp/tracker';
import { createMessenger } from '../../src/index.ts';
import { checkOutage, type MemberHistory, type SentMessage } from './outage-checker.ts';
import { crypto, messengerPort, signerOf, trackerPort } from './world.ts';

const current = { createLinks, createOrdering, createTracker, createTrackerClient, createMessenger };
/** The code that a node runs. */
export type Release = typeof current;

/** `ordering` is the program of the manual that passes the tracker's views to `@grp/ordering`. */
export const outageScenarios = ['messenger', 'ordering'] as const;

interface Member {
  readonly history: MemberHistory;
  /** Throws or returns false if the message is refused. */
  send(message: SentMessage): boolean;
}

interface Run {
  readonly world: World<unknown>;
  readonly random: Random;
  readonly order: 'fifo' | 'total' | 'isis';
  /** The running members, by name. */
  readonly members: Map<string, Member>;
  readonly histories: MemberHistory[];
  readonly counts: Record<string, number>;
  readonly add: (name: string) => void;
}

/** @param releaseOf gives a node the code of another release */
export async function runOutage(
  seed: number,
  scenario: string = outageScenarios[Math.floor(seed / 2) % 2] as string,
  releaseOf: (name: string) => Release | undefined = () => undefined,
) {
  const random = seededRandom(seed).fork('outage');
  const world = createWorld({ seed, network: { loss: chance(random, 0.3) ? 0.05 : 0 } });
  const start = scenario === 'ordering' ? startOrdering : startMessenger;
  const run: Run = {
    world,
    random,
    order: pick(random, ['fifo', 'total', 'isis'] as const) ?? 'fifo',
    members: new Map(),
    histories: [],
    counts: {},
    add: (name) => world.addNode(name, (host) => run.members.set(name, start(run, host, releaseOf(name) ?? current))),
  };

  const hasDisk = chance(random, 0.7);
  world.addNode('tracker', (host) => {
    const { clock, disk } = host;
    const ports = { streams: host.streams(trackerPort), crypto, clock, random: host.random, logger: watchTracker(run) };
    return (releaseOf('tracker') ?? current).createTracker({ ...ports, ...(hasDisk && { disk }) }).start();
  });
  for (const name of ['ann', 'bob', 'eve', 'joe', 'kim'].slice(0, 2 + below(random, 4))) run.add(name);
  await awaitOneView(run);
  await talk(run, 1_000);

  await causeOutage(run);

  await world.run(10_000);
  await awaitOneView(run);
  const calmAt = world.now;
  for (const member of run.members.values()) send(run, member);
  await world.run(10_000);

  const { violations, counts } = checkOutage(run.histories, calmAt);
  return { violations, counts: { ...run.counts, ...counts }, traceHash: world.traceHash(), histories: run.histories };
}

/** Members lose the tracker one after the other, and return in another order. */
async function causeOutage(run: Run): Promise<void> {
  const { world, random } = run;
  const share = chance(random, 0.4) ? 1 : 0.6;
  const away = [...run.members.keys()].filter(() => chance(random, share));
  const isWholeNetwork = chance(random, 0.4);
  if (away.length === 0) world.crash('tracker');
  for (const name of away) {
    connect(run, 'cut', name, isWholeNetwork ? world.names : ['tracker']);
    await talk(run, below(random, 3_000));
  }

  for (let count = 1 + below(random, 3); count > 0; count--) {
    await talk(run, below(random, 9_000));
    causeFault(run);
  }
  await talk(run, chance(random, 0.15) ? 65_000 : below(random, 12_000)); // the tracker ends sessions after 60 s

  if (world.state('tracker') === 'crashed') world.restart('tracker');
  while (away.length > 0) {
    connect(run, 'mend', away.splice(below(random, away.length), 1)[0] as string, world.names);
    await talk(run, below(random, 5_000));
    if (chance(random, 0.2)) causeFault(run);
  }

  world.network.heal();
  if (world.state('tracker') === 'crashed') world.restart('tracker');
  for (const name of world.names) if (world.state(name) === 'paused') world.resume(name);
  await talk(run, 5_000);
}

const faults: Readonly<Record<string, (run: Run, name: string) => void>> = {
  crash({ world, members }, name) {
    (members.get(name) as Member).history.isCrashed = true;
    members.delete(name);
    world.crash(name);
  },
  pause: ({ world }, name) => world.pause(name),
  isolation: (run, name) => connect(run, 'cut', name, run.world.names),
  oneWayCut: ({ world, random }, from) => world.network.cut({ from, to: pick(random, world.names) as string }),
  partition: ({ world, random }) => world.network.partition(world.names.filter(() => chance(random, 0.5))),
  join: ({ add, world }) => add(`new${world.names.length}`),
  trackerCrash: ({ world }) => (world.state('tracker') === 'crashed' ? undefined : world.crash('tracker', 'host')),
  trackerRestart: ({ world }) => world.restart('tracker'),
};

function causeFault(run: Run): void {
  const name = pick(run.random, running(run))?.history.name;
  const kind = pick(run.random, Object.keys(faults)) as string;
  if (name === undefined) return;
  run.counts[kind] = (run.counts[kind] ?? 0) + 1;
  faults[kind]?.(run, name);
}

function connect({ world }: Run, how: 'cut' | 'mend', name: string, others: readonly string[]): void {
  world.network[how]({ from: name, to: others });
  world.network[how]({ from: others, to: name });
}

function running({ members, world }: Run): readonly Member[] {
  return [...members.values()].filter(({ history }) => world.state(history.name) === 'running');
}

async function talk(run: Run, ms: number): Promise<void> {
  const { world, random } = run;
  for (const end = world.now + ms; world.now < end; await world.run(below(random, 1_200))) {
    for (const member of running(run)) if (chance(random, 0.3)) send(run, member);
  }
}

function send({ world }: Run, member: Member): void {
  const { name, sent } = member.history;
  const message: SentMessage = { text: `${name} ${sent.length}`, at: world.now, isRefused: true };
  sent.push(message);
  try {
    message.isRefused = !member.send(message);
  } catch (cause) {
    if (!String((cause as { code?: unknown }).code).startsWith('MESSENGER_')) throw cause;
  }
}

/** The checker reports a group that does not get there. */
async function awaitOneView({ world, members }: Run): Promise<void> {
  for (let second = 0; second < 60; second++) {
    await world.run(1_000);
    const views = [...members.values()].map(({ history }) => history.views.at(-1));
    if (views.every((view) => view?.number === views[0]?.number && view?.members.length === members.size)) return;
  }
}

/** Reads from the tracker's log which views are outdated for a member. */
function watchTracker({ members }: Run): Logger {
  let lastView = 0;
  return {
    log(_, event, fields) {
      if (event === 'tracker.view') lastView = Number(fields?.['number']);
      const history = members.get(String(fields?.['nick']))?.history;
      if (history === undefined) return;
      if (event === 'tracker.lost') history.removedAfter = lastView;
      if (event === 'tracker.hello') history.removedAfter = 0; // without a disk, numbers can begin again
    },
  };
}

function newHistory({ histories }: Run, name: string): MemberHistory {
  const lists = { sent: [], delivered: [], reported: [], gapsAt: [], views: [], outdatedViews: [] };
  histories.push({ name, ...lists, removedAfter: 0, isCrashed: false });
  return histories.at(-1) as MemberHistory;
}

function clientOptions({ world }: Run, host: Host) {
  const { name: nick, clock, random, logger } = host;
  const tracker = world.address('tracker', trackerPort);
  return { tracker, streams: host.streams(0), nick, crypto, signer: signerOf(nick), clock, random, logger };
}

/** Views on which members have agreed do not come from the tracker. Their numbers are no multiples of 1,000. */
function recordTrackerView(history: MemberHistory, number: number): void {
  if (number <= history.removedAfter && number % 1_000 === 0) history.outdatedViews.push(number);
}

const wait = { timeoutMs: 600_000 };

function startMessenger(run: Run, host: Host, release: Release): Member {
  const { world, order } = run;
  const history = newHistory(run, host.name);
  const messenger = release.createMessenger({ ...clientOptions(run, host), transport: host.transport(messengerPort) });
  messenger.on('message', ({ text }) => history.delivered.push(text));
  messenger.on('view', ({ number, members }) => history.views.push({ number, members, at: world.now }));
  messenger.on('trouble', ({ code, messages = [] }) => {
    if (code === 'MESSENGER_GAP') history.gapsAt.push(world.now);
    history.reported.push(...messages);
  });
  messenger.tracker.on('view', ({ view }) => recordTrackerView(history, view.number));
  void messenger.start(wait).then(() => messenger.join('tea', { order, ...wait }));
  return {
    history,
    send({ text }) {
      messenger.send('tea', text);
      return true;
    },
  };
}

const textOf = ({ payload }: { readonly payload: Uint8Array }): string => new TextDecoder().decode(payload);

function startOrdering(run: Run, host: Host, release: Release): Member {
  const { world, order } = run;
  const { name, clock, random, logger } = host;
  const history = newHistory(run, name);
  const links = release.createLinks({ transport: host.transport(messengerPort), clock, random: random.fork('links') });
  const member = release.createOrdering({
    order: order === 'fifo' ? order : 'total',
    sequencer: order === 'total',
    self: { id: name, address: links.self },
    config: { outboxMessagesMax: 8 }, // so that some messages are refused
    links,
    clock,
    logger,
  });
  member.on('deliver', (deliveries) => history.delivered.push(...deliveries.map(textOf)));
  member.on('unsettled', ({ messages }) => history.reported.push(...messages.map(textOf)));
  member.on('view', ({ view: { number, members }, isFresh, isMerged }) => {
    if (isFresh || isMerged === true) history.gapsAt.push(world.now);
    history.views.push({ number, members: members.map(({ id }) => id), at: world.now });
  });

  const client = release.createTrackerClient({ ...clientOptions(run, host), address: links.self });
  client.on('view', ({ view: { number, members } }) => {
    recordTrackerView(history, number);
    member.setView({ number, members: members.map(({ nick, address }) => ({ id: nick, address })) });
  });
  void client.start(wait).then(() => client.join('tea', { create: true, ...wait }));
  return {
    history,
    send(message) {
      if (!member.send(new TextEncoder().encode(message.text))) return false;
      message.settled = 'pending';
      member.settled().then(
        () => (message.settled = { at: world.now }),
        () => (message.settled = 'rejected'),
      );
      return true;
    },
  };
}
