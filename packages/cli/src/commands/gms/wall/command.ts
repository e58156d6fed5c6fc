// The command `grp gms workers`, which shows whether the members of a multicast group (gms) deliver the same messages
// in the same order.
//
// Each member runs a "worker", which has a colour that every delivered message changes. Workers that have delivered the
// same sequence of messages therefore show the same colour, and a broken guarantee is visible as a difference. The
// display of all the workers' colours is called the "wall".
//
// The command connects three parts:
// - A `WorkerSource` supplies the workers. They are either real nodes (nodes.ts) or, with `--level`, child processes
//   that run one of four textbook protocols (levels.ts).
// - The `Wall` (wall.ts) collects the colours that the source reports, and compares them.
// - The `WallScreen`, below, draws the wall on a terminal or prints it as lines of JSON, and handles the keys.
//
// The command multicasts messages for as long as it runs. When the user quits or `--duration` expires, it gives lagging
// workers a few seconds to catch up, and then fails if any colours differed or a worker is stuck.
//
// Each message has a `sequence`, its position in the order of delivery. Workers have "diverged" if they show different
// colours after the same message. A worker is "stuck" if it keeps waiting for a message that others have delivered.
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { GrpError, sanitizeText } from '@grp/core';
import { causeText, anySignal } from '@grp/core/internal';
import { readRunningState } from '../../../client/cluster-state.ts';
import { command, dirOf, GrpCommand, type GlobalFlags } from '../../../frame/base.ts';
import { cliError, usageError } from '../../../frame/errors.ts';
import { choice, duration, list, share, whole } from '../../../frame/flags.ts';
import { readKeys } from '../../../frame/keyboard.ts';
import { document, watchLive } from '../../../frame/output.ts';
import { parseNodeUrl } from '../../../frame/values.ts';
import { repeat } from '../../../frame/wait.ts';
import { drawWall } from './draw.ts';
import { startLevel } from './levels.ts';
import { askingEach, askingOne } from './nodes.ts';
import { depthOf } from './terminal.ts';
import { Wall, type WallState, type WorkerAction, type WorkerSource } from './wall.ts';

type WallAction = WorkerAction | 'next' | 'previous' | 'quit';

/** The action of each key. `crash-later` crashes the leader in the middle of a multicast, and `pause` also resumes. */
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

const drawEveryMs = 100;
/**
 * How many times `waitForLaggards` checks for lagging workers. This must exceed `pollsUntilStuck` in levels.ts, so that
 * a stuck worker is recognized before the command ends.
 */
const laggardPollsMax = 50;

const wallHelp = '↑↓ choose · c crash · k crash in mid-multicast · p pause · r rejoin · q quit';

/** The textbook protocols ("levels"), each with the hint that is shown if its workers diverge or get stuck. */
const weaknesses = {
  gms1: 'gms1 survives no crash of its leader and no lost message. Compare --level gms2.',
  gms2: 'Under gms2, nobody repeats a message that has reached only some members. Compare --level gms3.',
  gms3: 'gms3 repeats only the last message of a crashed leader, but no lost ones. Compare --level gms4.',
  gms4: 'A new leader of gms4 has only the last message, so it cannot repeat older lost ones. The role gms can.',
} as const;

type Level = keyof typeof weaknesses;

