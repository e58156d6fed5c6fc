// The server's end of the bidirectional gRPC stream `Converse`. server.ts creates one `Conversation` per stream. (The
// class has nothing to do with the conversations between two accounts, such as `@bob`.)
//
// A client can make three requests on the stream:
// - `send` and `markRead` are each answered with `sent` or `failure`. A `failure` leaves the stream open.
// - `follow` subscribes to a room. The server writes the stored messages after the given sequence number, then
//   `following` to say that the client has caught up, and then each new message. If `follow` fails, the stream ends.
//
// Messages arrive in order, and without gaps apart from those that the chat has already discarded. They are not queued
// for a slow client. Instead, the stream keeps a position in each room, and continues from the replica once the client
// has read its backlog. The "replica" is this server's copy of the chat's state, `machine.view`.
//
// Two paths write messages. `#onNewMessage` handles one room when it gets a message. `#pump` goes through all followed
// rooms: after a `follow`, after backpressure, when a snapshot has replaced the replica, and periodically to check that
// the client still has access.
import { GrpError, type Cancel } from '@grp/core';
import { isGranted, mayRetry, encodeShape } from '@grp/core/internal';
import type { ChatMachine } from '../chat-machine.ts';
import { chatError, specialErrors } from '../errors.ts';
import { ByteRange, utf8 } from '../fields.ts';
import { AskedSend, encodeMessageResponse, encodeSentResponse } from '../hot-codec.ts';
import { ConverseResponse, type ConverseRequest } from '../messages.ts';
import { grantsIn, type Account, type Room } from '../model.ts';
import type { ReplicatedLog } from '../ports.ts';
import { incarnationOf, isDeletedPrivate, roomNameOf } from './access.ts';
import type { Caller, ChatOperations } from './operations.ts';

export interface ConversationOptions {
  /** Authenticates and executes requests. */
  readonly operations: ChatOperations;
  readonly machine: ChatMachine;
  readonly log: ReplicatedLog;
  /** The client at the other end of the stream, with its session token. */
  readonly caller: Caller;
  /** The maximum number of rooms that the stream may follow. */
  readonly followsMax: number;
  /** Writes a response. Returns false to signal backpressure, in which case `resume` will be called later. */
  readonly write: (response: Uint8Array) => boolean;
  /** Ends the stream with an error. */
  readonly fail: (cause: unknown) => void;
}

/** The stream's subscription to one room. */
interface Followed {
  /** The name by which the client asked for the room. Responses use the same name. */
  readonly label: string;
  /** The label, in UTF-8. */
  readonly room: ByteRange;
  /** The sequence number of the last message written to this stream. */
  last: number;
  /** Whether the client has caught up, and has been sent `following`. */
  isLive: boolean;
  /**
   * Identifies one particular room of this name (see `incarnationOf`). The stream ends when that room is deleted. If
   * undefined, the subscription carries over to a later room with the same name.
   */
  incarnation: string | undefined;
  /** Stops the notifications of the room's new messages. */
  readonly cancel: Cancel;
}

type Response = ConverseResponse['response'];
type Request = ConverseRequest['request'];
type RequestOf<Case> = Extract<Request, { case: Case }>['value'];

/** The maximum number of messages that one call of `#writeFrom` writes. */
const pageMax = 256;
/** The maximum number of `send` and `markRead` requests in flight on one stream. Further ones get CHAT_BUSY. */
const changesInFlightMax = 64;

/** Executes the requests on one client's stream, and writes the messages of the rooms that it follows. */
export class Conversation {
  readonly #options: ConversationOptions;
  /** Keyed by the room's name in the state. For direct messages, that is `@3:17` where the client says `@bob`. */
  readonly #followed = new Map<string, Followed>();
  readonly #stopWatchingRestores: Cancel;
  #isClosed = false;
  /** True from when `write` signals backpressure until `resume` is called. */
  #hasBackpressure = false;
  /** Keeps `#pump` from being entered again while it is writing. */
  #isPumping = false;
  /** The number of `send` and `markRead` requests in flight. */
  #changesInFlight = 0;
  /** The number of requests in flight, including `follow`. */
  #requestsInFlight = 0;
  /** Set by `finish`, once the client has closed its side of the stream. */
  #onDone: (() => void) | undefined;

  constructor(options: ConversationOptions) {
    this.#options = options;
    const { machine } = options;
    this.#stopWatchingRestores = machine.onRestored(() => this.#pump());
  }

