import type { GrpError } from '@grp/core';
import { checkValue, is } from '@grp/core/edge';
import { encodeShape } from '@grp/core/wire';
import { Command, decodeCommand } from '../log-messages.ts';
import type { ReplicatedLog } from '../ports.ts';
import type { ChatView } from '../view.ts';
import { dependsOnRoom, endedBy, intentOf, membersKey, refusalOf, type Intent } from './access.ts';

/** A command on its way to the log. */
export interface Proposal {
  readonly command: Uint8Array;
  readonly intent: Intent;
  /** The proposals of one caller keep their order. */
  readonly caller: { readonly signal?: AbortSignal };
}

/** An entry without a request id changes nothing. When it is applied, all earlier proposals are applied or lost. */
const fence = encodeShape(Command, {
  requestId: new Uint8Array(0),
  atMs: 0,
  change: { case: 'logout', value: { tokenHash: new Uint8Array(0) } },
});

/**
 * Checks each command with `refusalOf`, and proposes it in the same step.
 *
 * Invariant: the check has seen every entry that precedes the command in the log and ends its room or account. For
 * example, the deletion of a private room is proposed, and a message arrives before it is applied. The replica still has
 * the room, but the message would follow the deletion, and create a public room. So the message waits, and is refused.
 *
 * A leader knows such entries of its own term, because they have passed here. For those of earlier terms, it waits once.
 */
export class Gate {
  readonly #view: () => ChatView;
  /** By `endedBy`, the last proposal that may not be applied yet. So there are at most two for a room, and one for a closing. */
  readonly #pending = new Map<string, Intent>();
  /** By caller, the last proposal that waits. */
  readonly #waiting = new WeakMap<object, Promise<void>>();
  /** The term in which this server, as the leader, has applied all entries of earlier terms. */
  #currentTerm: number | undefined;

  constructor(view: () => ChatView) {
    this.#view = view;
  }

  /** @throws GrpError of `refusalOf`, and as `log.propose` */
  propose(log: ReplicatedLog, proposal: Proposal): Promise<Uint8Array> {
    const { caller } = proposal;
    const earlier = this.#waiting.get(caller);
    if (earlier === undefined && this.#isClear(log, proposal)) return this.#pass(log, proposal);

    const passed = this.#passAfter(earlier, log, proposal);
    const leave = (): void => void (this.#waiting.get(caller) === turn && this.#waiting.delete(caller));
    const turn = passed.then(leave, leave);
    this.#waiting.set(caller, turn);
    return passed.then(({ response }) => response);
  }

  /** As `ChatServer.admit`. */
  admit(log: ReplicatedLog, command: Uint8Array): Promise<GrpError | undefined> | undefined {
    checkValue('ChatServer.admit', 'command', command, is.bytes);
    const change = decodeCommand(command)?.change;
    if (change === undefined) return undefined;

    const proposal = { command, intent: intentOf(change), caller: {} };
    if (this.#isClear(log, proposal)) return void this.#note(proposal.intent);
    return this.#catchUp(log, proposal).then(() => this.#refusalOf(proposal));
  }

  /** A refusal also needs a current replica, because an older one may lack the session or the room. */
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
    // After an error, the entry may still be applied later.
    return log.propose(command, caller).then((response) => {
      this.#settle(intent);
      return response;
    });
  }

  /** Whether the command may be proposed now. */
  #isClear(log: ReplicatedLog, proposal: Proposal): boolean {
    const { intent } = proposal;
    if (this.#isBehind(log, intent) || this.#refusalOf(proposal) !== undefined) return false;
    // Other servers read first, because the leader may have an older release, which checks nothing.
    return !dependsOnRoom(intent) || this.#isPublic(intent) || log.leadingTerm?.() !== undefined;
  }

  /** Whether this server's log may have an entry that would change the result of the check. */
  #isBehind(log: ReplicatedLog, intent: Intent): boolean {
    if (this.#pendingFor(intent) !== undefined) return true;
    if (intent.case === 'send' && intent.incarnation === undefined && this.#isPublic(intent)) return false;

    const term = log.leadingTerm?.();
    return term !== undefined && term !== this.#currentTerm;
  }

  /** A conversation counts, too, because it cannot be deleted. */
  #isPublic({ room }: Intent): boolean {
    return room === undefined || this.#view().room(room)?.invitedOnly === false;
  }

  async #catchUp(log: ReplicatedLog, { intent, caller }: Proposal): Promise<void> {
    const [term, pending] = [log.leadingTerm?.(), this.#pendingFor(intent)];
    await (pending === undefined ? log.readBarrier(caller) : log.propose(fence, caller));

    this.#currentTerm = term;
    if (pending !== undefined) this.#settle(pending);
  }

  /** A repeated request changes nothing, and gets its first response from the state. */
  #refusalOf({ command, intent }: Proposal): GrpError | undefined {
    const view = this.#view();
    const refusal = refusalOf(view, intent);
    return refusal === undefined || view.hasTakenEffect(decodeCommand(command)?.requestId ?? '') ? undefined : refusal;
  }

  #pendingFor(intent: Intent): Intent | undefined {
    if (this.#pending.size === 0) return undefined;
    const { room = '', tokenHash = '' } = intent;
    const change = intent.case === 'deleteMessage' ? this.#pending.get(membersKey(room)) : undefined;
    if (change !== undefined) return change;
    return this.#pending.get(tokenHash) ?? (dependsOnRoom(intent) ? this.#pending.get(room) : undefined);
  }

  #note(intent: Intent): boolean {
    const key = endedBy(this.#view(), intent);
    if (key !== undefined) this.#pending.set(key, intent);
    return key !== undefined;
  }

  #settle(intent: Intent): void {
    for (const key of [intent.room ?? '', membersKey(intent.room ?? ''), intent.tokenHash ?? '']) {
      if (this.#pending.get(key) === intent) this.#pending.delete(key);
    }
  }
}
