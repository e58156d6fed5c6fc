import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Command } from '@oclif/core';
import { Args } from './frame/oclif.ts';
import { command, GrpCommand } from './frame/base.ts';
import { document } from './frame/output.ts';
import { BackUp, Restore } from './backup/commands.ts';
import { Bench } from './bench.ts';
import { Console } from './console/commands.ts';
import { clusterCommands } from './cluster/commands.ts';
import { chatCommands } from './chat.ts';
import { dfsCommands } from './dfs/commands.ts';
import { gmsCommands } from './gms.ts';
import { jobCommands } from './job/commands.ts';
import { kvCommands } from './kv/commands.ts';
import { labCommands, simCommands } from './lab/commands.ts';
import { nodeCommands } from './node.ts';
import { swimCommands } from './swim.ts';
import { raftCommands } from './raft.ts';
import { Demo } from './demo/commands.ts';
import { Doctor } from './doctor.ts';
import { Messenger, trackerCommands } from './messenger/commands.ts';
import { metricsCommands } from './metrics.ts';
import { Top } from './top.ts';

const files = { bash: ['bash', 'grp.bash'], zsh: ['zsh', '_grp'], powershell: ['powershell', 'grp.ps1'] } as const;

const Completion = command(GrpCommand, {
  summary: 'Print the completion script for your shell',
  description: `bash: source <(grp completion bash)   in ~/.bashrc
zsh: grp completion zsh > "\${fpath[1]}/_grp"   once, then start a new shell
PowerShell: grp completion powershell >> $PROFILE`,
  examples: { 'For bash': 'grp completion bash', 'For zsh': 'grp completion zsh' },
  args: {
    shell: Args.string({
      description: 'the shell',
      options: ['bash', 'zsh', 'powershell'] as const,
      default: 'bash',
      ignoreStdin: true,
    }),
  },
  async run({ args }) {
    const shell = args.shell as keyof typeof files;
    // The plugin writes the scripts of all shells into the cache directory; its own command only explains where.
    await this.config.runCommand('autocomplete:create', []);
    const script = await readFile(join(this.config.cacheDir, 'autocomplete', 'functions', ...files[shell]), 'utf8');
    return this.show(document('grp.completion.script/1', { shell, script }), () => script.trimEnd());
  },
});

/** All commands, by noun and verb. Large modules are imported inside `run`, so that help and errors stay fast. */
export const COMMANDS = {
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
  messenger: Messenger,
  ...trackerCommands,
  backup: BackUp,
  restore: Restore,
  bench: Bench,
  console: Console,
  doctor: Doctor,
  top: Top,
  demo: Demo,
  completion: Completion,
} satisfies Record<string, Command.Class>;
