import assert from 'node:assert/strict';
import { until } from '@grp/testkit/until';
import type { SerfAgent } from './serf-agent.ts';
import type { MixedCluster, Peer } from './serf-cluster.ts';
import { responseTo } from './serf-handler.ts';
import { GrpNode } from './serf-node.ts';

interface QueryResponse {
  readonly acknowledgements: readonly string[];
  readonly responses: readonly { readonly from: string; readonly payload: string }[];
}

/** Tags given at the start, changed and removed while all run, are the same on every list. Gives the changes seen. */
export async function exchangeTags({ agents, nodes, peers }: MixedCluster, round: string): Promise<number> {
  const [agent, node] = [agents[0] as SerfAgent, nodes[0] as GrpNode];
  const everywhere = async (name: string, wanted: Readonly<Record<string, string>>): Promise<void> => {
    const seen = async (): Promise<unknown[]> => Promise.all(peers.map((peer) => fetchTags(peer, name)));
    const same = async (): Promise<boolean> =>
      (await seen()).every((tags) => JSON.stringify(withoutPorts(tags)) === JSON.stringify(sorted(wanted)));
    await until(same, `everyone sees the tags of ${name}`, 20_000, seen);
  };
  await everywhere(agent.name, { kind: 'serf', number: '1' });
  await everywhere(node.name, { kind: 'grp', number: '1' });
  await succeeds(agent, 'tags', `-set=round=${round}`, '-set=city=Zürich');
  await node.post('/v1/swim/tags', { set: { round, city: 'Zürich' } });
  await everywhere(agent.name, { kind: 'serf', number: '1', round, city: 'Zürich' });
  await everywhere(node.name, { kind: 'grp', number: '1', round, city: 'Zürich' });
  await succeeds(agent, 'tags', '-delete=round', '-delete=city');
  await node.post('/v1/swim/tags', { delete: ['round', 'city'] });
  await everywhere(agent.name, { kind: 'serf', number: '1' });
  await everywhere(node.name, { kind: 'grp', number: '1' });
  return 4;
}

/** A node's own tag says where its services are, which is another place in every run. */
function withoutPorts(tags: unknown): unknown {
  const { ports: _, ...others } = (tags ?? {}) as Readonly<Record<string, string>>;
  return others;
}

/** Everyone sends one event, and everyone hears each exactly once. Gives the events that arrived. */
export async function exchangeEvents(cluster: MixedCluster, round: string): Promise<number> {
  const { peers } = cluster;
  const payloadOf = ({ name }: Peer): string => `von ${name}: 100 % – ${round}`;
  const name = `deploy-${round}`;
  for (const peer of peers) {
    if (peer instanceof GrpNode) await peer.post('/v1/swim/event', { name, payload: payloadOf(peer) });
    else await succeeds(peer, 'event', '-coalesce=false', name, payloadOf(peer));
  }
  const wanted = peers.map(payloadOf).toSorted();
  const seen = async (): Promise<string[][]> => Promise.all(peers.map((peer) => heard(peer, 'user', name)));
  const complete = async (): Promise<boolean> => (await seen()).every((payloads) => payloads.length >= wanted.length);
  // Gossip misses a member in one event of a hundred, among agents too; the exchange of states, every 30 s, brings it.
  await until(complete, `everyone hears the events ${name}`, 75_000, seen);
  for (const [index, payloads] of (await seen()).entries()) {
    assert.deepEqual(payloads, wanted, `events that ${peers[index]?.name} heard`);
  }
  return wanted.length * peers.length;
}

/** Events that may be bundled: agents hand their handlers the last one, and earlier ones only if the next took long. */
export async function exchangeCoalesced({ agents, nodes }: MixedCluster, round: string): Promise<number> {
  const name = `bundle-${round}`;
  const node = nodes[0] as GrpNode;
  for (const payload of ['1', '2', '3']) await node.post('/v1/swim/event', { name, payload, coalesce: true });
  const seen = async (): Promise<string[][]> => Promise.all(agents.map((agent) => heard(agent, 'user', name)));
  const complete = async (): Promise<boolean> => (await seen()).every((all) => all.includes('3'));
  await until(complete, 'every agent hears the last event of the bundle', 20_000, seen);
  for (const payloads of await seen()) {
    assert.equal(new Set(payloads).size, payloads.length, `an event of the bundle came twice: ${payloads.join(' ')}`);
  }
  return agents.length;
}

