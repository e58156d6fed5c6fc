// Turns a client's request into a log entry, and the entry's outcome into a result or an error. `ChatOperations` and
// its helpers make their changes through `Proposer`.
//
// A command is stamped with this server's wall clock, checked by the gate (gate.ts), and proposed to the log. It
// carries a request id of 16 bytes, by which the state recognizes a retry and executes it only once. If the chat turns
// out to be full, the proposer tries to free the space of deleted messages, and then proposes the command once more.
//
// The file also has the helpers for session tokens, of which the log and the state only ever contain the hashes.
import { GrpError } from '@grp/core';
import { encodeShape } from '@grp/core/internal';
import { createHash, randomBytes } from 'node:crypto';
import type { ServerConfig } from '../config.ts';
import { chatError, outcomeCodes, specialErrors, specialHint } from '../errors.ts';
import { limitReached } from '../fullness.ts';
import { Command, decodeOutcome } from '../log-messages.ts';
import type { Account, Outcome, OutcomeError } from '../model.ts';
import type { ReplicatedLog } from '../ports.ts';
import type { ChatView } from '../view.ts';
import { intentOf, type Intent } from './access.ts';
import type { Proposal } from './gate.ts';
import type { Upkeep } from './upkeep.ts';

export interface ProposerOptions {
  readonly log: ReplicatedLog;
  /** Returns this server's current replica of the state. */
  readonly view: () => ChatView;
  /** Reads this server's wall clock, in Unix ms. */
  readonly nowMs: () => number;
  readonly config: ServerConfig;
  readonly upkeep: Upkeep;
}

/** The sender of a request: its session token, and a signal that is aborted when it stops waiting for the response. */
export interface Caller {
  readonly token: string | undefined;
  readonly signal: AbortSignal;
  /** Whether the caller has proved that it has the cluster key. */
  readonly isKeyHolder?: boolean | undefined;
}

export type Success = Extract<Outcome, { ok: true }>;
type Refusal = Exclude<Outcome, Success> & { readonly problem?: string };

/** Proposes commands, and throws a `GrpError` for each one that the state refuses. */
export class Proposer {
  readonly log: ReplicatedLog;
  readonly view: () => ChatView;
  readonly nowMs: () => number;
  readonly upkeep: Upkeep;
  readonly #config: ServerConfig;

  constructor({ log, view, nowMs, upkeep, config }: ProposerOptions) {
    this.log = log;
    this.view = view;
    this.nowMs = nowMs;
    this.upkeep = upkeep;
    this.#config = config;
  }

  /**
   * Opens a session for the caller's token, and resolves with the time at which it expires.
   * @throws GrpError CHAT_PASSWORD_CHANGED if the password has changed since the account was read
   */
  async openSession(
    { name, index: accountIndex, passwordIndex }: Account,
    lifeMs: number,
    caller: Caller,
  ): Promise<number> {
    const expiresAtMs = this.nowMs() + lifeMs;
    const value = { name, tokenHash: hashOf(requireToken(caller)), expiresAtMs, accountIndex, passwordIndex };
    // A login is not deduplicated. A client that retries gets a new token, and the unused session eventually expires.
    await this.propose(randomBytes(16), { case: 'login', value }, caller);
    return expiresAtMs;
  }

  async logout(caller: Caller): Promise<void> {
    const tokenHash = hashOf(requireToken(caller));
    // Derive the request id from the token, so that a repeated logout is recognized as a retry.
    await this.propose(tokenHash.subarray(0, 16), { case: 'logout', value: { tokenHash } }, caller);
  }

  async propose(requestId: Uint8Array, change: Command['change'], caller: Caller): Promise<void> {
    checkRequestId(requestId);
    const command = encodeShape(Command, { requestId, atMs: this.nowMs(), change });
    await this.submit({ command, intent: intentOf(change), caller }, () => {});
  }

