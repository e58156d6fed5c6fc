// Checks each command against the access rules in access.ts just before it is proposed, and prevents races between that
// check and log entries that have not been applied yet.
//
// The check reads this server's replica, which lags behind the log. Suppose that the deletion of a private room has
// been proposed but not applied when a message for that room arrives. The replica still has the room, so the check
// would pass. In the log, however, the message would follow the deletion, and would recreate the room as a public one.
// The gate therefore holds the message back until the deletion is applied, and then refuses it.
//
// In general, a check must have seen each earlier entry that deletes the command's room or closes its account:
// - A leader knows about such entries from its own term, because they have passed through its gate. It tracks them in
//   `#pending` until they are applied.
// - For entries from earlier terms, a new leader waits for one read barrier. A message to a public room skips this
//   wait, unless it is meant for a particular incarnation of the room (see `incarnationOf`).
// - A follower that forwards a command checks it too, and the leader checks it again in `admit`.
//
// There must be no `await` between the final check and the proposal, or another command could slip in between.
import type { GrpError } from '@grp/core';
import { checkValue, is, encodeShape } from '@grp/core/internal';
import { Command, decodeCommand } from '../log-messages.ts';
import type { ReplicatedLog } from '../ports.ts';
import type { ChatView } from '../view.ts';
import { dependsOnRoom, endedBy, intentOf, membersKey, refusalOf, type Intent } from './access.ts';

/** A command on its way to the log. */
export interface Proposal {
  readonly command: Uint8Array;
  readonly intent: Intent;
  /** The sender. The gate proposes commands with the same `caller` object in the order in which they arrived. */
  readonly caller: { readonly signal?: AbortSignal };
}

/**
 * A no-op entry: the state ignores it because it has no request id. Once it is applied, each earlier proposal has been
 * either applied or lost. A read barrier cannot do this job, because it only waits for committed entries.
 */
const fence = encodeShape(Command, {
  requestId: new Uint8Array(0),
  atMs: 0,
  change: { case: 'logout', value: { tokenHash: new Uint8Array(0) } },
});

/** Each server has one gate, through which all its commands pass. */
export class Gate {
  readonly #view: () => ChatView;
  /**
   * The proposals that take access away and may not have been applied yet, keyed by `endedBy`. Only the latest for each
   * key is kept, so there are at most two per room and one per closing session.
   */
  readonly #pending = new Map<string, Intent>();
  /** For each caller with a delayed proposal, a promise that resolves when its latest one has left the gate. */
  readonly #waiting = new WeakMap<object, Promise<void>>();
  /** The last term in which this server, as the leader, caught up with all entries of earlier terms. */
  #currentTerm: number | undefined;

  constructor(view: () => ChatView) {
    this.#view = view;
  }

