import { readFileSync } from 'node:fs';
import type { Cancel, Clock, Logger, Millis, NodeId } from '@grp/core';
import type { HandshakeReport } from '@grp/transport-udp';
import { CapacityLog, capacityWarning, type RoleCapacity } from './capacity.ts';
import { certificateWarning, type TlsFiles } from '../clients/tls-files.ts';
import type { DataDisk, DiskStatus } from '../data/data-disk.ts';
import type { NodeEventBody } from '../http/events.ts';
import type { NodeFaults } from '../network/faults.ts';
import type { Advertised } from '../network/networks.ts';
import type { Impaired, Unready } from './codes.ts';
import { residentBytes } from './process-limits.ts';
import { isRoleReady, type RunningRole } from '../roles/running-role.ts';

/** `starting`: the node was not started yet, or the first attempt to join is running. */
export type NodeState = 'starting' | 'running' | 'stopping' | 'stopped';

/** The status of a node, as in `/v1/node/status`. Roles can add fields. */
export interface HostStatus {
  readonly name: string;
  /** Identifies this start of the node: `name#startedAt`. */
  readonly id: NodeId;
  readonly state: NodeState;
  readonly roles: readonly string[];
  readonly pid: number;
  readonly version: string;
  /** ISO 8601. */
  readonly startedAt: string;
  readonly uptimeMs: number;
  /** The URL of the HTTP API, if a role serves it. */
  readonly http?: string;
  /** The ports of the roles and of their front ends. */
  readonly ports: Readonly<Record<string, number>>;
  /** The names of its raft groups. Requests that name no group mean the first one. Nodes of 0.2.0 do not report it. */
  readonly raftGroups?: readonly string[];
  /** Until the node has joined: its seeds, such as `10.0.0.1:7946 (connection refused)`. Empty in the first second. */
  readonly silentSeeds?: readonly string[];
  /** Its data directory remembers other members from an earlier start, so it needs no seed. Otherwise absent. */
  readonly wasMember?: boolean;
  /** The address that the node tells other nodes, and why. Nodes of earlier versions do not report it. */
  readonly advertised?: Advertised;
  /** What roles say about themselves for the console, by role. */
  readonly summaries?: Readonly<Record<string, string>>;
  /** Whether all roles can work. */
  readonly ready: boolean;
  /** The reasons while `ready` is false. */
  readonly notReady: readonly NotReady[];
  /** Problems of a node that still works. Nodes of earlier versions do not report this and the fields below. */
  readonly warnings?: readonly NodeWarning[];
  /** The disk of the data directory; null without a data directory. */
  readonly disk: DiskStatus | null;
  readonly faults: NodeFaults;
  readonly process?: ProcessStatus;
  /** The fingerprint of the cluster key with which the node encrypts; null without a key. */
  readonly key?: string | null;
  /** The handshakes of its encrypted streams since it started. Only a node with a key has this field. */
  readonly handshakes?: HandshakeReport & { readonly oldHandshake: 'accept' | 'refuse' };
  /** The command that starts a node of this cluster, with `{name}` for its name; null if it is unknown. */
  readonly startCommand?: string | null;
  /** The time of the newest event in the node's history, in Unix ms. */
  readonly newestEventAt?: number;
}

/** The resources that the process of a node uses, and its clock. */
export interface ProcessStatus {
  readonly memoryBytes: number;
  /** CPU cores in use, on average over the last seconds. */
  readonly cores: number;
  /** The wall-clock time of the node, in Unix ms. */
  readonly wallMs: number;
  /** When this clock was last changed by more than a second, by the new time; otherwise the start of the node. */
  readonly clockSetMs: number;
}

interface Since {
  /** `disk` is the data disk, `node` the process as a whole. */
  readonly role: string;
  /** Since when, in ISO 8601. */
  readonly since: string;
}

/** A reason why a node is not ready. */
export interface NotReady extends Unready, Since {}

/** A problem of a node that still works. */
export interface NodeWarning extends Impaired, Since {}

interface ReadinessParts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly state: () => NodeState;
  /** The roles that have been built. */
  readonly roles: ReadonlyMap<string, Pick<RunningRole, 'ready' | 'notReady' | 'warning'>>;
  readonly capacities?: () => readonly RoleCapacity[];
  /** The raft groups of the roles. */
  readonly groups?: () => readonly {
    readonly name: string;
    readonly damage: string | undefined;
    readonly slownessWarning?: Impaired | undefined;
    readonly strangerWarning?: Impaired | undefined;
  }[];
  /** The data disk, if there is one. */
  readonly disk: Pick<DataDisk, 'problem' | 'warning'> | undefined;
  /** The certificate that clients see now, if there is one. */
  readonly tls?: () => TlsFiles | undefined;
  /** Says that ports for clients are more open than the options suggest. */
  readonly openClients?: () => Impaired | undefined;
  /** Whether a role is being added to a working cluster, and waits for other nodes to get it. */
  readonly isAwaited?: (role: string) => boolean;
  readonly silentSeeds?: () => readonly string[] | undefined;
  /** Ports of other members that this node cannot reach. */
  readonly closedPorts?: () => readonly string[];
  /** Says that the node retires. */
  readonly retirement?: () => Impaired | undefined;
  /** Called when the node becomes ready, or is not ready for other reasons than before. */
  readonly onChange: (event: NodeEventBody) => void;
}

