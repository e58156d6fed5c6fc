// A group whose members are processes on loopback:
// `npm run bench -- ordering [--orders total,causal,fifo] [--members N] [--bytes N] [--seconds N]`.
import { parseArgs } from 'node:util';
import { createLinks } from '@grp/link';
import { createOrdering, type Order } from '@grp/ordering';
import { openNetwork } from '@grp/transport-udp';
import { BenchProcess, freePorts, pause, ratesOf, type MemberFigures } from '@grp/testkit/bench/measuring';

interface Plan {
  readonly order: Order;
  readonly addresses: readonly string[];
  readonly rank: number;
  readonly bytes: number;
  /** Own messages under way; 0: this member only receives. */
  readonly outstanding: number;
}

/** A member in a process of its own, which `measureGroup` tells what to do. */
async function runMember({ order, addresses, rank, bytes, outstanding }: Plan): Promise<void> {
  const { transport } = await openNetwork({ bind: addresses[rank] as string, connect: true });
  const defer = (callback: () => void): void => void setImmediate(callback);
  const links = createLinks({ transport, defer });
  const self = { id: `m${rank}`, address: links.self };
  const group = createOrdering({ order, self, links, defer });
  const payload = new Uint8Array(bytes);
  let [deliveries, underWay, since, cpu] = [0, outstanding, 0, process.cpuUsage()];
  const fill = (): void => {
    while (underWay < outstanding && group.send(payload)) underWay++;
  };
  group.on('deliver', (batch) => {
    deliveries += batch.length;
    for (const { sender } of batch) if (sender === self.id) underWay--;
    fill();
  });
  group.on('view', () => process.send?.({ type: 'installed' }));
  process.on('message', ({ type }: { readonly type: string }) => {
    if (type === 'installed') {
      group.setView({ number: 1, members: addresses.map((address, index) => ({ id: `m${index}`, address })) });
    } else if (type === 'go') {
      underWay = 0;
      fill();
    } else if (type === 'measure') [deliveries, since, cpu] = [0, performance.now(), process.cpuUsage()];
    else if (type === 'figures') {
      const { user, system } = process.cpuUsage(cpu);
      const seconds = (performance.now() - since) / 1_000;
      process.send?.({ type, deliveries, seconds, cpuSeconds: (user + system) / 1e6 });
    } else process.exit();
  });
  process.once('disconnect', () => process.exit());
  process.send?.({ type: 'ready' });
}

type Responses = Readonly<Record<'ready' | 'installed', object>> & { readonly figures: MemberFigures };

/** Multicasts that every member has delivered, in a second and in a second of CPU time of all. */
async function measureGroup(plans: readonly Plan[], seconds: number): Promise<{ perSecond: number; perCpu: number }> {
  const members = plans.map((plan) => new BenchProcess<Responses>(new URL(import.meta.url), plan));
  await Promise.all(members.map((member) => member.response('ready')));
  await Promise.all(members.map((member) => member.ask('installed')));
  for (const member of members) member.send('go');
  await pause(1_500); // the compiler and the windows of the links warm up
  for (const member of members) member.send('measure');
  await pause(seconds * 1_000);
  const { perSecond, perCpuSecond } = ratesOf(await Promise.all(members.map((member) => member.ask('figures'))));
  await Promise.all(members.map((member) => member.end()));
  return { perSecond, perCpu: perCpuSecond };
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      orders: { type: 'string', default: 'total,causal,fifo' },
      members: { type: 'string', default: '4' },
      bytes: { type: 'string', default: '100' },
      seconds: { type: 'string', default: '4' },
    },
  });
  const [memberCount, bytes, seconds] = [Number(values.members), Number(values.bytes), Number(values.seconds)];
  const addresses = (await freePorts(memberCount)).map((port) => `127.0.0.1:${port}`);
  const rows: object[] = [];
  for (const order of values.orders.split(',') as Order[]) {
    const plans = addresses.map((_, rank): Plan => ({ order, addresses, rank, bytes, outstanding: 256 }));
    const all = await measureGroup(plans, seconds);
    // In the other orders, a member delivers its own messages at once.
    const alone = plans.map((plan) => ({ ...plan, outstanding: plan.rank === memberCount - 1 ? 1 : 0 }));
    const oneAtATimeUs =
      order === 'total' ? Math.round(1e6 / (await measureGroup(alone, seconds)).perSecond) : undefined;
    rows.push({ order, ...all, oneAtATimeUs });
  }
  process.stdout.write(`${JSON.stringify({ bench: 'ordering', memberCount, bytes, rows }, undefined, 2)}\n`);
}

await (process.send === undefined ? main() : runMember(JSON.parse(process.argv[2] ?? '') as Plan));
