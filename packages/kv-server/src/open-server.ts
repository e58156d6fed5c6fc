// Opens a server of the store on the thread that calls it.
import { defineErrors, GrpError, systemClock, type Clock } from '@grp/core';
import { guardedLogger, is, Stalls, type Stall, opening, type Check } from '@grp/core/edge';
import { createHost, type Host, type HostOptions, type Role } from '@grp/host';
import { withOptionNames } from '@grp/host/api';
import { httpOffset, isRoleList, isWaitMs, splitOptions, withDefault } from '@grp/host/internal';
import type { Kv, KvService } from '@grp/kv';
import { swim } from '@grp/swim-server';
import { kv } from './definition.ts';
import type { KvRoleOptions } from './options.ts';
import type { OwnServer } from './shared-server.ts';

/** The options of `openKv` that the server itself takes. */
export interface ServerOptions
  extends Omit<HostOptions, 'roles' | 'dataDir' | 'config'>, Omit<KvRoleOptions, 'config'> {
  /** Settings of `hostConfig` and `kvServiceConfig`. */
  readonly config?: (HostOptions['config'] & KvRoleOptions['config']) | undefined;
  /** Further roles, such as `httpApi()` for the command line and `connectKv`, or `swim()` with options (default: none). */
  readonly roles?: readonly Role[] | undefined;
  /** The directory for this server's replica. Only one process can use it, unless they `share` it. */
  readonly dataDir: string;
  /**
   * Processes with the same `dataDir` share one server: one runs it, the others use it, and one of them takes it over when
   * that process ends (default: true in a worker of `node:cluster`, as with the cluster mode of pm2).
   */
  readonly share?: boolean | undefined;
  /** How long to wait for the other servers (default 60 s). */
  readonly timeoutMs?: number | undefined;
}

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
    hint: 'Call openKv in the program, and serveKvThread in the file that its option thread names.',
  },
});

/** After this time, `openKv` says what it waits for. Usually it takes about a second. */
const quietMs = 5_000;
const timeoutMsDefault = 60_000;
const defaultBind = '127.0.0.1:7946';

/** The address for `join` of a node that prints the URL of its HTTP API. Other addresses stay as they are. */
function parseSeed(address: string): string {
  const url = typeof address === 'string' && /^https?:\/\//.test(address) ? URL.parse(address) : null;
  const port = Number(url?.port) - httpOffset;
  return url !== null && port > 0 ? `${url.hostname}:${port}` : address;
}

/** Checks the options of a server, and those that the caller adds. @throws GrpError ARGUMENT_INVALID, OPTION_UNKNOWN */
export function checkServerOptions<Options extends ServerOptions>(
  given: Options,
  more: Readonly<Record<string, Check>> = {},
): ReturnType<typeof splitOptions<Options>> {
  return splitOptions('openKv', given, kv.definition, {
    roles: isRoleList,
    share: is.flag,
    timeoutMs: isWaitMs,
    ...more,
  });
}

/** Starts the server on this thread. @throws GrpError as `openKv` */
export async function openServer(given: ServerOptions): Promise<Kv> {
  const { all, host, role } = await checkServerOptions(given);
  const { share, roles = [], join, signal } = all;
  const clock = systemClock();
  const timeoutMs = all.timeoutMs ?? timeoutMsDefault;
  let options: HostOptions = {
    ...host,
    join: Array.isArray(join) ? join.map(parseSeed) : join,
    roles: [...withDefault(roles, swim()), kv(role)],
  };
  const build = (): Promise<OwnServer> => buildServer(options, timeoutMs, clock);
  const open = (): Promise<Kv> =>
    share ? openWithOthers(all, { build, timeoutMs, clock }) : openAlone(all, build, clock);
  // A new server of a store of release 0.1.0 learns the first limits from the log, and then reads it again.
  const again = (cause: unknown): Promise<Kv> =>
    cause instanceof GrpError && cause.code === 'NODE_LIMITS_DIFFER' ? open() : Promise.reject(cause);
  const store = await opening(signal, () => open().catch(again));
  options = { ...options, signal: undefined }; // a later takeover is no part of the opening
  return store;
}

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

async function openWithOthers(
  options: ServerOptions,
  parts: { readonly build: () => Promise<OwnServer>; readonly timeoutMs: number; readonly clock: Clock },
): Promise<Kv> {
  // All workers wait during a takeover, so the code of the server is loaded now.
  await Promise.all([import('./role.ts'), import('@grp/host/raft'), import('@grp/swim/portable')]);
  const { openShared } = await import('./shared-server.ts');
  const { dataDir, name, bind, join, expect, limits, signal, logger, onError } = options;
  const settings = JSON.stringify({ name, bind, join, expect, limits });
  const warn = (code: string, text: string): void => warnOf(options, { code, text, event: 'kv.shared', reason: text });
  return openShared({ ...parts, dataDir, address: bind ?? defaultBind, settings, warn, signal, logger, onError });
}

/** Locks the data directory, and opens the ports. */
async function buildServer(options: HostOptions, timeoutMs: number, clock: Clock): Promise<OwnServer> {
  const { signal } = options;
  const host = await createHost(options);
  const service = host.service(kv)?.backend as KvService;
  const sayWhy = (): void => {
    const { notReady } = host.status();
    const problem = notReady.find(({ role }) => role === 'kv');
    const reason = withOptionNames(problem?.reason ?? 'no majority of the servers responds');
    const text = `The store at ${options.bind ?? defaultBind} is not open yet, because ${reason}.`;
    warnOf(options, { code: 'KV_WAITING', text, event: 'kv.waiting', reason });
  };
  const failure = async () => (host.status().state.startsWith('stop') ? host.closed : undefined);
  return {
    service,
    async start() {
      const cancel = clock.wakeAt(clock.now() + quietMs, sayWhy);
      try {
        await host.start({ signal });
        await service.barrier({ timeoutMs, signal });
      } catch (cause) {
        throw (await failure()) ?? cause;
      } finally {
        cancel();
      }
      const cause = await failure();
      if (cause !== undefined) throw cause;
      warnOfOutages(host, options, clock);
    },
    stop: (how) => host.stop(how),
    closed: host.closed,
  };
}

/** Gives the warning NO_PROGRESS, as clients of other servers do. It follows the server's state, which costs requests nothing. */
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

/** Writes a warning to the given logger, otherwise as one of the process. */
function warnOf(
  { logger }: Pick<ServerOptions, 'logger'>,
  { code, text, event, reason }: Readonly<Record<'code' | 'text' | 'event' | 'reason', string>>,
): void {
  if (logger === undefined) process.emitWarning(text, { type: 'GrpWarning', code });
  else guardedLogger(logger).log('warn', event, { reason });
}
