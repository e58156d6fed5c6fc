// Starts a node for `runNode` (run.ts), and limits how long it may take to join the cluster through a "seed", which is
// an address in `--join`. A node "was a member before" if its data directory remembers other members.
import { seedBindHint, withResolvers } from '@grp/core/internal';
import type { Node, NodeOptions } from '@grp/node';
import { cliError } from '../../frame/errors.ts';

export interface StartSettings {
  readonly options: Pick<NodeOptions, 'roles' | 'roleOptions' | 'join' | 'group'>;
  /**
   * How long the node waits for a seed to respond before it fails. The same limit applies separately to the wait for
   * its address, host name or disk. 0 means no limit.
   */
  readonly joinTimeoutMs: number;
  /**
   * True if the user has set the timeout explicitly. It then also applies to replicated roles and to nodes that were
   * members before, which otherwise wait for their seeds without a limit.
   */
  readonly isTimeoutGiven?: boolean | undefined;
}

export class TimedStart {
  readonly #node: Node;
  readonly #settings: StartSettings;
  readonly #timeout = withResolvers<never>();
  /** Rejects if the node is overdue when the timeout expires. That can be after `run` has resolved. */
  readonly timedOut = this.#timeout.promise;
  #timer: NodeJS.Timeout | undefined;
  #phase: 'joining' | 'joined' = 'joining';

  constructor(node: Node, settings: StartSettings) {
    this.#node = node;
    this.#settings = settings;
    this.timedOut.catch(() => {}); // prevents an unhandled rejection if nobody is waiting for it
  }

  /** Starts the node and then the timeout. Resolves when the node has joined and its roles have started. */
  async run(): Promise<void> {
    const { options, joinTimeoutMs } = this.#settings;
    const expire = (): void => {
      if (this.#isOverdue()) this.#timeout.reject(joinError(this.#node, options, joinTimeoutMs));
    };
    await this.#node.start();
    if (joinTimeoutMs > 0) this.#timer = setTimeout(expire, joinTimeoutMs);
    await Promise.race([this.#node.joined(), this.timedOut]);
    this.#phase = 'joined';
    await Promise.race([this.#node.ready(), this.timedOut]);
  }

  cancelTimeout(): void {
    clearTimeout(this.#timer);
  }

  #isOverdue(): boolean {
    // `silentSeeds` lists the seeds that failed. It is undefined if the node has joined or has no seeds.
    const { silentSeeds, wasMember = false } = this.#node.status();
    // The default timeout applies only to a new node.
    if (this.#settings.isTimeoutGiven !== true) return this.#phase === 'joining' && !wasMember;
    // A node with Raft groups can count as joined before any seed has responded.
    return this.#phase === 'joining' || silentSeeds !== undefined;
  }
}

/**
 * Builds the error for an expired join timeout: CLI_JOIN_TIMEOUT if the node has found no other member, and
 * GMS_NO_GROUP if it has found members but one of its roles has not joined its group.
 */
function joinError(node: Node, options: StartSettings['options'], joinTimeoutMs: number): Error {
  const { silentSeeds, notReady } = node.status();
  // Prefer a reason that concerns joining: no seed has responded (`no-seed`), the Raft group has not been created or
  // found (`unfounded`), or the node cannot send to its multicast group (`group`).
  const waiting = notReady.find(({ code }) => ['no-seed', 'unfounded', 'group'].includes(code)) ?? notReady[0];
  const { role = options.roles.join(','), reason = '' } = waiting ?? {};
  const context = { role, seeds: (options.join ?? []).join(', '), timeoutMs: joinTimeoutMs };
  if (role === 'swim' || (node.swim?.members().length ?? 0) <= 1) {
    const seeds = silentSeeds?.join(', ') || context.seeds;
    const details = { context: { ...context, seeds } };
    const { hint } = cliError('CLI_JOIN_TIMEOUT', details);
    return cliError('CLI_JOIN_TIMEOUT', { ...details, hint: `${seedBindHint(silentSeeds ?? [])} ${hint}`.trimStart() });
  }
  const group = role === 'gms' ? (options.roleOptions?.gms?.group ?? options.group ?? 'default') : role;
  return cliError('GMS_NO_GROUP', { context: { ...context, group, reason } });
}
