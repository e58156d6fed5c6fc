// The replication policy: one pure function, `decide`, says whether a version needs a copy or a drop. The rest of the master
// collects its inputs, or executes its verdicts.
import type { ServerId } from '../model.ts';

/** A running file server, as the master knows it. */
export interface RunningServer {
  readonly id: ServerId;
  readonly zone: string;
  /** It has sent this master a heartbeat. After a power failure, the log also counts replicas that are no longer there. */
  readonly isHeard: boolean;
  readonly isRetiring: boolean;
  /** Free space above the reserve. Negative: it takes no replica. */
  readonly roomBytes: number;
  readonly heldBytes: number;
}

export type RunningServers = ReadonlyMap<ServerId, RunningServer>;

/** The replicas of one version. */
export interface Replicas {
  readonly factor: number;
  readonly bytes: number;
  /** Holders whose replica is not known to be corrupt. One that does not run counts until it is declared down. */
  readonly good: readonly ServerId[];
  readonly corrupt: readonly ServerId[];
  /** The good replica that was just found intact. */
  readonly verified?: ServerId | undefined;
  /** The good replica that the balancer wants to move. */
  readonly leaving?: ServerId | undefined;
}

type Need = 'replica' | 'zone';

export interface CopyVerdict {
  readonly kind: 'copy';
  readonly need: Need | 'balance';
  /** For `balance`: the holder that can delete its replica afterwards. */
  readonly leaving?: ServerId;
  readonly sources: readonly ServerId[];
  readonly targets: readonly ServerId[];
}

/** `node` may delete its replica when one of the `retained` replicas is verified. */
export interface DropVerdict {
  readonly kind: 'drop';
  readonly need: 'corrupt' | 'surplus';
  readonly node: ServerId;
  readonly retained: readonly ServerId[];
}

export type Verdict =
  | { readonly kind: 'healthy' | 'lost'; readonly need?: undefined }
  | { readonly kind: 'blocked'; readonly need?: Need; readonly reason: 'no-server' | 'no-room' | 'silent-server' }
  | CopyVerdict
  | DropVerdict;

/**
 * The next step for a version. The first match wins: lost, copy a missing replica, drop a corrupt one, copy to an unused
 * zone, drop a surplus one, blocked, healthy.
 *
 * Invariant: up to the factor, no step lowers the number of good replicas that stay, or of their zones. So the steps end.
 * Example: with factor 2 and replicas in the zones a and a, zone b gets a copy, and only then does zone a lose one.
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

/** Undefined: enough good replicas stay, in enough zones. */
function decideCopy({ factor, bytes, good, corrupt }: Replicas, servers: RunningServers): Verdict | undefined {
  const staying = good.filter((id) => servers.get(id)?.isRetiring !== true);
  const need = staying.length < factor ? 'replica' : 'zone';
  const zones = new Set(staying.map((id) => servers.get(id)?.zone));
  // A holder that is away will soon return, or be replaced in the best zone.
  if (need === 'zone' && (zones.size >= factor || zones.has(undefined))) return undefined;

  const others = [...servers.values()].filter(({ id, isRetiring }) => !isRetiring && !good.includes(id));
  const useful = need === 'replica' ? others : others.filter(({ zone, isHeard }) => isHeard && !zones.has(zone));
  if (useful.length === 0) return need === 'zone' ? undefined : { kind: 'blocked', need, reason: 'no-server' };

  const sources = good.filter((id) => servers.has(id));
  const targets = idsOf(useful.filter(({ id, roomBytes }) => roomBytes >= bytes && !corrupt.includes(id)));
  if (sources.length === 0) return { kind: 'blocked', need, reason: 'silent-server' };
  return targets.length === 0 ? { kind: 'blocked', need, reason: 'no-room' } : { kind: 'copy', need, sources, targets };
}

/** Drops the worst replica. In this order: its server retires, its zone has another one, it is `leaving`, its server is fullest. */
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
