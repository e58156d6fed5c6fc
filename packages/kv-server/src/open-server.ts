// Opens a server of the key-value store on the calling thread. `openKv` calls `openServer` directly, or through
// serve-thread.ts if the option `thread` is set.
//
// A "host" (`@grp/host`) is a node that runs inside the program, and its "roles" are the services that it provides. A
// server is a host with the roles swim (membership) and kv (the store). Opening it takes two steps: `buildServer` locks
// the data directory and opens the ports, and `start` joins the cluster and waits until the store responds. With the
// option `share`, shared-server.ts decides which process performs these steps, and when.
import { defineErrors, GrpError, systemClock, type Clock, type Check } from '@grp/core';
import { guardedLogger, is, Stalls, type Stall, opening } from '@grp/core/internal';
import { createHost, type Host, type HostOptions, type Role } from '@grp/host';
import { withOptionNames } from '@grp/host/api';
import { httpOffset, isRoleList, isWaitMs, splitOptions, withDefault } from '@grp/host/internal';
import type { Kv } from '@grp/kv';
import type { KvService } from '@grp/kv/internal';
import { swim } from '@grp/swim-server';
import { kv } from './definition.ts';
import type { Feed, Follower } from './feed.ts';
import type { KvRoleOptions } from './options.ts';
import type { OwnServer } from './shared-server.ts';

/** The options of `openKv` that configure the server, whichever thread it runs on. */
export interface ServerOptions
  extends Omit<HostOptions, 'roles' | 'dataDir' | 'config'>, Omit<KvRoleOptions, 'config'> {
  /** Settings of `hostConfig` and `kvServiceConfig`. */
  readonly config?: (HostOptions['config'] & KvRoleOptions['config']) | undefined;
  /**
   * Additional roles to run (default: none). Add `httpApi()` so that the command line and `connectKv` can reach this
   * server. The role swim always runs, so add `swim()` only to give it options.
   */
  readonly roles?: readonly Role[] | undefined;
  /** The directory for this server's replica. Only one process can use it at a time, unless all set `share`. */
  readonly dataDir: string;
  /**
   * Lets processes with the same `dataDir` share one server. One process runs it and the others connect to it. When
   * that process ends, one of the others takes over (default: true in a worker of `node:cluster`, as with the cluster
   * mode of pm2).
   */
  readonly share?: boolean | undefined;
  /** How long to wait for the other servers (default 60 s). */
  readonly timeoutMs?: number | undefined;
}

/** The errors of a server that runs on a thread of its own (the option `thread`). */
export const threadError = defineErrors({
  KV_THREAD_ENDED: {
    kind: 'failure',
    message: 'The thread of the store has ended: $problem.',
    hint: 'Open the store again. Its data directory has all acknowledged writes, and may have the unanswered ones.',
  },
  KV_THREAD_OPTION: {
    kind: 'usage',
    message: 'The option $option cannot cross to the thread of the store, because it is no plain data.',
    hint: 'Give plain objects, lists, strings, numbers and bytes, or leave out the option thread.',
  },
  KV_THREAD_ROLE_MISSING: {
    kind: 'usage',
    message: 'The thread of the store cannot load the role $role.',
    hint: 'Export the role from a file of its own, and add "module: import.meta.url" to its definition. If the option thread is a URL, pass the role to serveKvThread in that file.',
  },
  KV_THREAD_BUNDLED: {
    kind: 'usage',
    message: 'The thread of the store has no file, because grp is bundled with the program.',
    hint: 'Bundle a second file that calls serveKvThread, and give its URL as the option thread. Or keep the packages of grp out of the bundle.',
  },
  KV_THREAD_MISUSED: {
    kind: 'usage',
    message: 'The thread of the store is set up wrongly: $problem.',
    hint: 'Call openNode or openKv in the program, and serveKvThread in the file that its option thread names.',
  },
});

/**
 * If opening takes longer than this, `openKv` warns and says what it is waiting for. It usually takes about a second.
 */
const warnAfterMs = 5_000;
const timeoutMsDefault = 60_000;
const defaultBind = '127.0.0.1:7946';

/**
 * Converts the URL of a node's HTTP API, which the node prints, into the address that `join` needs. Returns any other
 * address unchanged. The URL is assumed to have the default HTTP port: the node's own port plus `httpOffset`.
 */
function parseSeed(address: string): string {
  const url = typeof address === 'string' && /^https?:\/\//.test(address) ? URL.parse(address) : null;
  const port = Number(url?.port) - httpOffset;
  return url !== null && port > 0 ? `${url.hostname}:${port}` : address;
}

/**
 * Validates the options, and splits them into those for the `host` and those for the `role`. `all` has every option.
 * @param more checks for additional options that the caller accepts
 * @throws GrpError ARGUMENT_INVALID, OPTION_UNKNOWN
 */
export function checkServerOptions<Options extends ServerOptions>(
  given: Options,
  more: Readonly<Record<string, Check>> = {},
): ReturnType<typeof splitOptions<Options>> {
  return splitOptions('openKv', given, kv.definition, {
    roles: isRoleList,
    share: is.boolean,
    timeoutMs: isWaitMs,
    ...more,
  });
}

/**
 * Starts the server on this thread, or connects to a shared server.
 * @throws GrpError the errors of `openKv`
 */