  close(): void {
    this.#isClosed = true;
    this.#stopWatchingRestores();
    for (const { cancel } of this.#followed.values()) cancel();
    this.#followed.clear();
  }

  /** Ends the stream if it follows a room that its session may no longer read. */
  checkRights(): void {
    if (this.#followed.size > 0) this.#pump();
  }

  /** Continues writing after backpressure. */
  resume(): void {
    this.#hasBackpressure = false;
    this.#pump();
  }

  /**
   * Call this when the client has closed its side of the stream. It still gets its responses and the messages of
   * followed rooms. If it follows no room, `done` is called after the last response.
   */
  finish(done: () => void): void {
    this.#onDone = done;
    this.#endIfDone();
  }

  /** Handles a request. An `AskedSend` is a `send` that was decoded on the fast path, with its text still in bytes. */
  take(received: ConverseRequest | AskedSend): void {
    this.#requestsInFlight++;
    if (received instanceof AskedSend) return this.#send(received);
    const { request } = received;
    if (request.case === 'send') {
      const { requestId, room, text, incarnation } = request.value;
      return this.#send(new AskedSend(new ByteRange(requestId), utf8(room), utf8(text)), incarnation);
    }
    this.#execute(request).then(
      () => this.#finishRequest(),
      (cause: unknown) => {
        this.#options.fail(cause);
        this.#finishRequest();
      },
    );
  }

  #finishRequest(): void {
    this.#requestsInFlight--;
    this.#endIfDone();
  }

  #endIfDone(): void {
    if (this.#onDone !== undefined && this.#requestsInFlight === 0 && this.#followed.size === 0) this.#onDone();
  }

