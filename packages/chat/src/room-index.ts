// Finds the rooms that one account can read, without visiting other people's private rooms and conversations (direct
// messages between two accounts). This has to be cheap, because every open web page asks for the list every few
// seconds.
//
// `ChatState` reports each new room, each deleted room and each change of members, even while it restores a snapshot.
// The index is therefore not stored in snapshots. It serves only reads: no outcome of a log entry depends on it.
import type { Room } from './model.ts';
import { sidesOf } from './names.ts';
import { lowerBound } from './sorted-names.ts';

/** A room with its place in the list of all rooms. */
export interface PlacedRoom {
  readonly room: Room;
  /** The number of existing rooms that were created before it. */
  readonly position: number;
}

/**
 * Each room gets a serial number when it is added, and all lists hold such numbers in ascending order.
 *
 * Serial numbers never leave this class, because they differ between servers: a server that has restored a snapshot has
 * not counted the rooms that were deleted before it. Positions are the same on all servers, so a client can ask another
 * server for its next page.
 */
export class RoomIndex {
  readonly #serials = new Map<Room, number>();
  readonly #rooms = new Map<number, Room>();
  readonly #all: number[] = [];
  readonly #public: number[] = [];
  /** The conversations and private rooms of each account, by the account's index. */
  readonly #byAccount = new Map<number, number[]>();
  #nextSerial = 0;

  /** @param rooms the initial rooms, in the order of their creation */
  constructor(rooms: Iterable<Room> = []) {
    for (const room of rooms) this.add(room);
  }

  add(room: Room): void {
    const serial = this.#nextSerial++;
    this.#serials.set(room, serial);
    this.#rooms.set(serial, room);
    this.#all.push(serial);
    if (!room.invitedOnly && !room.name.startsWith('@')) this.#public.push(serial);
    for (const account of readersOf(room)) this.#show(account, serial);
  }

  delete(room: Room): void {
    const serial = this.#serials.get(room);
    if (serial === undefined) return;
    this.#serials.delete(room);
    this.#rooms.delete(serial);
    remove(this.#all, serial);
    remove(this.#public, serial);
    for (const account of readersOf(room)) this.#hide(account, serial);
  }

  /**
   * Call this after an account has joined or left a room. It has an effect only for private rooms, because membership
   * does not decide who can read the others.
   */
  noteMembership(room: Room, account: number): void {
    const serial = this.#serials.get(room);
    if (serial === undefined || !room.invitedOnly || room.name.startsWith('@')) return;
    if (room.members.has(account)) this.#show(account, serial);
    else this.#hide(account, serial);
  }

  /**
   * Yields the public rooms and the account's own rooms in the order of their creation, starting at the position
   * `from`. The state must not change during the iteration.
   */
  *readableBy(account: number, from = 0): Generator<PlacedRoom, void, void> {
    const first = this.#all[Math.max(0, from)] ?? Infinity;
    const own = this.#byAccount.get(account) ?? [];
    // Merge the two sorted lists. No room is in both.
    let publicAt = lowerBound(this.#public, first);
    let ownAt = lowerBound(own, first);
    for (;;) {
      const serial = Math.min(this.#public[publicAt] ?? Infinity, own[ownAt] ?? Infinity);
      const room = this.#rooms.get(serial);
      if (room === undefined) return;
      if (serial === own[ownAt]) ownAt++;
      else publicAt++;
      yield { room, position: lowerBound(this.#all, serial) };
    }
  }

  #show(account: number, serial: number): void {
    const own = this.#byAccount.get(account) ?? [];
    const at = lowerBound(own, serial);
    if (own[at] !== serial) own.splice(at, 0, serial);
    this.#byAccount.set(account, own);
  }

  #hide(account: number, serial: number): void {
    const own = this.#byAccount.get(account) ?? [];
    remove(own, serial);
    if (own.length === 0) this.#byAccount.delete(account);
  }
}

/**
 * Returns the accounts that can read a private room or a conversation, and none for a public room. Both participants
 * can read a conversation, even after leaving it.
 */
function readersOf({ name, invitedOnly, members }: Room): Iterable<number> {
  if (name.startsWith('@')) return sidesOf(name);
  return invitedOnly ? members.keys() : [];
}

function remove(serials: number[], serial: number): void {
  const at = lowerBound(serials, serial);
  if (serials[at] === serial) serials.splice(at, 1);
}
