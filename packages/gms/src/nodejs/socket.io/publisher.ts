import { randomInt } from 'node:crypto';
import { GrpError, plural } from '@grp/core';
import { settlesWithin } from '@grp/core/edge';
import type { ClusterMessage, ClusterResponse } from 'socket.io-adapter';
import type { Group, OpenedGroup } from '../../api.ts';
import { gmsError } from '../../errors.ts';
import { environmentOf } from '../../group.ts';
import { encodeValue, messageBytesMax, Splitter } from './codec.ts';
import { isCounted, type Numbered } from './gaps.ts';

/** The member accepts nothing now. Either that passes, or the member ends, and the waiting messages are reported. */
const notAccepting = new Set(['GMS_NOT_JOINED', 'GMS_NO_QUORUM', 'GMS_TOO_FEW', 'GMS_CLOSED']);

/**
 * Sends the messages of one server in order, and follows them until they are stable. They wait here while the group
 * accepts none: before it is joined, without a majority, or if its queue is full.
 */
export class Publisher {
  readonly #group: Group;
  readonly #report: (cause: unknown) => void;
  readonly #source = randomInt(2 ** 32);
  readonly #splitter = new Splitter();
  #waiting: Uint8Array[] = [];
  #waitingBytes = 0;
  /** `ended`: the member has ended. `silent`: a later message was reported, too. */
  #state: 'open' | 'posting' | 'blocked' | 'ended' | 'silent' = 'open';
  // Positions among the counted messages (`isCounted`). Always: settled ≤ queued ≤ count.
  /** The last message, even if the queue was full. */
  #count = 0;
  /** The last message that the queue has taken. */
  #queued = 0;
  /** All messages up to this one are stable, or were reported. */
  #settled = 0;
  /** Own messages that were delivered here, but are not stable. The group's `unstableBytesMax` limits them. */
  readonly #unstable: { readonly sequence: number; readonly count: number }[] = [];
  #hasDropped = false;
  #wasJoined = false;
  readonly #drains = new Set<() => void>();

  constructor(group: Group, report: (cause: unknown) => void) {
    this.#group = group;
    this.#report = report;

    group.on('unblocked', () => this.#resume());
    group.on('view', () => this.#resume());
    group.on('stable', ({ sequence }) => this.#onStable(sequence));
    group.on('excluded', () => void this.#unstable.splice(0)); // the group may give their sequences to other messages
    void (group as Partial<OpenedGroup>).closed?.then(() => this.#end('ended'));
  }

  /** The queue has dropped messages and is empty again, and nothing was sent since. */
  get hasUnreportedDrops(): boolean {
    return this.#hasDropped && this.#waiting.length === 0;
  }

  /** @throws GrpError GMS_PAYLOAD_TOO_LARGE, GMS_BUSY, and as `encodeValue` */
  send(message: ClusterMessage | ClusterResponse): void {
    if (this.#state === 'silent') return;

    // A message that cannot be encoded is not counted, so it is no gap for the other servers.
    const count = this.#count + Number(isCounted(message));
    const encoded = encodeValue({ ...message, position: [this.#source, this.#count, count] });
    const { length: bytes } = encoded;
    if (bytes > messageBytesMax) throw gmsError('GMS_PAYLOAD_TOO_LARGE', { context: { bytes, max: messageBytesMax } });
    this.#count = count;

    if (this.#waitingBytes + bytes > messageBytesMax) {
      this.#hasDropped = true;
      throw gmsError('GMS_BUSY', {
        context: { what: 'Socket.IO messages' },
        hint: 'This server sends faster than the group delivers, or it is not connected to the group.',
      });
    }
    if (this.#waiting.length === 0) this.#hasDropped = false;
    this.#queued = count;

    // After leave() or close(), the server continues alone. That is reported once.
    if (this.#state === 'ended') return isCounted(message) ? this.#end('silent') : undefined;

    for (const part of this.#splitter.split(encoded)) {
      this.#waiting.push(part);
      this.#waitingBytes += part.length;
    }
    if (this.#state === 'open') this.#resume();
  }

  /** Call it for each message that the group delivers. */
  noteDelivered({ position }: Numbered, sequence: number): void {
    if (position?.[0] === this.#source) this.#unstable.push({ sequence, count: position[2] });
  }

  /** Waits until all members have all messages, for at most `leaveTimeoutMs`. Then it reports the rest. */
  async drain(): Promise<void> {
    if (this.#settled === this.#queued) return;

    const { clock, config } = environmentOf(this.#group);
    const ms = config.leaveTimeoutMs;
    const drained = new Promise<void>((resolve) => void this.#drains.add(resolve));
    if (!(await settlesWithin(clock, drained, { ms }))) this.#reportRest(`no acknowledgement came within ${ms} ms`);
  }

  /** Without the port `defer`, `post` calls listeners, which can call this function and `send`. */
  #resume(): void {
    if (this.#state !== 'open' && this.#state !== 'blocked') return;
    this.#state = 'posting';

    let count = 0;
    for (const part of this.#waiting) {
      if (!this.#post(part)) break;
      this.#waitingBytes -= part.length;
      count++;
    }
    this.#waiting.splice(0, count);
    this.#state = this.#waiting.length === 0 ? 'open' : 'blocked';
  }

  /** False: the part must wait. */
  #post(part: Uint8Array): boolean {
    const { status } = this.#group;
    this.#wasJoined ||= status === 'joined';
    // Parts wait here until a new group opens. In the group's queue, they would delay `leave()` if it never does.
    if (status === 'blocked' && !this.#wasJoined) return false;

    try {
      return this.#group.post(part);
    } catch (cause) {
      if (cause instanceof GrpError && notAccepting.has(cause.code)) return false;
      this.#report(cause);
      return true;
    }
  }

  #onStable(stable: number): void {
    const index = this.#unstable.findIndex(({ sequence }) => sequence > stable);
    const last = this.#unstable.splice(0, index === -1 ? Infinity : index).at(-1);
    if (last !== undefined) this.#settle(last.count);
    this.#resume();
  }

  #end(state: 'ended' | 'silent'): void {
    this.#state = state;
    this.#waiting = [];
    this.#waitingBytes = 0;
    this.#reportRest('its member of the group has left or was closed');
  }

  #reportRest(reason: string): void {
    const count = this.#queued - this.#settled;
    this.#settle(this.#queued);
    if (count > 0) {
      this.#report(gmsError('GMS_ADAPTER_UNSENT', { context: { count, messages: plural(count, 'message'), reason } }));
    }
  }

  #settle(count: number): void {
    this.#settled = Math.max(this.#settled, count);
    if (this.#settled < this.#queued) return;
    for (const resolve of this.#drains) resolve();
    this.#drains.clear();
  }
}
