// One server of bench/sqlite.ts: the state machine of examples/sqlite with its options, and counters around it.
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { peakBytes } from '@grp/testkit/peak-memory';
import type { DatabaseStateMachine } from '../src/index.ts';
import { openRaft } from '../src/nodejs/open-raft.ts';

const options = JSON.parse(process.argv[2] as string) as {
  id: string;
  servers: Record<string, string>;
  dataDir: string;
};
const { config, openDatabase } = (await import(process.argv[3] as string)) as {
  config: Record<string, number>;
  openDatabase: (directory: string) => DatabaseStateMachine;
};
const database = openDatabase(options.dataDir);
const counts = { applies: 0, restores: 0 };

const server = await openRaft({
  ...options,
  autopilot: true,
  config,
  stateMachine: {
    ...database,
    apply: (command: unknown, index: number, version: number) => (
      counts.applies++,
      database.apply(command, index, version)
    ),
    restore: async (parts: unknown, version: number) => (counts.restores++, database.restore(parts, version)),
  },
});

const calls = {
  facts: () => ({
    ...counts,
    term: server.raft.status().term,
    peakMegabytes: Math.round(peakBytes() / 1e6),
    databaseMebibytes: Math.round(statSync(join(options.dataDir, 'notes.sqlite')).size / 2 ** 20),
  }),
  verify: () => server.verify({ timeoutMs: 1_800_000 }),
  async snapshot() {
    const { appliedIndex } = server.raft.status();
    server.raft.snapshot();
    while (server.raft.status().snapshotIndex < appliedIndex) await pause(20);
    return true;
  },
};

/** What the benchmark can ask for. */
export type Calls = typeof calls;
export type Facts = ReturnType<Calls['facts']>;

process.on(
  'message',
  (name: keyof Calls) => void Promise.resolve(calls[name]()).then((result) => process.send?.(result)),
);
process.once('disconnect', () => process.exit(1));
await server.ready();
process.send?.('ready');
