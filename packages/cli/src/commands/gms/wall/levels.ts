// The workers of `grp gms workers --level`. A "level" is one of the textbook multicast protocols gms1 to gms4, and each
// worker is a child process (worker-main.ts) that runs it.
//
// A worker has a colour, which changes with each message that it delivers. The "wall" (wall.ts) records and compares
// these colours, so that a difference in the order of delivery becomes visible.
//
// This file starts the processes, sends them orders over IPC, and copies their reports to the wall. A worker's name in
// the protocol is its TCP port, so it must listen before it can be started:
//
//   worker  -> command   listening   the worker's port
//   command -> worker    start       the ports of all members, or of one member to join through
//   worker  -> command   view        the list of members has changed, and includes the worker
//   command -> worker    multicast   send one message to the group
//   worker  -> command   colour      the worker's colour after a message that it has delivered
//
// A worker is `joining` until its first view, and then `joined`. The user can switch it between `joined` and `paused`.
// It is `gone` once its process has exited, and can then rejoin as a new process with the same id.
import { spawn, type ChildProcess } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { GrpError } from '@grp/core';
import type { ClassicLevel } from '@grp/lab/internal/levels';
import { workerEntry } from '../../../entry.ts';
import { repeat } from '../../../frame/wait.ts';
import type { Wall, WorkerAction, WorkerSource } from './wall.ts';
import type { WorkerOrder, WorkerReport } from './worker-main.ts';

interface LevelOptions {
  readonly level: ClassicLevel;
  readonly count: number;
  /** The fraction of messages that the workers drop on purpose. */
  readonly loss: number;
}

/** One process of a worker. A worker that rejoins gets a new process. */
interface WorkerProcess {
  readonly child: ChildProcess;
  /** The process's name in the protocol, which is its port. */
  readonly member: string;
  state: 'joining' | 'joined' | 'paused' | 'gone';
  /** Whether it is the group's leader. */
  leads: boolean;
  /** The number of the last message that it has delivered. */
  sequence: number;
  /** The number of consecutive polls in which it was behind another running worker and had delivered nothing. */
  behindPolls: number;
}

const pollIntervalMs = 100;
/**
 * A worker that is behind for this many polls is reported as stuck. We count polls instead of measuring time, so that
 * an overloaded host does not make workers seem stuck.
 */
const pollsUntilStuck = 30;

/**
 * Starts the workers, and resolves when they have formed their group. The returned source's `feed` kills them when its
 * signal is aborted.
 * @throws GrpError GMS_WORKER_FAILED
 */
export async function startLevel(wall: Wall, options: LevelOptions): Promise<WorkerSource> {
  const workers = new LevelWorkers(wall, options);
  await workers.start();
  return workers;
}

class LevelWorkers implements WorkerSource {
  readonly #wall: Wall;
  readonly #options: LevelOptions;
  /** The workers present this to each other, so that they can reject connections from other programs. */
  readonly #secret = randomUUID();
  /** The latest process of each worker, by its id on the wall (n1, n2 and so on). */
  readonly #workers = new Map<string, WorkerProcess>();
  /** All live processes, including those that are still starting and so are not yet in `#workers`. */
  readonly #children = new Set<ChildProcess>();
  /** The ids whose new process is starting. This prevents a second key press from starting another process. */
  readonly #restarting = new Set<string>();
  /** Picks the sender of the next multicast, round-robin. */
  #turn = 0;
  #isEnding = false;

  constructor(wall: Wall, options: LevelOptions) {
    this.#wall = wall;
    this.#options = options;
  }

