// Runs one node in the current process, from its creation to its shutdown. `grp node start` calls `runNode` directly.
// The nodes of `grp cluster up` are child processes, in which node-main.ts calls it with a `NodeSpec` from a file.
//
// `runNode` goes through these steps:
// 1. Load the jobs file and the user-defined roles, and open the log.
// 2. Create the node, and retry while its address, host name or disk is not available yet (late-start.ts).
// 3. Start the node, and wait until it has joined the cluster through a seed, which is an address in `--join`. This
//    wait is limited by the join timeout (timed-start.ts).
// 4. Announce the node: write the ready file and call `onReady`.
// 5. Start the scheduled jobs, if there are any. A node that was a member before may start them ahead of step 4.
// 6. Wait for a signal, a stop request or a fatal error. Then stop the jobs and close the node.
//
// A node's "roles" are the services that it runs: swim (membership), gms (a multicast group), and "replicated" roles
// such as kv, which each keep a Raft group. A node "was a member before" if its data directory remembers other members
// from an earlier run, so that it needs no seed.
import { dirname } from 'node:path';
import { type LogLevel, systemClock } from '@grp/core';
import { defined } from '@grp/core/internal';
import { readsFlags } from '@grp/host/api';
import type { Node, NodeLogger, NodeOptions, Role } from '@grp/node';
import { makeFolder } from '../../client/cluster-state.ts';
import { consoleFolder } from '../console/page.ts';
import { toGrpError, armSignals } from '../../frame/exit.ts';
import { waitFor } from '../../frame/wait.ts';
import type { NodeJobs } from '../job/node-jobs.ts';
import { optimizeEarly, setHeapGrowth } from './engine.ts';
import { whenPresent } from './late-start.ts';
import type { TerminalView } from './terminal-view.ts';
import { type StartSettings, TimedStart } from './timed-start.ts';

/**
 * Everything that is needed to run a node process. `cluster up` stores it as JSON, so it contains no secrets, only the
 * names of the files that hold them.
 */
export interface NodeSpec extends StartSettings {
  readonly options: Omit<NodeOptions, 'logger' | 'keys' | 'keyring' | 'extraRoles' | 'signal' | 'onError'>;
  readonly ownRoles?: readonly OwnRoleSpec[] | undefined;
  readonly logFormat: 'pretty' | 'json';
  /** Default: `info`. */
  readonly logLevel?: LogLevel | undefined;
  /** Default: stderr. */
  readonly logFile?: string | undefined;
  /** The file to which the `ReadyDocument` is written once the node has started and joined. */
  readonly readyFile?: string | undefined;
  /** A file with scheduled jobs for this node to run. Jobs need the role kv. */
  readonly jobsFile?: string | undefined;
  /** How long running jobs may continue when the node is asked to stop (default 0). */
  readonly shutdownWaitMs?: number | undefined;
}

/** A user-defined role, which is loaded from a module. */
export interface OwnRoleSpec {
  readonly name: string;
  /** The `file:` URL of its module. */
  readonly url: string;
  readonly options: Readonly<Record<string, unknown>>;
  /** Whether it keeps a replicated log. */
  readonly isReplicated?: boolean | undefined;
  /** The distance of the role's port from the node's base port, if the role has a port. */
  readonly portOffset?: number | undefined;
}

/** Options that all nodes of a cluster share. */
export type NodeTemplate = Omit<
  NodeSpec['options'],
  'name' | 'bind' | 'advertise' | 'join' | 'http' | 'dataDir' | 'record'
>;

/** The content of the ready file, and the document of `node start --json`. */
export interface ReadyDocument {
  readonly pid: number;
  readonly name: string;
  readonly http: string;
  readonly ports: Readonly<Record<string, number>>;
  /** URL of the web page for people, if the node serves it. */
  readonly web?: string;
  /**
   * Why the node cannot serve yet, if it is waiting for other nodes to create a Raft group or to add it to one, or if
   * its data belongs to a different group.
   */
  readonly waitsFor?: string;
}

