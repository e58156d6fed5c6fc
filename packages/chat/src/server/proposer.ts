import { GrpError } from '@grp/core';
import { encodeShape } from '@grp/core/wire';
import { createHash, randomBytes } from 'node:crypto';
import type { ServerConfig } from '../config.ts';
import { chatError, outcomeCodes, specialErrors, specialHint } from '../errors.ts';
import { limitReached } from '../fullness.ts';
import { Command, decodeOutcome } from '../log-messages.ts';
import type { Account, Outcome, OutcomeError } from '../model.ts';
import type { ReplicatedLog } from '../ports.ts';
import { newestVersion } from '../state.ts';
import type { ChatView } from '../view.ts';
import { intentOf, type Intent } from './access.ts';
import type { Proposal } from './gate.ts';
import type { Upkeep } from './upkeep.ts';

export interface ProposerOptions {
  readonly log: ReplicatedLog;
  /** Returns this server's current replica of the state. */
  readonly view: () => ChatView;
  /** Unix ms. */
  readonly nowMs: () => number;
  readonly config: ServerConfig;
  readonly upkeep: Upkeep;
}

/** The sender of a request: its token, and a signal that aborts when it no longer waits. */
export interface Caller {
  readonly token: string | undefined;
  readonly signal: AbortSignal;
}

export type Success = Extract<Outcome, { ok: true }>;
type Refusal = Exclude<Outcome, Success> & { readonly problem?: string };

/** Proposes the commands of requests, and turns the refusals of the state into errors. */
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

  /** Opens a session with the caller's token, and resolves with its end. @throws GrpError CHAT_PASSWORD_CHANGED */
  async openSession(
    { name, index: accountIndex, passwordIndex }: Account,
    lifeMs: number,
    caller: Caller,
  ): Promise<number> {
    const { upkeep, view, nowMs } = this;
    if (upkeep.isTimeStuck(nowMs())) await upkeep.mendTime();
    // While older servers keep the time of the log in the future, a session must last beyond that time.
    const expiresAtMs = lifeMs + (view().version < newestVersion ? Math.max(nowMs(), view().nowMs) : nowMs());

    const value = { name, tokenHash: hashOf(requireToken(caller)), expiresAtMs, accountIndex, passwordIndex };
    // A new id each time. If a login is tried again, it gets a new token, and the first one expires.
    await this.propose(randomBytes(16), { case: 'login', value }, caller);
    return expiresAtMs;
  }

  async logout(caller: Caller): Promise<void> {
    const tokenHash = hashOf(requireToken(caller));
    // The id follows from the token, so a repeated logout changes nothing.
    await this.propose(tokenHash.subarray(0, 16), { case: 'logout', value: { tokenHash } }, caller);
  }

  async propose(requestId: Uint8Array, change: Command['change'], caller: Caller): Promise<void> {
    checkRequestId(requestId);
    const atMs = this.nowMs();
    const command = encodeShape(Command, { requestId, atMs, change });
    await this.submit({ command, intent: intentOf(change), caller }, atMs, () => {});
  }

  /** A command that succeeds needs only one promise. @throws GrpError with the reason if it is refused */
  submit<Result>(proposal: Proposal, atMs: number, take: (done: Success) => Result): Promise<Result> {
    const { log, upkeep } = this;
    upkeep.beginSteadyTime();
    const proposed = upkeep.isTimeStuck(atMs)
      ? upkeep.mendTime().then(() => upkeep.gate.propose(log, proposal))
      : upkeep.gate.propose(log, proposal);

    const refused = (refusal: Refusal): Promise<Result> => this.#afterRefusal(refusal, proposal).then(take);
    return proposed.then(
      (result) => {
        const outcome = decodeOutcome(result);
        return outcome.ok ? take(outcome) : refused(outcome);
      },
      (cause: unknown) => refused(lackOfMemory(cause)),
    );
  }

  async #afterRefusal(refusal: Refusal, proposal: Proposal): Promise<Success> {
    const { log, view, upkeep } = this;
    const hasSpace = refusal.error === 'full' && (await upkeep.freeSpace());
    const outcome: Success | Refusal = hasSpace
      ? await upkeep.gate.propose(log, proposal).then(decodeOutcome, lackOfMemory)
      : refusal;
    if (outcome.ok) return outcome;

    const problem =
      outcome.error === 'full'
        ? (outcome.problem ?? limitReached(view(), proposal.command))
        : 'the server did not understand what it proposed itself';
    const code = outcomeCodes[outcome.error];
    const details = { context: { max: this.#config.textBytesMax, problem }, hint: specialHint(code, problem) };
    throw exactError(view(), proposal.intent, outcome.error) ?? chatError(code, details);
  }
}

/** The state has one outcome for several causes. Undefined: the usual error fits. */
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

/** The refusal of a leader that knows a server without the memory for a command. Throws all other errors. */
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

/** The SHA-256 that is stored instead of a token. A token has 256 random bits, so it cannot be found from its hash. */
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