  /**
   * Proposes an encoded command, and resolves with what `take` makes of its outcome. Every chat message comes through
   * here, so the successful path avoids the extra promises of `async`.
   * @throws GrpError if the gate, the log or the state refuses the command
   */
  submit<Result>(proposal: Proposal, take: (done: Success) => Result): Promise<Result> {
    const { log, upkeep } = this;
    upkeep.beginSteadyTime();
    const proposed =
      upkeep.upgrade()?.then(() => upkeep.gate.propose(log, proposal)) ?? upkeep.gate.propose(log, proposal);

    const refused = (refusal: Refusal): Promise<Result> => this.#afterRefusal(refusal, proposal).then(take);
    return proposed.then(
      (result) => {
        const outcome = decodeOutcome(result);
        return outcome.ok ? take(outcome) : refused(outcome);
      },
      (cause: unknown) => refused(lackOfMemory(cause)),
    );
  }

  /**
   * Retries a command once if the chat was full and space could be freed. Otherwise, throws the refusal as an error.
   */
  async #afterRefusal(refusal: Refusal, proposal: Proposal): Promise<Success> {
    const { log, view, upkeep } = this;
    const hasSpace = refusal.error === 'full' && (await upkeep.freeSpace());
    const outcome: Success | Refusal = hasSpace
      ? await upkeep.gate.propose(log, proposal).then(decodeOutcome, lackOfMemory)
      : refusal;
    if (outcome.ok) return outcome;

    // `problem` is inserted into the error message, if that has a place for it. The fixed text is meant for the outcome
    // `malformed`.
    const problem =
      outcome.error === 'full'
        ? (outcome.problem ?? limitReached(view(), proposal.command))
        : 'the server did not understand what it proposed itself';
    const code = outcomeCodes[outcome.error];
    const details = { context: { max: this.#config.textBytesMax, problem }, hint: specialHint(code, problem) };
    throw exactError(view(), proposal.intent, outcome.error) ?? chatError(code, details);
  }
}

/**
 * The state uses the same outcome for several causes. Returns an error that names the actual cause, or undefined if the
 * outcome's standard error is accurate.
 */
function exactError(view: ChatView, intent: Intent, error: OutcomeError): GrpError | undefined {
  const { case: kind, room: name, tokenHash = '' } = intent;
  if (error === 'message-unknown' && (kind === 'leave' || kind === 'setMember')) return chatError('CHAT_ROOM_UNKNOWN');
  if (error !== 'room-denied') return undefined;
  if (kind === 'uninvite') return new GrpError(specialErrors.linkNotYours);
  if (kind !== 'invite' && kind !== 'setMember') return undefined;

  const room = view.room(name ?? '');
  if (name === undefined || room?.invitedOnly === false) return new GrpError(specialErrors.notPrivate);
  const isMember = room?.members.has(view.session(tokenHash, 0)?.account.index ?? 0) === true;
  return isMember ? new GrpError(specialErrors.notOwner) : undefined;
}

/**
 * Converts RAFT_FULL, with which the leader refuses a command that some server lacks the memory for, into the state's
 * outcome `full`. Rethrows any other error.
 */
function lackOfMemory(cause: unknown): Refusal {
  if (!(cause instanceof GrpError) || cause.code !== 'RAFT_FULL') throw cause;
  return { ok: false, error: 'full', problem: String(cause.context['problem']) };
}

export function checkRequestId(requestId: { readonly length: number }): void {
  if (requestId.length !== 16) throw invalid(`request_id must have 16 bytes, and has ${requestId.length}`);
}

export function invalid(problem: string): Error {
  return chatError('CHAT_REQUEST_INVALID', { context: { problem } });
}

/**
 * Returns the SHA-256 hash that is stored in place of a token. A session token has 256 random bits, so unlike a
 * password it needs no salt or slow hash.
 */
export function hashOf(token: string): Uint8Array {
  return new Uint8Array(createHash('sha256').update(token).digest());
}

export function requireToken({ token }: Caller): string {
  if (token === undefined) throw chatError('CHAT_NOT_LOGGED_IN');
  return token;
}

export function newToken(): string {
  return randomBytes(32).toString('base64url');
}
