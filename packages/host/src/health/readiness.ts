// Works out whether a node is healthy. `OpenHost` (lifecycle/open-host.ts) owns the `Readiness`.
//
// A node runs several roles, which are services such as `swim` or `kv`. `Readiness` collects two kinds of findings from
// the roles, their Raft groups, the data disk and the process:
// - Reasons why the node is not ready (`Unready`). `/readyz` reports it as ready when there are none.
// - Warnings (`Impaired`), which are problems that the node can keep working with.
//
// Findings are computed afresh on each call, and `Readiness` remembers only when each one first appeared and what it
// has already reported. It also polls once a second, in order to log changes and emit events for them. The same timer
// drives `ProcessWatch`, which measures the process itself.
import type { Cancel, Clock, Logger } from '@grp/core';
import { CapacityLog, capacityWarning, type RoleCapacity } from './capacity.ts';
import { certificateWarning, type TlsFiles } from '../clients/tls-files.ts';
import type { DataDisk } from '../data/data-disk.ts';
import type { NodeEventBody } from '../http/events.ts';
import type { Impaired, Unready } from './codes.ts';
import { isRoleReady, type RunningRole } from '../roles/running-role.ts';
import { ProcessWatch } from './process-watch.ts';
import type { NodeState, NodeWarning, NotReady } from './status.ts';

interface ReadinessParts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly state: () => NodeState;
  /** The roles that have been opened so far. The map grows while the node opens. */
  readonly roles: ReadonlyMap<string, Pick<RunningRole, 'ready' | 'notReady' | 'warning'>>;
  /** Returns the usage of each resource that can fill up, such as the keys of `kv`. */
  readonly capacities?: () => readonly RoleCapacity[];
  /** Returns the Raft groups of the roles, each with its warnings. */
  readonly groups?: () => readonly {
    readonly name: string;
    /** `damage` describes corruption that the group's server has recently found on its disk. */
    readonly server: { readonly damage: string | undefined };
    /** Set if this server has been a slow leader, or if one of its followers is slow. */
    readonly slownessWarning?: Impaired | undefined;
    /** Set if other nodes run a different group that has the same name. */
    readonly strangerWarning?: Impaired | undefined;
  }[];
  /** The data disk, if there is one. */
  readonly disk: Pick<DataDisk, 'problem' | 'warning'> | undefined;
  /** Returns the TLS files currently in use for clients, if any, so that an expiring certificate is noticed. */
  readonly tls?: () => TlsFiles | undefined;
  /** Returns a warning if the certificate is not valid for an address that clients are given. */
  readonly lackingAddress?: () => Impaired | undefined;
  readonly isInsecure?: boolean;
  /** Returns a warning if the client ports are open to more networks than the options suggest. */
  readonly openClients?: () => Impaired | undefined;
  /**
   * Whether a role is being added to a working cluster, and is waiting for other nodes to be restarted with it. Such a
   * role causes only a warning. If it made this node not ready, a rolling restart would stop here and never reach the
   * nodes that the role is waiting for.
   */
  readonly isAwaited?: (role: string) => boolean;
  /** Returns the seeds through which the node has failed to join, each with its problem. */
  readonly silentSeeds?: () => readonly string[] | undefined;
  /** Ports of other members that this node cannot reach. */
  readonly closedPorts?: () => readonly string[];
  /** Returns a warning if the node is retiring, that is, handing over its votes and data before it is removed. */
  readonly retirement?: () => Impaired | undefined;
  /** Called when the node becomes ready, or when the set of roles that are not ready changes. */
  readonly onChange: (event: NodeEventBody) => void;
}

const stillStarting: Unready = { code: 'starting', reason: 'it is still starting' };
const insecureWarning: Impaired = {
  code: 'insecure',
  reason: 'it runs with --insecure or GRP_INSECURE, so its ports may let anybody in',
};
/** The warning for a role for which `ReadinessParts.isAwaited` is true. */
const awaitedWarning = (role: string): Impaired => ({
  code: 'unfounded',
  reason: `the role ${role} is new, and works when enough nodes have been restarted with it`,
});

