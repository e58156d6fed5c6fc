import {
  defineConfig,
  flag,
  setting,
  type Address,
  type BandwidthMeter,
  type Clock,
  type ConfigOf,
  type GrpError,
  type Keyring,
  type Logger,
  type Random,
  type Streams,
  type Transport,
} from '@grp/core';
import type { Tags } from './api.ts';

/** All settings of a member. The defaults are those of the preset `lan`; `swimPresets` has the others. */
export const swimConfig = defineConfig(
  {
    /** Time between two probes of a member. Each probes one other member per interval. */
    probeIntervalMs: setting(1_000, 'ms', [20, 60_000]),
    /** Shortest probe timeout. It must be longer than a garbage collection of a healthy process. */
    probeTimeoutMinMs: setting(100, 'ms', [5, 30_000]),
    /** Longest probe timeout, also used until a round trip has been measured. */
    probeTimeoutMaxMs: setting(400, 'ms', [5, 30_000]),
    /** Members that probe a silent member indirectly. Three are enough if 10 % of all messages are lost (SWIM §4.1). */
    relayCount: setting(3, 'members', [0, 16]),
    /** Also probe over TCP, so that no member is excluded only because datagrams are lost or blocked. */
    streamProbe: flag(true),
    /** How long a probe waits for other responses after a refused TCP connection, in addition to two round trips. */
    refusedGraceMs: setting(20, 'ms', [1, 30_000]),
    /** Shortest time between two extra probes of a member, which hints and suspicions cause. */
    hintIntervalMs: setting(250, 'ms', [1, 60_000]),
    /** Time to refute a confirmed suspicion. In clusters of more than ten members it grows with log10 n. */
    suspicionMinMs: setting(1_200, 'ms', [20, 120_000]),
    /** Time to refute if the suspect's host refuses TCP connections, because then its process has ended. */
    refusedSuspicionMinMs: setting(50, 'ms', [10, 120_000]),
    /** Time to refute an unconfirmed suspicion, as a multiple of suspicionMinMs (Lifeguard §IV-B). */
    suspicionMaxFactor: setting(6, 'times', [1, 20]),
    /** Confirmations that shorten the time to refute to suspicionMinMs. */
    confirmationCount: setting(2, 'members', [0, 8]),
    /** Members that probe a suspect at once, on average, however large the cluster is. */
    confirmersMax: setting(16, 'members', [1, 1_000]),
    /** Largest cluster in which a member probes all others if a probe fails, because they may have failed together. */
    sweepMembersMax: setting(16, 'members', [0, 64]),
    /** Time between gossip rounds. News reaches all members in about log n rounds. */
    gossipIntervalMs: setting(200, 'ms', [10, 10_000]),
    /** Members that receive news in each gossip round. */
    gossipFanout: setting(3, 'members', [1, 32]),
    /** How often a member sends each piece of news: retransmitFactor × ⌈log10(n + 1)⌉ times. */
    retransmitFactor: setting(4, 'times', [1, 16]),
    /** Largest cluster in which a member sends its own news to all at once. */
    broadcastMembersMax: setting(32, 'members', [0, 512]),
    /** How long members that were declared down still receive news, so that they can refute. */
    gossipToDownMs: setting(30_000, 'ms', [0, 600_000]),
    /** Time between exchanges of whole lists with a random member. 0: never. Longer above 32 members. */
    pushPullIntervalMs: setting(30_000, 'ms', [0, 3_600_000]),
    /** Shortest time between two exchanges of lists because of different digests. Longer for long lists. */
    digestSyncMinMs: setting(1_000, 'ms', [50, 600_000]),
    /** How often a member probes another one that is down, so that the cluster is complete again after a partition. */
    healIntervalMs: setting(2_000, 'ms', [50, 600_000]),
    /**
     * Highest local health score. An overloaded member extends its probe timeouts up to healthMax + 1 times (Lifeguard
     * §IV-A).
     */
    healthMax: setting(8, 'points', [0, 32]),
    /** How late a timer must fire for this process to count as paused. Its running probes are then ignored. */
    stallMs: setting(250, 'ms', [20, 60_000]),
    /** Time for one exchange over TCP, including the connection. */
    streamTimeoutMs: setting(10_000, 'ms', [100, 120_000]),
    /** Incoming TCP exchanges at the same time. More are refused and counted. */
    streamsMax: setting(128, 'streams', [1, 4_096]),
    /** How long a member that is down stays in the list and is probed: a day by default. */
    forgetDownMs: setting(86_400_000, 'ms', [1_000, 2_147_483_647]),
    /** How long a member that has left stays in the list, because outdated messages about it may still arrive. */
    forgetLeftMs: setting(600_000, 'ms', [1_000, 2_147_483_647]),
    /** Members in the list. A full list forgets the oldest that is down or has left, or else refuses new ones. */
    membersMax: setting(10_000, 'members', [2, 1_048_576]),
    /** Messages about members that wait to be sent. If there are more, those sent most often are dropped. */
    broadcastsMax: setting(4_096, 'messages', [16, 1_048_576]),
    /** Gossip rounds in which a member announces its leave before it stops. */
    leaveRounds: setting(3, 'rounds', [1, 20]),
    /** Compress messages over TCP if that makes them smaller. */
    compress: flag(true),
  },
  [
    ['probeTimeoutMinMs must not exceed probeTimeoutMaxMs', (c) => c.probeTimeoutMinMs <= c.probeTimeoutMaxMs],
    ['probeTimeoutMaxMs must be less than half of probeIntervalMs', (c) => c.probeTimeoutMaxMs * 2 < c.probeIntervalMs],
    ['refusedSuspicionMinMs must not exceed suspicionMinMs', (c) => c.refusedSuspicionMinMs <= c.suspicionMinMs],
  ],
);

