// Raises the version of a program's state machine, so that a rolling upgrade can introduce new commands safely.
// Programs see this as `Versions`. The version is also raised on demand, when a command needs a higher one than is in
// force.
//
// It works like the "format level" (group-level.ts), the number that says which of grp's own features the log may
// contain. The leader asks all servers for the newest version that their code knows. If all of them know the new
// version, it proposes a log entry that puts the version "in force": servers then run its migration, if it has one, and
// accept its commands. A follower that needs a version asks its leader, and waits until it has applied the entry.
//
// Unlike a format level, a version needs no marker file in the data directory to prevent a downgrade. Older code stops
// by itself when it reaches the entry, or a snapshot that was taken after it.
import type { Clock, GrpError, Millis } from '@grp/core';
import { causeText, sleep, checkOptions, checkValue, is, waitChecks, within } from '@grp/core/internal';
import { responseTimeoutMs, type WaitOptions } from '../../checks.ts';
import { raftError } from '../../errors.ts';
import type { Raft } from '../../server/api.ts';
import { allServers } from '../../protocol/configurations.ts';
import type { ServerId } from '../../protocol/types.ts';
import { refusalToRise, versionEntry, versionInEntry, type LevelFacts, type LevelQuestion } from './rules.ts';

/** The part of a state machine that knows the versions of the program. */
export interface VersionedState {
  /** The newest version that this code knows. */
  readonly known: number;
  /** Returns the version in force after the entries that have been applied so far. */
  current(): number;
  /** Returns the version that a command needs. Never throws. */
  neededBy(command: Uint8Array): number;
}

/** The version of a group's state machine. It begins at 1, and never falls. */
export interface Versions {
  /** The version in force on this server. */
  readonly current: number;
  /**
   * Waits until all servers are running code that knows this version, but does not raise the version. Without
   * `timeoutMs`, it waits for as long as this server runs.
   * @throws GrpError RAFT_VERSION_UNAVAILABLE if `timeoutMs` expires first
   */
  possible(version: number, options?: WaitOptions): Promise<void>;
  /**
   * Raises the group's version, and resolves once it is in force on this server. You can call this on any server.
   * Afterwards, code that does not know the version can no longer run in the group.
   * @throws GrpError RAFT_VERSION_UNAVAILABLE if a server has older code or does not respond; RAFT_NO_LEADER
   */
  raise(version: number, options?: WaitOptions): Promise<void>;
}

interface VersionPorts {
  readonly state: VersionedState;
  /** The group's name, for `grp` commands that errors suggest. Undefined if a user's program runs the group. */
  readonly group: () => string | undefined;
  /** @throws GrpError while the server does not run */
  readonly raft: () => Raft;
  /** Sends a request to another server. Resolves to undefined if there is no response, and never rejects. */
  readonly ask: (id: ServerId, request: LevelQuestion) => Promise<LevelFacts | undefined>;
  readonly clock: Clock;
}

/** The pause between two attempts to raise the version. */
const retryMs: Millis = 50;
/** How often `possible` asks the servers. */
const pollMs: Millis = 500;

