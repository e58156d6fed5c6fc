import { writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { type LogLevel, defined, systemClock } from '@grp/core';
import { seedBindHint } from '@grp/core/internal';
import { withResolvers } from '@grp/core/compat';
import { readsFlags } from '@grp/host/api';
import type { Node, NodeLogger, NodeOptions, Role } from '@grp/node';
import { makeFolder } from '../../client/cluster-state.ts';
import { consoleFolder } from '../console/page.ts';
import { cliError } from '../../frame/errors.ts';
import { toGrpError, armSignals } from '../../frame/exit.ts';
import { waitFor } from '../../frame/wait.ts';
import { isBusy } from '../../entry.ts';
import { whenPresent } from './late-start.ts';
import type { TerminalView } from './terminal-view.ts';

/**
 * Garbage is collected when the heap has grown by this share of the used memory. By default, V8 lets the heap grow to a
 * multiple if the machine has room. But a node shares the machine with other programs. With the usual share, a node
 * with files would spend a third of its time on it.
 */
const garbagePercent = { usual: 20, dfs: 60 };

/** The options of a node process as JSON. It has no secrets, only the names of their files. */
export interface NodeSpec {
  readonly options: Omit<NodeOptions, 'logger' | 'keys' | 'keyring' | 'extraRoles' | 'signal' | 'onError'>;
  readonly ownRoles?: readonly OwnRoleSpec[] | undefined;
  readonly logFormat: 'pretty' | 'json';
  /** Default: `info`. */
  readonly logLevel?: LogLevel | undefined;
  /** Default: stderr. */
  readonly logFile?: string | undefined;
  /** This file is written when the node is ready. */
  readonly readyFile?: string | undefined;
  /** A file of jobs that this node runs. It needs the role kv. */
  readonly jobsFile?: string | undefined;
  /** How long running jobs may continue when the node is asked to stop (default 0). */
  readonly shutdownWaitMs?: number | undefined;
  /** The node ends if no seed responds within this time, or if its address, name or disk does not come. 0: never. */
  readonly joinTimeoutMs: number;
  /** True: this time also counts for replicated roles and former members, which otherwise wait without a limit. */
  readonly isTimeoutGiven?: boolean | undefined;
}

/** A role that does not belong to grp. */
export interface OwnRoleSpec {
  readonly name: string;
  /** The `file:` URL of its module. */
  readonly url: string;
  readonly options: Readonly<Record<string, unknown>>;
  /** Whether it keeps a replicated log. */
  readonly isReplicated?: boolean | undefined;
  /** The distance of its port from the base port, if it has one. */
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
  /** If the node waits for other nodes to create a group: how many are there. */
  readonly waitsFor?: string;
}

export interface RunHooks {
  /** Called when the node has started and joined, although a role may lack its leader. It handles signals by then. */
  readonly onReady: (ready: ReadyDocument, node: Node) => void;
  /** Shows the node to a person. */
  readonly view?: TerminalView | undefined;
  /** True: the view takes the place of the log, until a log level is given. */
  readonly isLogHidden?: boolean | undefined;
  /** Reads the log level again from its source. */
  readonly readLogLevel: () => Promise<LogLevel | undefined>;
}

/**
 * Runs a node in this process until a SIGINT or SIGTERM, a request over HTTP, or an error ends it. SIGHUP never ends
 * the process. It opens the log file again, and reads log level, keys and certificates again.
 * @throws GrpError the error that has ended the node; CLI_JOIN_TIMEOUT if no seed has responded in time
 */
export async function runNode(spec: NodeSpec, hooks: RunHooks): Promise<void> {
  const { onReady, view } = hooks;
  const usualLevel = hooks.isLogHidden === true ? 'silent' : 'info';
  const { roles } = spec.options;
  if (!isBusy(roles)) {
    setFlagsFromString(`--heap-growing-percent=${garbagePercent[roles.includes('dfs') ? 'dfs' : 'usual']}`);
  }
  const interruption = armSignals();
  let reload = async (): Promise<void> => {};
  const onHangup = (): void => void reload();
  process.on('SIGHUP', onHangup);
  try {
    const scheduled = spec.jobsFile === undefined ? undefined : await import('../job/node-jobs.ts');
    const jobs = await scheduled?.readJobsFile(spec.jobsFile as string);
    const extraRoles = await Promise.all((spec.ownRoles ?? []).map(makeRole));
    const { createNode, createLogger } = await import('@grp/node');
    const log = createLogger({ format: spec.logFormat, level: spec.logLevel ?? usualLevel, file: spec.logFile });
    const logger = Object.assign(view === undefined ? log : shownIn(view, log), { [readsFlags]: true });
    // The log has each error that `onError` gets.
    const options = { console: consoleFolder(), ...spec.options, extraRoles, logger, onError: () => {} };
    const retryOptions = { timeoutMs: spec.joinTimeoutMs, signal: interruption.signal, clock: systemClock(), logger };
    const node = await whenPresent(() => createNode(options), retryOptions);
    if (node === undefined) return;
    view?.follow(node);
    reload = () => reloadNode(node, logger, async () => (await hooks.readLogLevel()) ?? usualLevel);
    const stopped = node.closed.then((cause) => cause && Promise.reject(cause));
    stopped.catch(() => {}); // awaited below, perhaps after it has rejected
    const asked = interruption.wait();
    const join = limitJoin(node, spec);
    try {
      const ended = Promise.race([asked, stopped, join.late]).then(() => false);
      const announced = Promise.race([join.untilReady().then(() => true), ended]).then(async (isReady) => {
        if (!isReady) return false;
        const ready = readyDocument(node);
        if (spec.readyFile !== undefined) await writeReady(spec.readyFile, ready);
        onReady(ready, node);
        return true;
      });

      const tags = spec.options.roleOptions?.swim?.tags ?? spec.options.tags;
      const mayRunJobs = jobs !== undefined && (await untilJobsMayRun(node, announced));
      const running = mayRunJobs ? scheduled?.startJobs(jobs, { node, logger, tags }) : undefined;
      await Promise.all([announced, ended]).catch(async (cause: unknown) => {
        if (node.status().state === 'running') await running?.close();
        throw cause;
      });
      await running?.close(spec.shutdownWaitMs);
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

/** Jobs need only kv, so on a former member they wait for no other role. False: the node has ended before. */
async function untilJobsMayRun(node: Node, announced: Promise<boolean>): Promise<boolean> {
  const hasKv = (): boolean => {
    const { state, wasMember, notReady } = node.status();
    return state === 'running' && wasMember === true && notReady.every(({ role }) => role !== 'kv');
  };
  const over = new AbortController();
  const returned = waitFor(hasKv, { timeoutMs: Infinity, everyMs: 1_000, signal: over.signal });
  return (await Promise.race([announced, returned]).finally(() => over.abort())) === true;
}

function shownIn(view: TerminalView, logger: NodeLogger): NodeLogger {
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

/** Values that cannot be read are not changed, and the log has the reason. */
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

/** Starts a node. `late` rejects if it has not joined in time. */
function limitJoin(node: Node, { options, joinTimeoutMs, isTimeoutGiven = false }: NodeSpec) {
  const late = withResolvers<never>();
  late.promise.catch(() => {}); // nobody may be waiting for it
  let timer: NodeJS.Timeout | undefined;
  let isWaiting = true;
  const check = (): void => {
    const { silentSeeds, wasMember = false } = node.status();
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

function joinError(node: Node, options: NodeSpec['options'], joinTimeoutMs: number): Error {
  const { silentSeeds, notReady } = node.status();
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
  // Scripts read this document, so it names only what the released ones name.
  const waitsFor = notReady.find(
    ({ code }) => code === 'unfounded' || code === 'not-added' || code === 'other-group',
  )?.reason;
  return { pid: process.pid, name: node.name, http: node.http, ports, ...defined({ web, waitsFor }) };
}

async function writeReady(file: string, ready: ReadyDocument): Promise<void> {
  await makeFolder(dirname(file), { isPlain: true });
  const part = `${file}.${process.pid}.part`;
  await writeFile(part, `${JSON.stringify(ready)}\n`);
  await (await import('@grp/storage/node')).renameFile(part, file);
}
