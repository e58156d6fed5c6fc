import { GrpError, isGranted, type Cancel } from '@grp/core';
import { mayRetry } from '@grp/core/edge';
import { encodeShape } from '@grp/core/wire';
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
  readonly operations: ChatOperations;
  readonly machine: ChatMachine;
  readonly log: ReplicatedLog;
  readonly caller: Caller;
  readonly followsMax: number;
  /** False: the client reads too slowly. `resume` is called when there is space again. */
  readonly write: (response: Uint8Array) => boolean;
  /** Ends the stream with an error. */
  readonly fail: (cause: unknown) => void;
}

interface Followed {
  readonly label: string;
  /** The label, in UTF-8. */
  readonly room: ByteRange;
  /** The last sequence written to this stream. */
  last: number;
  isLive: boolean;
  /** The stream ends when this room is gone. Undefined: it follows each public room of the name. */
  incarnation: string | undefined;
  readonly cancel: Cancel;
}

type Response = ConverseResponse['response'];
type Follow = Extract<ConverseRequest['request'], { case: 'follow' }>['value'];

const pageMax = 256;
const sendsAtOnceMax = 64;

/**
 * One client's stream. It executes the client's requests, and sends the messages of followed rooms, in order and
 * without gaps. If a client reads slowly, nothing is buffered for it; only the position in each room is stored.
 */
export class Conversation {
  readonly #options: ConversationOptions;
  /** By the room's canonical name. */
  readonly #followed = new Map<string, Followed>();
  readonly #cancel: Cancel;
  #isClosed = false;
  #isFull = false;
  #isPumping = false;
  #sending = 0;
  /** Unanswered requests, including `follow`. */
  #open = 0;
  #onQuiet: (() => void) | undefined;

  constructor(options: ConversationOptions) {
    this.#options = options;
    const { machine } = options;
    this.#cancel = machine.onRestored(() => this.#pump());
  }

  close(): void {
    this.#isClosed = true;
    this.#cancel();
    for (const { cancel } of this.#followed.values()) cancel();
    this.#followed.clear();
  }

  /** Ends the stream if it follows a room that its session may no longer read. */
  checkRights(): void {
    if (this.#followed.size > 0) this.#pump();
  }

  /** The client has read its messages, so there is space for more. */
  resume(): void {
    this.#isFull = false;
    this.#pump();
  }

  /**
   * The client sends no more requests. It still gets its responses and the messages of followed rooms. If it follows no
   * room, `done` is called after the last response.
   */
  finish(done: () => void): void {
    this.#onQuiet = done;
    this.#noteQuiet();
  }

  take(request: ConverseRequest | AskedSend): void {
    this.#open++;
    if (request instanceof AskedSend) this.#send(request);
    else {
      this.#take(request).then(
        () => this.#closed(),
        (cause: unknown) => {
          this.#options.fail(cause);
          this.#closed();
        },
      );
    }
  }

  /** A request has got its response. */
  #closed(): void {
    this.#open--;
    this.#noteQuiet();
  }

  #noteQuiet(): void {
    if (this.#onQuiet !== undefined && this.#open === 0 && this.#followed.size === 0) this.#onQuiet();
  }