const stillStarting: Unready = { code: 'starting', reason: 'it is still starting' };
/** If this node were not ready, a rolling restart would never reach the nodes that it waits for. */
const awaited = (role: string): Impaired => ({
  code: 'unfounded',
  reason: `the role ${role} is new, and works when enough nodes have been restarted with it`,
});
/** Time between checks, for roles that do not report a change. */
const checkMs = 1_000;

/** Elections take less than a second, unless a majority is missing. */
const electionMs = 3_000;

/** Average delay of timers from which on a node counts as slow. */
const slowMs = 200;

/** Measures the process: whether it gets the CPU in time, what it uses, and whether its clock was changed. */
export class ProcessWatch {
  readonly #clock: Clock;
  /** The first check is never late, however long the roles take to open. */
  #dueAt: Millis = Infinity;
  /** The difference between the two kinds of time, which changes only if somebody sets the clock. */
  #offset: Millis;
  #clockSetMs: number;
  #last: { readonly at: Millis; readonly cpuMicros: number };
  #cores = 0;
  /** Average delay of the checks. */
  delayMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#clockSetMs = clock.wallMs();
    this.#offset = clock.wallMs() - clock.now();
    this.#last = { at: clock.now(), cpuMicros: cpuMicros() };
  }

  /** Returns the time of the next check. */
  check(): Millis {
    const [now, wallMs] = [this.#clock.now(), this.#clock.wallMs()];
    this.delayMs = this.delayMs * 0.9 + Math.max(0, now - this.#dueAt) * 0.1;
    if (Math.abs(wallMs - now - this.#offset) > 1_000) this.#clockSetMs = wallMs;
    this.#offset = wallMs - now;
    const { at, cpuMicros: before } = this.#last;
    if (now - at >= checkMs * 5) {
      this.#last = { at: now, cpuMicros: cpuMicros() };
      this.#cores = (this.#last.cpuMicros - before) / 1_000 / (now - at);
    }
    return (this.#dueAt = now + checkMs);
  }

  status(): ProcessStatus {
    return {
      memoryBytes: residentBytes(),
      cores: Math.round(this.#cores * 1_000) / 1_000,
      wallMs: Math.round(this.#clock.wallMs()),
      clockSetMs: Math.round(this.#clockSetMs),
    };
  }

  warning(): Impaired | undefined {
    if (this.delayMs < slowMs) return undefined;
    const delay = `${Math.round(this.delayMs)} ms`;
    return { code: 'slow', reason: `its timers are ${delay} late on average, because its host is overloaded` };
  }
}

function damageWarning(damage: string | undefined): Impaired | undefined {
  if (damage === undefined) return undefined;
  return { code: 'damage', reason: `it has found corruption in its log, and continues: ${damage}` };
}

function cpuMicros(): number {
  const { user, system } = process.cpuUsage();
  return user + system;
}

/** The command with which the service manager starts this process again; undefined if there is none. */
export function serviceCommand(): string | undefined {
  if (process.env['KUBERNETES_SERVICE_HOST'] !== undefined) return 'kubectl delete pod {name}';
  try {
    const unit = /\/system\.slice\/([\w.@-]+\.service)$/m.exec(readFileSync('/proc/self/cgroup', 'utf8'))?.[1];
    return unit && `sudo systemctl restart ${unit}`;
  } catch {
    return undefined; // not on Linux
  }
}

/** Checks whether all roles of a node can work, and what is missing. */
export class Readiness {
  readonly #parts: ReadinessParts;
  /** The roles that were not ready in the last event, and in the last log line. */
  #reported: string | undefined;
  #logged: { readonly roles: string; readonly level: 'info' | 'warn' } | undefined;
  #wasReady = false;
  /** For each problem: since when, in ISO 8601. */
  readonly #since = { missing: new Map<string, string>(), warnings: new Map<string, string>() };
  #cancel: Cancel = () => {};
  readonly #capacityLog: CapacityLog;
  readonly process: ProcessWatch;

  constructor(parts: ReadinessParts) {
    this.#capacityLog = new CapacityLog(parts.logger);
    this.#parts = parts;
    this.process = new ProcessWatch(parts.clock);
  }

  /** Empty: the node is ready. */
  missing(): readonly NotReady[] {
    return this.#dated('missing', this.#reasons());
  }

  /** Problems with which the node still works. */
  warnings(): readonly NodeWarning[] {
    const { roles, disk, clock, isAwaited, retirement } = this.#parts;
    const tls = this.#parts.tls?.();
    const capacities = this.#parts.capacities?.() ?? [];
    this.#capacityLog.note(capacities, clock.now());
    const all = [
      ...[...roles].map(([role, running]) => ({
        role,
        found: isAwaited?.(role) ? awaited(role) : running.warning?.(),
      })),
      { role: 'node', found: retirement?.() } as const,
      ...(this.#parts.groups?.() ?? []).flatMap(({ name: role, damage, strangerWarning, slownessWarning }) => [
        { role, found: damageWarning(damage) },
        { role, found: strangerWarning },
        { role, found: slownessWarning },
      ]),
      ...capacities.map((one) => ({ role: one.role, found: capacityWarning(one) })),
      { role: 'disk', found: disk?.warning() } as const,
      { role: 'node', found: this.process.warning() } as const,
      { role: 'node', found: this.#parts.openClients?.() } as const,
      { role: 'node', found: tls && certificateWarning(tls, clock.wallMs()) } as const,
    ];
    return this.#dated(
      'warnings',
      all.flatMap(({ role, found }) => (found === undefined ? [] : [{ role, ...found }])),
    );
  }

  #dated<One extends { readonly role: string; readonly code: string }>(
    kind: 'missing' | 'warnings',
    found: readonly One[],
  ): readonly (One & { readonly since: string })[] {
    const now = new Date(this.#parts.clock.wallMs()).toISOString();
    const known = this.#since[kind];
    const keyOf = ({ role, code }: One): string => (kind === 'missing' ? role : `${role} ${code}`);
    const dated = found.map((one) => ({ ...one, since: known.get(keyOf(one)) ?? now }));
    known.clear();
    for (const one of dated) known.set(keyOf(one), one.since);
    return dated;
  }

  #reasons(): readonly Omit<NotReady, 'since'>[] {
    const { state, roles, disk, isAwaited } = this.#parts;
    if (state() === 'stopping' || state() === 'stopped') {
      return [{ role: 'node', code: 'stopping', reason: 'it is stopping' }];
    }
    const found: Omit<NotReady, 'since'>[] = [];
    for (const [role, running] of roles) {
      if (!isRoleReady(running) && isAwaited?.(role) !== true) {
        found.push({ role, ...(running.notReady?.() ?? stillStarting) });
      }
    }
    this.#nameUnreached(found);
    const problem = disk?.problem();
    if (problem !== undefined) found.push({ role: 'disk', code: 'disk', reason: problem });
    if (found.length === 0 && state() === 'starting') found.push({ role: 'node', ...stillStarting });
    return found;
  }

  /** Adds the silent seeds and the closed ports, each to the first reason that they can explain. */
  #nameUnreached(found: Omit<NotReady, 'since'>[]): void {
    const { silentSeeds, closedPorts } = this.#parts;
    const waiting = found.find(({ code }) => code !== 'starting');
    const seeds = silentSeeds?.()?.join(', ') ?? '';
    if (waiting !== undefined && seeds !== '') {
      const before = waiting.code === 'no-seed' ? 'no seed has responded yet' : `${waiting.reason}; its seeds`;
      found[found.indexOf(waiting)] = { ...waiting, reason: `${before}: ${seeds}` };
    }
    const ports = closedPorts?.().join(', ') ?? '';
    // A reason with a command ends with it.
    const stuck = found.find(({ command }) => command === undefined);
    if (stuck !== undefined && ports !== '') {
      found[found.indexOf(stuck)] = { ...stuck, reason: `${stuck.reason}; it cannot reach ${ports}` };
    }
  }

  /** Tells if other roles are missing than at the last call. The log does not have elections that are over in a moment. */
  note(): void {
    if (this.#parts.state() !== 'running') return;
    const { clock, logger, onChange } = this.#parts;
    const missing = this.missing();
    const isReady = missing.length === 0;
    const roles = missing.map(({ role }) => role).join(',');
    const reasons = missing.map(({ role, code, reason }) => ({ role, code, reason }));
    if (roles !== this.#reported) onChange({ noun: 'node', type: isReady ? 'ready' : 'not-ready', reasons });
    this.#reported = roles;
    const isBrief = ({ code, since }: NotReady): boolean =>
      code === 'no-leader' && Math.abs(clock.wallMs() - Date.parse(since)) < electionMs;
    if (roles === this.#logged?.roles || (!isReady && missing.every(isBrief))) return;
    // Until the node is ready for the first time, this is normal. Later, a log with only the warnings also has the end of each problem.
    const problemLevel = this.#wasReady ? 'warn' : 'info';
    const level = isReady ? (this.#logged?.level ?? 'info') : problemLevel;
    this.#wasReady ||= isReady;
    if (isReady) logger.log(level, 'node.ready');
    else logger.log(level, 'node.not-ready', { reason: missing.map((one) => `${one.role}: ${one.reason}`).join('; ') });
    this.#logged = { roles, level };
  }

  /** Checks regularly, until `stop`. */
  watch(): void {
    this.note();
    if (this.#parts.state() === 'running') this.warnings(); // so that `since` is right although nobody has asked
    this.#cancel = this.#parts.clock.wakeAt(this.process.check(), () => this.watch());
  }

  stop(): void {
    this.#cancel();
  }
}