/** A missing leader is logged only after this long. An election takes under a second if a majority is running. */
const electionMs = 3_000;

function damageWarning(damage: string | undefined): Impaired | undefined {
  if (damage === undefined) return undefined;
  return { code: 'damage', reason: `it has found corruption in its log, and continues: ${damage}` };
}

/** Collects the reasons why a node is not ready and its warnings, and reports changes in its readiness. */
export class Readiness {
  readonly #parts: ReadinessParts;
  /** The roles that were not ready in the last event, joined by commas. */
  #reported: string | undefined;
  /** The same list for the last log line, and that line's level. It can lag, as brief elections are not logged. */
  #logged: { readonly roles: string; readonly level: 'info' | 'warn' } | undefined;
  /** Whether the node has ever been ready. */
  #wasReady = false;
  /** When each current finding was first seen, in ISO 8601 format. See `#withSince` for the keys. */
  readonly #since = { missing: new Map<string, string>(), warnings: new Map<string, string>() };
  #cancel: Cancel = () => {};
  readonly #capacityLog: CapacityLog;
  readonly process: ProcessWatch;

  constructor(parts: ReadinessParts) {
    this.#capacityLog = new CapacityLog(parts.logger);
    this.#parts = parts;
    this.process = new ProcessWatch(parts.clock);
  }

  /** Returns the reasons why the node is not ready. An empty list means that it is ready. */
  missing(): readonly NotReady[] {
    return this.#withSince('missing', this.#reasons());
  }

  /** Returns the current warnings. Also logs any capacity that has newly come near its limit or reached it. */
  warnings(): readonly NodeWarning[] {
    const { roles, disk, clock, isAwaited, retirement } = this.#parts;
    const tls = this.#parts.tls?.();
    const capacities = this.#parts.capacities?.() ?? [];
    this.#capacityLog.note(capacities, clock.now());
    const all = [
      ...[...roles].map(([role, running]) => ({
        role,
        found: isAwaited?.(role) ? awaitedWarning(role) : running.warning?.(),
      })),
      { role: 'node', found: retirement?.() } as const,
      ...(this.#parts.groups?.() ?? []).flatMap(({ name: role, server, strangerWarning, slownessWarning }) => [
        { role, found: damageWarning(server.damage) },
        { role, found: strangerWarning },
        { role, found: slownessWarning },
      ]),
      ...capacities.map((one) => ({ role: one.role, found: capacityWarning(one) })),
      { role: 'disk', found: disk?.warning() } as const,
      { role: 'node', found: this.process.warning() } as const,
      { role: 'node', found: this.#parts.openClients?.() } as const,
      {
        role: 'node',
        found: tls && (certificateWarning(tls, clock.wallMs()) ?? this.#parts.lackingAddress?.()),
      } as const,
      { role: 'node', found: this.#parts.isInsecure === true ? insecureWarning : undefined } as const,
    ];
    return this.#withSince(
      'warnings',
      all.flatMap(({ role, found }) => (found === undefined ? [] : [{ role, ...found }])),
    );
  }

  /**
   * Adds to each finding the time at which it was first seen, and forgets the findings that are gone. A role that is
   * not ready keeps its time when the reason changes. Warnings are tracked per role and code.
   */
  #withSince<One extends { readonly role: string; readonly code: string }>(
    kind: 'missing' | 'warnings',
    findings: readonly One[],
  ): readonly (One & { readonly since: string })[] {
    const now = new Date(this.#parts.clock.wallMs()).toISOString();
    const known = this.#since[kind];
    const keyOf = ({ role, code }: One): string => (kind === 'missing' ? role : `${role} ${code}`);
    const dated = findings.map((one) => ({ ...one, since: known.get(keyOf(one)) ?? now }));
    known.clear();
    for (const one of dated) known.set(keyOf(one), one.since);
    return dated;
  }

  #reasons(): readonly Omit<NotReady, 'since'>[] {
    const { state, roles, disk, isAwaited } = this.#parts;
    if (state() === 'stopping' || state() === 'stopped') {
      return [{ role: 'node', code: 'stopping', reason: 'it is stopping' }];
    }
    const reasons: Omit<NotReady, 'since'>[] = [];
    for (const [role, running] of roles) {
      if (!isRoleReady(running) && isAwaited?.(role) !== true) {
        reasons.push({ role, ...(running.notReady?.() ?? stillStarting) });
      }
    }
    this.#appendUnreachable(reasons);
    const problem = disk?.problem();
    if (problem !== undefined) reasons.push({ role: 'disk', code: 'disk', reason: problem });
    if (reasons.length === 0 && state() === 'starting') reasons.push({ role: 'node', ...stillStarting });
    return reasons;
  }