export class GroupVersion implements Versions {
  readonly #ports: VersionPorts;
  /** The attempts that are in progress, by target version. */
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
    // A timeout or an abort only rejects the call, so this flag is needed to end the polling too.
    let hasSettled = false;
    const timedOut = (): GrpError => unavailable(problem ?? '');
    try {
      await within(this.#checkArguments('versions.possible', version, options), { clock, timedOut }, async () => {
        while (this.current < version) {
          problem = await this.#findObstacle(version);
          if (problem === undefined || hasSettled) return;
          await sleep(clock, pollMs);
        }
      });
    } finally {
      hasSettled = true;
    }
  }

  async raise(version: number, options?: WaitOptions): Promise<void> {
    await this.#obtain(version, this.#checkArguments('versions.raise', version, options));
  }

  /** Whether this code knows a higher version than the one in force. Only then can a command need a rise. */
  get isBehind(): boolean {
    return this.current < this.#ports.state.known;
  }

  /**
   * Raises the version to the one that `command` needs. Call this before sending the command to the leader, whose code
   * may be too old to tell which version it needs.
   * @throws as `raise`
   */
  async prepare(command: Uint8Array, wait: WaitOptions = {}): Promise<void> {
    await this.#obtain(this.#ports.state.neededBy(command), wait);
  }

  /**
   * Called on the leader before it proposes a client's command. Returns undefined if the command may be proposed
   * immediately. Otherwise returns a promise, which resolves either to the reason for refusing the command, or to
   * undefined once the version that the command needs is in force.
   */
  admit(command: Uint8Array): Promise<string | undefined> | undefined {
    if (versionInEntry(command) !== undefined) return Promise.resolve('only a server can raise the version');
    if (!this.isBehind) return undefined;
    const version = this.#ports.state.neededBy(command);
    return version <= this.current ? undefined : this.#attempt(version);
  }

  /**
   * Handles a peer's request for a version. Failures are ignored, because the peer notices that nothing has changed.
   */
  hear({ wantedVersion = 1 }: LevelQuestion): void {
    if (wantedVersion > this.current && wantedVersion <= this.#ports.state.known) {
      this.#attempt(wantedVersion).catch(() => {});
    }
  }

  #checkArguments(call: string, version: number, options: WaitOptions | undefined): WaitOptions {
    checkValue(call, 'version', version, is.whole({ min: 1, max: this.#ports.state.known }));
    return checkOptions(call, options, waitChecks);
  }

  /** Retries until `version` is in force on this server. A follower asks its leader to raise it. */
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
      // An attempt that throws, for example because there is no leader, is retried. A reported obstacle ends the call.
      const problem = await this.#attempt(version).catch((failure: unknown) => {
        cause = failure;
        return undefined;
      });
      if (problem !== undefined) throw unavailable(problem);
      if (this.current >= version) return;
      if (leader !== undefined && leader !== id) await ask(leader, { wantedVersion: version });
      await sleep(clock, retryMs, signal);
    }
  }

  /**
   * Resolves to the reason why the version cannot rise, or to undefined if nothing prevents it. In that case a leader
   * also raises the version, whereas a follower does not. Concurrent calls for the same version share one attempt.
   */
  #attempt(version: number): Promise<string | undefined> {
    const attempt =
      this.#attempts.get(version) ?? this.#runAttempt(version).finally(() => this.#attempts.delete(version));
    this.#attempts.set(version, attempt);
    return attempt;
  }

  async #runAttempt(version: number): Promise<string | undefined> {
    const raft = this.#ports.raft();
    // Catch up with the log first. If it already has the version, a server that is down is not an obstacle.
    await raft.read(() => undefined);
    if (this.current >= version) return undefined;
    const obstacle = await this.#findObstacle(version);
    if (this.current >= version) return undefined;
    if (obstacle !== undefined || raft.status().role !== 'leader') return obstacle;
    // Propose one entry for each version, so that the applied index of a state on disk shows which migrations have run.
    for (let next = this.current + 1; next <= version; next++) await raft.propose(versionEntry(next));
    return undefined;
  }

  /** Asks all servers whether they know `version`. Returns a message that names those in the way, or undefined. */
  async #findObstacle(version: number): Promise<string | undefined> {
    const { raft, ask, state, group } = this.#ports;
    const { id: self, configuration } = raft().status();
    const ids = new Set(allServers(configuration));
    if (ids.size === 0) return `${self} is in no group yet`;
    const responseOf = async (id: ServerId) => {
      const facts = id === self ? { machineVersion: state.known } : await ask(id, {});
      // `reads` is the newest version that the server knows, or undefined if it has not responded.
      return { id, reads: facts && (facts.machineVersion ?? 1) };
    };
    return refusalToRise(group(), version, await Promise.all([...ids].map(responseOf)), 'version')?.problem;
  }
}

function unavailable(problem: string): GrpError {
  return raftError('RAFT_VERSION_UNAVAILABLE', { context: { problem } });
}
