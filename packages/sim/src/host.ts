import type { Clock, Disk, Logger, Random, Streams, Transport } from '@grp/core';
import type { TransportOptions } from './network.ts';

/**
 * The environment that the world gives to one process of a node: its clock, network, disk and so on. A restarted node
 * gets a new `Host`, and calls on the old one no longer affect the world.
 */
export interface Host {
  readonly name: string;
  /** The host's IPv4 address, of the form `10.a.b.c`. */
  readonly ip: string;
  /** 1 for the first start, and one more after each restart. */
  readonly incarnation: number;
  readonly clock: Clock;
  /** Random numbers for this process. Each incarnation of each node gets a different sequence. */
  readonly random: Random;
  readonly logger: Logger;
  /** The disk of the host, which keeps its synced data when the node crashes. */
  readonly disk: Disk;
  /**
   * Opens a port for datagrams. Port 0 chooses a free port.
   * @throws GrpError SIM_PORT_IN_USE
   */
  readonly transport: (port: number, options?: TransportOptions) => Transport;
  /**
   * Opens a port for byte streams. Port 0 chooses a free port.
   * @throws GrpError SIM_PORT_IN_USE
   */
  readonly streams: (port: number) => Streams;
  /** Ends this process, as a crash does. */
  readonly exit: (reason: string) => void;
  /**
   * Returns whether your code should inject a rare fault at the place called `name`, like BUGGIFY in FoundationDB.
   * Always returns false unless the world has the option `buggify`. With that option, each seed enables about a quarter
   * of the names, and a call with an enabled name returns true with the given probability (default 0.05).
   */
  readonly buggify: (name: string, probability?: number) => boolean;
}

/** Starts a node on a host. It can return a promise, for example to read its disk first. */
export type Start<App> = (host: Host) => App | Promise<App>;
