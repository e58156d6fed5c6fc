// The health codes, with which a node tells programs what is wrong with it. There are two lists: reasons why the node
// is not ready, and warnings about problems that it can keep working with. Both appear in the node's status.
//
// A code can have traits, which tell the console and the command line how to treat it (see `healthTraits`).

/** How programs that read a node's status should treat a health code. */
export interface HealthTraits {
  /**
   * The condition is normal during startup, or results from the failure of another node. The console therefore does not
   * record it as an incident of this node.
   */
  readonly isTransient?: true;
  /** The condition is not expected to pass quickly, so the console reports it without a grace period. */
  readonly isLasting?: true;
  /** The role delays requests until it has a quorum. The command line uses this to explain why a node seems slow. */
  readonly lacksQuorum?: true;
}

/** The reasons why a node is not ready. Each needs a rule in `reasonRules` of @grp/console-server. */
const notReady = {
  /** The role is still starting. For example, it is loading its data or joining a group. */
  starting: { isTransient: true },
  stopping: { isTransient: true },
  /** The data disk is full, hangs, or has an error. */
  disk: {},
  /** None of the seeds, the addresses through which the node joins the cluster, has responded yet. */
  'no-seed': { isTransient: true },
  /** The other members cannot reach this node at the address that it advertises. */
  unreached: {},
  /** This node cannot send to its multicast group at present. */
  group: { isTransient: true, lacksQuorum: true },
  /** This server is waiting for the initial servers of a new Raft group, or has not found an existing group to join. */
  unfounded: { isTransient: true, lacksQuorum: true },
  /** This server is waiting to be added to its Raft group. */
  'not-added': {},
  /** This server has been removed from its Raft group. */
  removed: {},
  /** An operator has recreated the Raft group from another server's data, and the new group lacks this server. */
  superseded: { isLasting: true },
  'no-leader': { isTransient: true, lacksQuorum: true },
  /** This server's log has lost entries, which it must fetch from the other servers. */
  recovering: { isTransient: true },
  /** This server has not caught up with the leader yet, or its new disk still lacks replicas of files. */
  behind: { isTransient: true },
  /** The file server has not joined the file store. */
  'no-store': {},
  /** The data directory belongs to a different group from the one that the other nodes run. */
  'other-group': {},
  /** The state of this server differs from that of the majority. */
  differs: { isLasting: true },
  /** This member of a multicast group has made no progress for some seconds. */
  lagging: { isLasting: true },
} satisfies Record<string, HealthTraits>;

/** A machine-readable reason why a role is not ready. */
export type NotReadyCode = keyof typeof notReady;

/** Why a role is not ready. */
export interface Unready {
  /** One of grp's codes, or any other string for a role that an application defines. */
  readonly code: NotReadyCode | (string & {});
  /** An explanation for operators, including what to do about it. */
  readonly reason: string;
  /** The command that fixes the problem, if there is one. It also appears in `reason`. */
  readonly command?: string;
}

/** The warnings: problems that do not keep a node from being ready. */
const warnings = {
  /** The process's timers fire late, because it does not get enough CPU time. */
  slow: {},
  /** The data disk is almost full. */
  'disk-low': {},
  /** Writes to the data disk are slow. */
  'disk-slow': {},
  /** Stored content is corrupt. */
  damage: { isLasting: true },
  /** The TLS certificate expires soon, has expired, or lacks an address that clients are given. */
  certificate: { isLasting: true },
  /** The replicas in a Raft group disagree about the state, or about the result of a command. */
  replicas: {},
  /** A running node of the cluster has a different Raft group with the same name. */
  'other-group': {},
  /** Raft messages reach the leader, but a role's requests to the leader's port for that role get no response. */
  'leader-port': { isLasting: true },
  /** A member of a group responds, but is too slow for the load. The reason names it. */
  'slow-peer': { isLasting: true },
  /** A role is being added to a running cluster, and is waiting until enough nodes have been restarted with it. */
  unfounded: notReady.unfounded,
  /** The node is handing over its votes and data before it is removed for good, or has finished doing so. */
  retiring: { isLasting: true },
  /** The option `allow` is set but `allowClients` is not, so the client ports still accept every network. */
  'open-clients': { isLasting: true },
  /** The option `insecure` or the variable `GRP_INSECURE` has lifted the rules that protect the node's ports. */
  insecure: { isLasting: true },
} satisfies Record<string, HealthTraits>;

/** A warning: a problem that does not keep a role from working. */
export interface Impaired {
  readonly code: keyof typeof warnings | (string & {});
  readonly reason: string;
}

/** grp's own codes for a node that is not ready, apart from `failed`, which means that a role's own check threw. */
export const notReadyCodes = Object.keys(notReady) as readonly NotReadyCode[];

/** grp's own warning codes, apart from `failed`, `limits`, and the codes for capacities, which end in `-limit`. */
export const warningCodes = Object.keys(warnings) as readonly (keyof typeof warnings)[];

const definitions = new Map<string, HealthTraits>(Object.entries({ ...warnings, ...notReady }));

/** Returns the traits of a code. An unknown code, such as one from a custom role or a newer release, has none. */
export function healthTraits(code: string): HealthTraits {
  return definitions.get(code) ?? {};
}
