import type { Command } from '@oclif/core';
import { backupCommands } from './commands/backup/index.ts';
import { benchCommands } from './commands/bench/index.ts';
import { chatCommands } from './commands/chat/index.ts';
import { clusterCommands } from './commands/cluster/index.ts';
import { Completion } from './commands/completion/index.ts';
import { consoleCommands } from './commands/console/index.ts';
import { demoCommands } from './commands/demo/index.ts';
import { dfsCommands } from './commands/dfs/index.ts';
import { doctorCommands } from './commands/doctor/index.ts';
import { gmsCommands } from './commands/gms/index.ts';
import { jobCommands } from './commands/job/index.ts';
import { kvCommands } from './commands/kv/index.ts';
import { labCommands } from './commands/lab/index.ts';
import { messengerCommands } from './commands/messenger/index.ts';
import { metricsCommands } from './commands/metrics/index.ts';
import { nodeCommands } from './commands/node/index.ts';
import { raftCommands } from './commands/raft/index.ts';
import { simCommands } from './commands/sim/index.ts';
import { swimCommands } from './commands/swim/index.ts';
import { topCommands } from './commands/top/index.ts';
import { trackerCommands } from './commands/tracker/index.ts';

const commands = {
  ...nodeCommands,
  ...clusterCommands,
  ...swimCommands,
  ...gmsCommands,
  ...chatCommands,
  ...raftCommands,
  ...dfsCommands,
  ...kvCommands,
  ...jobCommands,
  ...labCommands,
  ...simCommands,
  ...metricsCommands,
  ...messengerCommands,
  ...trackerCommands,
  ...backupCommands,
  ...benchCommands,
  ...consoleCommands,
  ...doctorCommands,
  ...topCommands,
  ...demoCommands,
  completion: Completion,
} satisfies Record<string, Command.Class>;

for (const [id, command] of Object.entries(commands)) {
  const { ownIds = [] } = command as { readonly ownIds?: readonly string[] };
  Object.defineProperty(command, 'ownIds', { value: [...ownIds, id], configurable: true }); // not for oclif's manifest
}

/** TypeScript does not see the names of commands that are made from routes. Released types have these. */
type FromRoutes = {
  'swim:join': Command.Class;
  'swim:bandwidth': Command.Class;
  'swim:reset': Command.Class;
  'swim:rtt': Command.Class;
  'swim:query': Command.Class;
  'raft:status': Command.Class;
  'raft:promote': Command.Class;
  'raft:remove': Command.Class;
  'raft:transfer': Command.Class;
  'raft:snapshot': Command.Class;
  'dfs:ls': Command.Class;
  'dfs:store': Command.Class;
  'dfs:versions': Command.Class;
  'dfs:stat': Command.Class;
  'tracker:groups': Command.Class;
  'tracker:members': Command.Class;
  'tracker:metrics': Command.Class;
  'tracker:kick': Command.Class;
  'tracker:ban': Command.Class;
  'tracker:invite': Command.Class;
};

/** All commands, by noun and verb. Large modules are imported inside `run`, so that help and errors stay fast. */
export const COMMANDS = commands as typeof commands & FromRoutes;