/** How many responses there were, and how many queries had to be asked again because somebody had not heard them. */
export interface QueryCounts {
  readonly asked: number;
  readonly answers: number;
  readonly repeated: number;
}

interface Query {
  readonly name: string;
  readonly payload: string;
  readonly names?: readonly string[];
  readonly tags?: Readonly<Record<string, string>>;
  /** Of `serf query`. */
  readonly flags?: readonly string[];
}

/** Agents and nodes ask, with and without filters; exactly those who are meant respond. */
export async function exchangeQueries({ agents, nodes, peers }: MixedCluster, round: string): Promise<QueryCounts> {
  const all = peers.map(({ name }) => name);
  const cases: readonly (Omit<Query, 'name' | 'payload'> & { readonly meant: readonly string[] })[] = [
    { meant: all },
    { names: ['grp-2', 'serf-2'], meant: ['grp-2', 'serf-2'] },
    { tags: { kind: 'grp' }, meant: nodes.map(({ name }) => name) },
    { tags: { kind: '^(serf|grp)$', number: '[13]' }, meant: all.filter((name) => !name.endsWith('2')) },
    { names: ['grp-1', 'serf-3', 'serf-2'], tags: { number: '^[12]$' }, meant: ['grp-1', 'serf-2'] },
    { flags: ['-no-ack'], meant: all },
    { flags: ['-relay-factor=2'], meant: all },
  ];
  const [agent, node] = [agents[0] as SerfAgent, nodes[0] as GrpNode];
  const asks = cases.flatMap(({ meant, ...what }, index) => {
    const payload = `how are you? ${index}`;
    const byAgent = askAll(
      askAgent.bind(undefined, agent),
      { ...what, name: `serf-asks-${round}-${index}`, payload },
      meant,
    );
    if (what.flags !== undefined) return [byAgent];
    return [
      byAgent,
      askAll(askNode.bind(undefined, node), { ...what, name: `grp-asks-${round}-${index}`, payload }, meant),
    ];
  });
  const responses = await Promise.all(asks);
  return {
    asked: responses.length,
    answers: responses.reduce((sum, one) => sum + one.responses, 0),
    repeated: responses.reduce((sum, one) => sum + one.repeated, 0),
  };
}

const triesMax = 4;

/**
 * Asks until all who are meant have responded; anything else that is wrong is wrong at once. Queries go by gossip alone,
 * responses in one datagram: in a cluster of six agents one in a hundred does not hear a query.
 */
async function askAll(
  ask: (query: Query) => Promise<QueryResponse>,
  query: Query,
  meant: readonly string[],
): Promise<{ responses: number; repeated: number }> {
  const receipts = query.flags?.includes('-no-ack') === true ? [] : meant.toSorted();
  for (let repeated = 0; ; repeated++) {
    const name = `${query.name}-${repeated}`;
    const { acknowledgements, responses } = await ask({ ...query, name });
    const missing = meant.filter((one) => !responses.some(({ from }) => from === one));
    const unheard = receipts.filter((one) => !acknowledgements.includes(one));
    const heardBy = meant.filter((one) => !missing.includes(one));
    const wanted = heardBy.map((from) => ({ from, payload: responseTo(from, name, query.payload) }));
    assert.deepEqual(byFrom(responses), byFrom(wanted), `answers to ${name}`);
    assert.deepEqual(
      acknowledgements.filter((one) => !receipts.includes(one)),
      [],
      `receipts of ${name}`,
    );
    if (missing.length + unheard.length === 0) return { responses: responses.length, repeated };
    assert.ok(
      repeated + 1 < triesMax,
      `${missing.join(', ')} never answered ${query.name}; no receipt of ${unheard.join(', ')}`,
    );
  }
}

