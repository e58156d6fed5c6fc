import { emitKeypressEvents, type Key } from 'node:readline';
import { sanitizeText } from '@grp/core';
import { anySignal } from '@grp/core/compat';
import { type ViewDocument, gmsApi, timeText } from '@grp/node/api';
import { fnv1a } from '@grp/core/wire';
import { NodeClient } from './client/http-client.ts';
import { killNode, pauseNode, restartNode, resumeNode } from './cluster/control.ts';
import { lookUp, requireNode, requireState } from './cluster/state.ts';
import { type Colours, document, watchLive } from './frame/output.ts';
import { command, dirOf, GrpCommand } from './frame/base.ts';
import { duration, list, whole, argument, toggle } from './frame/flags.ts';
import { cliError } from './frame/errors.ts';
import { repeat } from './frame/wait.ts';
import { parseNodeUrl } from './frame/values.ts';

type WallAction = 'crash' | 'crash-later' | 'pause' | 'rejoin' | 'next' | 'previous' | 'quit';

const wallKeys: Readonly<Record<string, WallAction>> = {
  c: 'crash',
  k: 'crash-later',
  p: 'pause',
  r: 'rejoin',
  q: 'quit',
  down: 'next',
  j: 'next',
  up: 'previous',
};

const wallHelp = '↑↓ choose · c crash · k crash in mid-multicast · p pause or resume · r rejoin · q quit';

/**
 * Reads single keys from the terminal until the returned function is called. Ctrl-C arrives as a signal to this process,
 * as it would without raw mode.
 */
export function readKeys<Action>(
  actions: Readonly<Record<string, Action>>,
  onAction: (action: Action) => void,
): () => void {
  const { stdin } = process;
  const onKey = (_: string | undefined, key: Key): void => {
    if (key.ctrl === true && key.name === 'c') process.kill(process.pid, 'SIGINT');
    const action = key.name === undefined ? undefined : actions[key.name];
    if (action !== undefined && key.ctrl !== true) onAction(action);
  };
  emitKeypressEvents(stdin);
  stdin.setRawMode(true);
  stdin.on('keypress', onKey);
  stdin.resume();
  return () => {
    stdin.off('keypress', onKey);
    stdin.setRawMode(false);
    stdin.pause();
  };
}

const sendsBeforeCrash = 5;

/** Carries out the action of a key on one node of the local cluster. Returns a line for people. */
async function act(dir: string, id: string, action: WallAction): Promise<string> {
  switch (action) {
    case 'crash':
      await killNode(dir, id);
      return `${id} was killed.`;
    case 'crash-later': {
      const { http } = requireNode(await requireState(dir), id);
      await NodeClient.local(http, 5_000).post('/v1/gms/kill', { afterSends: sendsBeforeCrash });
      return `${id} crashes after ${sendsBeforeCrash} more sends.`;
    }
    case 'pause': {
      const { pid } = requireNode(await requireState(dir), id);
      if (lookUp(pid)?.paused === true) {
        await resumeNode(dir, id);
        return `${id} continues.`;
      }
      await pauseNode(dir, id);
      return `${id} stands still.`;
    }
    case 'rejoin':
      await restartNode(dir, id, { empty: false, timeoutMs: 30_000 });
      return `${id} is back.`;
    default:
      return '';
  }
}

/** A view for people: one line about the group, one per member. */
function viewText(document: ViewDocument, colours: Colours): string {
  const { group, delivery, self, status, waitingFor, view, delivered } = document;
  const state = status === 'joined' ? colours.green(status) : colours.yellow(sanitizeText(status));
  const row = `delivered ${delivered.sequence}, order ${sanitizeText(delivered.orderHash)}`;
  const why = waitingFor === undefined ? '' : ` (${sanitizeText(waitingFor)})`;
  const head = `group ${sanitizeText(group)} (${sanitizeText(delivery)}): ${state}${why}, ${row}`;
  if (view === null) return `${head}\nNo view yet.`;
  const members = view.members.map(({ id, address }) => {
    const marks = [id === view.leader ? 'leads' : '', id === self ? 'this node' : ''].filter(Boolean).join(', ');
    return `  ${sanitizeText(id)}  ${sanitizeText(address)}${marks === '' ? '' : `  ${colours.dim(marks)}`}`;
  });
  return [head, `view ${view.id}, ${view.members.length} members:`, ...members].join('\n');
}

