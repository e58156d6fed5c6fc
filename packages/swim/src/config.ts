// Everything that an application can configure about a swim member: the protocol's settings and their presets, the
// ports (the network, clock and other services that the member runs on), and options such as its name and tags.
//
// The doc comments of the settings are published in docs/reference/settings.md. PROTOCOL.md shows how they interact.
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
    /** Length of a probe round. In each round, a member probes one other member. */
    probeIntervalMs: setting(1_000, 'ms', [20, 60_000]),
    /** Shortest probe timeout. It must be longer than a garbage collection pause of a healthy process. */
    probeTimeoutMinMs: setting(100, 'ms', [5, 30_000]),
    /** Longest probe timeout, also used until a round trip has been measured. */
    probeTimeoutMaxMs: setting(400, 'ms', [5, 30_000]),
    /**
     * Number of members that are asked to probe a member that has not responded to a direct ping. Three are enough if
     * 10 % of all messages are lost (SWIM §4.1).
     */
    relayCount: setting(3, 'members', [0, 16]),
    /** Also probe over TCP, so that a member is not declared down just because datagrams are lost or blocked. */
    streamProbe: flag(true),
    /** How long a probe waits for other responses after a refused TCP connection, in addition to two round trips. */
    refusedGraceMs: setting(20, 'ms', [1, 30_000]),
    /** Shortest time between two extra probes of the same member that are triggered by hints. */
    hintIntervalMs: setting(250, 'ms', [1, 60_000]),
    /** How long a suspect has to refute a fully confirmed suspicion. Above ten members, it grows with log10 n. */
    suspicionMinMs: setting(1_200, 'ms', [20, 120_000]),
    /**
     * Replaces suspicionMinMs if the suspect's host refuses TCP connections, which shows that its process has ended.
     */
    refusedSuspicionMinMs: setting(50, 'ms', [10, 120_000]),
    /** How long a suspect has to refute an unconfirmed suspicion, as a multiple of suspicionMinMs (Lifeguard §IV-B). */
    suspicionMaxFactor: setting(6, 'times', [1, 20]),
    /** Number of other members that must confirm a suspicion to shorten its timeout to suspicionMinMs. */
    confirmationCount: setting(2, 'members', [0, 8]),
    /** Average number of members that probe a suspect as soon as they hear of it, however large the cluster is. */
    confirmersMax: setting(16, 'members', [1, 1_000]),
    /**
     * Largest cluster in which a failed probe makes a member probe all others, in case several have failed together.
     */
    sweepMembersMax: setting(16, 'members', [0, 64]),
    /** Time between gossip rounds. News reaches all members in about log n rounds. */
    gossipIntervalMs: setting(200, 'ms', [10, 10_000]),
    /** Number of members to which a member sends its news in each gossip round. */
    gossipFanout: setting(3, 'members', [1, 32]),
    /** How often a member sends each piece of news: retransmitFactor × ⌈log10(n + 1)⌉ times. */
    retransmitFactor: setting(4, 'times', [1, 16]),
    /** Largest cluster in which a member sends its own news directly to all others, as well as gossiping it. */
    broadcastMembersMax: setting(32, 'members', [0, 512]),
    /** How long members that were declared down still receive news, so that they can refute. */
    gossipToDownMs: setting(30_000, 'ms', [0, 600_000]),
    /**
     * Time between exchanges of the whole member list with a random member. It grows above 32 members. 0 disables these
     * periodic exchanges.
     */
    pushPullIntervalMs: setting(30_000, 'ms', [0, 3_600_000]),
    /**
     * Shortest time between two list exchanges that are triggered by differing digests (checksums of the member list).
     * It grows with the length of the list.
     */
    digestSyncMinMs: setting(1_000, 'ms', [50, 600_000]),
    /** Time between attempts to reach a member that is down, so that the cluster reunites after a partition. */
    healIntervalMs: setting(2_000, 'ms', [50, 600_000]),
    /**
     * Highest (worst) local health score. An overloaded member multiplies its probe timeouts by up to healthMax + 1
     * (Lifeguard §IV-A).
     */
    healthMax: setting(8, 'points', [0, 32]),
    /** If a timer is late by more than this, the process assumes that it was paused and abandons its probes. */
    stallMs: setting(250, 'ms', [20, 60_000]),
    /** Timeout for one request and its response over TCP, including the time to connect. */
    streamTimeoutMs: setting(10_000, 'ms', [100, 120_000]),
    /** Limit on concurrent incoming TCP connections. Further ones are refused and counted as dropped. */
    streamsMax: setting(128, 'streams', [1, 4_096]),
    /** How long a member that is down stays in the list and is probed: a day by default. */
    forgetDownMs: setting(86_400_000, 'ms', [1_000, 2_147_483_647]),
    /** How long a member that has left stays in the list, because outdated messages about it may still arrive. */
    forgetLeftMs: setting(600_000, 'ms', [1_000, 2_147_483_647]),
    /**
     * Limit on the length of the member list. A full list forgets the member that failed or left longest ago. If all
     * members are live, it refuses new ones.
     */
    membersMax: setting(10_000, 'members', [2, 1_048_576]),
    /** Limit on the messages waiting to be gossiped. A full queue drops those that have been sent most often. */
    broadcastsMax: setting(4_096, 'messages', [16, 1_048_576]),
    /** Number of gossip rounds in which a member announces that it is leaving before it stops. */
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

