import type { Kv, KvConfig, KvService } from '@grp/kv';
import { invariant, loggerOf } from '@grp/core';
import { assembleNode, realParts } from '../assemble.ts';
import type { NodeOptions } from '../options.ts';
import type { RoleTable } from '../role.ts';
import { httpOffset, roles } from '../roles.ts';

/** The options of a server of the store. The others are those of `createNode`. */
export interface OpenKvOptions extends Omit<NodeOptions, 'roles' | 'dataDir' | 'config'> {
  /** The folder for this server's copy. Only one process can use it. */
  readonly dataDir: string;
  /** Limits of the store, the same on all servers. */
  readonly limits?: Partial<KvConfig> | undefined;
  /** How long to wait for the other servers (default 60 s). */
  readonly timeoutMs?: number | undefined;
}

/** After this time, `openKv` says what it waits for. Usually it takes about a second. */
const quietMs = 5_000;
const defaultBind = '127.0.0.1:7946';

/** The address for `join` of a node that prints the URL of its HTTP API. Other addresses stay as they are. */
function seedOf(address: string): string {
  const url = /^https?:\/\//.test(address) ? URL.parse(address) : null;
  const port = Number(url?.port) - httpOffset;
  return url !== null && port > 0 ? `${url.hostname}:${port}` : address;
}

/**
 * Starts one of the servers of a replicated store in this process. Resolves when the store answers. If this takes more
 * than 5 seconds, a warning of the process says which servers are missing, or a given logger does.
 * @throws GrpError as `createNode`; KV_UNAVAILABLE if the other servers did not start in time
 * @example
 * const seeds = ['10.0.0.1:7946', '10.0.0.2:7946', '10.0.0.3:7946'];
 * await using kv = await openKv({ bind: '10.0.0.1:7946', join: seeds, expect: 3, dataDir: 'data' });
 * await kv.put('colour', 'blue');
 */
export async function openKv({ limits, timeoutMs = 60_000, join = [], ...options }: OpenKvOptions): Promise<Kv> {
  const parts = realParts();
  const { clock } = parts;
  let service: KvService | undefined;
  const table: RoleTable = {
    ...roles,
    kv: {
      ...roles.kv,
      async build(context) {
        const { buildKv } = await import('./role-kv.ts');
        const built = await buildKv(context, limits);
        ({ service } = built);
        return built.role;
      },
    },
  };
  const node = await assembleNode({ ...options, join: join.map(seedOf), roles: ['swim', 'kv'] }, parts, table);
  const cancel = clock.wakeAt(clock.now() + quietMs, () => {
    const { notReady } = node.status();
    const { reason } = notReady.find(({ role }) => role === 'kv') ?? { reason: 'no majority of the servers answers' };
    const { bind = defaultBind, logger } = options;
    const text = `The store at ${bind} is not open yet, because ${reason}.`;
    if (logger === undefined) process.emitWarning(text, { type: 'GrpWarning', code: 'KV_WAITING' });
    else loggerOf(logger).log('warn', 'kv.waiting', { reason });
  });
  try {
    await node.start();
    invariant(service !== undefined, 'the role has been built');
    await service.barrier({ timeoutMs });
    const { Kv: Client } = await import('@grp/kv');
    return new Client(service, { clock, onClose: () => node.stop() });
  } catch (cause) {
    await node.stop({ leave: false });
    throw cause;
  } finally {
    cancel();
  }
}