/** A delivered message for people. */
function messageText(event: Readonly<Record<string, unknown>>, colours: Colours): string {
  const { sequence, view, sender, payload, payloadBase64 } = event;
  const content =
    typeof payload === 'string'
      ? sanitizeText(payload, { lengthMax: 4_096 })
      : colours.dim(`base64:${String(payloadBase64)}`);
  return `${String(sequence).padStart(8)}  ${colours.dim(`v${String(view)}`)}  ${sanitizeText(String(sender))}  ${content}`;
}

/** The worker of one node. */
interface WallWorker {
  readonly id: string;
  /** `joined`, `blocked` …, or `gone` while the node does not answer. */
  status: string;
  view: number | null;
  leads: boolean;
  sequence: number;
  colour: string;
}

const historyMax = 4_096;

/** A colour after a message, and the place of the message. */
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

/**
 * The data of `grp gms workers`: the colour of every worker after every message. Workers are equal if they had the same
 * colour after the same message, even if one of them is ahead. Only messages of the same view are compared, because a
 * worker that crashed or was cut off may have delivered further messages at the end of its view.
 */
export class Wall {
  readonly #workers: WallWorker[];
  /** By group, view and sequence, the first reported colour. */
  readonly #agreed = new Map<string, string>();
  /** By worker, its last colours by sequence. */
  readonly #strips: ReadonlyMap<string, Map<number, string>>;
  #isCompared = false;
  #divergedAt: number | undefined;

  constructor(ids: readonly string[]) {
    this.#workers = ids.map((id) => ({ id, status: 'gone', view: null, leads: false, sequence: 0, colour: '#000000' }));
    this.#strips = new Map(ids.map((id) => [id, new Map()]));
  }

