// Defines the status document in which a node reports its health (`HostStatus`). `OpenHost` (lifecycle/open-host.ts)
// assembles it, with the findings of readiness.ts and the measurements of process-watch.ts.
import { readFileSync } from 'node:fs';
import type { NodeId } from '@grp/core';
import type { DiskStatus } from '../data/data-disk.ts';
import type { NodeFaults } from '../network/faults.ts';
import type { Advertised } from '../network/networks.ts';
import type { Impaired, Unready } from './codes.ts';

/** A node is `starting` both before `start()` is called and during its first attempt to join the cluster. */
export type NodeState = 'starting' | 'running' | 'stopping' | 'stopped';

/** The status of a node, as `/v1/node/status` returns it. Roles can add fields. */
export interface HostStatus {
  readonly name: string;
  /** Identifies this run of the node, in the form `name#startedAt`. It changes with every restart. */
  readonly id: NodeId;
  readonly state: NodeState;
  readonly roles: readonly string[];
  readonly pid: number;
  readonly version: string;
  /** When the node started, in ISO 8601 format. */
  readonly startedAt: string;
  readonly uptimeMs: number;
  /** The URL of the HTTP API, if a role serves it. */
  readonly http?: string;
  /** The ports of the roles, including front ends such as the HTTP API, by name. */
  readonly ports: Readonly<Record<string, number>>;
  /** The names of the node's Raft groups. A request that names no group goes to the first one. */
  readonly raftGroups: readonly string[];
  /**
   * The seeds through which the node has failed to join, each with its problem, such as `10.0.0.1:7946 (connection
   * refused)`. Empty until the first check, a second after the start. Absent if the node has joined or has no seeds.
   */
  readonly silentSeeds?: readonly string[];
  /** True if the data directory remembers members from an earlier run, so no seed is needed. Otherwise absent. */
  readonly wasMember?: boolean;
  /** The address that the node advertises to others, and why it was chosen. Absent if it has no network. */
  readonly advertised?: Advertised;
  /** A few words about each role for the console, such as `12 queues`, by the name of the role. */
  readonly summaries?: Readonly<Record<string, string>>;
  /** Whether all roles can work. */
  readonly ready: boolean;
  /** Why the node is not ready. Empty if `ready` is true. */
  readonly notReady: readonly NotReady[];
  /** Problems that do not keep the node from working. */
  readonly warnings?: readonly NodeWarning[];
  /** The disk of the data directory; null without a data directory. */
  readonly disk: DiskStatus | null;
  /** The network faults that the node injects for tests, such as lost datagrams. */
  readonly faults: NodeFaults;
  readonly process?: ProcessStatus;
  /** The fingerprint of the cluster key with which the node encrypts; null without a key. */
  readonly key?: string | null;
  /** Whether the node runs with the option `insecure`, which lifts the rules that protect its ports. */
  readonly insecure?: boolean;
  /** The command that starts a node of this cluster, with `{name}` for its name; null if it is unknown. */
  readonly startCommand?: string | null;
  /** The time of the newest event in the node's history, in Unix ms. */
  readonly newestEventAt?: number;
}

/** The resources that the process of a node uses, and its clock. */
export interface ProcessStatus {
  readonly memoryBytes: number;
  /** The number of CPU cores in use, averaged over about five seconds. */
  readonly cores: number;
  /** The wall-clock time of the node, in Unix ms. */
  readonly wallMs: number;
  /**
   * When the wall clock last jumped by more than a second, as read after the jump, in Unix ms. If it has not jumped,
   * this is when the node started.
   */
  readonly clockSetMs: number;
}

/** Where a finding comes from, and how long it has been present. */
interface Since {
  /** The name of a role or Raft group, or `disk` for the data disk, or `node` for the process as a whole. */
  readonly role: string;
  /** When the finding was first seen, in ISO 8601 format. */
  readonly since: string;
}

/** A reason why a node is not ready. */
export interface NotReady extends Unready, Since {}

/** A problem that does not keep a node from working. */
export interface NodeWarning extends Impaired, Since {}

/**
 * Returns the command with which an operator can restart this process under Kubernetes or systemd, or undefined if
 * neither is detected.
 */
export function serviceCommand(): string | undefined {
  if (process.env['KUBERNETES_SERVICE_HOST'] !== undefined) return 'kubectl delete pod {name}';
  try {
    const unit = /\/system\.slice\/([\w.@-]+\.service)$/m.exec(readFileSync('/proc/self/cgroup', 'utf8'))?.[1];
    return unit && `sudo systemctl restart ${unit}`;
  } catch {
    return undefined; // not on Linux
  }
}
