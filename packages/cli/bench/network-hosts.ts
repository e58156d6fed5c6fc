// Three hosts in network namespaces, with a delay, loss or a limited rate between them. `runSite` runs this in mount
// and network namespaces of its own, so the machine sees nothing of them, and they end with the process.
import { execFileSync, spawn, spawnSync, type ChildProcess, type StdioOptions } from 'node:child_process';
import { on, once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { until } from '@grp/testkit/until';

/** What the network does to packets between two hosts. */
export interface Link {
  readonly roundTripMs: number;
  /** In each direction. */
  readonly lossPercent: number;
}

export const hosts: readonly number[] = [1, 2, 3];
/** This process, when it is a host like the others. */
export const client = 4;
const network = '10.78.0';
/** A second network without delay. By it, this process reaches each host as if it ran there. */
const nearNetwork = '10.78.1';
const switchSpace = 'grp-switch';

export function addressOf(host: number): string {
  return `${network}.${host}`;
}

/** Runs a script in new namespaces, with the plan as its argument. Returns its output, or undefined if it has failed. */
export async function runSite(script: URL, plan: object, signal: AbortSignal): Promise<string | undefined> {
  const spaces = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc'];
  const command = [process.execPath, ...process.execArgv, fileURLToPath(script), JSON.stringify(plan)];
  const site = spawn('unshare', [...spaces, ...command], {
    stdio: ['ignore', 'pipe', 'inherit'],
    signal,
    killSignal: 'SIGKILL',
  });
  const [output, [code]] = await Promise.all([text(site.stdout), once(site, 'close')]);
  return code === 0 ? output : undefined;
}

/** Starts a program on a host. */
export function startOn(host: number, command: readonly string[], stdio: StdioOptions): ChildProcess {
  return spawn('ip', ['netns', 'exec', spaceOf(host), ...command], { stdio });
}

/** The network between the hosts. */
export interface Layout {
  readonly delayer: 'netem' | 'wirefilter';
  /** Changes the network, also for open connections. */
  setLink(link: Link): Promise<void>;
}

function addSpaces(): void {
  mkdirSync('/run/netns', { recursive: true });
  run('mount -t tmpfs none /run/netns');
  run(`ip netns attach ${spaceOf(client)} ${process.pid}`);
  for (const space of [switchSpace, ...hosts.map(spaceOf)]) run(`ip netns add ${space}`);
  for (const bridge of ['far', 'near']) run(`ip -n ${switchSpace} link add ${bridge} up type bridge mcast_snooping 0`);
  for (const host of [...hosts, client]) run(`ip -n ${spaceOf(host)} link set lo up`);
}

/** Connects the hosts and this process by one network without delay. */
export function layOutCables(): void {
  addSpaces();
  for (const host of [...hosts, client]) {
    addCable(host, 'far');
    plugIn(host, 'far', addressOf(host));
  }
}

export const directions = ['both', 'incoming', 'outgoing'] as const;
export type Direction = (typeof directions)[number];

/** Limits the cables of these hosts, with a queue of 100 ms. Undefined ends the limit. */
export function limitLines(some: readonly number[], megabits: number | undefined, direction: Direction = 'both'): void {
  const queue =
    megabits === undefined
      ? 'tbf rate 10gbit burst 1m latency 100ms'
      : `tbf rate ${megabits}mbit burst 8k latency 100ms`;
  for (const host of some) {
    if (direction !== 'incoming') run(`tc -n ${spaceOf(host)} qdisc replace dev far${host} root ${queue}`);
    if (direction !== 'outgoing') run(`tc -n ${switchSpace} qdisc replace dev far-port${host} root ${queue}`);
  }
}

/** Without its plug, the packets of a host vanish. */
export function setPlugged(host: number, isPlugged: boolean): void {
  run(`ip -n ${switchSpace} link set far-port${host} ${isPlugged ? 'master far' : 'nomaster'}`);
}

/** The bytes that the limited cables have carried to all hosts, with all headers. */
export function receivedBytes(): number {
  const queues = JSON.parse(run(`tc -n ${switchSpace} -s -json qdisc show`)) as { kind: string; bytes: number }[];
  return queues.reduce((sum, { kind, bytes }) => sum + (kind === 'tbf' ? bytes : 0), 0);
}

/** Connects the hosts. @param megabits the most that each host can send */
export async function layOut(megabits?: number): Promise<Layout> {
  addSpaces();
  const delayer = hasNetem() ? 'netem' : 'wirefilter';
  for (const host of [...hosts, client]) {
    addCable(host, 'near');
    plugIn(host, 'near', `${nearNetwork}.${host}`);
    if (delayer === 'wirefilter') await addRelay(host);
    else addCable(host, 'far');
    plugIn(host, 'far', addressOf(host));
    if (megabits !== undefined) {
      run(`tc -n ${spaceOf(host)} qdisc add dev far${host} root tbf rate ${megabits}mbit burst 64k latency 50ms`);
    }
  }
  reachHosts('near');
  return {
    delayer,
    async setLink(link) {
      for (const host of [...hosts, client]) await (delayer === 'netem' ? setNetem(host, link) : setRelay(host, link));
      // A relay takes time even without a delay.
      const by = isPlain(link) && megabits === undefined ? 'near' : 'far';
      for (const host of hosts) {
        for (const other of hosts.filter((one) => one !== host)) {
          run(`ip -n ${spaceOf(host)} route replace ${addressOf(other)} dev ${by}${host} src ${addressOf(host)}`);
        }
      }
    },
  };
}

export function isPlain({ roundTripMs, lossPercent }: Link): boolean {
  return roundTripMs === 0 && lossPercent === 0;
}

/** Chooses the network of new connections from this process. */
export function reachHosts(by: 'near' | 'far'): void {
  for (const host of hosts) run(`ip route replace ${addressOf(host)} dev ${by}${client}`);
}

/** The bytes that this process has sent over its limited link, with all headers. */
export function sentBytes(): number {
  const [queue] = JSON.parse(run(`tc -s -json qdisc show dev far${client}`)) as [{ readonly bytes: number }];
  return queue.bytes;
}

function spaceOf(host: number): string {
  return `grp-host${host}`;
}

function hasNetem(): boolean {
  const netem = (verb: string) => spawnSync('tc', ['-n', switchSpace, 'qdisc', verb, 'dev', 'lo', 'root', 'netem']);
  return netem('add').status === 0 && netem('del').status === 0;
}

function addCable(host: number, bridge: string): void {
  const peer = `peer name ${bridge}-port${host} netns ${switchSpace}`;
  run(`ip -n ${spaceOf(host)} link add ${bridge}${host} type veth ${peer}`);
}

function setNetem(host: number, { roundTripMs, lossPercent }: Link): void {
  const netem = `netem delay ${roundTripMs / 2}ms loss ${lossPercent}% limit 100000`;
  run(`tc -n ${switchSpace} qdisc replace dev far-port${host} root ${netem}`);
}

/** The socket on which a relay takes commands. Only this mount namespace sees its directory. */
function controlOf(host: number): string {
  return `/run/netns/relay${host}`;
}

async function setRelay(host: number, { roundTripMs, lossPercent }: Link): Promise<void> {
  const control = connect(controlOf(host));
  const responses = on(control, 'data', { signal: AbortSignal.timeout(10_000) });
  // It only counts whole milliseconds, and reads one command at a time.
  for (const command of [`delay ${Math.ceil(roundTripMs / 2)}`, `loss ${lossPercent}`]) {
    control.write(`${command}\n`);
    for (let said = ''; !said.includes('1000 Success');) said += String((await responses.next()).value);
  }
  await responses.return?.();
  control.destroy();
}

/** A cable that delays and loses packets on their way from the switch to the host. */
async function addRelay(host: number): Promise<void> {
  const port = `far-port${host}`;
  const end = `far${host}`;
  if (spawnSync('which', ['wirefilter']).status !== 0) {
    throw new Error('The kernel has no netem, and wirefilter is missing. Install the package vde2.');
  }
  const filter = `wirefilter -M ${controlOf(host)}`;
  const relay = spawn('sh', ['-c', `vde_plug tap://${port} | ${filter} | vde_plug tap://${end}`], {
    stdio: ['pipe', 'pipe', 'ignore'],
  });
  // Without backpressure. All three programs block while they write, so a full circle of pipes would never move again.
  relay.stdout.on('data', (bytes: Buffer) => relay.stdin.write(bytes));
  await until(async () => [port, end].every((name) => run('ip link').includes(` ${name}:`)), 'a relay', 20_000);
  run(`ip link set ${port} netns ${switchSpace}`);
  run(`ip link set ${end} netns ${spaceOf(host)}`);
  // The default queue drops a part of a large TCP window before the relay has read it.
  run(`ip -n ${switchSpace} link set ${port} txqueuelen 20000`);
  run(`ip -n ${spaceOf(host)} link set ${end} txqueuelen 20000`);
}

function plugIn(host: number, bridge: string, address: string): void {
  run(`ip -n ${switchSpace} link set ${bridge}-port${host} master ${bridge} up`);
  run(`ip -n ${spaceOf(host)} address add ${address}/24 dev ${bridge}${host}`);
  run(`ip -n ${spaceOf(host)} link set ${bridge}${host} up`);
}

function run(line: string): string {
  const [command = '', ...args] = line.split(' ');
  return execFileSync(command, args, { encoding: 'utf8' });
}