  /**
   * `equal` is undefined while there is nothing to compare. `divergedAt` is the first sequence at which two workers showed
   * different colours.
   */
  get state() {
    const divergedAt = this.#divergedAt;
    const equal = divergedAt !== undefined ? false : this.#isCompared || undefined;
    return { workers: this.#workers as readonly Readonly<WallWorker>[], divergedAt, equal };
  }

  /** Adds the colour of a worker after a message. */
  show(id: string, { sequence, colour, view, founding = '' }: ShownColour): void {
    this.update(id, { sequence, colour });
    remember(this.#strips.get(id) as Map<number, string>, sequence, colour);
    const place = `${founding} ${view} ${sequence}`;
    const seen = this.#agreed.get(place);
    if (seen === undefined) remember(this.#agreed, place, colour);
    else if (seen === colour) this.#isCompared = true;
    else this.#divergedAt = Math.min(this.#divergedAt ?? Infinity, sequence);
  }

  update(id: string, change: Partial<WallWorker>): void {
    for (const worker of this.#workers) if (worker.id === id) Object.assign(worker, change);
  }

  /** The colours of one worker from `from` on. Undefined: no colour is known. */
  strip(id: string, from: number, length: number): readonly (string | undefined)[] {
    const colours = this.#strips.get(id);
    return Array.from({ length }, (_, offset) => colours?.get(from + offset));
  }
}

function remember<Key>(colours: Map<Key, string>, key: Key, colour: string): void {
  colours.set(key, colour);
  if (colours.size > historyMax) colours.delete(colours.keys().next().value as Key);
}

interface DrawOptions {
  readonly colours: Colours;
  readonly depth: ColourDepth;
  readonly width: number;
  /** The worker that keys act on. */
  readonly selected: string | undefined;
  readonly help: string | undefined;
}

const nameWidth = 12;
const blockWidth = 6;
/** Marker, name, status, view and sequence columns, and the gaps between them. */
const textWidth = 2 + nameWidth + 1 + 9 + 1 + 6 + 1 + 8 + 1;

/**
 * The wall as text: one line for each worker, with its present colour and its last ones, and below whether all are
 * equal.
 */
export function drawWall(wall: Wall, options: DrawOptions): string {
  const { colours, depth, width, selected, help } = options;
  const { workers, equal, divergedAt } = wall.state;
  const cell = depth >= 8 ? 1 : 2;
  const room = Math.max(0, Math.floor((width - textWidth - blockWidth - 2) / (cell === 1 ? 1 : 3)));
  const newest = Math.max(...workers.map(({ sequence }) => sequence));
  const from = Math.max(1, newest - room + 1);
  const lines = workers.map((worker) => {
    const mark = `${worker.id === selected ? '›' : ' '}${worker.leads ? '★' : ' '}`;
    const name = sanitizeText(worker.id, { lengthMax: nameWidth }).padEnd(nameWidth);
    const status = worker.status.padEnd(9);
    const view = (worker.view === null ? '–' : `v${worker.view}`).padStart(6);
    const text = `${mark}${name} ${paint(status, worker.status, colours)} ${view} ${String(worker.sequence).padStart(8)} `;
    const strip = wall
      .strip(worker.id, from, room)
      .map((colour) => (colour === undefined ? ' '.repeat(cell) : swatch(colour, cell, depth)))
      .join(cell === 1 ? '' : ' ');
    return `${text}${swatch(worker.colour, blockWidth, depth)}  ${strip}`;
  });
  const title = `  ${'WORKER'.padEnd(nameWidth)} ${'STATUS'.padEnd(9)} ${'VIEW'.padStart(6)} ${'SEQUENCE'.padStart(8)} COLOUR  LAST COLOURS`;
  return [
    colours.dim(title),
    ...lines,
    '',
    lamp(equal, divergedAt, colours),
    ...(help === undefined ? [] : [colours.dim(help)]),
  ].join('\n');
}

function lamp(equal: boolean | undefined, divergedAt: number | undefined, colours: Colours): string {
  if (equal === undefined) return colours.dim('○ nothing to compare yet');
  if (equal) return colours.green('● all equal: the same colour after every message');
  return colours.red(`● DIVERGED: different colours after message ${divergedAt}`);
}

function paint(text: string, status: string, colours: Colours): string {
  if (status === 'joined') return colours.green(text);
  return status === 'gone' ? colours.red(text) : colours.yellow(text);
}

/** The colours of a terminal in bits, as from `getColorDepth` of Node.js. 1: no colours. */
type ColourDepth = 1 | 8 | 24;

/** A cell of `width` columns in the colour `#rrggbb`. Without colours, it shows letters that depend on the colour. */
export function swatch(hex: string, width: number, depth: ColourDepth): string {
  if (depth === 1) return lettersOf(hex, width);
  const [red, green, blue] = channels(hex);
  const code = depth === 24 ? `2;${red};${green};${blue}` : `5;${cubeIndex(red, green, blue)}`;
  return `\u001B[48;${code}m${' '.repeat(width)}\u001B[0m`;
}

/** The colour depth of a stream, which may not be a terminal. */
export function depthOf(stream: { readonly isTTY?: boolean; getColorDepth?(): number }, off: boolean): ColourDepth {
  if (off || stream.isTTY !== true || stream.getColorDepth === undefined) return 1;
  const depth = stream.getColorDepth();
  return depth >= 24 ? 24 : depth >= 8 ? 8 : 1;
}

function channels(hex: string): [number, number, number] {
  const value = Number.parseInt(hex.slice(1), 16);
  return [(value >> 16) & 0xff, (value >> 8) & 0xff, value & 0xff];
}

/** The nearest of the 6 × 6 × 6 colours that follow the sixteen named ones. */
function cubeIndex(red: number, green: number, blue: number): number {
  const step = (channel: number): number => Math.round((channel / 255) * 5);
  return 16 + 36 * step(red) + 6 * step(green) + step(blue);
}

/**
 * Letters from a hash of the colour: the same colour always gives the same letters, and different ones nearly always
 * different letters.
 */
function lettersOf(hex: string, width: number): string {
  const hash = fnv1a(hex);
  let text = '';
  for (let index = 0; index < width; index++) text += String.fromCharCode(65 + (((hash >>> (index * 5)) & 0x1f) % 26));
  return text;
}

interface FeedTarget {
  readonly id: string;
  readonly http: string;
}

const lookEveryMs = 500;

/**
 * Keeps a wall up to date from one node: its messages as they are delivered, its status twice a second. A node that
 * does not answer is asked again until `signal`.
 */
export async function feedWall(wall: Wall, { id, http }: FeedTarget, signal: AbortSignal): Promise<void> {
  const client = NodeClient.local(http, 2_000);
  const followMessages = async (): Promise<void> => {
    for await (const { noun, sequence, colour, view, founding } of await client.events({ kinds: ['message'], signal }))
      if (noun === 'gms' && typeof sequence === 'number' && typeof colour === 'string' && typeof view === 'number')
        wall.show(id, { sequence, colour, view, founding: typeof founding === 'string' ? founding : undefined });
  };
  const followStatus = async (): Promise<void> => {
    const worker = await client.ask(gmsApi.workers, {}, { signal }).catch(() => undefined);
    if (worker === undefined) return wall.update(id, { status: 'gone', leads: false });
    const { status, view, leads, colour, founding, delivered } = worker;
    wall.update(id, { status, view, leads });
    // A joining worker already has a sequence, but not the colour for it.
    if (status === 'joined' || status === 'blocked')
      wall.show(id, { sequence: delivered.sequence, colour, view, founding });
  };
  await Promise.all([repeat(followMessages, lookEveryMs, signal), repeat(followStatus, lookEveryMs, signal)]);
}

/** Lets the nodes multicast colour changes, `rate` a second together, each node in turn, until `signal`. */
async function paintAll(targets: readonly FeedTarget[], rate: number, signal: AbortSignal): Promise<void> {
  let turn = 0;
  const paint = async (): Promise<void> => {
    const { id, http } = targets[turn++ % targets.length] as FeedTarget;
    const payload = `colour ${Math.floor(Math.random() * 256)} from ${id}`;
    // Does not wait for the answer, so that a paused node does not delay the changes of the others.
    void NodeClient.local(http, 5_000)
      .post('/v1/gms/mcast', { payload })
      .catch(() => {});
  };
  if (rate > 0) await repeat(paint, 1_000 / rate, signal);
}

const GmsWorkers = command(GrpCommand, {
  summary: 'Watch whether all members deliver the same messages, by colours',
  description: `Each node shows a colour that every message changes. Nodes that have delivered the same messages in the same order show the same colour.
On a terminal, keys crash, pause and restart the selected node. Without a terminal or with --json, each change is one line of JSON. Exit code 8: colours differed.`,
  examples: {
    'The local cluster': 'grp gms workers',
    'Ten seconds at twenty changes a second, for a script': 'grp gms workers --rate 20 --duration 10s --json',
  },
  flags: {
    rate: whole('messages per second from all nodes together; 0: only watch (default: 4)', 0, 10_000),
    nodes: list('URLs of the nodes, when they are not the local cluster', 'URL'),
    duration: duration('stop after this time'),
  },
  async run({ flags }) {
    const dir = flags.nodes === undefined ? dirOf(flags) : undefined;
    const targets = dir === undefined ? urlTargets(flags.nodes ?? []) : await localTargets(dir);
    const wall = new Wall(targets.map(({ id }) => id));
    const ended = new AbortController();
    const ends = flags.duration === undefined ? [] : [AbortSignal.timeout(flags.duration)];
    const signal = anySignal([this.armSignals().signal, ended.signal, ...ends]);
    await Promise.all([
      ...targets.map((target) => feedWall(wall, target, signal)),
      paintAll(targets, flags.rate ?? 4, signal),
      showWall(this, wall, targets, { signal, dir, quit: () => ended.abort() }),
    ]);
    if (wall.state.divergedAt !== undefined)
      throw cliError('GMS_WORKERS_DIVERGED', { context: { sequence: wall.state.divergedAt } });
    return undefined;
  },
});

async function showWall(
  grp: GrpCommand,
  wall: Wall,
  targets: readonly FeedTarget[],
  { signal, dir, quit }: { signal: AbortSignal; dir: string | undefined; quit: () => void },
): Promise<void> {
  const { colours } = grp;
  const terminal = process.stdout.isTTY && !grp.jsonEnabled();
  const depth = depthOf(process.stdout, !colours.isColorSupported);
  const hands = dir !== undefined && terminal && process.stdin.isTTY;
  let selected = 0;
  let note = '';
  const onAction = (action: WallAction): void => {
    const id = targets[selected]?.id ?? '';
    if (action === 'quit') quit();
    else if (action === 'next') selected = (selected + 1) % targets.length;
    else if (action === 'previous') selected = (selected + targets.length - 1) % targets.length;
    else
      act(dir as string, id, action).then(
        (said) => (note = said),
        (error: unknown) => (note = sanitizeText((error as Error).message)),
      );
  };
  const release = hands ? readKeys(wallKeys, onAction) : () => {};
  try {
    await watchLive<Wall['state']>({
      signal,
      intervalMs: terminal ? 100 : 500,
      terminal,
      fetch: async () => structuredClone(wall.state),
      draw: () =>
        drawWall(wall, {
          colours,
          depth,
          width: process.stdout.columns,
          selected: hands ? targets[selected]?.id : undefined,
          help: hands ? `${wallHelp}${note === '' ? '' : `\n${note}`}` : undefined,
        }),
      drawError: (error) => colours.red((error as Error).message),
      write: ({ workers, equal = null, divergedAt = null }) =>
        grp.emit(document('grp.gms.workers/1', { equal, divergedAt, workers })),
      key: (state) => JSON.stringify(state),
    });
  } finally {
    release();
  }
}

async function localTargets(dir: string): Promise<readonly FeedTarget[]> {
  const state = await requireState(dir);
  const nodes = state.nodes.filter(({ roles }) => roles.includes('gms'));
  if (nodes.length === 0) throw cliError('GMS_NO_MEMBERS', { context: { dir } });
  return nodes.map(({ id, http }) => ({ id, http }));
}

function urlTargets(urls: readonly string[]): readonly FeedTarget[] {
  return urls.map((url) => {
    const http = parseNodeUrl(url);
    return { id: new URL(http).host, http };
  });
}

export const gmsCommands = {
  'gms:workers': GmsWorkers,
  'gms:view': command(GrpCommand, {
    summary: gmsApi.view.summary,
    description: `The first member leads. Two nodes with the same sequence and order hash have delivered the same messages in the same order.
With --watch, the output is updated. Without a terminal or with --json, each change is one line of JSON.`,
    examples: {
      'According to the first local node': 'grp gms view',
      'According to the third one, for a script': 'grp gms view --node n3 --json',
    },
    flags: { watch: toggle('update the output until Ctrl-C') },
    async run({ flags }) {
      const client = await this.client(flags);
      const fetch = (): Promise<ViewDocument> => client.ask(gmsApi.view, {});
      const draw = (view: ViewDocument): string => viewText(view, this.colours);
      return this.showLive(flags, { fetch, draw, key: ({ view, status }) => JSON.stringify({ view, status }) });
    },
  }),
  'gms:mcast': command(GrpCommand, {
    summary: gmsApi.mcast.summary,
    description: `All members deliver it in the same order. Ends when the node in --node has delivered it.
Exit code 7: this node cannot reach a majority. Exit code 5: not delivered within --timeout (10s); it may still be.`,
    examples: {
      'From the first local node': 'grp gms mcast hello',
      'A thousand of them from the second, for a script': 'grp gms mcast hello --count 1000 --node n2 --json',
    },
    args: { message: argument('text of the message, up to 1 MiB') },
    flags: { count: whole('send it this many times', 1, 1_000_000) },
    async run({ args, flags }) {
      const began = performance.now();
      const sent = await this.request(gmsApi.mcast, { payload: args.message, count: flags.count ?? 1 }, flags);
      const took = timeText(performance.now() - began);
      return this.show(sent, () =>
        sent.count === 1
          ? `Delivered as message ${sent.sequence} in view ${sent.view} (${took}).`
          : `${sent.count} delivered, messages ${sent.first.sequence} to ${sent.sequence} (${took}).`,
      );
    },
  }),
  'gms:tail': command(GrpCommand, {
    summary: 'Show the messages that a node delivers, until Ctrl-C',
    description:
      'Prints one line per message: sequence, view, sender, payload. With --json, one document per line. If the output is too slow, a line says how many messages are missing.',
    examples: {
      'What the first local node delivers': 'grp gms tail',
      'The next ten on the third node, at most a minute': 'grp gms tail --node n3 --count 10 --duration 1m --json',
    },
    flags: {
      count: whole('stop after this many messages', 1, 1_000_000_000),
      duration: duration('stop after this time'),
    },
    async run({ flags }) {
      await this.follow(flags, ['message'], ({ sequence, view, sender, payload, payloadBase64, type, count }) => {
        if (type === 'dropped') return this.say(`${String(count)} messages were too fast for this reader.`);
        const content = payload === undefined ? { payloadBase64 } : { payload };
        const line = { sequence, view, sender, ...content };
        if (this.jsonEnabled()) this.emit({ schema: 'grp.gms.tail/1', ...line });
        else this.print(messageText(line, this.colours));
      });
    },
  }),
  'gms:kill': command(GrpCommand, {
    summary: 'Crash a member of the group, even in the middle of a message',
    description:
      'With --after-sends K, the process ends instead of sending its K-th message from now. If it leads, some members then have a message that others lack, and the group must repair this. Works only with nodes of the local cluster.',
    examples: { 'At once': 'grp gms kill n1', 'After seven more sends': 'grp gms kill n1 --after-sends 7 --json' },
    args: { id: argument('a node of the local cluster: n1') },
    flags: { 'after-sends': whole('crash when it sends its N-th message from now', 1, 1_000_000) },
    async run({ args, flags }) {
      const dir = dirOf(flags);
      const afterSends = flags['after-sends'];
      if (afterSends === undefined) {
        const { id, state } = await killNode(dir, args.id);
        return this.show(document('grp.gms.kill/1', { id, state }), () => `${id} is ${state}.`);
      }
      const { id, http } = requireNode(await requireState(dir), args.id);
      await NodeClient.local(http, flags.timeout ?? 5_000).ask(gmsApi.kill, { afterSends });
      return this.show(
        document('grp.gms.kill/1', { id, state: 'armed', afterSends }),
        () => `${id} will crash in place of its send number ${afterSends} from now.`,
      );
    },
  }),
};
