import {
  defineConfig,
  flag,
  setting,
  type BandwidthMeter,
  type Clock,
  type ConfigOf,
  type OpenOptions,
} from '@grp/core';

/**
 * A datagram size that every network path can be expected to carry, even through a tunnel that silently drops longer
 * datagrams (RFC 9000 §14).
 */
export const pathBytes = 1_200;

/** The settings of a network. */
export const networkConfig = defineConfig({
  /**
   * The size of the longest datagram. The default fits into an Ethernet frame of 1,500 bytes together with the headers,
   * and is also the limit of HashiCorp's memberlist. Unless you set this or bind to loopback, the link and swim
   * packages send at most 1,200 bytes, so that their datagrams also pass through tunnels.
   */
  datagramBytesMax: setting(1_400, 'bytes', [64, 65_507]),
  /**
   * The size of the send and receive buffers to request from the system. Linux's own default is 208 KiB, which holds
   * only about 90 datagrams. If the system grants less than requested, this is logged.
   */
  socketBufferBytes: setting(2_097_152, 'bytes', [4_096, 67_108_864]),
  /**
   * How many bytes of datagrams may wait for the system to accept them. Further datagrams are dropped, because they
   * would arrive too late.
   */
  sendQueueBytesMax: setting(1_048_576, 'bytes', [0, 67_108_864]),
  /**
   * Whether each busy peer gets a connected socket of its own. This is faster when a few peers exchange many datagrams.
   * It has an effect only on Linux.
   */
  connect: flag(false),
  /**
   * The maximum number of connected sockets. Each needs two buffers and a file descriptor, of which a process usually
   * has 1,024. All other peers share one socket.
   */
  connectedPeersMax: setting(64, 'sockets', [1, 4_096]),
  /** A peer gets a connected socket once this many datagrams have been sent to it within a second. */
  connectedSends: setting(4, 'datagrams within a second', [1, 100_000]),
  /** A connected socket is closed if it averages less than one datagram per second over an interval of this length. */
  connectedIdleMs: setting(30_000, 'ms', [100, 3_600_000]),
  /**
   * The maximum number of incoming streams. Further streams are refused. This limits the use of memory and of file
   * descriptors, of which a process usually has 1,024.
   */
  maxStreams: setting(256, 'incoming streams', [0, 65_536]),
  /**
   * The maximum number of incoming streams from one host. The default keeps a single host from using up all streams,
   * but is high enough for a cluster that runs on one host.
   */
  maxStreamsPerPeer: setting(128, 'incoming streams per IP address', [0, 65_536]),
  /**
   * How many bytes may wait to be sent on one stream. If a program keeps writing after `write` has returned false, the
   * stream is aborted at this limit.
   */
  streamBufferBytesMax: setting(16_777_216, 'bytes per stream', [65_536, 1_073_741_824]),
});

/** The resolved settings of `networkConfig`. */
export type NetworkSettings = ConfigOf<typeof networkConfig.table>;

/** The options of `openNetwork`. Only `bind` is required. */
export interface NetworkOptions extends Partial<NetworkSettings>, OpenOptions {
  /**
   * The `host:port` to listen on. Port 0 selects a port that is free for both UDP and TCP. `0.0.0.0` means all IPv4
   * addresses. `[::]` means all IPv6 addresses, and never includes IPv4. If a host name has addresses of both families,
   * IPv4 is used.
   */
  readonly bind: string;
  /**
   * The address at which peers reach this node: `host:port`, or only a host, which gets the bound port. The default is
   * the bound address, or one of this host's addresses if the sockets listen on all of them.
   */
  readonly advertise?: string | undefined;
  /**
   * The CIDR ranges from which datagrams and streams are accepted. Anything else is dropped and counted. By default,
   * every address is allowed.
   */
  readonly allow?: readonly string[] | undefined;
  /** Counts traffic and drops. Default: a new meter. */
  readonly meter?: BandwidthMeter | undefined;
  /** Default: the system clock. */
  readonly clock?: Clock | undefined;
}
