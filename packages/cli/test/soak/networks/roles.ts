// What it means that a role works. Each check uses every node, with messages longer than a datagram where it can.
import type { ChildProcess } from 'node:child_process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { formatAddress } from '@grp/core';
import { parseAddress } from '@grp/core/internal';
import { until } from '@grp/testkit/until';
import { type Servers } from '../../support/servers.ts';

/** The nodes that must work. */
export interface Cluster {
  readonly servers: Servers;
  readonly hosts: readonly number[];
  /** The advertised base address of each. */
  readonly addresses: readonly string[];
}

export const clientHost = 5;
const timeoutMs = 10_000;
const long = 'x'.repeat(2_000);

/** @throws Error with the node's response */
async function ask(
  servers: Servers,
  host: number,
  method: string,
  path: string,
  body?: object | string,
): Promise<string> {
  const response = await servers.ask(host, method, path, body);
  if (response.code >= 300) throw new Error(response.body);
  return response.body;
}

/** Repeats a check, because leaders and votes still move after a start. @throws Error its last one */
async function soon(check: () => Promise<void>): Promise<void> {
  let last: unknown;
  const passes = (): Promise<boolean> =>
    check().then(
      () => true,
      (cause: unknown) => ((last = cause), false),
    );
  await until(passes, '', timeoutMs).catch(() => Promise.reject(last as Error));
}

function portAbove(address: string, offset: number): string {
  const { host, port } = parseAddress(address);
  return formatAddress(host, port + offset);
}

interface Client {
  readonly child: ChildProcess;
  /** @throws Error with its last line */
  readonly says: (line: string) => Promise<void>;
}

function startClient(servers: Servers, host: number, args: readonly string[]): Client {
  const words = [process.execPath, ...process.execArgv, fileURLToPath(new URL('client.ts', import.meta.url)), ...args];
  const child = servers.run(host, `'${words.join("' '")}'`, { stdio: ['pipe', 'pipe', 'inherit'] });
  const lines: string[] = [];
  let isOver = false;
  const reader = createInterface({ input: child.stdout as NodeJS.ReadableStream });
  reader.on('line', (line) => lines.push(line)).on('close', () => (isOver = true));
  const says = async (line: string): Promise<void> => {
    await until(() => isOver || lines.includes(line), `the client on host ${host} says ${line}`, 6 * timeoutMs);
    if (!lines.includes(line)) throw new Error(lines.at(-1));
  };
  return { child, says };
}

/** In this order, because the last one freezes the first node. @throws Error the first error that a user gets */
export const roleChecks: Readonly<Record<string, (cluster: Cluster) => Promise<void>>> = {
  // Queries and their acknowledgements travel only in datagrams.
  async swim({ servers, hosts }) {
    for (const host of hosts) {
      await soon(async () => {
        const body = await ask(servers, host, 'POST', '/v1/swim/query', { name: 'who', timeoutMs: 1_000 });
        const { acknowledgements } = JSON.parse(body) as { readonly acknowledgements: readonly unknown[] };
        if (acknowledgements.length < hosts.length) throw new Error(`a query of host ${host} gets ${body}`);
      });
    }
  },
  async gms({ servers, hosts }) {
    for (const host of hosts) await ask(servers, host, 'POST', '/v1/gms/mcast', { payload: long, timeoutMs: 2_500 });
    await soon(async () => {
      const views = await Promise.all(hosts.map((host) => ask(servers, host, 'GET', '/v1/gms/view')));
      const delivered = views.map((view) => JSON.stringify((JSON.parse(view) as { delivered: unknown }).delivered));
      if (new Set(delivered).size > 1) throw new Error(`the members have delivered ${delivered.join(', ')}`);
    });
  },
  async kv({ servers, hosts }) {
    const entry = { key: btoa('key'), value: btoa(long) };
    for (const host of hosts) await soon(async () => void (await ask(servers, host, 'POST', '/v1/kv/put', entry)));
  },
  // Longer than what the log holds, so that the file servers send it to each other.
  async dfs({ servers, hosts }) {
    const content = long.repeat(50);
    for (const [index, host] of hosts.entries()) {
      await soon(async () => {
        await ask(servers, host, 'PUT', `/v1/dfs/files/from-${host}`, content);
        const read = await ask(servers, hosts.at(index - 1) ?? host, 'GET', `/v1/dfs/files/from-${host}`);
        if (read !== content) throw new Error(`the file of host ${host} has changed`);
      });
    }
  },
  chat: ({ servers, addresses }) =>
    startClient(servers, clientHost, ['chat', ...addresses.map((one) => portAbove(one, 5))]).says('done'),
  // Two messengers meet through the tracker, and then talk without it.
  async tracker({ servers, addresses }) {
    const tracker = portAbove(addresses[0] ?? '', 3);
    const clients = [2, 3].map((host) => startClient(servers, host, [tracker, `person${host}`]));
    await Promise.all(clients.map(({ says }) => says('joined')));
    servers.signal(1, 'SIGSTOP');
    for (const { child } of clients) child.stdin?.write('\n');
    await Promise.all(clients.map(({ says }) => says('done')));
  },
};
