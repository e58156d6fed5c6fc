import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';

/** Command → the Debian package that has it. */
const packages = { gcc: 'gcc', ip: 'iproute2', nft: 'nftables', unshare: 'util-linux' } as const;

interface Needs {
  readonly root?: boolean;
  readonly commands?: readonly (keyof typeof packages)[];
  /** Names of Debian packages that are missing. */
  readonly missing?: readonly string[];
}

/** If this machine does not have what a long test needs, ends the test with exit code 3 and says what to do. */
export function checkNeeds({ root = false, commands = [], missing = [] }: Needs): void {
  const folders = (process.env['PATH'] ?? '').split(delimiter);
  const absent = commands.filter((name) => !folders.some((folder) => existsSync(join(folder, name))));
  const toInstall = [...missing, ...absent.map((name) => packages[name])];
  const problems = [
    ...(root && process.getuid?.() !== 0 ? ['This test needs root. Run it with sudo.'] : []),
    ...(toInstall.length > 0
      ? [`Install what this test needs. On Debian: apt-get install ${toInstall.join(' ')}`]
      : []),
  ];
  if (problems.length === 0) return;
  process.stderr.write(`${problems.join('\n')}\n`);
  process.exit(3);
}
