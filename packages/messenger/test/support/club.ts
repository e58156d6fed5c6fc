// Five people use one channel through outages. After each step, tracker and messengers must agree with the model.
import { GrpError, type Address, type Random } from '@grp/core';
import { below, chance, parseAddress, pick, sample } from '@grp/core/internal';
import { seededRandom } from '@grp/sim/internal';
import type { GroupInfo, ResultOf } from '@grp/tracker';
import type { ListedMember } from '@grp/tracker/internal';
import { expect } from 'vitest';
import { apply, operator, recreate, roleOf, type Action, type Model } from './channel-model.ts';
import { messengerPort, openRoom, type Room } from './world.ts';

// Ann and Bob share an address. Mia registers a public one. William reaches only the tracker.
const people = ['ann', 'bob', 'cat', 'mia', 'william'];
const group = 'tea';

interface Club {
  readonly room: Room;
  readonly random: Random;
  readonly model: Model;
  /** What has happened, for the message of a failure. */
  readonly log: string[];
}

const oneOf = <const Item>({ random }: Club, items: readonly Item[]): Item => pick(random, items) as Item;
const membersOf = ({ model }: Club): readonly string[] => [...(model.channel?.members.keys() ?? [])].toSorted();

/** Returns how many lines were read. */
export async function runClub(seed: number, steps: number): Promise<number> {
  const hosts = Object.fromEntries(people.map((nick, index) => [nick, `203.0.113.${Math.max(1, index)}`]));
  const seenAs = (peer: Address): string => {
    const nick = room.world.names.find((name) => room.world.address(name, parseAddress(peer).port) === peer);
    return `${hosts[nick ?? '']}:40000`;
  };
  const room: Room = await openRoom({ seed, seenAs, tracker: { ticketMs: 60_000 } });
  const club: Club = {
    room,
    random: seededRandom(seed).fork('club'),
    model: { channel: undefined, hosts, absent: undefined },
    log: [],
  };
  for (const nick of people) await room.add(nick, nick === 'mia' ? { address: `${hosts[nick]}:${messengerPort}` } : {});
  heal(club);

  let readCount = 0;
  for (let step = 0; step < steps; step++) {
    for (const nick of sample(club.random, people, 4)) {
      const key = oneOf(club, [undefined, 'milk', club.model.channel?.settings.key]);
      if (!membersOf(club).includes(nick)) await act(club, nick, { do: 'join', key });
    }
    await giveCommands(club);
    await oneOf(club, [cutMember, cutMember, cutMember, cutTracker, restartMember, loseDisk])(club);
    heal(club);
    await room.world.run(15_000);
    await compareState(club);
    readCount += await compareLines(club, `line ${step}`);
  }
  return readCount;
}

function heal({ room: { world } }: Club): void {
  world.network.heal();
  for (const other of people.slice(0, -1)) {
    world.network.cut({ from: 'william', to: other });
    world.network.cut({ from: other, to: 'william' });
  }
}

async function giveCommands(club: Club, offline?: string): Promise<void> {
  const { random, model } = club;
  for (let left = 1 + below(random, 4); left > 0; left--) {
    const online = people.filter((one) => one !== offline);
    const by = oneOf(club, [operator, oneOf(club, online), ...online.filter((one) => model.channel?.roles.has(one))]);
    const nick = offline !== undefined && chance(random, 0.5) ? offline : oneOf(club, people);
    const role = oneOf(club, ['owner', 'moderator', 'moderator', 'voice', 'member']);
    const action = oneOf<Action>(club, [
      { do: 'role', nick, role },
      { do: 'role', nick, role },
      { do: 'kick', nick },
      { do: 'ban', nick },
      { do: 'unban', nick: model.channel?.bans[0]?.nick ?? nick },
      { do: 'invite', nick },
      { do: 'topic', text: `topic ${club.log.length}` },
      { do: 'policy', moderated: model.channel?.settings.moderated !== true },
      { do: 'policy', secret: chance(random, 0.5), limit: oneOf(club, [3, 256]) },
      { do: 'policy', access: 'key', key: oneOf(club, ['milk', `key ${club.log.length}`]) },
      { do: 'policy', access: oneOf(club, ['open', 'invite', 'allow']), allow: sample(random, people, 3) },
      { do: 'policy', deny: [nick] },
      { do: by === operator ? 'drop' : 'leave' },
    ]);
    await act(club, by, action);
    if (model.channel === undefined) return;
  }
}

async function act(club: Club, by: string, action: Action): Promise<void> {
  const { room, model, log } = club;
  const outcome = await room.settle(perform(club, by, action)).then(() => 'done', codeOf);
  log.push(`${by}: ${JSON.stringify(action)}: ${outcome}`);
  expect(outcome === 'done', `after:\n${log.join('\n')}`).toBe(apply(model, by, action));
  await room.world.run(100);
}

function perform(club: Club, by: string, action: Action): Promise<unknown> {
  if (by === operator) return club.room.tracker().execute({ ...action, group } as never);
  const { messenger } = club.room.chatter(by);
  const { do: name, ...fields } = action;
  if (name === 'leave') return messenger.leave(group);
  if (name !== 'join') return messenger.tracker.request(name, { group, ...fields });
  return messenger.join(oneOf(club, ['Tea', 'tea']), { ...fields, order: oneOf(club, ['fifo', 'total', 'isis']) });
}