  /** Starts all workers as the first members of a new group, and waits for the first view of each. */
  async start(): Promise<void> {
    const ids = Array.from({ length: this.#options.count }, (_, index) => `n${index + 1}`);
    for (const id of ids) this.#wall.update(id, { status: 'joining' });
    try {
      const founders = await Promise.all(ids.map((id) => this.#spawn(id)));
      const members = founders.map(({ member }) => member);
      await Promise.all(
        founders.map((founder) => {
          this.#sendStart(founder, members);
          return nextReport(founder.child);
        }),
      );
    } catch (cause) {
      await this.#killAll();
      throw cause;
    }
  }

  /** Keeps the statuses on the wall up to date until `signal` is aborted, and then kills the workers. */
  async feed(signal: AbortSignal): Promise<void> {
    await repeat(async () => this.#poll(), pollIntervalMs, signal);
    await this.#killAll();
  }

  /** Has the next running worker multicast a change of colour. */
  async paint(): Promise<void> {
    const members = this.#inState('joined');
    const sender = members[this.#turn++ % members.length];
    if (sender !== undefined) sendOrder(sender, { type: 'multicast' });
  }

  /** Applies an action to a worker, and returns a sentence for the user. */
  async act(id: string, action: WorkerAction): Promise<string> {
    const worker = this.#workers.get(id) as WorkerProcess;
    if (action === 'rejoin') return worker.state === 'gone' ? this.#rejoin(id) : `${id} is running.`;
    if (worker.state === 'gone') return `${id} is gone; r starts it again.`;
    if (action === 'crash') {
      worker.child.kill('SIGKILL');
      return `${id} was killed.`;
    }
    if (action === 'crash-later') {
      if (!worker.leads) return 'Only the leader (★) multicasts, so choose that one.';
      sendOrder(worker, { type: 'crash-later' });
      return `${id} crashes in its next multicast, when only one member has the message.`;
    }

    // The remaining action is `pause`, which also resumes a paused worker.
    if (worker.state === 'joining') return `${id} has not joined yet.`;
    const isPaused = worker.state === 'paused';
    worker.child.kill(isPaused ? 'SIGCONT' : 'SIGSTOP');
    worker.state = isPaused ? 'joined' : 'paused';
    return isPaused ? `${id} continues.` : `${id} stands still.`;
  }

  async #rejoin(id: string): Promise<string> {
    const [contact] = this.#inState('joined');
    if (contact === undefined) return `No member is left through which ${id} could join.`;
    if (this.#restarting.has(id)) return `${id} is starting.`;
    this.#restarting.add(id);
    const worker = await this.#spawn(id).finally(() => this.#restarting.delete(id));
    this.#sendStart(worker, [contact.member]);
    return `${id} asks to join.`;
  }

  /** Starts a process for the worker `id`, and resolves when it is listening. */
  async #spawn(id: string): Promise<WorkerProcess> {
    const child = spawn(process.execPath, workerEntry(), { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
    this.#children.add(child);
    child.on('error', () => {}).on('close', () => this.#children.delete(child));
    const { member } = (await nextReport(child)) as Extract<WorkerReport, { type: 'listening' }>;
    const worker: WorkerProcess = { child, member, state: 'joining', leads: false, sequence: 0, behindPolls: 0 };
    this.#workers.set(id, worker);
    child.on('message', (report: WorkerReport) => this.#onReport(id, worker, report));
    child.on('exit', () => (worker.state = 'gone'));
    return worker;
  }

  #sendStart(worker: WorkerProcess, members: readonly string[]): void {
    const { level, loss } = this.#options;
    sendOrder(worker, { type: 'start', level, loss, secret: this.#secret, members });
  }

  #onReport(id: string, worker: WorkerProcess, report: WorkerReport): void {
    if (this.#isEnding || report.type === 'listening') return;
    if (report.type === 'view') {
      if (worker.state === 'joining') worker.state = 'joined';
      worker.leads = report.leads;
      this.#wall.update(id, { view: report.view });
      return;
    }
    worker.sequence = report.sequence;
    worker.behindPolls = 0;
    // `founding` tells apart real groups that were created under the same name. These workers form only one group.
    this.#wall.show(id, { ...report, founding: undefined });
  }

  /**
   * Updates each worker's status on the wall, and detects stuck workers. From gms3 on, a worker that misses a message
   * stops delivering instead of showing a wrong colour, so comparing colours would not reveal it.
   */
  #poll(): void {
    const newest = Math.max(...this.#inState('joined').map(({ sequence }) => sequence));
    // While the leader is paused, a worker that is behind is not stuck: the leader may be halfway through a multicast.
    const isLeaderPaused = this.#inState('paused').some(({ leads }) => leads);
    for (const [id, worker] of this.#workers) {
      const { state, sequence, leads } = worker;
      const isBehind = state === 'joined' && sequence < newest && !isLeaderPaused;
      worker.behindPolls = isBehind ? worker.behindPolls + 1 : 0;
      const status = worker.behindPolls >= pollsUntilStuck ? 'stuck' : state;
      this.#wall.update(id, { status, leads: leads && state !== 'gone' });
    }
  }

  #inState(wanted: WorkerProcess['state']): readonly WorkerProcess[] {
    return [...this.#workers.values()].filter(({ state }) => state === wanted);
  }

  async #killAll(): Promise<void> {
    this.#isEnding = true;
    await Promise.all(
      Array.from(this.#children, (child) => {
        child.kill('SIGKILL');
        return once(child, 'close');
      }),
    );
  }
}

/** Ignores a failure to send, because the worker may have just crashed. */
function sendOrder({ child }: WorkerProcess, message: WorkerOrder): void {
  child.send(message, () => {});
}

/**
 * Waits for the next report of a worker that is starting.
 * @throws GrpError GMS_WORKER_FAILED if the process ends first
 */
function nextReport(child: ChildProcess): Promise<WorkerReport> {
  return new Promise((resolve, reject) => {
    child.once('message', (report: WorkerReport) => resolve(report));
    child.once('close', (code, signal) =>
      reject(
        new GrpError({
          code: 'GMS_WORKER_FAILED',
          kind: 'failure',
          message: `A worker has ended at its start (${signal ?? `exit code ${code}`}).`,
          hint: 'Its own error is above. If the host is short of memory, use fewer --workers.',
        }),
      ),
    );
  });
}
