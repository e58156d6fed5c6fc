import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';

/** The Debian package that provides each command. */
const packages = { etcd: 'etcd-server', gcc: 'gcc', ip: 'iproute2', nft: 'nftables', unshare: 'util-linux' } as const;

interface Needs {
  readonly root?: boolean;
  readonly commands?: readonly (keyof typeof packages)[];
  /** Debian packages that the caller has already found to be missing. */
  readonly missing?: readonly string[];
}

/** Checks the prerequisites of a soak test. If any are missing, prints how to get them and exits with code 3. */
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
