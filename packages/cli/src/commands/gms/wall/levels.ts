// Workers that are child processes of this command and run one of the textbook protocols gms1 to gms4.
import { spawn, type ChildProcess } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { GrpError } from '@grp/core';
import type { ClassicLevel } from '@grp/lab/levels';
import { workerEntry } from '../../../entry.ts';
import { repeat } from '../../../frame/wait.ts';
import type { Wall, WorkerAction, WorkerSource } from './wall.ts';
import type { WorkerOrder, WorkerReport } from './worker-main.ts';

interface LevelOptions {
  readonly level: ClassicLevel;
  readonly count: number;
  /** The share of messages that are lost. */
  readonly loss: number;
}

/** One start of a worker. */
interface WorkerProcess {
  readonly child: ChildProcess;
  /** Its name in the protocol. */
  readonly member: string;
  state: 'joining' | 'joined' | 'paused' | 'gone';
  leads: boolean;
  sequence: number;
  /** For how many polls in a row it has been behind another running worker, without a delivery. */
  behindPolls: number;
}

const pollIntervalMs = 100;
/** Polls are counted instead of time, so that an overloaded host does not make workers seem stuck. */
const pollsUntilStuck = 30;

/**
 * Starts the workers, and resolves when they have formed their group. `feed` ends them.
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
  readonly #secret = randomUUID();
  readonly #workers = new Map<string, WorkerProcess>();
  /** All processes that run, also those that are still starting. */
  readonly #children = new Set<ChildProcess>();
  readonly #restarting = new Set<string>();
  #turn = 0;
  #isEnding = false;

  constructor(wall: Wall, options: LevelOptions) {
    this.#wall = wall;
    this.#options = options;
  }

  async start(): Promise<void> {
    const ids = Array.from({ length: this.#options.count }, (_, index) => `n${index + 1}`);
    for (const id of ids) this.#wall.update(id, { status: 'joining' });
    try {
      const founders = await Promise.all(ids.map((id) => this.#spawn(id)));
      const members = founders.map(({ member }) => member);
      await Promise.all(
        founders.map((founder) => {
          this.#begin(founder, members);
          return nextReport(founder.child);
        }),
      );
    } catch (cause) {
      await this.#end();
      throw cause;
    }
  }

  async feed(signal: AbortSignal): Promise<void> {
    await repeat(async () => this.#poll(), pollIntervalMs, signal);
    await this.#end();
  }

  async paint(): Promise<void> {
    const members = this.#inState('joined');
    const sender = members[this.#turn++ % members.length];
    if (sender !== undefined) order(sender, { type: 'multicast' });
  }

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
      order(worker, { type: 'crash-later' });
      return `${id} crashes in its next multicast, when only one member has the message.`;
    }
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
    this.#begin(worker, [contact.member]);
    return `${id} asks to join.`;
  }

  async #spawn(id: string): Promise<WorkerProcess> {
    const child = spawn(process.execPath, workerEntry(), { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
    this.#children.add(child);
    child.on('error', () => {}).on('close', () => this.#children.delete(child));
    const { member } = (await nextReport(child)) as Extract<WorkerReport, { type: 'listening' }>;
    const worker: WorkerProcess = { child, member, state: 'joining', leads: false, sequence: 0, behindPolls: 0 };
    this.#workers.set(id, worker);
    child.on('message', (report: WorkerReport) => this.#take(id, worker, report));
    child.on('exit', () => (worker.state = 'gone'));
    return worker;
  }

  #begin(worker: WorkerProcess, members: readonly string[]): void {
    const { level, loss } = this.#options;
    order(worker, { type: 'start', level, loss, secret: this.#secret, members });
  }

  #take(id: string, worker: WorkerProcess, report: WorkerReport): void {
    if (this.#isEnding || report.type === 'listening') return;
    if (report.type === 'view') {
      if (worker.state === 'joining') worker.state = 'joined';
      worker.leads = report.leads;
      this.#wall.update(id, { view: report.view });
      return;
    }
    worker.sequence = report.sequence;
    worker.behindPolls = 0;
    this.#wall.show(id, { ...report, founding: undefined });
  }

  /** From gms3 on, a worker that misses a message shows no wrong colour. It delivers nothing any more. */
  #poll(): void {
    const newest = Math.max(...this.#inState('joined').map(({ sequence }) => sequence));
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

  async #end(): Promise<void> {
    this.#isEnding = true;
    await Promise.all(
      Array.from(this.#children, (child) => {
        child.kill('SIGKILL');
        return once(child, 'close');
      }),
    );
  }
}

/** A worker that has just crashed misses the order. */
function order({ child }: WorkerProcess, message: WorkerOrder): void {
  child.send(message, () => {});
}

/** @throws GrpError GMS_WORKER_FAILED */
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
