import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Args } from '@oclif/core';
import { command, GrpCommand } from '../../frame/base.ts';
import { document } from '../../frame/output.ts';

/** Where oclif's autocomplete plugin writes the script for each shell, relative to its `functions` directory. */
const files = { bash: ['bash', 'grp.bash'], zsh: ['zsh', '_grp'], powershell: ['powershell', 'grp.ps1'] } as const;

export const Completion = command(GrpCommand, {
  summary: 'Print the completion script for your shell',
  description: `For bash, add this line to ~/.bashrc:
  source <(grp completion bash)
For zsh, run this once, and then start a new shell:
  grp completion zsh > "\${fpath[1]}/_grp"
For PowerShell, run this once:
  grp completion powershell >> $PROFILE`,
  examples: { 'For bash': 'grp completion bash', 'For zsh': 'grp completion zsh' },
  args: {
    shell: Args.string({
      description: 'the shell',
      options: ['bash', 'zsh', 'powershell'] as const,
      default: 'bash',
      ignoreStdin: true,
    }),
  },
  oneNode: false,
  async run({ args }) {
    const shell = args.shell as keyof typeof files;
    // oclif's autocomplete plugin writes the scripts for all shells into the cache directory. The plugin's own command
    // only prints setup instructions, so we read the script from there and print it.
    await this.config.runCommand('autocomplete:create', []);
    const script = await readFile(join(this.config.cacheDir, 'autocomplete', 'functions', ...files[shell]), 'utf8');
    return this.show(document('grp.completion.script/1', { shell, script }), () => script.trimEnd());
  },
});
