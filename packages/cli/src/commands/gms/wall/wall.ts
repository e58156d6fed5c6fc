import { sanitizeText } from '@grp/core';
import type { Colours } from '../../../frame/output.ts';
import { swatch, type ColourDepth } from './terminal.ts';

/** The worker of one node. */
interface WallWorker {
  readonly id: string;
  /** The name of its node, if `id` is an address. */
  name?: string;
  /**
   * That of its member (`joined`, `blocked`, …). `gone`: its process has ended. `unknown`: it cannot be seen from here.
   * Under a level also `paused`, and `stuck`: it waits in vain for a message that others have.
   */
  status: string;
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
    for (const { id, sequence } of this.#members())
      this.#ends.set(this.#groupOf(id), Math.max(sequence, this.#ends.get(this.#groupOf(id)) ?? 0));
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

interface DrawOptions {
  readonly colours: Colours;
  readonly depth: ColourDepth;
  readonly width: number;
  /** The worker that keys act on. */
  readonly selected: string | undefined;
  readonly help: string | undefined;
}

const stripTitle = 'LAST COLOURS';
const blockWidth = 6;

/**
 * The wall as text: one line for each worker, with its present colour and its last ones, and below whether all are
 * equal.
 */
export function drawWall(wall: Wall, options: DrawOptions): string {
  const { colours, depth, width, selected, help } = options;
  const { state } = wall;
  const { workers } = state;
  const nameOf = ({ id, name = id }: WallWorker): string => sanitizeText(name);
  const nameWidth = Math.max('WORKER'.length, ...workers.map((worker) => nameOf(worker).length));
  const titles = `${'STATUS'.padEnd(9)} ${'VIEW'.padStart(6)} ${'SEQUENCE'.padStart(8)} COLOUR  `;
  const beside = `  ${'WORKER'.padEnd(nameWidth)} ${titles}`;
  // A long name gets a line of its own, so that the colours keep their room.
  const isBeside = beside.length + stripTitle.length <= width;
  const title = isBeside ? beside : `  ${titles}`;
  const cell = depth >= 8 ? 1 : 2;
  const room = Math.max(0, Math.floor((width - title.length) / (cell === 1 ? 1 : 3)));
  const newest = Math.max(...workers.map(({ sequence }) => sequence));
  const from = Math.max(1, newest - room + 1);
  const lines = workers.map((worker) => {
    const mark = `${worker.id === selected ? '›' : ' '}${worker.leads ? '★' : ' '}`;
    const status = paint(sanitizeText(worker.status).padEnd(9), worker.status, colours);
    const head = `${mark}${isBeside ? `${nameOf(worker).padEnd(nameWidth)} ` : `${nameOf(worker)}\n  `}${status}`;
    if (worker.status === 'unknown') return `${head} ${colours.dim(sanitizeText(worker.reason ?? ''))}`;
    const view = (worker.view === null ? '–' : `v${worker.view}`).padStart(6);
    const strip = wall
      .strip(worker.id, from, room)
      .map((colour) => (colour === undefined ? ' '.repeat(cell) : swatch(colour, cell, depth)))
      .join(cell === 1 ? '' : ' ');
    return `${head} ${view} ${String(worker.sequence).padStart(8)} ${swatch(worker.colour, blockWidth, depth)}  ${strip}`;
  });
  return [
    colours.dim(title + stripTitle),
    ...lines,
    '',
    lamp(state, colours),
    ...(help === undefined ? [] : [colours.dim(help)]),
  ].join('\n');
}

function lamp({ workers, equal, divergedAt, stuckAt, behind }: WallState, colours: Colours): string {
  if (divergedAt !== undefined) return colours.red(`● DIVERGED: different colours after message ${divergedAt}`);
  if (stuckAt !== undefined) return colours.red(`● STUCK: a worker waits in vain for message ${stuckAt}`);
  const names = behind.map(({ id, name = id }) => sanitizeText(name));
  if (names.length > 0)
    return colours.yellow(`○ equal so far, but the last messages are missing at ${names.join(', ')}`);
  if (equal === undefined) return colours.dim('○ nothing to compare yet');
  if (workers.every(({ status }) => status === 'unknown' || status === 'gone'))
    return colours.yellow('○ equal so far, but no worker responds now');
  return colours.green('● all equal: the same colour after every message');
}

function paint(text: string, status: string, colours: Colours): string {
  if (status === 'joined') return colours.green(text);
  return status === 'gone' || status === 'stuck' ? colours.red(text) : colours.yellow(text);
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