/** Connects `runNode` to the command or program that calls it. */
export interface RunHooks {
  /**
   * Called once the node has started and joined, even if a role has no leader yet. The signal handlers are installed by
   * then.
   */
  readonly onReady: (ready: ReadyDocument, node: Node) => void;
  /** The terminal view, if there is one. It receives the events of the node and every log line. */
  readonly view?: TerminalView | undefined;
  /** True if the view replaces the log. The log is then silent unless a log level is set. */
  readonly isLogHidden?: boolean | undefined;
  /** Rereads the log level from the configuration, on SIGHUP. */
  readonly readLogLevel: () => Promise<LogLevel | undefined>;
}

/**
 * Runs a node in this process until SIGINT, SIGTERM, an HTTP request or an error stops it. SIGHUP does not stop the
 * node, but makes it reopen its log file and reread its log level, keys and certificates.
 * @throws GrpError the error that stopped the node; CLI_JOIN_TIMEOUT or GMS_NO_GROUP if it did not join in time
 */
export async function runNode(spec: NodeSpec, hooks: RunHooks): Promise<void> {
  const { view } = hooks;
  const defaultLevel = hooks.isLogHidden === true ? 'silent' : 'info';
  setHeapGrowth(spec.options.roles);
  const interruption = armSignals();
  // Handle SIGHUP from the start, because by default it would kill the process. It is ignored until the node exists.
  let reload = async (): Promise<void> => {};
  const onHangup = (): void => void reload();
  process.on('SIGHUP', onHangup);
  try {
    // Step 1: load the jobs and the roles, and open the log.
    const jobsModule = spec.jobsFile === undefined ? undefined : await import('../job/node-jobs.ts');
    const jobs = await jobsModule?.readJobsFile(spec.jobsFile as string);
    const extraRoles = await Promise.all((spec.ownRoles ?? []).map(makeRole));
    const { createNode, createLogger } = await import('@grp/node/internal');
    const log = createLogger({ format: spec.logFormat, level: spec.logLevel ?? defaultLevel, file: spec.logFile });
    // `readsFlags` tells the node that its user knows the command line, so messages name flags instead of options.
    const logger = Object.assign(view === undefined ? log : teeToView(view, log), { [readsFlags]: true });

    // Step 2: create the node. `onError` has nothing to do, because the node also logs all of those errors.
    const options = { console: consoleFolder(), ...spec.options, extraRoles, logger, onError: () => {} };
    const retryOptions = { timeoutMs: spec.joinTimeoutMs, signal: interruption.signal, clock: systemClock(), logger };
    const node = await whenPresent(() => createNode(options), retryOptions);
    if (node === undefined) return; // A signal has ended the retries.
    view?.follow(node);
    reload = () => reloadNode(node, logger, async () => (await hooks.readLogLevel()) ?? defaultLevel);

    const tags = spec.options.roleOptions?.swim?.tags ?? spec.options.tags;
    const startJobs = jobs && jobsModule && (() => jobsModule.startJobs(jobs, { node, logger, tags }));
    await serve(node, spec, { onReady: hooks.onReady, interrupted: interruption.wait(), startJobs });
  } finally {
    view?.close();
    process.off('SIGHUP', onHangup);
    interruption.disarm();
  }
}

/** What comes first for a node that starts: it is ready, or a signal or a stop request ends it. */
type StartOutcome = 'ready' | 'ended';

interface ServeOptions extends Pick<RunHooks, 'onReady'> {
  /** Resolves on SIGINT or SIGTERM. */
  readonly interrupted: Promise<void>;
  /** Undefined if the node has no jobs file. */
  readonly startJobs: (() => NodeJobs) | undefined;
}

