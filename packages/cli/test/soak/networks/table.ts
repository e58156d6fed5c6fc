// The networks that people rent. Each begins as a LAN: `serverN` at 10.98.0.N on eth0, and a host's own name at 127.0.1.1.
// The nodes run on the hosts 1 to 3. Host 4 can be a router, and host 5 has the clients.

/** One network, and how the nodes are started on it. */
export interface Network {
  /** Lines of the shell that change the LAN on a host. */
  readonly setUp?: (host: number) => readonly string[];
  /** The flags of a node that concern addresses. */
  readonly flags: (host: number) => string;
  /** The addresses that the three nodes must advertise. */
  readonly advertised: readonly string[];
  /** This node cannot work, and its status says so in these words. */
  readonly fails?: { readonly host: number; readonly says: RegExp };
  /** The node that runs the release in `--old`. */
  readonly oldHost?: number;
  /** The other networks have no key, because swim then trusts only addresses. */
  readonly hasKey?: boolean;
}

const everywhere = '--bind 0.0.0.0';
const byNames = `${everywhere} --join server1,server2,server3 --expect 3`;
/** As in the README: the first node has no seed. */
const throughFirst = (seed: string) => (host: number) => (host === 1 ? everywhere : `${everywhere} --join ${seed}`);
const inNetwork = (prefix: string): readonly string[] => [1, 2, 3].map((host) => `${prefix}${host}:7946`);
const lan = inNetwork('10.98.0.');

/** A further interface on the same cable. */
function link(name: string, cidr: string): readonly string[] {
  return [`ip link add ${name} link eth0 type macvlan`, `ip addr add ${cidr} dev ${name}`, `ip link set ${name} up`];
}

/** Drops the incoming packets that a rule of nftables describes. */
export function drop(rule: string): string {
  return `nft 'table inet drops { chain in { type filter hook input priority 0; iifname != lo ${rule} drop; }; }'`;
}

/** Host 3 is behind host 4, which translates its address, and forwards the ports from 8946 on if they are published. */
function behindRouter(host: number, isPublished: boolean): readonly string[] {
  if (host === 3) {
    return ['ip addr flush dev eth0', 'ip addr add 172.17.0.2/24 dev eth0', 'ip route add default via 172.17.0.1'];
  }
  if (host !== 4) return [];
  const forwards = (isPublished ? [0, 1, 2, 3, 4, 5, 6] : []).map(
    (offset) =>
      `ip daddr 10.98.0.4 meta l4proto { tcp, udp } th dport ${8_946 + offset} dnat to 172.17.0.2:${7_946 + offset};`,
  );
  const pre = `chain pre { type nat hook prerouting priority -100; ${forwards.join(' ')} }`;
  const post = 'chain post { type nat hook postrouting priority 100; ip saddr 172.17.0.0/24 masquerade; }';
  const forward = 'echo 1 > /proc/sys/net/ipv4/ip_forward';
  return [...link('docker0', '172.17.0.1/24'), forward, `nft 'table ip nat { ${pre}; ${post}; }'`];
}

const twoNetworks = (host: number): readonly string[] => [
  ...link('wan', `192.0.2.${host}/24`),
  'ip route add default via 192.0.2.254',
];

export const networks: Readonly<Record<string, Network>> = {
  'two interfaces': {
    setUp: twoNetworks,
    flags: throughFirst('10.98.0.1'),
    advertised: ['192.0.2.1:7946', ...lan.slice(1)],
  },
  'a second address': {
    setUp: (host) => [`ip addr add 10.98.0.10${host}/24 dev eth0`],
    flags: (host) => `${throughFirst('10.98.0.1')(host)} --advertise 10.98.0.10${host}`,
    advertised: inNetwork('10.98.0.10'),
  },
  // As under Vagrant: all hosts have the same address on the default route.
  names: {
    setUp: () => [...link('wan', '10.0.2.15/24'), 'ip route add default via 10.0.2.2'],
    flags: () => byNames,
    advertised: lan,
  },
  'published ports': {
    setUp: (host) => behindRouter(host, true),
    flags: (host) => `${throughFirst('10.98.0.1')(host)}${host === 3 ? ' --advertise 10.98.0.4:8946' : ''}`,
    advertised: [...lan.slice(0, 2), '10.98.0.4:8946'],
  },
  NAT: {
    setUp: (host) => behindRouter(host, false),
    flags: throughFirst('10.98.0.1'),
    advertised: [...lan.slice(0, 2), '172.17.0.2:7946'],
    fails: { host: 3, says: /no other member reaches .* 172\.17\.0\.2:7946/ },
  },
  // The first interface leads to a home network. The others are behind a route, not in the network of an address.
  'a VPN': {
    setUp: (host) => [
      'ip addr flush dev eth0',
      `ip addr add 192.168.${host}.20/24 dev eth0`,
      `ip route add default via 192.168.${host}.1`,
      ...link('vpn0', `10.98.0.${host}/32`),
      'ip route add 10.98.0.0/24 dev vpn0',
    ],
    flags: () => byNames,
    advertised: lan,
  },
  'IPv6 only': {
    setUp: (host) => ['ip addr flush dev eth0 scope global', `ip addr add fd00::${host}/64 dev eth0 nodad`],
    flags: (host) => `--bind '[::]'${host === 1 ? '' : " --join '[fd00::1]'"}`,
    advertised: [1, 2, 3].map((host) => `[fd00::${host}]:7946`),
  },
  // TCP passes, as behind a router that clamps the segment size.
  'a small silent MTU': {
    setUp: () => [drop('meta l4proto udp meta length gt 1280')],
    flags: () => byNames,
    advertised: lan,
    hasKey: true,
  },
  'an older release': { flags: () => byNames, advertised: lan, oldHost: 2, hasKey: true },
};

/** Each port between hosts, and a role that needs it. */
export const closedPorts = [
  { role: 'swim', protocol: 'tcp', port: 7_946 },
  { role: 'swim', protocol: 'udp', port: 7_946 },
  { role: 'gms', protocol: 'tcp', port: 7_947 },
  { role: 'gms', protocol: 'udp', port: 7_947 },
  { role: 'tracker', protocol: 'tcp', port: 7_949 },
  { role: 'kv', protocol: 'tcp', port: 7_950 },
  { role: 'chat', protocol: 'tcp', port: 7_951 },
  { role: 'dfs', protocol: 'tcp', port: 7_952 },
] as const;