export const GmsWorkers = command(GrpCommand, {
  summary: 'Show in colours whether all members deliver the same messages',
  description: `Each member is shown as a "worker", whose colour changes with every message that it delivers. Workers that have delivered the same messages in the same order have the same colour.
The command shows the local cluster, or else the whole multicast group of the node in --node. A worker is "gone" if its process has ended, and "unknown" if its state cannot be seen from here. If the group belongs to a program, the command only watches it.

With --level, the command starts its own workers, which run one of four textbook protocols. In gms1, a leader orders the messages. gms2 also replaces a leader that crashes, gms3 also resends that leader's last message, and gms4 also resends lost messages.

On a terminal, you can press keys to crash, pause and restart local workers. Without a terminal or with --json, each change is printed as one line of JSON. Exit code 8 means that the colours differed, or that a worker is stuck waiting for a message.`,
  examples: {
    'Watch the local cluster, or the group of the node on this host': 'grp gms workers',
    'Press k to crash the leader during a multicast, and see the colours diverge': 'grp gms workers --level gms2',
    'Only gms4 survives lost messages': 'grp gms workers --level gms4 --loss 10%',
    'Send twenty messages a second for ten seconds, and print JSON': 'grp gms workers --rate 20 --duration 10s --json',
  },
  flags: {
    rate: whole('messages to send per second, over all nodes; 0 only watches (default: 4)', 0, 10_000),
    nodes: list('show only the nodes at these URLs, instead of the whole group', 'URL'),
    duration: duration('stop after this time'),
    'crash-after': duration('after this time, crash the local leader in the middle of a multicast'),
    level: choice(
      'start workers with this textbook protocol, instead of showing nodes',
      Object.keys(weaknesses) as Level[],
    ),
    workers: whole('with --level: the number of workers (default: 5)', 1, 16),
    loss: share('with --level: the share of messages to lose, such as 10%'),
  },
  // The command may fail over between nodes, and exits when its stdout is closed. The flags in `shared` may also come
  // from a `GRP_*` variable or the file in `GRP_CONFIG`. See frame/traits.ts.
  oneNode: false,
  onlyPrints: true,
  shared: { sets: ['rate', 'nodes', 'duration', 'crash-after', 'level', 'workers', 'loss'] },
  async run({ flags }) {
    const wall = new Wall();
    const interruption = this.armSignals();
    const source = await openSource(this, wall, flags);
    const { rate = 4, level, 'crash-after': crashAfterMs } = flags;
    if (crashAfterMs !== undefined && source.act === undefined) {
      throw usageError('--crash-after can crash only a worker that this command or "cluster up" has started.');
    }

    // The command shuts down in two stages. `ending` fires on an interrupt, the key q or the end of `--duration`, and
    // starts the wait for lagging workers. `ended` fires after that wait, or on an error, and stops all tasks.
    const quit = new AbortController();
    const ended = new AbortController();
    const timeouts = flags.duration === undefined ? [] : [AbortSignal.timeout(flags.duration)];
    const ending = anySignal([interruption.signal, quit.signal, ended.signal, ...timeouts]);
    const { signal } = ended;
    const screen = new WallScreen(this, wall, source);
    try {
      await Promise.all([
        source.feed(signal), // keeps the wall up to date
        rate > 0 && repeat(async () => screen.paint(), 1_000 / rate, signal),
        crashAfterMs !== undefined && screen.crashLeader(crashAfterMs, ending),
        screen.show(signal, () => quit.abort()),
        waitForLaggards(wall, ending, signal).then(() => ended.abort()),
      ]);
    } finally {
      ended.abort();
    }
    throwIfInconsistent(wall.state, level);
    return undefined;
  },
});

interface SourceFlags extends GlobalFlags {
  readonly nodes?: readonly string[] | undefined;
  readonly level?: Level | undefined;
  readonly workers?: number | undefined;
  readonly loss?: number | undefined;
}

/**
 * Chooses where the workers come from. The first case that applies wins:
 * - With `--level`: new child processes that run that protocol.
 * - With `--nodes`: exactly these nodes, each asked directly.
 * - If no local cluster is running, or `--node` is not one of its nodes: one node, which reports on its whole group.
 * - Otherwise: the nodes of the local cluster that have the role gms.
 *
 * Only child processes and local nodes can be crashed, paused and restarted.
 * @throws GrpError CLI_USAGE, GMS_NO_MEMBERS, and the errors of a node that cannot be reached
 */
