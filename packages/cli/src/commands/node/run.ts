// Runs one node in the current process, from its creation to its shutdown. `grp node start` calls `runNode` directly.
// The nodes of `grp cluster up` are child processes, in which node-main.ts calls it with a `NodeSpec` from a file.
//
// `runNode` goes through these steps:
// 1. Load the jobs file and the user-defined roles, and open the log.
// 2. Create the node, and retry while its address, host name or disk is not available yet (late-start.ts).
// 3. Start the node, and wait until it has joined the cluster through a seed, which is an address in `--join`. This
//    wait is limited by the join timeout.
// 4. Announce the node: write the ready file and call `onReady`.
// 5. Start the scheduled jobs, if there are any. A node that was a member before may start them ahead of step 4.
// 6. Wait for a signal, a stop request or a fatal error. Then stop the jobs and close the node.
//
// A node's "roles" are the services that it runs: swim (membership), gms (a multicast group), and "replicated" roles
// such as kv, which each keep a Raft group. A node "was a member before" if its data directory remembers other members
// from an earlier run, so that it needs no seed.
import { dirname } from 'node:path';
import { type LogLevel, systemClock } from '@grp/core';
import { defined, seedBindHint, withResolvers } from '@grp/core/internal';
import { readsFlags } from '@grp/host/api';
import type { Node, NodeLogger, NodeOptions, Role } from '@grp/node';
import { makeFolder } from '../../client/cluster-state.ts';
import { consoleFolder } from '../console/page.ts';
import { cliError } from '../../frame/errors.ts';
import { toGrpError, armSignals } from '../../frame/exit.ts';
import { waitFor } from '../../frame/wait.ts';
import { optimizeEarly, setHeapGrowth } from './engine.ts';
import { whenPresent } from './late-start.ts';
import type { TerminalView } from './terminal-view.ts';

/**
 * Everything that is needed to run a node process. `cluster up` stores it as JSON, so it contains no secrets, only the
 * names of the files that hold them.
 */
export interface NodeSpec {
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
  /**
   * How long the node waits for a seed to respond before it fails. The same limit applies separately to the wait for
   * its address, host name or disk. 0 means no limit.
   */
  readonly joinTimeoutMs: number;
  /**
   * True if the user has set the timeout explicitly. It then also applies to replicated roles and to nodes that were
   * members before, which otherwise wait for their seeds without a limit.
   */
  readonly isTimeoutGiven?: boolean | undefined;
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
  const { onReady, view } = hooks;
  const defaultLevel = hooks.isLogHidden === true ? 'silent' : 'info';
  const { roles } = spec.options;
  setHeapGrowth(roles);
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
    const { createNode, createLogger } = await import('@grp/node');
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

    // `node.closed` resolves to the fatal error, if there was one. `stopped` rejects with it instead.
    const stopped = node.closed.then((cause) => cause && Promise.reject(cause));
    // Prevent an unhandled rejection: the promise may reject before it is awaited below.
    stopped.catch(() => {});
    const interrupted = interruption.wait();
    const join = limitJoin(node, spec);
    try {
      // Steps 3 and 4: start and announce the node. `ended` resolves on a signal or a clean stop, and rejects on a
      // fatal error or the join timeout. `announced` resolves to true after the announcement, or to false if the node
      // ends before that.
      const ended = Promise.race([interrupted, stopped, join.late]).then(() => false);
      const announced = Promise.race([join.untilReady().then(() => true), ended]).then(async (isReady) => {
        if (!isReady) return false;
        const ready = readyDocument(node);
        if (spec.readyFile !== undefined) await writeReady(spec.readyFile, ready);
        onReady(ready, node);
        optimizeEarly(roles);
        return true;
      });

      // Step 5: start the jobs.
      const tags = spec.options.roleOptions?.swim?.tags ?? spec.options.tags;
      const mayRunJobs = jobs !== undefined && (await untilJobsMayRun(node, announced));
      const runningJobs = mayRunJobs ? jobsModule?.startJobs(jobs, { node, logger, tags }) : undefined;

      // Step 6: wait for the end. After a failure, running jobs do not get the grace period `shutdownWaitMs`.
      await Promise.all([announced, ended]).catch(async (cause: unknown) => {
        if (node.status().state === 'running') await runningJobs?.close();
        throw cause;
      });
      await runningJobs?.close(spec.shutdownWaitMs);
    } finally {
      join.cancel();
      await node.close();
    }
    await stopped;
  } finally {
    view?.close();
    process.off('SIGHUP', onHangup);
    interruption.disarm();
  }
}

