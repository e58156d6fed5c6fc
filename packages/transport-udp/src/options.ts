import {
  defineConfig,
  flag,
  setting,
  type BandwidthMeter,
  type Clock,
  type ConfigOf,
  type OpenOptions,
} from '@grp/core';

/** Every path carries a datagram of this size, also a tunnel that drops longer ones in silence (RFC 9000 §14). */
export const pathBytes = 1_200;

/** The settings of a network. */
export const networkConfig = defineConfig({
  /**
   * Longest datagram. With headers, it fits into an Ethernet frame of 1,500 bytes. memberlist has the same limit.
   * Unless you set it, or bind to loopback, links and swim send at most 1,200 bytes, which also pass tunnels.
   */
  datagramBytesMax: setting(1_400, 'bytes', [64, 65_507]),
  /**
   * Size of the socket buffers that is requested from the system. The default of Linux is 208 KiB, which about 90
   * datagrams fill. If the system grants less than requested, this is logged.
   */
  socketBufferBytes: setting(2_097_152, 'bytes', [4_096, 67_108_864]),
  /** Datagrams that the system has not accepted yet. More are dropped, because they would arrive too late. */
  sendQueueBytesMax: setting(1_048_576, 'bytes', [0, 67_108_864]),
  /**
   * Whether busy peers get a connected socket each. This is faster for many datagrams between few peers. Other systems
   * than Linux ignore it.
   */
  connect: flag(false),
  /**
   * Most connected sockets. Each needs a file descriptor (a process usually has 1,024) and two buffers. Other peers
   * share one socket.
   */
  connectedPeersMax: setting(64, 'sockets', [1, 4_096]),
  /** Datagrams to one peer within a second after which it gets a connected socket. */
  connectedSends: setting(4, 'datagrams within a second', [1, 100_000]),
  /** How long a connected socket stays open with less than one datagram per second. */
  connectedIdleMs: setting(30_000, 'ms', [100, 3_600_000]),
  /** Most incoming streams. This limits memory and file descriptors (a process usually has 1,024). More are refused. */
  maxStreams: setting(256, 'incoming streams', [0, 65_536]),
  /** Most incoming streams from one host. It cannot use all streams, but a cluster on one host still works. */
  maxStreamsPerPeer: setting(128, 'incoming streams per IP address', [0, 65_536]),
  /**
   * Bytes that wait to be sent on one stream. A program that continues to write after `false` loses the stream at this
   * limit.
   */
  streamBufferBytesMax: setting(16_777_216, 'bytes per stream', [65_536, 1_073_741_824]),
});

/** The resolved settings of `networkConfig`. */
export type NetworkSettings = ConfigOf<typeof networkConfig.table>;

/** The options of `openNetwork`. Only `bind` is required. */
export interface NetworkOptions extends Partial<NetworkSettings>, OpenOptions {
  /**
   * `host:port`. Port 0 means a port that is free for both UDP and TCP. `0.0.0.0` means all IPv4 addresses, and `[::]`
   * all IPv6 addresses without IPv4, on every system. For a host name with addresses of both families, IPv4 is used.
   */
  readonly bind: string;
  /** The address for peers: `host:port`, or a host with the bound port. Default: the bound address. */
  readonly advertise?: string | undefined;
  /** CIDR ranges. Datagrams and incoming streams from elsewhere are dropped and counted. Default: everyone. */
  readonly allow?: readonly string[] | undefined;
  /** Counts traffic and drops. Default: a new one. */
  readonly meter?: BandwidthMeter | undefined;
  /** Default: the system's. */
  readonly clock?: Clock | undefined;
}
