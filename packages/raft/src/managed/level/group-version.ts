import { causeText, sleep, type Clock, type GrpError, type Millis } from '@grp/core';
import { checkOptions, checkValue, is, waitChecks, within } from '@grp/core/edge';
import { extendedLevel } from '@grp/core/wire';
import { responseTimeoutMs, type WaitOptions } from '../../checks.ts';
import { raftError } from '../../errors.ts';
import type { Raft } from '../../server/api.ts';
import { allServers } from '../../protocol/configurations.ts';
import type { ServerId } from '../../protocol/types.ts';
import type { GroupLevel } from './group-level.ts';
import { refusalToRise, versionEntry, versionInEntry, type LevelFacts, type LevelQuestion } from './rules.ts';

/** The part of a state machine that knows the versions of the program. */
export interface VersionedState {
  /** The newest version that this code knows. */
  readonly known: number;
  /** The version after the applied entries. */
  current(): number;
  /** The version that a command needs. Never throws. */
  neededBy(command: Uint8Array): number;
}

/** The version of a group's state machine. It begins at 1, and never falls. */
export interface Versions {
  /** The version in force on this server. */
  readonly current: number;
  /**
   * Waits until all servers run with code that knows this version. It does not raise the version. Without `timeoutMs`,
   * it waits as long as the server runs.
   * @throws GrpError RAFT_VERSION_UNAVAILABLE
   */
  possible(version: number, options?: WaitOptions): Promise<void>;
  /**
   * Raises the version. From then on, older code cannot run.
   * @throws GrpError RAFT_VERSION_UNAVAILABLE if a server has older code or does not respond; RAFT_NO_LEADER
   */
  raise(version: number, options?: WaitOptions): Promise<void>;
}

interface VersionPorts {
  readonly state: VersionedState;
  readonly level: Pick<GroupLevel, 'raise'>;
  /** The name of the group for the command `grp`; undefined: a program runs the group. */
  readonly group: () => string | undefined;
  /** @throws GrpError while the server does not run */
  readonly raft: () => Raft;
  /** Undefined: no response. Never rejects. */
  readonly ask: (id: ServerId, request: LevelQuestion) => Promise<LevelFacts | undefined>;
  readonly clock: Clock;
}

const retryMs: Millis = 50;
const pollMs: Millis = 500;

/**
 * Raises the version as `GroupLevel` raises the format level: by a log entry, after all servers have said that they know
 * it. A server needs no mark for it, because older code stops at this entry, or at a snapshot after it.
 */
export class GroupVersion implements Versions {
  readonly #ports: VersionPorts;
  readonly #attempts = new Map<number, Promise<string | undefined>>();

  constructor(ports: VersionPorts) {
    this.#ports = ports;
  }

  get current(): number {
    return this.#ports.state.current();
  }

  async possible(version: number, options?: WaitOptions): Promise<void> {
    const { clock } = this.#ports;
    let problem: string | undefined = 'the servers have not responded';
    let isOver = false;
    const timedOut = (): GrpError => unavailable(problem ?? '');
    try {
      await within(this.#checked('versions.possible', version, options), { clock, timedOut }, async () => {
        while (this.current < version) {
          problem = await this.#obstacle(version);
          if (problem === undefined || isOver) return;
          await sleep(clock, pollMs);
        }
      });
    } finally {
      isOver = true;
    }
  }

  async raise(version: number, options?: WaitOptions): Promise<void> {
    await this.#obtain(version, this.#checked('versions.raise', version, options));
  }

  /** Whether a command may need a version that is not in force. */
  get isBehind(): boolean {
    return this.current < this.#ports.state.known;
  }

  /**
   * Call it before a command goes to the leader, whose code may be too old to know what the command needs.
   * @throws as `raise`
   */
  async prepare(command: Uint8Array, wait: WaitOptions = {}): Promise<void> {
    await this.#obtain(this.#ports.state.neededBy(command), wait);
  }

  /** For the leader: why a client's command must not be stored. Undefined: it may be stored at once. */
  admit(command: Uint8Array): Promise<string | undefined> | undefined {
    if (versionInEntry(command) !== undefined) return Promise.resolve('only a server can raise the version');
    if (!this.isBehind) return undefined;
    const version = this.#ports.state.neededBy(command);
    return version <= this.current ? undefined : this.#attempt(version);
  }

  /** Acts on the request of a peer, which finds out by itself if the version does not rise. */
  hear({ wantedVersion = 1 }: LevelQuestion): void {
    if (wantedVersion > this.current && wantedVersion <= this.#ports.state.known) {
      this.#attempt(wantedVersion).catch(() => {});
    }
  }

  #checked(call: string, version: number, options: WaitOptions | undefined): WaitOptions {
    checkValue(call, 'version', version, is.whole({ min: 1, max: this.#ports.state.known }));
    return checkOptions(call, options, waitChecks);
  }

  async #obtain(version: number, { signal, timeoutMs = responseTimeoutMs }: WaitOptions): Promise<void> {
    const { clock, raft, ask } = this.#ports;
    const deadline = clock.now() + timeoutMs;
    let cause: unknown;
    while (this.current < version) {
      signal?.throwIfAborted();
      const { id, leader } = raft().status();
      if (clock.now() >= deadline) {
        if (leader === undefined) throw raftError('RAFT_NO_LEADER', { context: { id }, cause });
        throw unavailable(`${leader} has not raised it to ${version}${cause ? `: ${causeText(cause)}` : ''}`);
      }
      const problem = await this.#attempt(version).catch((failure: unknown) => void (cause = failure));
      if (problem !== undefined) throw unavailable(problem);
      if (this.current >= version) return;
      if (leader !== undefined && leader !== id) await ask(leader, { wantedVersion: version });
      await sleep(clock, retryMs, signal);
    }
  }

  /** Returns what stands in the way. A leader also raises the version. Calls at the same time share one attempt. */
  #attempt(version: number): Promise<string | undefined> {
    const attempt = this.#attempts.get(version) ?? this.#try(version).finally(() => this.#attempts.delete(version));
    this.#attempts.set(version, attempt);
    return attempt;
  }

  async #try(version: number): Promise<string | undefined> {
    const raft = this.#ports.raft();
    // The log may have the version already. Then a silent server is no reason to refuse.
    await raft.read(() => undefined);
    if (this.current >= version) return undefined;
    const obstacle = await this.#obstacle(version);
    if (this.current >= version) return undefined;
    if (obstacle !== undefined || raft.status().role !== 'leader') return obstacle;
    const refusal = await this.#ports.level.raise(extendedLevel);
    if (refusal !== undefined) return refusal.problem;
    // One entry for each version, so that the applied index of a state on disk tells which migrations it has.
    for (let next = this.current + 1; next <= version; next++) await raft.propose(versionEntry(next));
    return undefined;
  }

  async #obstacle(version: number): Promise<string | undefined> {
    const { raft, ask, state, group } = this.#ports;
    const { id: self, configuration } = raft().status();
    const ids = new Set(allServers(configuration));
    if (ids.size === 0) return `${self} is in no group yet`;
    const responseOf = async (id: ServerId) => {
      const facts = id === self ? { machineVersion: state.known } : await ask(id, {});
      return { id, reads: facts && (facts.machineVersion ?? 1) };
    };
    return refusalToRise(group(), version, await Promise.all([...ids].map(responseOf)), 'version')?.problem;
  }
}

function unavailable(problem: string): GrpError {
  return raftError('RAFT_VERSION_UNAVAILABLE', { context: { problem } });
}