async function openSource(grp: GrpCommand, wall: Wall, flags: SourceFlags): Promise<WorkerSource> {
  const { level, workers, loss, nodes, node } = flags;
  if (level !== undefined) {
    if (nodes !== undefined || node !== undefined) {
      throw usageError('--level starts its own workers, so it cannot be combined with --node or --nodes.');
    }
    return startLevel(wall, { level, count: workers ?? 5, loss: loss ?? 0 });
  }
  if (workers !== undefined || loss !== undefined) {
    throw usageError('--workers and --loss need --level.', 'Nodes get their loss from "node start --loss".');
  }

  const open = async (id: string, http: string) => ({
    id,
    client: await grp.clientAt(http, flags.timeout ?? 2_000, flags),
  });
  if (nodes !== undefined) {
    const urls = nodes.map((url) => parseNodeUrl(url));
    return askingEach(wall, await Promise.all(urls.map((url) => open(new URL(url).host, url))), /* dir */ undefined);
  }

  const dir = dirOf(flags);
  const local = (await readRunningState(dir))?.nodes;
  const isOtherNode = node !== undefined && !local?.some(({ id }) => id === node);
  if (local === undefined || isOtherNode) {
    return askingOne(wall, await grp.client(flags));
  }
  const members = local.filter(({ roles }) => roles.includes('gms'));
  if (members.length === 0) throw cliError('GMS_NO_MEMBERS', { context: { dir } });
  return askingEach(wall, await Promise.all(members.map(({ id, http }) => open(id, http))), dir);
}

/**
 * Waits for `ending`, and then gives lagging workers time to deliver the messages that others had delivered by then.
 * Returns when no running worker is behind any more, when the workers are known to have diverged or to be stuck, or
 * after `laggardPollsMax` polls. The command keeps multicasting during this wait.
 */
async function waitForLaggards(wall: Wall, ending: AbortSignal, signal: AbortSignal): Promise<void> {
  if (!ending.aborted) await once(ending, 'abort');
  wall.noteEnd();
  for (let polls = 0; polls < laggardPollsMax && !signal.aborted; polls++) {
    // `behind` has the workers that have not reached the point that `noteEnd` recorded. `equal` is false if workers
    // have diverged or one is stuck, and undefined if it is too early to tell.
    const { equal, behind } = wall.state;
    // Sleep between reading the state and acting on it, so that the terminal has time to draw the final state.
    await sleep(drawEveryMs);
    if (equal === false || !behind.some(({ status }) => status === 'joined')) return;
  }
}

/**
 * Throws if the workers diverged or one of them is stuck, which gives the command its exit code 8.
 * @throws GrpError GMS_WORKERS_DIVERGED, GMS_WORKERS_STUCK
 */
function throwIfInconsistent({ divergedAt, stuckAt }: WallState, level: Level | undefined): void {
  const hint = level && weaknesses[level];
  if (divergedAt !== undefined) throw cliError('GMS_WORKERS_DIVERGED', { context: { sequence: divergedAt }, hint });
  if (stuckAt === undefined) return;
  const message = `A worker has never received message ${stuckAt}, and delivers nothing after it.`;
  throw new GrpError({ code: 'GMS_WORKERS_STUCK', kind: 'violated', message, hint, context: { sequence: stuckAt } });
}

/** Shows the wall, on a terminal or as lines of JSON, and applies key presses and other actions to the workers. */
class WallScreen {
  readonly #grp: GrpCommand;
  readonly #wall: Wall;
  readonly #source: WorkerSource;
  /** The index of the worker that the keys act on. */
  #selected = 0;
  /** The line shown below the wall: the result of the last action, or an error. */
  #note = '';

  constructor(grp: GrpCommand, wall: Wall, source: WorkerSource) {
    this.#grp = grp;
    this.#wall = wall;
    this.#source = source;
  }

