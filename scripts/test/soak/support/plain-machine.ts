import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, symlinkSync } from 'node:fs';
import { delimiter, join, resolve } from 'node:path';
import { runCommand } from './run-command.ts';

/** An environment as on a machine with nothing but Node.js, npm and the tools of the system. */
export interface Machine {
  readonly node: string;
  readonly npm: string;
  readonly home: string;
  /** A directory for programs, apart from the home directory. */
  readonly work: string;
  /** Runs a command. @throws Error when its exit code is not 0 */
  readonly run: (command: string, args: readonly string[], folder?: string) => Promise<string>;
}

/** An install from Git took 6 minutes on two busy cores with an empty cache of npm. */
export const commandMs = 1_800_000;
/** Tools that bring another Node.js, or that a machine with Node.js and npm does not have. */
const foreign = /^(node|nodejs|npm|npx|pnpm|pnpx|yarn|corepack|grp)$/;
/** How this machine reaches the registry. */
const kept = /^(https?_proxy|no_proxy|node_extra_ca_certs|ssl_cert_file|npm_config_registry|lang)$/i;

export function plainMachine(node: string, npm: string, folder: string): Machine {
  const home = join(folder, 'home');
  const work = join(folder, 'work');
  const tools = join(folder, 'tools');
  const prefix = join(folder, 'global');
  for (const one of [home, work, prefix]) mkdirSync(one, { recursive: true });
  const env = {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => kept.test(name))),
    HOME: home,
    PATH: [join(prefix, 'bin'), tools].join(delimiter),
    npm_config_prefix: prefix,
    npm_config_update_notifier: 'false',
  };
  return {
    node,
    npm,
    home,
    work,
    async run(command, args, cwd = work) {
      if (!existsSync(tools)) linkTools(node, npm, tools);
      const { code, stdout, output } = await runCommand(command, args, { cwd, env, timeoutMs: commandMs });
      if (code === 0) return stdout;
      const how = code === null ? `did not end within ${commandMs / 60_000} minutes` : `ended with exit code ${code}`;
      throw new Error(`${command} ${args.join(' ')} ${how}. Its last output:\n${output.slice(-1_500)}`);
    },
  };
}

function linkTools(node: string, npm: string, tools: string): void {
  mkdirSync(tools);
  const own = {
    node: brought(`node ${node}`),
    npm: join(brought(`npm ${npm}`), 'bin', 'npm-cli.js'),
    npx: join(brought(`npm ${npm}`), 'bin', 'npx-cli.js'),
  };
  for (const [name, file] of Object.entries(own)) symlinkSync(file, join(tools, name));
  for (const name of readdirSync('/usr/bin').filter((one) => !foreign.test(one))) {
    symlinkSync(join('/usr/bin', name), join(tools, name));
  }
}

/** The path of a version that npm brings once: of the program `node`, or the directory of another package. */
function brought(what: string): string {
  const args = [resolve('scripts/bring.mjs'), ...what.split(' ')];
  return execFileSync(process.execPath, args, { encoding: 'utf8' }).trim();
}