  /** Executes a request other than `send`. If it rejects, the stream ends. */
  async #execute(request: Request): Promise<void> {
    if (request.case === 'follow') return this.#follow(request.value);
    if (request.case === 'markRead') return this.#markRead(request.value);
    // The request comes from a newer client.
    throw chatError('CHAT_REQUEST_INVALID', { context: { problem: 'an unknown kind of request on a stream' } });
  }

  /**
   * Proposes a message and responds with the result. This is the hot path, so it avoids the extra promises of `async`.
   */
  #send(asked: AskedSend, incarnation?: string): void {
    if (!this.#admitChange(asked.requestId)) return this.#finishRequest();
    const { operations, caller } = this.#options;
    operations.sendBytes(asked, caller, incarnation).then(
      (message) => {
        try {
          this.#writeBytes(encodeSentResponse(asked.requestId, asked.room, message));
        } catch (cause) {
          this.#options.fail(cause);
        }
        this.#changesInFlight--;
        this.#finishRequest();
      },
      (cause: unknown) => {
        this.#refuse(asked.requestId.view(), cause);
        this.#changesInFlight--;
        this.#finishRequest();
      },
    );
  }

  async #follow({ room: wanted, afterSequence, incarnation: wantedIncarnation }: RequestOf<'follow'>): Promise<void> {
    const { operations, log, caller, followsMax } = this.#options;
    // Catch up first, so that `following` is not sent before a message that was committed before this request.
    await log.readBarrier(caller);
    const account = operations.account(caller);
    const name = operations.canonicalRoom(account, wanted);
    // The client is resuming a private room that has been deleted in the meantime.
    if (afterSequence > 0 && isDeletedPrivate(this.#options.machine.view, name)) {
      throw new GrpError(specialErrors.roomDeleted);
    }
    if (this.#followed.size >= followsMax && !this.#followed.has(name)) {
      throw chatError('CHAT_BUSY', { context: { retryAfterMs: 1_000 } });
    }
    if (this.#isClosed) return;

    // Subscribe to the room, replacing an earlier subscription to it.
    this.#followed.get(name)?.cancel();
    const cancel = this.#options.machine.follow(name, (room) => this.#onNewMessage(room));
    // An empty incarnation means none. Direct conversations (for which `roomNameOf` is undefined) cannot be deleted.
    const incarnation = wantedIncarnation === '' || roomNameOf(name) === undefined ? undefined : wantedIncarnation;
    const last = Number(afterSequence);
    this.#followed.set(name, { label: wanted, room: utf8(wanted), last, isLive: false, incarnation, cancel });
    this.#pump();
  }

  async #markRead({ requestId, ...value }: RequestOf<'markRead'>): Promise<void> {
    if (!this.#admitChange(new ByteRange(requestId))) return;
    try {
      await this.#options.operations.change(requestId, { case: 'markRead', value }, this.#options.caller);
      this.#write({ case: 'sent', value: { requestId } });
    } catch (cause) {
      this.#refuse(requestId, cause);
    } finally {
      this.#changesInFlight--;
    }
  }

  /** Counts a `send` or `markRead` as in flight. At the limit, responds with CHAT_BUSY instead, and returns false. */
  #admitChange(requestId: ByteRange): boolean {
    if (this.#changesInFlight >= changesInFlightMax) {
      const value = { requestId: requestId.view(), code: 'CHAT_BUSY', message: 'The server is busy.', retry: true };
      this.#write({ case: 'failure', value });
      return false;
    }
    this.#changesInFlight++;
    return true;
  }

  /**
   * Responds to a request with a `failure`. An unexpected error, which is not a `GrpError`, ends the stream instead.
   */
  #refuse(requestId: Uint8Array, cause: unknown): void {
    if (!(cause instanceof GrpError)) return this.#options.fail(cause);
    const retry = mayRetry(cause, { isRepeatable: true, canFailOver: true });
    return this.#write({ case: 'failure', value: { requestId, code: cause.code, message: cause.message, retry } });
  }

  /** Called for each new message in a followed room. */
  #onNewMessage(room: Room): void {
    const followed = this.#followed.get(room.name);
    if (followed === undefined || this.#hasBackpressure) return;
    const account = this.#accountOrFail();
    if (account !== undefined && this.#checkAccess(room, followed, account)) this.#writeFrom(room, followed);
  }

  /**
   * Checks access to each followed room and writes its outstanding messages, one room after the other, until the client
   * has caught up or there is backpressure.
   */
  #pump(): void {
    if (this.#isPumping) return;
    this.#isPumping = true;
    try {
      const account = this.#accountOrFail();
      if (account === undefined) return;
      for (const [name, followed] of this.#followed) {
        const room = this.#options.machine.view.room(name);
        if (!this.#checkAccess(room, followed, account)) return;
        for (let isMore = true; isMore && !this.#hasBackpressure;) isMore = this.#writeFrom(room, followed);
      }
    } finally {
      this.#isPumping = false;
    }
  }

  /** Returns the caller's account. If the session has ended, ends the stream and returns undefined. */
  #accountOrFail(): Account | undefined {
    try {
      return this.#options.operations.account(this.#options.caller);
    } catch (cause) {
      this.#options.fail(cause);
      return undefined;
    }
  }

  /**
   * Returns whether the client may still follow the room. If the room was deleted or the account was removed from it,
   * ends the stream and returns false. `room` is undefined if no room has the name, as a client may follow a room
   * before it is created.
   */
  #checkAccess(room: Room | undefined, followed: Followed, account: Account): boolean {
    const { machine, fail } = this.#options;
    // Pin the subscription to this private room, so that it does not carry over to a later room with the same name.
    if (room?.invitedOnly === true) followed.incarnation ??= incarnationOf(machine.view, room.name);

    const { incarnation } = followed;
    if (incarnation !== undefined && incarnation !== (room && incarnationOf(machine.view, room.name))) {
      fail(new GrpError(specialErrors.roomDeleted));
      return false;
    }
    if (room !== undefined && !isGranted('read', grantsIn(room, account))) {
      fail(chatError('CHAT_ROOM_DENIED'));
      return false;
    }
    return true;
  }

  /** Writes up to one page of messages. Returns true if the page was full, in which case there may be more. */
  #writeFrom(room: Room | undefined, followed: Followed): boolean {
    const messages = room?.messages;
    // Skip the messages that the chat has discarded, for example because of a retention period.
    followed.last = Math.max(followed.last, messages?.forgotten ?? 0);
    // `followed.last` can be beyond the end of the room, if this replica lags behind the client's previous server.
    // Nothing is written then until the replica catches up.
    const count = Math.min(messages?.countAfter(followed.last) ?? 0, pageMax);
    for (let written = 0; written < count; written++) {
      if (this.#hasBackpressure) return false;
      const message = messages?.record(messages.next(followed.last));
      if (message === undefined) break;
      followed.last = message.sequence;
      this.#writeBytes(encodeMessageResponse(followed.room, this.#options.machine.view.withAuthor(message)));
    }
    if (!followed.isLive && followed.last >= (messages?.length ?? 0)) {
      followed.isLive = true;
      const { label, last, incarnation } = followed;
      this.#write({ case: 'following', value: { room: label, sequence: last, incarnation } });
    }
    return count === pageMax;
  }

  #write(response: Response): void {
    this.#writeBytes(encodeShape(ConverseResponse, { response }));
  }

  #writeBytes(response: Uint8Array): void {
    if (!this.#options.write(response)) this.#hasBackpressure = true;
  }
}