  /**
   * Has a worker multicast one change of colour. Does not wait for the response, so that a paused node does not delay
   * the messages of the others.
   */
  paint(): void {
    this.#source.paint().catch((cause: unknown) => {
      // Only a permission error needs a note. Other failures already show on the wall, as the worker's status.
      if (cause instanceof GrpError && cause.kind === 'denied') this.#note = sanitizeText(cause.message);
    });
  }

  /**
   * Implements `--crash-after`: waits for `afterMs`, and then makes the leader crash in the middle of a multicast. If
   * there is no leader at that time, checks again every 100 ms.
   */
  async crashLeader(afterMs: number, signal: AbortSignal): Promise<void> {
    for (let pauseMs = afterMs; !signal.aborted; pauseMs = 100) {
      await sleep(pauseMs, undefined, { signal }).catch(() => {});
      const leader = this.#wall.state.workers.find(({ leads }) => leads);
      if (leader !== undefined && !signal.aborted) return this.#act(leader.id, 'crash-later');
    }
  }

  /** Keeps the output up to date until `signal` is aborted. Calls `quit` when the user presses q. */
  async show(signal: AbortSignal, quit: () => void): Promise<void> {
    const grp = this.#grp;
    const { colours } = grp;
    const terminal = process.stdout.isTTY && !grp.jsonEnabled();
    const colourDepth = depthOf(process.stdout, !colours.isColorSupported);
    const hasKeys = terminal && process.stdin.isTTY;
    const canAct = hasKeys && this.#source.act !== undefined;
    const releaseKeys = hasKeys ? readKeys(wallKeys, (key) => (key === 'quit' ? quit() : this.#onKey(key))) : () => {};
    const emitState = ({ workers, equal, divergedAt, stuckAt }: WallState): void => {
      const verdict = { equal: equal ?? null, divergedAt: divergedAt ?? null, stuckAt: stuckAt ?? null };
      grp.emit(document('grp.gms.workers/1', { ...verdict, workers }));
    };
    // The state in the last line of JSON that was printed.
    let written = '';
    try {
      await watchLive<WallState>({
        signal,
        intervalMs: terminal ? drawEveryMs : 500,
        terminal,
        fetch: async () => structuredClone(this.#wall.state),
        draw: ({ workers }) =>
          drawWall(this.#wall, {
            colours,
            depth: colourDepth,
            width: process.stdout.columns,
            selected: canAct ? workers[this.#selected]?.id : undefined,
            help: canAct ? wallHelp : hasKeys ? 'q quit' : undefined,
          }) + (this.#note && `\n${colours.yellow(this.#note)}`),
        drawError: (error) => colours.red(causeText(error)),
        write(state) {
          written = JSON.stringify(state);
          emitState(state);
        },
        key: (state) => JSON.stringify(state),
      });
    } finally {
      releaseKeys();
    }
    // The state may have changed since the last poll. Print it once more, so that the last line matches the exit code.
    if (!terminal && written !== JSON.stringify(this.#wall.state)) emitState(this.#wall.state);
  }

  #onKey(action: Exclude<WallAction, 'quit'>): void {
    const { workers } = this.#wall.state;
    const worker = workers[this.#selected];
    if (worker === undefined) return;
    if (action === 'next') this.#selected = (this.#selected + 1) % workers.length;
    else if (action === 'previous') this.#selected = (this.#selected + workers.length - 1) % workers.length;
    else if (worker.status === 'gone' && action !== 'rejoin') {
      this.#note = `${sanitizeText(worker.name ?? worker.id)} is gone. r starts it again, and ↑↓ choose another worker.`;
    } else void this.#act(worker.id, action);
  }

  /** Applies an action to a worker, and shows the result or the error below the wall. */
  async #act(id: string, action: WorkerAction): Promise<void> {
    this.#note = (await this.#source.act?.(id, action).catch((cause: unknown) => sanitizeText(causeText(cause)))) ?? '';
  }
}