/**
 * Waits until jobs may start, which is normally when the node has been announced. But jobs need only the role kv, so a
 * node that was a member before starts them as soon as kv is ready, without waiting for its other roles. Returns false
 * if the node ends first.
 */
async function untilJobsMayRun(node: Node, announced: Promise<boolean>): Promise<boolean> {
  const hasKv = (): boolean => {
    const { state, wasMember, notReady } = node.status();
    return state === 'running' && wasMember === true && notReady.every(({ role }) => role !== 'kv');
  };
  const polling = new AbortController();
  const kvReady = waitFor(hasKv, { timeoutMs: Infinity, everyMs: 1_000, signal: polling.signal });
  return (await Promise.race([announced, kvReady]).finally(() => polling.abort())) === true;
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

/**
 * Applies the join timeout to the start of a node. Returns:
 * - `untilReady`, which starts the node and the timer, and resolves when the node has joined and its roles have
 *   started.
 * - `late`, a promise that rejects if the node has not joined when the timer fires.
 * - `cancel`, which stops the timer.
 */
function limitJoin(node: Node, { options, joinTimeoutMs, isTimeoutGiven = false }: NodeSpec) {
  const late = withResolvers<never>();
  late.promise.catch(() => {}); // prevents an unhandled rejection if nobody is waiting for it
  let timer: NodeJS.Timeout | undefined;
  let isWaiting = true;
  const check = (): void => {
    // `silentSeeds` lists the seeds that failed. It is undefined if the node has joined or has no seeds.
    const { silentSeeds, wasMember = false } = node.status();
    // `isWaiting` is true until `node.joined()` resolves. The default timeout applies only to a new node. An explicit
    // timeout also applies to a former member, and to a node with Raft groups, whose `joined()` can resolve before any
    // seed has responded.
    const isLate = isTimeoutGiven ? isWaiting || silentSeeds !== undefined : isWaiting && !wasMember;
    if (isLate) late.reject(joinError(node, options, joinTimeoutMs));
  };
  return {
    late: late.promise,
    async untilReady(): Promise<void> {
      await node.start();
      if (joinTimeoutMs > 0) timer = setTimeout(check, joinTimeoutMs);
      await Promise.race([node.joined(), late.promise]);
      isWaiting = false;
      await Promise.race([node.ready(), late.promise]);
    },
    cancel: (): void => clearTimeout(timer),
  };
}

/**
 * Builds the error for an expired join timeout: CLI_JOIN_TIMEOUT if the node has found no other member, and
 * GMS_NO_GROUP if it has found members but one of its roles has not joined its group.
 */
function joinError(node: Node, options: NodeSpec['options'], joinTimeoutMs: number): Error {
  const { silentSeeds, notReady } = node.status();
  // Prefer a reason that concerns joining: no seed has responded (`no-seed`), the Raft group has not been created or
  // found (`unfounded`), or the node cannot send to its multicast group (`group`).
  const waiting = notReady.find(({ code }) => ['no-seed', 'unfounded', 'group'].includes(code)) ?? notReady[0];
  const { role = options.roles.join(','), reason = '' } = waiting ?? {};
  const context = { role, seeds: (options.join ?? []).join(', '), timeoutMs: joinTimeoutMs };
  if (role === 'swim' || (node.swim?.members().length ?? 0) <= 1) {
    const seeds = silentSeeds?.join(', ') || context.seeds;
    const details = { context: { ...context, seeds } };
    const { hint } = cliError('CLI_JOIN_TIMEOUT', details);
    return cliError('CLI_JOIN_TIMEOUT', { ...details, hint: `${seedBindHint(silentSeeds ?? [])} ${hint}`.trimStart() });
  }
  const group = role === 'gms' ? (options.roleOptions?.gms?.group ?? options.group ?? 'default') : role;
  return cliError('GMS_NO_GROUP', { context: { ...context, group, reason } });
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