/** The settings of a member, resolved: see `swimConfig`. */
export type SwimConfig = ConfigOf<typeof swimConfig.table>;
/** The name of a set of timings: see `swimPresets`. */
export type SwimPreset = 'local' | 'lan' | 'wan';

/** Settings for one host, one data centre (the default), and members far apart. */
export const swimPresets: Readonly<Record<SwimPreset, Partial<SwimConfig>>> = {
  local: { probeTimeoutMinMs: 50, probeTimeoutMaxMs: 200, suspicionMinMs: 800, gossipIntervalMs: 100 },
  lan: {},
  wan: {
    probeIntervalMs: 3_000,
    probeTimeoutMinMs: 300,
    probeTimeoutMaxMs: 1_400,
    suspicionMinMs: 5_000,
    refusedSuspicionMinMs: 2_000,
    gossipIntervalMs: 500,
    gossipFanout: 4,
    pushPullIntervalMs: 60_000,
    digestSyncMinMs: 3_000,
    healIntervalMs: 5_000,
    streamTimeoutMs: 30_000,
  },
};

/** The ports of a member. Only the first two are required. */
export interface SwimPorts {
  readonly transport: Transport;
  /** TCP on the same address as the transport, as memberlist expects. */
  readonly streams: Streams;
  readonly clock?: Clock;
  readonly random?: Random;
  readonly logger?: Logger;
  /** Counts datagrams if the transport uses the same meter. Message types are always counted. */
  readonly meter?: BandwidthMeter;
  /** Encrypts all messages with AES-GCM. All members need a common key. */
  readonly keyring?: Keyring | undefined;
  /** Looks up the addresses of seeds in DNS. Without it, seeds must be IP addresses with ports. */
  readonly resolve?: SeedResolver;
}

/** The options of a member. */
export interface SwimOptions {
  /** Unique among running members, `[A-Za-z0-9.-]{1,63}`; default: the address with `-` for `:`. */
  readonly name?: string | undefined;
  /** Pairs of strings that all members see, such as a role or a zone. */
  readonly tags?: Tags | undefined;
  /** Clusters with different labels never merge (1 … 255 bytes). */
  readonly label?: string | undefined;
  readonly preset?: SwimPreset | undefined;
  readonly config?: Partial<SwimConfig> | undefined;
  /** Gets errors that no call waits for, such as those of listeners. Default: a process warning. */
  readonly onError?: ((error: GrpError) => void) | undefined;
}

/** The addresses of seeds, and the seeds without an address. */
export interface ResolvedSeeds {
  readonly addresses: readonly Address[];
  readonly failures: readonly { readonly seed: string; readonly code: string; readonly message: string }[];
}

/**
 * Looks up the addresses of seeds (`host:port`, names, SRV records). Never rejects; the result contains the failures.
 */
export type SeedResolver = (seeds: readonly string[]) => Promise<ResolvedSeeds>;