export async function openServer(given: ServerOptions, follower?: Follower): Promise<Kv> {
  const { all, host, role } = await checkServerOptions(given);
  const { share, roles = [], join, signal } = all;
  const clock = systemClock();
  const timeoutMs = all.timeoutMs ?? timeoutMsDefault;
  let options: HostOptions = {
    ...host,
    join: Array.isArray(join) ? join.map(parseSeed) : join,
    roles: [...withDefault(roles, swim()), kv(role)],
  };
  const build = (): Promise<OwnServer> => buildServer(options, { timeoutMs, clock, follower });
  const open = (): Promise<Kv> =>
    share ? openWithOthers(all, { build, timeoutMs, clock, follower }) : openAlone(all, build, clock);

  // A stored log may lack the store's initial limits, in which case a new server may apply the log with the
  // wrong ones. When the server finds that out, it saves the leader's limits and stops with NODE_LIMITS_DIFFER. A
  // second start then replays the log with the right limits.
  const retryOnce = (cause: unknown): Promise<Kv> =>
    cause instanceof GrpError && cause.code === 'NODE_LIMITS_DIFFER' ? open() : Promise.reject(cause);
  const store = await opening(signal, () => open().catch(retryOnce));
  // `signal` cancels only the opening. It must not affect a later call of `build`, when this process takes over.
  options = { ...options, signal: undefined };
  return store;
}

interface ServerParts {
  readonly timeoutMs: number;
  readonly clock: Clock;
  readonly follower: Follower | undefined;
}

/** Starts a server that only this process uses. Closing the returned `Kv` stops it. */
async function openAlone(
  { logger, onError }: ServerOptions,
  build: () => Promise<OwnServer>,
  clock: Clock,
): Promise<Kv> {
  const server = await build();
  try {
    await server.start();
    const { Kv: Client } = await import('@grp/kv');
    const onClose = (): Promise<void> => server.stop({ leave: true });
    return new Client(server.service, { clock, logger, onError, onClose, ended: server.closed });
  } catch (cause) {
    await server.stop({ leave: false });
    throw cause;
  }
}

/** Opens the store with the option `share`: runs the server, or connects to the process that already does. */
async function openWithOthers(
  options: ServerOptions,
  parts: ServerParts & { readonly build: () => Promise<OwnServer> },
): Promise<Kv> {
  // Load the server's code now rather than during a takeover, when all processes would be waiting for it.
  await Promise.all([import('./role.ts'), import('@grp/host/internal/raft'), import('@grp/swim/internal')]);
  const { openShared } = await import('./shared-server.ts');
  const { dataDir, name, bind, join, expect, limits, signal, logger, onError } = options;
  // The processes compare these options, and warn if they differ.
  const settings = JSON.stringify({ name, bind, join, expect, limits });
  const warn = (code: string, text: string): void =>
    emitWarning(options, { code, text, event: 'kv.shared', reason: text });
  return openShared({ ...parts, dataDir, address: bind ?? defaultBind, settings, warn, signal, logger, onError });
}

/** Creates a server without starting it. This locks the data directory and opens the ports. */
async function buildServer(options: HostOptions, { timeoutMs, clock, follower }: ServerParts): Promise<OwnServer> {
  const { signal } = options;
  const host = await createHost(options);
  const service = host.service(kv)?.backend as KvService;
  const feeder = options.roles.find(({ definition }) => definition.name === follower?.role);
  const feed = feeder && (host.service(feeder) as Feed);
  if (follower !== undefined) feed?.(follower.onValue);
  const warnOfWaiting = (): void => {
    const { notReady } = host.status();
    const problem = notReady.find(({ role }) => role === 'kv');
    const reason = withOptionNames(problem?.reason ?? 'no majority of the servers responds');
    const text = `The store at ${options.bind ?? defaultBind} is not open yet, because ${reason}.`;
    emitWarning(options, { code: 'KV_WAITING', text, event: 'kv.waiting', reason });
  };
  // If the host has stopped, the error that stopped it explains more than the error of the interrupted call.
  const stopCause = async () => (host.status().state.startsWith('stop') ? host.closed : undefined);
  return {
    service,
    feed,
    async start() {
      const cancel = clock.wakeAt(clock.now() + warnAfterMs, warnOfWaiting);
      try {
        await host.start({ signal });
        // A read barrier succeeds only once the store has a leader and this replica has caught up.
        await service.barrier({ timeoutMs, signal });
      } catch (cause) {
        throw (await stopCause()) ?? cause;
      } finally {
        cancel();
      }
      const cause = await stopCause();
      if (cause !== undefined) throw cause;
      warnOfOutages(host, options, clock);
    },
    stop: (how) => host.stop(how),
    closed: host.closed,
  };
}

/**
 * Emits the warning NO_PROGRESS when the store stays unavailable, as a client of `connectKv` does. It follows the
 * readiness of the host instead of tracking each request, so it adds no cost to requests.
 */
function warnOfOutages(host: Host, { logger, bind = defaultBind }: HostOptions, clock: Clock): void {
  const stalls = new Stalls(clock, logger, 'kv.stalled');
  const describe = (): Stall | undefined => {
    const problem = host.status().notReady.find(({ role }) => role === 'kv');
    return (
      problem && { what: `The store at ${bind}`, waitsFor: `its servers, because ${withOptionNames(problem.reason)}` }
    );
  };
  stalls.set(describe, !host.status().ready);
  host.on('not-ready', () => stalls.set(describe, true));
  host.on('ready', () => {
    stalls.stop();
    stalls.progress();
  });
  void host.closed.then(() => stalls.stop());
}

/** Writes a warning to the program's logger, or emits it as a process warning if there is no logger. */
function emitWarning(
  { logger }: Pick<ServerOptions, 'logger'>,
  { code, text, event, reason }: Readonly<Record<'code' | 'text' | 'event' | 'reason', string>>,
): void {
  if (logger === undefined) process.emitWarning(text, { type: 'GrpWarning', code });
  else guardedLogger(logger).log('warn', event, { reason });
}