/** `serf rtt` between members of both kinds, our own estimates, and `serf reachability`. */
export async function measureDistances({ agents, nodes }: MixedCluster): Promise<void> {
  const [agent, node] = [agents[0] as SerfAgent, nodes[0] as GrpNode];
  for (const pair of [['grp-1'], ['grp-2', 'serf-2'], ['grp-1', 'grp-3']]) {
    const ms = await until(
      async () => {
        const { stdout } = await agent.run('rtt', ...pair);
        const found = /rtt: ([\d.]+) ms/.exec(stdout)?.[1];
        return found === undefined ? undefined : Number(found);
      },
      `serf rtt ${pair.join(' ')}`,
    );
    assert.ok(ms < 1_000, `serf rtt ${pair.join(' ')} gives ${ms} ms on one host`);
  }
  // Of the other grp nodes too, but those give their coordinates in one response of sixteen only.
  const names = agents.map(({ name }) => name);
  const estimated = async (): Promise<readonly { name: string; estimatedMs: number | null }[]> => {
    const { members } = (await node.get('/v1/swim/rtt')) as { members: { name: string; estimatedMs: number | null }[] };
    return members.filter(({ name }) => names.includes(name));
  };
  await until(
    async () => (await estimated()).every(({ estimatedMs }) => estimatedMs !== null && estimatedMs < 1_000),
    'estimates of the distance to every agent',
    20_000,
    estimated,
  );
  // It is a query, and gossip can miss a member.
  for (let tries = 1; ; tries++) {
    const { code, stdout } = await agent.run('reachability');
    if (code === 0) return;
    assert.ok(tries < triesMax, `serf reachability: ${stdout}`);
  }
}

async function askNode(node: GrpNode, query: Query): Promise<QueryResponse> {
  return (await node.post('/v1/swim/query', { ...query, timeoutMs: 3_000 })) as QueryResponse;
}

async function askAgent(agent: SerfAgent, query: Query): Promise<QueryResponse> {
  const { name, payload, names = [], tags = {}, flags = [] } = query;
  const filters = [
    ...names.map((one) => `-node=${one}`),
    ...Object.entries(tags).map(([tag, pattern]) => `-tag=${tag}=${pattern}`),
  ];
  const stdout = await succeeds(agent, 'query', '-format=json', '-timeout=3s', ...filters, ...flags, name, payload);
  const { Acks, Responses } = JSON.parse(stdout) as { Acks: string[] | null; Responses: Record<string, string> };
  const responses = Object.entries(Responses).map(([from, said]) => ({ from, payload: said }));
  return { acknowledgements: Acks ?? [], responses };
}

/** Runs a command that has to succeed; gives its stdout. */
export async function succeeds(agent: SerfAgent, command: string, ...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await agent.run(command, ...args);
  assert.equal(code, 0, `serf ${command} ${args.join(' ')} at ${agent.name}: ${stdout}${stderr}`);
  return stdout;
}

/** Payloads of the events or queries with this name that a member has heard, sorted. */
async function heard(peer: Peer, kind: 'user' | 'query', name: string): Promise<string[]> {
  const all =
    peer instanceof GrpNode
      ? peer.events.filter(({ type }) => type === (kind === 'user' ? 'user-event' : 'query'))
      : (await peer.handled()).filter((one) => one.kind === kind);
  return all
    .filter((one) => one.name === name)
    .map(({ payload = '' }) => payload)
    .toSorted();
}

/** Tags without the one in which a grp node says when it started: Serf lists it like any other. */
async function fetchTags(peer: Peer, name: string): Promise<Record<string, string> | undefined> {
  const list: readonly { name: string; tags: Readonly<Record<string, string>> }[] = await peer.members();
  const tags = list.find((member) => member.name === name)?.tags;
  return tags && sorted(Object.fromEntries(Object.entries(tags).filter(([tag]) => tag !== 'grp')));
}

function sorted(tags: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(tags).toSorted(([a], [b]) => (a < b ? -1 : 1)));
}

function byFrom<Result extends { readonly from: string }>(responses: readonly Result[]): Result[] {
  return responses.toSorted((a, b) => (a.from < b.from ? -1 : 1)).map((response) => ({ ...response }));
}
