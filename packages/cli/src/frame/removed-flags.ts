// Refuses removed flags whose silent loss would change what a command reaches or protects, and says what replaces them.
//
// The parser would refuse such a flag on the command line by itself. But a variable would be ignored, and so would a
// key in the config file that another command still has. A node would then start without mTLS, for example.
import type { ConfigTable } from './config-file.ts';
import { cliError } from './errors.ts';
import { envName, givenFlags } from './values.ts';

interface RemovedFlag {
  readonly flag: string;
  /** The commands that refuse the flag, each as an id such as `kv:lock`, or as a whole topic such as `kv`. */
  readonly commands: readonly string[];
  /**
   * The replacements of a flag that other commands still have. If all of them are set, nothing can be lost, so a
   * variable or the config file may keep the flag for those other commands.
   */
  readonly replacedBy?: readonly string[];
  readonly hint: string;
}

const removedFlags: readonly RemovedFlag[] = [
  {
    flag: 'tls-ca',
    commands: ['node:start'],
    replacedBy: ['tls-client-ca', 'tls-trust'],
    hint: 'Give this file to both --tls-client-ca, which requires client certificates, and --tls-trust, which verifies other nodes. If it is meant only for other commands, pass --tls-ca to those instead.',
  },
  {
    flag: 'old-handshake',
    commands: ['node:start', 'cluster:up'],
    hint: 'Remove it. A node with --key-file encrypts all its streams with TLS.',
  },
  { flag: 'once', commands: ['kv:lock'], hint: 'To run a scheduled command on only one host, use "grp job once".' },
  { flag: 'servers', commands: ['kv', 'job'], replacedBy: ['node'], hint: 'Name the nodes with --node.' },
];

/**
 * Throws if the command line, a variable or the config file sets a flag that the command `id` has lost.
 * @throws GrpError CLI_FLAG_REMOVED
 */
export function refuseRemovedFlags(
  id: string,
  argv: readonly string[],
  environment: NodeJS.ProcessEnv,
  config: ConfigTable | undefined,
): void {
  const typed = givenFlags(argv, {});
  const settingOf = (flag: string): string | undefined => {
    if (typed.has(flag)) return `--${flag}`;
    if (environment[envName(flag)]) return `the variable ${envName(flag)}`;
    return config?.table[flag] ? `${flag} in ${config.file}` : undefined;
  };
  const [topic = ''] = id.split(':');
  for (const { flag, commands, replacedBy, hint } of removedFlags) {
    const setting = settingOf(flag);
    if (setting === undefined || !(commands.includes(id) || commands.includes(topic))) continue;
    const isForOthers = !typed.has(flag) && replacedBy?.every((one) => settingOf(one) !== undefined) === true;
    if (!isForOthers) throw cliError('CLI_FLAG_REMOVED', { context: { command: id.replace(':', ' '), setting }, hint });
  }
}
