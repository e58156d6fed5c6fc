// The table of all commands of `grp`, from which oclif (the CLI framework) loads them. Each topic, such as `kv`,
// defines its commands in its own directory under commands/.
import type { Command } from '@oclif/core';
import { backupCommands } from './commands/backup/index.ts';
import { chatCommands } from './commands/chat/index.ts';
import { clusterCommands } from './commands/cluster/index.ts';
import { Completion } from './commands/completion/index.ts';
import { consoleCommands } from './commands/console/index.ts';
import { demoCommands } from './commands/demo/index.ts';
import { dfsCommands } from './commands/dfs/index.ts';
import { doctorCommands } from './commands/doctor/index.ts';
import { gmsCommands } from './commands/gms/index.ts';
import { jobCommands } from './commands/job/index.ts';
import { keygenCommands } from './commands/keygen/index.ts';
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

/**
 * All oclif commands of `grp`, by id, such as `kv:put` for `grp kv put`. The commands import large modules only when
 * they run, so that help pages and usage errors appear quickly.
 */
export const COMMANDS = {
  ...nodeCommands,
  ...keygenCommands,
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
  ...consoleCommands,
  ...doctorCommands,
  ...topCommands,
  ...demoCommands,
  completion: Completion,
} satisfies Record<string, Command.Class>;
