import type { ViewDocument } from '@grp/node/api';

/**
 * The status of a worker's member, such as `joined` or `blocked`, or one of these:
 * - `gone`: its process has ended.
 * - `unknown`: it cannot be seen from here.
 * - `paused`, only under a level: a key has paused its process.
 * - `stuck`, only under a level: it waits in vain for a message that others have.
 */
export type WorkerStatus = ViewDocument['status'] | 'gone' | 'unknown' | 'paused' | 'stuck';

/** The worker of one node. */
export interface WallWorker {
  readonly id: string;
  /** The name of its node, if `id` is an address. */
  name?: string;
  status: WorkerStatus;
  /** Why the status is `unknown`. */
  reason?: string | undefined;
  view: number | null;
  leads: boolean;
  sequence: number;
  colour: string;
}

const historyMax = 4_096;

/** A colour after a message, and the position of the message. */
interface ShownColour {
  readonly sequence: number;
  readonly colour: string;
  /** The view in which the message was delivered, or the present one. */
  readonly view: number | null;
  /**
   * The id of the group. Each group counts its messages from one, so groups with the same name must be distinguished.
   */
  readonly founding: string | undefined;
}

/** What the wall shows at one moment. */
export interface WallState {
  readonly workers: readonly Readonly<WallWorker>[];
  /** Undefined while there is nothing to compare, or a worker is `behind`. */
  readonly equal: boolean | undefined;
  /** The first sequence at which two workers showed different colours. */
  readonly divergedAt: number | undefined;
  /** The first message that a stuck worker lacks. */
  readonly stuckAt: number | undefined;
  /** After `noteEnd`: the members that lack a message that another one had by then. */
  readonly behind: readonly Readonly<WallWorker>[];
}

/**
 * The data of `grp gms workers`: the colour of every worker after every message. Workers are equal if they had the same
 * colour after the same message, even if one of them is ahead. Only messages of the same view are compared, because a
 * worker that crashed or was cut off may have delivered further messages at the end of its view.
 */
export class Wall {
  readonly #workers = new Map<string, WallWorker>();
  /** By group, view and sequence, the first reported colour and its worker. */
  readonly #agreed = new Map<string, { readonly id: string; readonly colour: string }>();
  /** By worker, its last colours by sequence. */
  readonly #strips = new Map<string, Map<number, string>>();
  /** By worker, its group. */
  readonly #foundings = new Map<string, string>();
  /** By group, the last message before the end. */
  readonly #ends = new Map<string, number>();
  #isCompared = false;
  #divergedAt: number | undefined;

  constructor(ids: readonly string[] = []) {
    for (const id of ids) this.update(id, {});
  }

  get state(): WallState {
    const workers = [...this.#workers.values()];
    const stuck = workers.filter(({ status }) => status === 'stuck').map(({ sequence }) => sequence + 1);
    const stuckAt = stuck.length === 0 ? undefined : Math.min(...stuck);
    const divergedAt = this.#divergedAt;
    const behind = this.#members().filter(({ id, sequence }) => sequence < (this.#ends.get(this.#groupOf(id)) ?? 0));
    const differs = divergedAt !== undefined || stuckAt !== undefined;
    const isKnown = differs || (this.#isCompared && behind.length === 0);
    const equal = isKnown ? !differs : undefined;
    return { workers, equal, divergedAt, stuckAt, behind };
  }

  /** From now on, the workers are equal only if each member has all messages up to this moment. */
  noteEnd(): void {
    for (const { id, sequence } of this.#members()) {
      this.#ends.set(this.#groupOf(id), Math.max(sequence, this.#ends.get(this.#groupOf(id)) ?? 0));
    }
  }

  #members(): readonly WallWorker[] {
    return [...this.#workers.values()].filter(({ status }) => status === 'joined' || status === 'paused');
  }

  /** The workers of a level have one group, without an id. */
  #groupOf(id: string): string {
    return this.#foundings.get(id) ?? '';
  }

  has(id: string): boolean {
    return this.#workers.has(id);
  }

  /** Adds the colour of a worker after a message. */
  show(id: string, { sequence, colour, view, founding = '' }: ShownColour): void {
    this.update(id, { sequence, colour });
    this.#foundings.set(id, founding);
    remember(this.#strips.get(id) as Map<number, string>, sequence, colour);
    const position = `${founding} ${view} ${sequence}`;
    const seen = this.#agreed.get(position);
    if (seen === undefined) remember(this.#agreed, position, { id, colour });
    else if (seen.colour !== colour) this.#divergedAt = Math.min(this.#divergedAt ?? Infinity, sequence);
    else this.#isCompared ||= seen.id !== id;
  }

  /** Changes a worker, or adds it. */
  update(id: string, change: Partial<WallWorker>): void {
    if (!this.#workers.has(id)) {
      this.#workers.set(id, { id, status: 'unknown', view: null, leads: false, sequence: 0, colour: '#000000' });
      this.#strips.set(id, new Map());
    }
    Object.assign(this.#workers.get(id) as WallWorker, change);
  }

  /** The colours of one worker from `from` on. Undefined: no colour is known. */
  strip(id: string, from: number, length: number): readonly (string | undefined)[] {
    const colours = this.#strips.get(id);
    return Array.from({ length }, (_, offset) => colours?.get(from + offset));
  }
}

function remember<Key, Value>(values: Map<Key, Value>, key: Key, value: Value): void {
  values.set(key, value);
  if (values.size > historyMax) values.delete(values.keys().next().value as Key);
}

/** What a key does to a worker. */
export type WorkerAction = 'crash' | 'crash-later' | 'pause' | 'rejoin';

/** The workers behind a wall: nodes, or the processes of a level. */
export interface WorkerSource {
  /** Keeps the wall up to date until `signal`. @throws GrpError if it has seen no worker at all */
  feed(signal: AbortSignal): Promise<void>;
  /** Lets the next worker multicast a change of colour. */
  paint(): Promise<void>;
  /** Returns a line for people. Absent: the workers run on other hosts. */
  act?(id: string, action: WorkerAction): Promise<string>;
}