function codeOf(cause: unknown): string {
  if (cause instanceof GrpError) return cause.code;
  throw cause;
}

/** Commands come before and after the tracker notices the outage. */
async function cutMember(club: Club): Promise<void> {
  const { room, model, random, log } = club;
  const [nick, ms] = [pick(random, membersOf(club)), oneOf(club, [1_000, 12_000, 70_000])];
  if (nick === undefined) return;
  log.push(`${nick} is offline for ${ms} ms`);
  room.world.network.partition([nick]);
  if (chance(random, 0.5)) await giveCommands(club, nick);

  await room.world.run(ms);
  model.absent = ms > 1_000 ? nick : undefined;
  await giveCommands(club, nick);
  model.absent = undefined;

  if (chance(random, 0.3)) {
    log.push('the tracker loses power');
    room.world.crash('tracker', 'host');
    room.world.restart('tracker');
  }
  if (ms > 1_000 && chance(random, 0.5)) model.hosts[nick] = `198.51.100.${log.push(`${nick} moves`) % 256}`;
}

async function cutTracker(club: Club): Promise<void> {
  const { world } = club.room;
  const [how, ms] = [oneOf(club, ['down', 'offline']), oneOf(club, [3_000, 12_000, 70_000])];
  club.log.push(`the tracker is ${how} for ${ms} ms`);
  if (how === 'down') world.crash('tracker', 'host');
  else world.network.partition(['tracker']);
  await world.run(ms);
  if (how === 'down') world.restart('tracker');
}

async function restartMember(club: Club): Promise<void> {
  const { room, model, log } = club;
  const nick = oneOf(club, ['ann', 'bob', 'cat', 'william']);
  log.push(`${nick} quits and starts again`);
  await room.settle(room.chatter(nick).messenger.close());
  model.channel?.members.delete(nick);
  room.world.restart(nick);
}

async function loseDisk(club: Club): Promise<void> {
  const { room, model, random, log } = club;
  const first = pick(random, membersOf(club));
  if (first === undefined || model.channel === undefined) return;
  log.push(`the tracker loses its disk, and ${first} returns first`);
  room.world.network.partition(['tracker', first]);
  room.world.restart('tracker', { disk: 'empty' });
  await room.world.run(8_000);
  recreate(model, model.channel, first);
}

type Shown = Pick<GroupInfo, 'access' | 'moderated' | 'secret' | 'limit' | 'topic'>;

function stateOf(
  { access, moderated, secret, limit, topic }: Shown,
  members: readonly Pick<ListedMember, 'nick' | 'role'>[],
) {
  return {
    access,
    moderated,
    secret,
    limit,
    topic,
    members: members.map(({ nick, role }) => `${nick}: ${role}`).toSorted(),
  };
}

async function compareState(club: Club): Promise<void> {
  const { room, model, log } = club;
  const { channel } = model;
  const members = membersOf(club);
  const wanted =
    channel &&
    stateOf(
      { ...channel.settings, topic: channel.topic },
      members.map((nick) => ({ nick, role: roleOf(channel, nick) })),
    );

  for (const nick of people) {
    const { messenger } = room.chatter(nick);
    const known = messenger.tracker.groups().map(({ info, view }) => stateOf(info, view.members));
    const statuses = messenger.groups().map(({ status }) => status);
    expect([...known, ...statuses], `${log.join('\n')}\nat ${nick}`).toEqual(
      members.includes(nick) ? [wanted, 'active'] : [],
    );
  }
  if (channel === undefined) return expect(room.tracker().groups(), `after:\n${log.join('\n')}`).toEqual([]);

  const policy = (await room.tracker().execute({ do: 'policy', group })) as ResultOf<'policy'>;
  const listed = (await room.tracker().execute({ do: 'members', group })) as ResultOf<'members'>;
  expect(stateOf(policy, listed.members), `after:\n${log.join('\n')}`).toEqual(wanted);
  const { allow, deny } = channel.settings;
  const bans = [...new Set(channel.bans.map(({ nick }) => nick))];
  expect({ invited: [], ...policy }, `after:\n${log.join('\n')}`).toMatchObject({
    allow,
    deny,
    bans,
    invited: [...channel.invited.keys()],
  });
}

/** Everybody tries to speak. Exactly the members read the lines of those that may. */
async function compareLines(club: Club, text: string): Promise<number> {
  const { room, model, log } = club;
  const { channel } = model;
  const members = membersOf(club);
  const speakers = members.filter((nick) => channel?.settings.moderated !== true || roleOf(channel, nick) !== 'member');
  for (const nick of people) {
    const speak = (): void => room.chatter(nick).messenger.send(group, text);
    if (speakers.includes(nick)) speak();
    else expect(speak, `after:\n${log.join('\n')}`).toThrow(GrpError);
  }

  await room.world.run(3_000);
  for (const nick of people) {
    const read = room
      .chatter(nick)
      .events.flatMap((event) => (event.type === 'message' && event.text === text ? [event.from] : []));
    expect(read.toSorted(), `${log.join('\n')}\nat ${nick}`).toEqual(members.includes(nick) ? speakers : []);
  }
  return members.length * speakers.length;
}
