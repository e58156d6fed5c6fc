// The model behind `grp gms workers`, which checks that a multicast group delivers the same messages in the same order.
//
// Each member runs a "worker", which has a colour that every delivered message changes. The "wall" records each
// worker's colour after each message, and compares them. Messages are identified by their "sequence", which is their
// position in the order of delivery.
//
// A `WorkerSource` fills the wall, either from real nodes (nodes.ts) or from child processes that run a textbook
// protocol, called a "level" (levels.ts). command.ts and draw.ts display its `state`.
import type { ViewDocument } from '@grp/node/api';

/**
 * The status that the group member reports, such as `joined` or `blocked`, or one of these:
 * - `gone`: its process has ended.
 * - `unknown`: its status cannot be obtained from here.
 * - `paused` (levels only): the user has paused its process.
 * - `stuck` (levels only): it is waiting for a message that others have delivered, and makes no progress.
 */
export type WorkerStatus = ViewDocument['status'] | 'gone' | 'unknown' | 'paused' | 'stuck';

/** The latest known state of one worker. */
export interface WallWorker {
  readonly id: string;
  /** The name of its node, if that differs from `id`. With `--nodes`, `id` is an address. */
  name?: string;
  status: WorkerStatus;
  /** Why the status is `unknown`. */
  reason?: string | undefined;
  /** The id of its view (the current list of members), or null if none is known. */
  view: number | null;
  leads: boolean;
  sequence: number;
  colour: string;
}

/** The most entries that `#agreed` and each strip keep. The oldest entries are dropped first. */
const historyMax = 4_096;

/** A worker's colour after it has delivered the message `sequence`. */
interface ShownColour {
  readonly sequence: number;
  readonly colour: string;
  /** The view in which the message was delivered. If the colour comes from a status poll, the worker's current view. */
  readonly view: number | null;
  /**
   * The id that the group got when it was created. A group that is created again under the same name restarts its
   * sequence at 1, so its colours must not be compared with those of the old group.
   */
  readonly founding: string | undefined;
}

/** What the wall shows at one moment. */
export interface WallState {
  readonly workers: readonly Readonly<WallWorker>[];
  /**
   * False if workers have diverged or one is stuck. Undefined if it is too early to tell, because no two workers have
   * been compared yet or a worker is `behind`. Otherwise true.
   */
  readonly equal: boolean | undefined;
  /** The first sequence at which two workers showed different colours. */
  readonly divergedAt: number | undefined;
  /** The first message that a stuck worker lacks. */
  readonly stuckAt: number | undefined;
  /** The members that have not yet reached the point that `noteEnd` recorded. It is empty before that call. */
  readonly behind: readonly Readonly<WallWorker>[];
}

/**
 * Records and compares the workers' colours. Two workers agree if they had the same colour after the same message, even
 * if one of them is now ahead. Colours are compared only within a view, because a worker that crashed or was cut off
 * may have delivered extra messages at the end of its last view.
 */
export class Wall {
  readonly #workers = new Map<string, WallWorker>();
  /**
   * The first colour that was reported for each group, view and sequence, and who reported it. Later reports must
   * match.
   */
  readonly #agreed = new Map<string, { readonly id: string; readonly colour: string }>();
  /** The "strip" of each worker: its recent colours, by sequence. */
  readonly #strips = new Map<string, Map<number, string>>();
  /** The id of each worker's group. See `ShownColour.founding`. */
  readonly #foundings = new Map<string, string>();
  /** For each group, the highest sequence that a member had reached when `noteEnd` was called. */
  readonly #ends = new Map<string, number>();
  /** Whether two different workers have reported the same colour for the same message. */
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

  /**
   * Records how far each group has progressed when the command is about to end. From then on, `equal` is true only once
   * every member has caught up to that point.
   */
  noteEnd(): void {
    for (const { id, sequence } of this.#members()) {
      this.#ends.set(this.#groupOf(id), Math.max(sequence, this.#ends.get(this.#groupOf(id)) ?? 0));
    }
  }

  #members(): readonly WallWorker[] {
    return [...this.#workers.values()].filter(({ status }) => status === 'joined' || status === 'paused');
  }

  /** Returns the id of a worker's group. The workers of a level have no such id, so they all share the empty string. */
  #groupOf(id: string): string {
    return this.#foundings.get(id) ?? '';
  }

  has(id: string): boolean {
    return this.#workers.has(id);
  }

  /** Records a worker's colour after a message, and compares it with the first report for that message. */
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

  /** Changes a worker's fields, and first adds the worker if it is new. */
  update(id: string, change: Partial<WallWorker>): void {
    if (!this.#workers.has(id)) {
      this.#workers.set(id, { id, status: 'unknown', view: null, leads: false, sequence: 0, colour: '#000000' });
      this.#strips.set(id, new Map());
    }
    Object.assign(this.#workers.get(id) as WallWorker, change);
  }

  /** Returns a worker's colours for `length` messages, starting at `from`. Unknown colours are undefined. */
  strip(id: string, from: number, length: number): readonly (string | undefined)[] {
    const colours = this.#strips.get(id);
    return Array.from({ length }, (_, offset) => colours?.get(from + offset));
  }
}

function remember<Key, Value>(values: Map<Key, Value>, key: Key, value: Value): void {
  values.set(key, value);
  if (values.size > historyMax) values.delete(values.keys().next().value as Key);
}

/**
 * What the user can do to a worker. `crash-later` makes the leader crash in the middle of a multicast, `pause` also
 * resumes a paused worker, and `rejoin` restarts a worker.
 */
export type WorkerAction = 'crash' | 'crash-later' | 'pause' | 'rejoin';

/** Supplies the workers of a wall, and controls them. */
export interface WorkerSource {
  /**
   * Keeps the wall up to date until `signal` is aborted.
   * @throws GrpError at the end, if it queries nodes directly and none of them ever responded
   */
  feed(signal: AbortSignal): Promise<void>;
  /** Has one of the workers multicast a change of colour. */
  paint(): Promise<void>;
  /** Applies an action, and returns a sentence for the user. Only sources that control their processes have it. */
  act?(id: string, action: WorkerAction): Promise<string>;
}
