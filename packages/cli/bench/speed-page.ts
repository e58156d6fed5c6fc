// The part of a run of `all.ts` that `docs/speed.md` shows: the rows that help somebody to choose, each figure once.
import { readFileSync } from 'node:fs';
import { runText, type Run } from './sections.ts';

/** The title of each row, in the order of the page, and the peers beside it. */
export const pageRows: readonly (readonly [what: string, ...peers: string[]])[] = [
  ['Membership: crash known to all of 5 members', 'Serf'],
  ['Membership: crash known to all of 5 members, without a key', 'with a key'],
  ['Group of 4: agreed message of 100 bytes', 'corosync', 'NATS'],
  ['Group of 4: agreed message of 100 bytes, without a key', 'with a key'],
  ['Group of 4: agreed message of 100 bytes, latency', 'corosync', 'NATS'],
  ['Group of 4: safe message of 100 bytes'],
  ['Group of 4: pause in deliveries after the leader is killed'],
  ['Messenger: one message reaches 100 clients, FIFO order', 'ngircd', 'bare sockets'],
  ['Log: write, 1 client, latency', 'etcd', 'NATS'],
  ['Log: write, 64 clients', 'etcd'],
  ['Log: write, 64 clients, without a key', 'etcd', 'with a key'],
  ['Log: write, 64 clients, only grp waits for fsync', 'NATS'],
  ['Log: pause in writes after the leader is killed', 'etcd'],
  ['Chat: message, 64 clients', 'etcd'],
  ['Chat: message, 64 clients, without a key', 'etcd', 'with a key'],
  ['Key-value store: put, 1 client, latency', 'etcd', 'NATS'],
  ['Key-value store: put, 64 clients', 'etcd', 'NATS'],
  ['Key-value store: put, 64 clients, without a key', 'etcd', 'with a key'],
  ['Key-value store: put, 64 clients, p99 latency', 'etcd', 'NATS'],
  ['Key-value store: put, 1,000 clients', 'etcd'],
  ['Key-value store: get, 64 clients', 'etcd', 'NATS'],
  ['Key-value store: hand over a lock, 1 client', 'etcd'],
  ['Command: grp kv get', 'etcdctl', 'without a key', 'Node.js with oclif'],
  ['In the process: openKv, put on the leader, latency', 'etcd3 on etcd'],
  ['In the process: openKv with a thread, put on the leader, latency'],
  ['Files: put 4 KiB, 32 at once', 'Ceph'],
  ['Files: get 4 KiB, 32 at once', 'Ceph'],
  ['Files: get 1 MiB into new memory, 4 at once', 'Ceph'],
  ['Files: get 1 MiB through S3, 4 at once'],
  ['Files: put 512 MiB', 'Ceph'],
  ['Files: get 512 MiB', 'Ceph'],
  ['Files: get 512 MiB, without a key', 'with a key'],
  ['Memory: idle node with the key-value store', 'etcd'],
  ['Memory: idle node with the key-value store, private', 'etcd'],
  // Only a run with --long has the others.
  ['Memory: idle program with openKv and a thread', 'no thread'],
  ['Memory: node with 1,000,000 keys'],
  ['Start: node with 1,000,000 keys'],
  ['Start: node with 1,000,000 objects'],
  ["In the process: delay of the leader's event loop, 1,000,000 keys, longest"],
  ['In the process: elections in all turns, 1,000,000 keys'],
  ['Files: refill a server with 16 files of 64 MiB'],
  ['Files: fill a new server, 2,500 files of 200 KB', 'repair'],
  ['Files: put while a new server is filled, p99', 'repair'],
  ['Files: get while a new server is filled, p99', 'repair'],
  ['RTT 1 ms: put, 1 client at the leader, latency', 'etcd'],
  ['RTT 80 ms: put, 1,000 clients', 'etcd'],
  ['10 Mbit/s: put of 700 KB', 'etcd'],
  ['10 Mbit/s: key-value store, backlog after an outage', 'etcd'],
  ['1 Mbit/s: snapshot of 10 MB, bytes for each useful one', 'etcd'],
  ['1 Mbit/s at the leader of kv: calls that succeed from 20 s on', 'etcd'],
];

/** The release, the machine and these rows, in Markdown. */
export function pageText(run: Run): string {
  const manifest = readFileSync(new URL('../package.json', import.meta.url), 'utf8');
  const { version } = JSON.parse(manifest) as { readonly version: string };

  const table = pageRows.flatMap(([what, ...shown]) => {
    const figure = run.table.find((one) => one.what === what);
    if (figure === undefined) return [];
    return [{ ...figure, peers: Object.fromEntries(shown.map((peer) => [peer, figure.peers?.[peer] ?? []])) }];
  });
  return `Release: grp ${version}.\n${runText({ ...run, table })}`;
}