/** Takes a new node through steps 3 to 6. Rejects on a fatal error or the join timeout, after closing the node. */
async function serve(node: Node, spec: NodeSpec, { onReady, interrupted, startJobs }: ServeOptions): Promise<void> {
  // `node.closed` resolves to the fatal error, if there was one.
  const closed = node.closed.then((cause) => cause && Promise.reject(cause));
  closed.catch(() => {}); // It may reject before it is awaited.
  const start = new TimedStart(node, spec);
  try {
    // Steps 3 and 4: start and announce the node.
    const ended = Promise.race([interrupted, closed, start.timedOut]).then((): StartOutcome => 'ended');
    const announced = Promise.race([start.run().then((): StartOutcome => 'ready'), ended]).then(async (outcome) => {
      if (outcome === 'ready') await announce(node, spec, onReady);
      return outcome;
    });

    // Step 5: start the jobs.
    const jobs = startJobs !== undefined && (await untilJobsMayRun(node, announced)) ? startJobs() : undefined;

    // Step 6: wait for the end. After a failure, running jobs do not get the grace period `shutdownWaitMs`.
    await Promise.all([announced, ended]).catch(async (cause: unknown) => {
      if (node.status().state === 'running') await jobs?.close();
      throw cause;
    });
    await jobs?.close(spec.shutdownWaitMs);
  } finally {
    start.cancelTimeout();
    await node.close();
  }
  await closed;
}

async function announce(node: Node, { readyFile, options }: NodeSpec, onReady: RunHooks['onReady']): Promise<void> {
  const ready = readyDocument(node);
  if (readyFile !== undefined) await writeReady(readyFile, ready);
  onReady(ready, node);
  optimizeEarly(options.roles);
}

/**
 * Waits until jobs may start, which is normally when the node has been announced. But jobs need only the role kv, so a
 * node that was a member before starts them as soon as kv is ready, without waiting for its other roles. Returns false
 * if the node ends first.
 */
async function untilJobsMayRun(node: Node, announced: Promise<StartOutcome>): Promise<boolean> {
  const hasKv = (): boolean => {
    const { state, wasMember, notReady } = node.status();
    return state === 'running' && wasMember === true && notReady.every(({ role }) => role !== 'kv');
  };
  const polling = new AbortController();
  const kvReady = waitFor(hasKv, { timeoutMs: Infinity, everyMs: 1_000, signal: polling.signal });
  return (await Promise.race([announced, kvReady]).finally(() => polling.abort())) !== 'ended';
}

/** Returns a logger that also passes every line to the view, whatever the log level is. */
function teeToView(view: TerminalView, logger: NodeLogger): NodeLogger {
  return {
    ...logger,
    log(...line) {
      logger.log(...line);
      view.log(...line);
    },
  };
}

async function makeRole({ name, url, options }: OwnRoleSpec): Promise<Role> {
  const { importRole } = await import('../../roles/load.ts');
  const factory = await importRole(url, name);
  return factory(options);
}

/**
 * Handles SIGHUP. If a step fails, its settings keep their old values, the error is logged, and the remaining steps
 * still run.
 */
async function reloadNode(
  node: Node,
  logger: NodeLogger,
  readLevel: () => Promise<LogLevel | 'silent'>,
): Promise<void> {
  const steps: readonly (() => unknown)[] = [
    () => logger.reopen(),
    async () => logger.setLevel(await readLevel()),
    () => node.reload(),
  ];
  for (const step of steps) {
    try {
      await step();
    } catch (thrown) {
      const { code, message } = toGrpError(thrown);
      logger.log('error', 'node.reload-failed', { code, message });
    }
  }
}

function readyDocument(node: Node): ReadyDocument {
  const { ports, web, notReady } = node.status();
  // Scripts parse this document, so `waitsFor` is limited to the reasons that published releases report in it.
  const waitsFor = notReady.find(
    ({ code }) => code === 'unfounded' || code === 'not-added' || code === 'other-group',
  )?.reason;
  return { pid: process.pid, name: node.name, http: node.http, ports, ...defined({ web, waitsFor }) };
}

/** Writes the ready file through a rename, so that a script that polls for it never reads a partial document. */
async function writeReady(file: string, ready: ReadyDocument): Promise<void> {
  // `isPlain` gives the directory normal permissions, instead of the private ones of a data directory.
  await makeFolder(dirname(file), { isPlain: true });
  const { replaceFile } = await import('@grp/storage/internal/node');
  await replaceFile(file, `${JSON.stringify(ready)}\n`, 0o666);
}
