// The codes with which a node says that it is not ready, or warns, and what each one means for those who read it.

/** The definition of a health code. */
export interface HealthTraits {
  /** It is normal at a start, or follows from the failure of another node. So it is no incident of this node. */
  readonly isTransient?: true;
  /** It does not end by itself, so it is reported at once. */
  readonly isLasting?: true;
  /** The role holds requests back until it has a quorum. */
  readonly lacksQuorum?: true;
}

/** Every kind of reason why a node is not ready. The console has a rule for each. */
const notReady = {
  /** The role has not finished its start: it reads its data, or joins a group. */
  starting: { isTransient: true },
  stopping: { isTransient: true },
  /** The data disk is full, hangs, or has an error. */
  disk: {},
  'no-seed': { isTransient: true },
  /** The other members do not reach this node at its own address. */
  unreached: {},
  /** A multicast group takes no messages here. */
  group: { isTransient: true, lacksQuorum: true },
  /** A group of servers waits for the servers with which it is to begin. */
  unfounded: { isTransient: true, lacksQuorum: true },
  /** This server must first be added to its group. */
  'not-added': {},
  removed: {},
  /** The group of this server continues without it. */
  superseded: { isLasting: true },
  'no-leader': { isTransient: true, lacksQuorum: true },
  /** The log has lost entries, and fetches them. */
  recovering: { isTransient: true },
  behind: { isTransient: true },
  /** The file server has not joined the file store. */
  'no-store': {},
  /** The data directory belongs to another group than that of the other nodes. */
  'other-group': {},
  /** The state of this server differs from that of the majority. */
  differs: { isLasting: true },
  /** This member of a multicast group has made no progress for some seconds. */
  lagging: { isLasting: true },
} satisfies Record<string, HealthTraits>;

/** Why a role is not ready, for programs. */
export type NotReadyCode = keyof typeof notReady;

/** Why a role is not ready. */
export interface Unready {
  /** Other roles than those of grp can have codes of their own. */
  readonly code: NotReadyCode | (string & {});
  /** A text for operators, with what to do. */
  readonly reason: string;
  /** The command that helps, with which `reason` ends. */
  readonly command?: string;
}

/** Every kind of problem with which a node still works. */
const warnings = {
  /** The process does not get the CPU in time. */
  slow: {},
  /** The data disk is almost full. */
  'disk-low': {},
  /** Writes to the data disk take long. */
  'disk-slow': {},
  /** Stored content is corrupt. */
  damage: { isLasting: true },
  /** The certificate ends soon, or has ended. */
  certificate: {},
  /** The servers of a group have different states or outcomes. */
  replicas: {},
  /** A snapshot needs a format level to which its group cannot rise, so the log grows. */
  'snapshot-blocked': { isLasting: true },
  /** A running node of the cluster has another group with the same name. */
  'other-group': {},
  /** Raft reaches the leader, but the requests of a role do not reach its port. */
  'leader-port': { isLasting: true },
  /** A member of a group responds, but is too slow for the load. The reason names it. */
  'slow-peer': { isLasting: true },
  /** A new role waits until enough nodes have it. */
  unfounded: notReady.unfounded,
  retiring: { isLasting: true },
  /** `allow` is set, but all networks reach the ports for clients. */
  'open-clients': { isLasting: true },
} satisfies Record<string, HealthTraits>;

/** A problem of a role that still works. */
export interface Impaired {
  readonly code: keyof typeof warnings | (string & {});
  readonly reason: string;
}

/** All codes of grp for a node that is not ready. */
export const notReadyCodes = Object.keys(notReady) as readonly NotReadyCode[];

/** All codes of grp for warnings. */
export const warningCodes = Object.keys(warnings) as readonly (keyof typeof warnings)[];

const definitions = new Map<string, HealthTraits>(Object.entries({ ...warnings, ...notReady }));

/** The definition of a code. That of another role or a newer release has no traits. */
export function healthTraits(code: string): HealthTraits {
  return definitions.get(code) ?? {};
}