  /**
   * Adds likely causes to `reasons`, in place. The seeds that have not responded are appended to the first reason
   * that they may explain, and so are the ports that this node cannot reach. A reason with a command is skipped,
   * because the command should stay at the end of the text.
   */
  #appendUnreachable(reasons: Omit<NotReady, 'since'>[]): void {
    const { silentSeeds, closedPorts } = this.#parts;
    const waiting = reasons.find(({ code, command }) => code !== 'starting' && command === undefined);
    const seeds = silentSeeds?.()?.join(', ') ?? '';
    if (waiting !== undefined && seeds !== '') {
      // The code `no-seed` already blames the seeds, so its text is replaced rather than extended.
      const prefix = waiting.code === 'no-seed' ? 'no seed has responded yet' : `${waiting.reason}; its seeds`;
      reasons[reasons.indexOf(waiting)] = { ...waiting, reason: `${prefix}: ${seeds}` };
    }

    const ports = closedPorts?.().join(', ') ?? '';
    const withoutCommand = reasons.find(({ command }) => command === undefined);
    if (withoutCommand !== undefined && ports !== '') {
      reasons[reasons.indexOf(withoutCommand)] = {
        ...withoutCommand,
        reason: `${withoutCommand.reason}; it cannot reach ${ports}`,
      };
    }
  }

  /**
   * Calls `onChange` and writes a log line if the set of roles that are not ready has changed. Brief elections cause an
   * event, but are left out of the log. The logger may ask for the node's status, which calls this method again.
   * @param known the result of `missing`, if the caller already has it
   */
  note(known?: readonly NotReady[]): void {
    if (this.#parts.state() !== 'running') return;
    const { clock, logger, onChange } = this.#parts;
    const missing = known ?? this.missing();
    const isReady = missing.length === 0;
    const roles = missing.map(({ role }) => role).join(',');
    const reasons = missing.map(({ role, code, reason }) => ({ role, code, reason }));
    const hasChanged = roles !== this.#reported;
    this.#reported = roles;
    if (hasChanged) onChange({ noun: 'node', type: isReady ? 'ready' : 'not-ready', reasons });

    const isBriefElection = ({ code, since }: NotReady): boolean =>
      code === 'no-leader' && Math.abs(clock.wallMs() - Date.parse(since)) < electionMs;
    if (roles === this.#logged?.roles || (!isReady && missing.every(isBriefElection))) return;
    // Not being ready is normal until the node has been ready once, and is a warning after that. `node.ready` repeats
    // the level of the line before it, so that a log that keeps only warnings also shows when each problem ended.
    const problemLevel = this.#wasReady ? 'warn' : 'info';
    const level = isReady ? (this.#logged?.level ?? 'info') : problemLevel;
    this.#wasReady ||= isReady;
    this.#logged = { roles, level };
    if (isReady) logger.log(level, 'node.ready');
    else logger.log(level, 'node.not-ready', { reason: missing.map((one) => `${one.role}: ${one.reason}`).join('; ') });
  }

  /** Polls once a second until `stop` is called. */
  watch(): void {
    this.note();
    // Collect the warnings even if nobody asks for them, so that their `since` is accurate.
    if (this.#parts.state() === 'running') this.warnings();
    this.#cancel = this.#parts.clock.wakeAt(this.process.check(), () => this.watch());
  }

  stop(): void {
    this.#cancel();
  }
}