  async #take({ request }: ConverseRequest): Promise<void> {
    switch (request.case) {
      case 'follow':
        return this.#follow(request.value);
      case 'send': {
        const { requestId, room, text, incarnation } = request.value;
        this.#open++;
        return this.#send(new AskedSend(new ByteRange(requestId), utf8(room), utf8(text)), incarnation);
      }
      case 'markRead':
        return this.#respond(request.value.requestId, async () => {
          const { requestId, ...value } = request.value;
          await this.#options.operations.change(requestId, { case: 'markRead', value }, this.#options.caller);
          return encodeResponse({ case: 'sent', value: { requestId } });
        });
      default:
        // A request of a newer client, which this server does not know.
        throw chatError('CHAT_REQUEST_INVALID', { context: { problem: 'an unknown kind of request on a stream' } });
    }
  }

  /** This is called for each message, so it uses only one promise. */
  #send(asked: AskedSend, incarnation?: string): void {
    if (this.#sending >= sendsAtOnceMax) {
      this.#tooMuch(asked.requestId.view());
      return this.#closed();
    }
    this.#sending++;
    const { operations, caller } = this.#options;
    operations.sendBytes(asked, caller, incarnation).then(
      (message) => {
        try {
          this.#writeBytes(encodeSentResponse(asked.requestId, asked.room, message));
        } catch (cause) {
          this.#options.fail(cause);
        }
        this.#sending--;
        this.#closed();
      },
      (cause: unknown) => {
        this.#refuse(asked.requestId.view(), cause);
        this.#sending--;
        this.#closed();
      },
    );
  }

  async #follow({ room: wanted, afterSequence, incarnation: meant }: Follow): Promise<void> {
    const { operations, log, caller, followsMax } = this.#options;
    await log.readBarrier(caller); // afterwards, the replica contains all earlier messages, so none is missed
    const account = operations.account(caller);
    const name = operations.canonicalRoom(account, wanted);
    if (afterSequence > 0 && isDeletedPrivate(this.#options.machine.view, name)) {
      throw new GrpError(specialErrors.roomDeleted);
    }
    if (this.#followed.size >= followsMax && !this.#followed.has(name)) {
      throw chatError('CHAT_BUSY', { context: { retryAfterMs: 1_000 } });
    }
    if (this.#isClosed) return;
    this.#followed.get(name)?.cancel();
    const cancel = this.#options.machine.follow(name, (room) => this.#advance(room));
    const incarnation = meant === '' || roomNameOf(name) === undefined ? undefined : meant;
    const last = Number(afterSequence);
    this.#followed.set(name, { label: wanted, room: utf8(wanted), last, isLive: false, incarnation, cancel });
    this.#pump();
  }

  async #respond(requestId: Uint8Array, work: () => Promise<Uint8Array>): Promise<void> {
    if (this.#sending >= sendsAtOnceMax) return this.#tooMuch(requestId);
    this.#sending++;
    try {
      this.#writeBytes(await work());
    } catch (cause) {
      this.#refuse(requestId, cause);
    } finally {
      this.#sending--;
    }
  }

  #tooMuch(requestId: Uint8Array): void {
    const value = { requestId, code: 'CHAT_BUSY', message: 'The server is busy.', retry: true };
    this.#write({ case: 'failure', value });
  }

  /** Responds to a request with an error. The stream continues. */
  #refuse(requestId: Uint8Array, cause: unknown): void {
    if (!(cause instanceof GrpError)) return this.#options.fail(cause);
    const retry = mayRetry(cause, { isRepeatable: true, canFailOver: true });
    return this.#write({ case: 'failure', value: { requestId, code: cause.code, message: cause.message, retry } });
  }

  #advance(room: Room): void {
    const followed = this.#followed.get(room.name);
    if (followed === undefined || this.#isFull) return;
    const account = this.#account();
    if (account !== undefined && this.#mayRead(room, followed, account)) this.#writeFrom(room, followed);
  }

  /**
   * Sends the missing messages of all rooms, one page of each in turn, until there are no more or the client reads too
   * slowly.
   */
  #pump(): void {
    if (this.#isPumping) return;
    this.#isPumping = true;
    try {
      const account = this.#account();
      if (account === undefined) return;
      for (const [name, followed] of this.#followed) {
        const room = this.#options.machine.view.room(name);
        if (!this.#mayRead(room, followed, account)) return;
        for (let isMore = true; isMore && !this.#isFull;) isMore = this.#writeFrom(room, followed);
      }
    } finally {
      this.#isPumping = false;
    }
  }

  /** Undefined: the session has ended, so the stream ends, too. */
  #account(): Account | undefined {
    try {
      return this.#options.operations.account(this.#options.caller);
    } catch (cause) {
      this.#options.fail(cause);
      return undefined;
    }
  }

  /** The room may be gone, or the account may have been removed from it. Then the stream ends. */
  #mayRead(room: Room | undefined, followed: Followed, account: Account): boolean {
    const { machine, fail } = this.#options;
    if (room?.invitedOnly === true) followed.incarnation ??= incarnationOf(machine.view, room.name);

    if (
      followed.incarnation !== undefined &&
      followed.incarnation !== (room && incarnationOf(machine.view, room.name))
    ) {
      fail(new GrpError(specialErrors.roomDeleted));
    } else if (room !== undefined && !isGranted('read', grantsIn(room, account))) fail(chatError('CHAT_ROOM_DENIED'));
    else return true;
    return false;
  }

  /** True: a whole page was written, so there may be more. */
  #writeFrom(room: Room | undefined, followed: Followed): boolean {
    const messages = room?.messages;
    followed.last = Math.max(followed.last, messages?.forgotten ?? 0);
    // If this server's replica is older than that of the client's last server, it has no new messages yet.
    const end = Math.min(messages?.length ?? 0, followed.last + pageMax);
    const isPage = end === followed.last + pageMax;
    for (let sequence = followed.last + 1; sequence <= end; sequence++) {
      if (this.#isFull) return false;
      const message = messages?.record(sequence);
      if (message === undefined) break;
      followed.last = sequence;
      this.#writeBytes(encodeMessageResponse(followed.room, this.#options.machine.view.withAuthor(message)));
    }
    if (!followed.isLive && followed.last >= (messages?.length ?? 0)) {
      followed.isLive = true;
      const { label, last, incarnation } = followed;
      this.#write({ case: 'following', value: { room: label, sequence: last, incarnation } });
    }
    return isPage;
  }

  #write(response: Response): void {
    this.#writeBytes(encodeResponse(response));
  }

  #writeBytes(response: Uint8Array): void {
    if (!this.#options.write(response)) this.#isFull = true;
  }
}

function encodeResponse(response: Response): Uint8Array {
  return encodeShape(ConverseResponse, { response });
}
