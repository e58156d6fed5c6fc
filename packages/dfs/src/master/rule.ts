// The replication policy. One pure function, `decide`, takes the replicas of a file version and the running servers,
// and returns a "verdict": whether to copy a replica, drop one, or do nothing. The rest of the master gathers the
// inputs of this function or carries out its verdicts. docs/adr/0035-one-rule-for-replicas.md explains why there is
// only one.
//
// A "holder" is a server that has a replica according to the metadata log. A replica is "good" unless it is known to be
// corrupt. It is "staying" if it is good and its server is not retiring. The goal is to have as many staying replicas
// as the replication factor, in as many different zones as possible.
import type { ServerId } from '../model.ts';

/** A running file server, as the master knows it. */
export interface RunningServer {
  readonly id: ServerId;
  readonly zone: string;
  /**
   * Whether the server has sent this master a heartbeat. Until then, its replicas cannot be relied on, because after a
   * power failure the log may list replicas that no longer exist.
   */
  readonly isHeard: boolean;
  readonly isRetiring: boolean;
  /** The free space beyond the server's reserve. If it is negative, the server is given no replicas. */
  readonly roomBytes: number;
  readonly heldBytes: number;
}

export type RunningServers = ReadonlyMap<ServerId, RunningServer>;

/** The replicas of one version. */
export interface Replicas {
  readonly factor: number;
  readonly bytes: number;
  /** The holders of good replicas. A holder that is not running remains here until the log declares it down. */
  readonly good: readonly ServerId[];
  readonly corrupt: readonly ServerId[];
  /** The holder whose replica was just found intact. Unless it is retiring, it is not chosen for a drop. */
  readonly verified?: ServerId | undefined;
  /** The holder that the balancer wants to move the replica away from. */
  readonly leaving?: ServerId | undefined;
}

/** Why a copy is needed: the version has too few replicas, or they are in too few zones. */
type Need = 'replica' | 'zone';

export interface CopyVerdict {
  readonly kind: 'copy';
  readonly need: Need | 'balance';
  /** If `need` is `balance`, the holder whose replica can be dropped after the copy. */
  readonly leaving?: ServerId;
  readonly sources: readonly ServerId[];
  readonly targets: readonly ServerId[];
}

/** The replica on `node` may be dropped once one of the `retained` replicas has been verified. */
export interface DropVerdict {
  readonly kind: 'drop';
  readonly need: 'corrupt' | 'surplus';
  readonly node: ServerId;
  readonly retained: readonly ServerId[];
}

/**
 * `lost` means that no good replica exists. `blocked` means that a step is due but impossible, because there is no
 * further server (`no-server`), none has room (`no-room`), or a holder is not running or has sent no heartbeat
 * (`silent-server`).
 */
export type Verdict =
  | { readonly kind: 'healthy' | 'lost'; readonly need?: undefined }
  | { readonly kind: 'blocked'; readonly need?: Need; readonly reason: 'no-server' | 'no-room' | 'silent-server' }
  | CopyVerdict
  | DropVerdict;

/**
 * Returns the next step for a version. The first case that applies wins: the version is lost, copy a missing replica,
 * drop a corrupt one, copy to an unused zone, drop a surplus one, the version is blocked, or it is healthy.
 *
 * Invariant: no step reduces the number of staying replicas, or the number of their zones, except where it exceeds the
 * replication factor. This guarantees that the steps come to an end. For example, with a factor of 2 and both replicas
 * in zone A, zone B first gets a copy, and only then does zone A lose one.
 */
export function decide(replicas: Replicas, servers: RunningServers): Verdict {
  const { factor, good, corrupt } = replicas;
  if (good.length === 0) return { kind: 'lost' };

  const copy = decideCopy(replicas, servers);
  if (copy?.kind === 'copy' && copy.need === 'replica') return copy;

  // A retained replica is verified before the drop, so its server need not have sent a heartbeat.
  const retained = good.filter((id) => servers.has(id));
  const node = corrupt.find((id) => servers.has(id));
  if (node !== undefined && retained.length > 0) return { kind: 'drop', need: 'corrupt', node, retained };
  if (copy?.kind === 'copy') return copy;

  const heard = good.map((id) => servers.get(id)).filter((one): one is RunningServer => one?.isHeard === true);
  const isExact = good.length === factor && corrupt.length === 0;
  const otherwise: Verdict = isExact ? { kind: 'healthy' } : { kind: 'blocked', reason: 'silent-server' };
  return decideSurplus(replicas, heard) ?? copy ?? otherwise;
}

/**
 * Returns a `copy` verdict, or `blocked` if a copy is needed but impossible. Returns undefined if there are enough
 * staying replicas, and either they are in enough zones or no server offers a further zone.
 */
function decideCopy({ factor, bytes, good, corrupt }: Replicas, servers: RunningServers): Verdict | undefined {
  const staying = good.filter((id) => servers.get(id)?.isRetiring !== true);
  const need = staying.length < factor ? 'replica' : 'zone';
  const zones = new Set(staying.map((id) => servers.get(id)?.zone));
  // `zones` contains undefined if a holder is not running. Don't copy for the sake of zones then: the holder will soon
  // either return, or be replaced by a server in the best zone.
  if (need === 'zone' && (zones.size >= factor || zones.has(undefined))) return undefined;

  const others = [...servers.values()].filter(({ id, isRetiring }) => !isRetiring && !good.includes(id));
  const useful = need === 'replica' ? others : others.filter(({ zone, isHeard }) => isHeard && !zones.has(zone));
  if (useful.length === 0) return need === 'zone' ? undefined : { kind: 'blocked', need, reason: 'no-server' };

  const sources = good.filter((id) => servers.has(id));
  const targets = idsOf(useful.filter(({ id, roomBytes }) => roomBytes >= bytes && !corrupt.includes(id)));
  if (sources.length === 0) return { kind: 'blocked', need, reason: 'silent-server' };
  return targets.length === 0 ? { kind: 'blocked', need, reason: 'no-room' } : { kind: 'copy', need, sources, targets };
}

/**
 * Chooses a surplus replica to drop, or returns undefined if there is none. A replica on a retiring server goes first.
 * Otherwise, the candidates are the replicas that share a zone, or all replicas if none do. Among these, it picks
 * `leaving`, or else the one on the server that holds the most bytes.
 */
function decideSurplus({ factor, verified, leaving }: Replicas, heard: readonly RunningServer[]): Verdict | undefined {
  const staying = heard.filter(({ isRetiring }) => !isRetiring);
  if (staying.length < factor || heard.length === factor) return undefined;

  const doubled = staying.filter((one) => staying.some((other) => other !== one && other.zone === one.zone));
  const spare = (doubled.length > 0 ? doubled : staying).filter(({ id }) => id !== verified);
  const { id: node } =
    heard.find(({ isRetiring }) => isRetiring) ??
    spare.find(({ id }) => id === leaving) ??
    spare.reduce((fullest, one) => (one.heldBytes > fullest.heldBytes ? one : fullest));
  return { kind: 'drop', need: 'surplus', node, retained: idsOf(staying).filter((id) => id !== node) };
}

function idsOf(servers: readonly RunningServer[]): readonly ServerId[] {
  return servers.map(({ id }) => id);
}