  /**
   * Checks a command and proposes it, after waiting for the replica if necessary. Resolves with the state's response.
   * @throws GrpError the result of `refusalOf`, and the errors of `log.propose`
   */
  propose(log: ReplicatedLog, proposal: Proposal): Promise<Uint8Array> {
    const { caller } = proposal;
    const earlier = this.#waiting.get(caller);
    if (earlier === undefined && this.#isClear(log, proposal)) return this.#pass(log, proposal);

    const passed = this.#passAfter(earlier, log, proposal);
    const leave = (): void => {
      if (this.#waiting.get(caller) === turn) this.#waiting.delete(caller);
    };
    const turn = passed.then(leave, leave);
    this.#waiting.set(caller, turn);
    return passed.then(({ response }) => response);
  }

  /** Checks a command that the caller will propose itself. See `ChatServer.admit` for the meaning of the result. */
  admit(log: ReplicatedLog, command: Uint8Array): Promise<GrpError | undefined> | undefined {
    checkValue('ChatServer.admit', 'command', command, is.bytes);
    const change = decodeCommand(command)?.change;
    if (change === undefined) return undefined;

    const proposal = { command, intent: intentOf(change), caller: {} };
    if (this.#isClear(log, proposal)) return void this.#note(proposal.intent);
    return this.#catchUp(log, proposal).then(() => this.#refusalOf(proposal));
  }

  /**
   * The slow path: waits for the caller's earlier proposal and for the replica to catch up, and then proposes or
   * refuses. A refusal needs a current replica too, because a stale one may lack the session or the room.
   *
   * The response is wrapped in an object, so that the result resolves as soon as the command is proposed. The caller's
   * next command then need not wait until this one is applied.
   */
  async #passAfter(earlier: Promise<void> | undefined, log: ReplicatedLog, proposal: Proposal) {
    await earlier;
    if (!this.#isClear(log, proposal)) await this.#catchUp(log, proposal);
    while (this.#isBehind(log, proposal.intent)) await this.#catchUp(log, proposal);

    const refusal = this.#refusalOf(proposal);
    if (refusal !== undefined) throw refusal;
    return { response: this.#pass(log, proposal) };
  }

  #pass(log: ReplicatedLog, { command, intent, caller }: Proposal): Promise<Uint8Array> {
    if (!this.#note(intent)) return log.propose(command, caller);
    // If the proposal fails, it stays in `#pending`, because its entry may still be applied later.
    return log.propose(command, caller).then((response) => {
      this.#settle(intent);
      return response;
    });
  }

  /** Whether the command passes the check and can be proposed without waiting. */
  #isClear(log: ReplicatedLog, proposal: Proposal): boolean {
    const { intent } = proposal;
    if (this.#isBehind(log, intent) || this.#refusalOf(proposal) !== undefined) return false;
    // For a private or unknown room, a follower needs a read barrier first, so that it does not rely on the leader's
    // check alone. A log that does not call `admit` has no such check.
    return !dependsOnRoom(intent) || this.#isPublic(intent) || log.leadingTerm?.() !== undefined;
  }

  /** Whether the log may contain an unapplied entry that would change the result of the check. */
  #isBehind(log: ReplicatedLog, intent: Intent): boolean {
    if (this.#pendingFor(intent) !== undefined) return true;
    if (intent.case === 'send' && intent.incarnation === undefined && this.#isPublic(intent)) return false;

    const term = log.leadingTerm?.();
    return term !== undefined && term !== this.#currentTerm;
  }

  /** Whether the command's room exists and is public. Also true for a conversation, which cannot be deleted. */
  #isPublic({ room }: Intent): boolean {
    return room === undefined || this.#view().room(room)?.invitedOnly === false;
  }

  /** Waits until the replica has applied the entries that could affect the check of this command. */
  async #catchUp(log: ReplicatedLog, { intent, caller }: Proposal): Promise<void> {
    const term = log.leadingTerm?.();
    const pending = this.#pendingFor(intent);
    await (pending === undefined ? log.readBarrier(caller) : log.propose(fence, caller));

    this.#currentTerm = term;
    if (pending !== undefined) this.#settle(pending);
  }

  /**
   * Like `refusalOf`, but lets a retry of a request that has already taken effect pass. The state does not execute it
   * again, and returns the original response.
   */
  #refusalOf({ command, intent }: Proposal): GrpError | undefined {
    const view = this.#view();
    const refusal = refusalOf(view, intent);
    return refusal === undefined || view.hasTakenEffect(decodeCommand(command)?.requestId ?? '') ? undefined : refusal;
  }

  /** Returns a pending proposal for which this command has to wait, if there is one. */
  #pendingFor(intent: Intent): Intent | undefined {
    if (this.#pending.size === 0) return undefined;
    const { room = '', tokenHash = '' } = intent;
    const change = intent.case === 'deleteMessage' ? this.#pending.get(membersKey(room)) : undefined;
    if (change !== undefined) return change;
    return this.#pending.get(tokenHash) ?? (dependsOnRoom(intent) ? this.#pending.get(room) : undefined);
  }

  /** Adds the command to `#pending` if it takes access away, and returns whether it did. */
  #note(intent: Intent): boolean {
    const key = endedBy(this.#view(), intent);
    if (key !== undefined) this.#pending.set(key, intent);
    return key !== undefined;
  }

  /** Removes the command from `#pending`, unless a later one has replaced it there. */
  #settle(intent: Intent): void {
    for (const key of [intent.room ?? '', membersKey(intent.room ?? ''), intent.tokenHash ?? '']) {
      if (this.#pending.get(key) === intent) this.#pending.delete(key);
    }
  }
}