/** The settings of a member, with all defaults filled in. See `swimConfig`. */
export type SwimConfig = ConfigOf<typeof swimConfig.table>;
/** The name of a set of timings: see `swimPresets`. */
export type SwimPreset = 'local' | 'lan' | 'wan';

/** Timings for members on one host (`local`), in one data centre (`lan`, the default), or far apart (`wan`). */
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

/** The network, clock and other services that a member runs on. Only `transport` and `streams` are required. */
export interface SwimPorts {
  readonly transport: Transport;
  /** TCP on the same address as the transport, as memberlist expects. */
  readonly streams: Streams;
  readonly clock?: Clock;
  readonly random?: Random;
  readonly logger?: Logger;
  /**
   * Collects traffic statistics. The member counts messages by type. Whole datagrams are counted only if the transport
   * uses the same meter.
   */
  readonly meter?: BandwidthMeter;
  /** Encrypts all messages with AES-GCM. All members need a common key. */
  readonly keyring?: Keyring | undefined;
  /**
   * Called before a key is removed from the keyring. To keep the key, for example because a restart would load it
   * again, reject with an error. `keys.remove` then fails, and quotes its message.
   */
  readonly beforeKeyRemoval?: ((key: Uint8Array) => Promise<void>) | undefined;
  /** Looks up the addresses of seeds in DNS. Without it, seeds must be IP addresses with ports. */
  readonly resolve?: SeedResolver;
}

/** The options of a member. */
export interface SwimOptions {
  /**
   * Must be unique among running members and match `[A-Za-z0-9.-]{1,63}`. The default is the member's address, with `-`
   * in place of `:`.
   */
  readonly name?: string | undefined;
  /** Pairs of strings that all members see, such as a role or a zone. */
  readonly tags?: Tags | undefined;
  /** Names the cluster, in 1 to 255 bytes. Clusters with different labels never merge. */
  readonly label?: string | undefined;
  readonly preset?: SwimPreset | undefined;
  readonly config?: Partial<SwimConfig> | undefined;
  /** Receives errors that no call can report, such as those thrown by listeners. Default: emit a process warning. */
  readonly onError?: ((error: GrpError) => void) | undefined;
}

/** The addresses that a lookup of seeds has found, and the seeds that it could not resolve. */
export interface ResolvedSeeds {
  readonly addresses: readonly Address[];
  readonly failures: readonly { readonly seed: string; readonly code: string; readonly message: string }[];
}

/**
 * Looks up the addresses of seeds (`host:port`, names, SRV records). Never rejects; the result contains the failures.
 */
export type SeedResolver = (seeds: readonly string[]) => Promise<ResolvedSeeds>;
