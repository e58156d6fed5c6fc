import { execFile, spawn, type ChildProcess, type StdioOptions } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';

interface Surroundings {
  /** This program alone sees this file as /etc/resolv.conf. */
  readonly resolvConf?: string | undefined;
  readonly env?: NodeJS.ProcessEnv | undefined;
}

/**
 * Hosts on one machine: network namespaces on a bridge, cut from each other by the firewall of the bridge. The ends of the
 * cables live in namespaces of their own: the machine itself sees nothing of them. Needs root, `ip` and `nft`.
 *
 * Its commands take long on a busy machine. They run beside this process, which may be measuring something.
 */
export class Hosts {
  readonly numbers: readonly number[];
  readonly #lab: string;
  readonly #network: string;

  /** @param network the first three numbers of the hosts' addresses */
  constructor(name: string, count: number, network = '10.77.0') {
    this.#lab = `${name}-${process.pid}`;
    this.#network = network;
    this.numbers = Array.from({ length: count }, (_, index) => index + 1);
  }

  addressOf(host: number): string {
    return `${this.#network}.${host}`;
  }

  async layOut(): Promise<void> {
    const inSwitch = (...args: string[]): Promise<void> => run('ip', 'netns', 'exec', `${this.#lab}-sw`, ...args);
    await run('ip', 'netns', 'add', `${this.#lab}-sw`);
    await inSwitch('ip', 'link', 'add', 'br0', 'type', 'bridge', 'stp_state', '0', 'mcast_snooping', '0');
    await inSwitch('ip', 'link', 'set', 'br0', 'up');
    for (const host of this.numbers) {
      const space = this.#space(host);
      const peer = ['type', 'veth', 'peer', 'name', `p${host}`, 'netns', `${this.#lab}-sw`];
      await run('ip', 'netns', 'add', space);
      await run('ip', 'link', 'add', 'eth0', 'netns', space, ...peer);
      await inSwitch('ip', 'link', 'set', `p${host}`, 'master', 'br0', 'up');
      for (const link of ['lo', 'eth0']) await run('ip', '-n', space, 'link', 'set', link, 'up');
      await run('ip', '-n', space, 'addr', 'add', `${this.addressOf(host)}/24`, 'dev', 'eth0');
    }
    await inSwitch('nft', 'add table bridge f');
    await inSwitch('nft', 'add chain bridge f pass { type filter hook forward priority 0; policy accept; }');
  }

  /** What `from` sends to `to` vanishes; the other direction works. */
  cut(from: number, to: number): Promise<void> {
    return this.#nft(dropRule(from, to));
  }

  /** Nothing passes between the two sides. */
  split(left: readonly number[], right: readonly number[]): Promise<void> {
    return this.#nft(left.flatMap((a) => right.flatMap((b) => [dropRule(a, b), dropRule(b, a)])).join('; '));
  }

  /** Longer datagrams from and to this host vanish, as in a tunnel. TCP works. */
  narrow(host: number, bytesMax: number): Promise<void> {
    const rules = ['iifname', 'oifname'].map(
      (end) => `add rule bridge f pass ${end} p${host} udp length > ${bytesMax} drop`,
    );
    return this.#nft(rules.join('; '));
  }

  /** Packets to this host vanish; with `match` in the words of `nft`, such as `tcp dport 80`, only those. */
  dropTo(host: number, match = ''): Promise<void> {
    return this.#nft(`add rule bridge f pass oifname p${host} ${match} drop`);
  }

  /** The same for packets to and from this host. */
  async dropBothWays(host: number, match = ''): Promise<void> {
    await this.dropTo(host, match);
    await this.#nft(`add rule bridge f pass iifname p${host} ${match} drop`);
  }

  /** Limits the link of this host in both directions, to a rate such as `1mbit`. Needs `tc`. Returns how to undo that. */
  async throttle(host: number, rate: string): Promise<() => Promise<void>> {
    const change = async (verb: string, ...how: string[]): Promise<void> => {
      await run('tc', '-n', this.#space(host), 'qdisc', verb, 'dev', 'eth0', 'root', ...how);
      await run('tc', '-n', `${this.#lab}-sw`, 'qdisc', verb, 'dev', `p${host}`, 'root', ...how);
    };
    await change('add', 'tbf', 'rate', rate, 'burst', '32kbit', 'latency', '400ms');
    return () => change('del');
  }

  /** The firewall of this host forgets idle TCP connections, and then drops their packets. Returns how to undo that. */
  async forgetIdle(host: number, seconds: number): Promise<() => Promise<void>> {
    const inHost = (...args: string[]): Promise<void> => run('ip', ...this.inside(host), ...args);
    const set = (name: string, value: number): Promise<void> =>
      inHost('sh', '-c', `echo ${value} > /proc/sys/net/netfilter/nf_conntrack_tcp_${name}`);
    const chain = 'chain in { type filter hook input priority 0; iifname eth0 ct state invalid drop; }';
    await inHost('nft', `table inet idle { ${chain}; }`);
    await set('timeout_established', seconds);

    // At first, it adopts the connections that are in use.
    await sleep(seconds * 1_000);
    await set('loose', 0);
    return () => set('loose', 1).then(() => inHost('nft', 'delete table inet idle'));
  }

  /** Nothing passes between any two hosts. */
  cutAll(): Promise<void> {
    return this.#nft('add rule bridge f pass drop');
  }

  heal(): Promise<void> {
    return this.#nft('flush chain bridge f pass');
  }

  /** Starts a Node.js program on a host, with the options of this one; `ip netns exec` becomes it. */
  start(
    host: number,
    args: readonly string[],
    stdio: StdioOptions,
    { resolvConf, env }: Surroundings = {},
  ): ChildProcess {
    const node = [process.execPath, ...process.execArgv, ...args];
    return spawn('ip', [...this.inside(host, resolvConf), ...node], { stdio, env });
  }

  /** Arguments of `ip` before a command that runs on a host. */
  inside(host: number, resolvConf?: string): readonly string[] {
    const script = 'mount --bind "$0" /etc/resolv.conf && exec "$@"';
    const mounted = resolvConf === undefined ? [] : ['unshare', '--mount', 'sh', '-c', script, resolvConf];
    return ['netns', 'exec', this.#space(host), ...mounted];
  }

  /** Takes the host's address away, and gives it another one. */
  async setAddress(host: number, address: string): Promise<void> {
    await run('ip', '-n', this.#space(host), 'addr', 'flush', 'dev', 'eth0');
    await run('ip', '-n', this.#space(host), 'addr', 'add', `${address}/24`, 'dev', 'eth0');
  }

  /** Kills the processes that run on the hosts, also those that a shell has started there. */
  async killAll(): Promise<void> {
    for (const host of this.numbers) {
      const listed = await promisify(execFile)('ip', ['netns', 'pids', this.#space(host)]).catch(() => undefined);
      for (const pid of listed?.stdout.match(/\d+/g) ?? []) await run('sh', '-c', `kill -9 ${pid}`).catch(() => {}); // it has ended
    }
  }

  async tearDown(): Promise<void> {
    for (const space of [`${this.#lab}-sw`, ...this.numbers.map((host) => this.#space(host))]) {
      await run('ip', 'netns', 'del', space).catch(() => {});
    } // it was never made
  }

  #space(host: number): string {
    return `${this.#lab}-h${host}`;
  }

  #nft(rule: string): Promise<void> {
    return run('ip', 'netns', 'exec', `${this.#lab}-sw`, 'nft', rule);
  }
}

function dropRule(from: number, to: number): string {
  return `add rule bridge f pass iifname p${from} oifname p${to} drop`;
}

/** @throws Error with what the command said */
async function run(command: string, ...args: string[]): Promise<void> {
  await promisify(execFile)(command, args);
}
