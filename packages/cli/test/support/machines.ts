import { spawn, type ChildProcess, type StdioOptions } from 'node:child_process';
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { cliEntry } from '../../src/entry.ts';
import { Hosts } from '@grp/testkit/namespaces';
import type { Installed } from './installed.ts';

const ownCheckout = fileURLToPath(new URL('../../../../', import.meta.url));

/** Runs in a mount namespace of its own: the machine keeps its /etc and /var/lib. */
const enter = `hostname "$1"; mount --bind "$2/etc" /etc; mount --bind "$2/lib" /var/lib; cd /var/lib; shift 2; exec "$@"`;

export interface RunOptions {
  readonly stdio?: StdioOptions;
  readonly env?: Readonly<Record<string, string>>;
  /** The directory of the grp whose command is run (default: this one). */
  readonly checkout?: string | undefined;
}

/**
 * Servers on one machine, as the operations page has them: `server1`, `server2`, … with a name, an address, an /etc and a
 * /var/lib of their own. Names are looked up in /etc/hosts, where a server's own name is 127.0.1.1, as on Debian and
 * Ubuntu. Needs root, `ip`, `nft` and `unshare`.
 */
export class Machines {
  readonly numbers: readonly number[];
  readonly folder = mkdtempSync(join(tmpdir(), 'grp-machines-'));
  readonly #hosts: Hosts;
  readonly #addresses = new Map<number, string>();

  #installed: Installed | undefined;

  constructor(name: string, count: number) {
    this.#hosts = new Hosts(name, count, '10.98.0');
    this.numbers = this.#hosts.numbers;
  }

  nameOf(host: number): string {
    return `server${host}`;
  }

  /** @param installed the `grp` of the servers (default: that of a checkout) */
  async layOut(installed?: Installed): Promise<void> {
    this.#installed = installed;
    await this.#hosts.layOut();
    for (const host of this.numbers) {
      this.#addresses.set(host, this.#hosts.addressOf(host));
      mkdirSync(join(this.#etc(host), 'grp'), { recursive: true });
      mkdirSync(this.dataFolder(host), { recursive: true });
      // Nothing but what Node.js and the shell read.
      writeFileSync(join(this.#etc(host), 'nsswitch.conf'), 'hosts: files\n');
      writeFileSync(join(this.#etc(host), 'host.conf'), 'multi on\n');
      writeFileSync(join(this.#etc(host), 'passwd'), 'root:x:0:0:root:/var/lib:/bin/sh\n');
    }
    this.#publishNames();
  }

  /** What is /var/lib/grp on that server. */
  dataFolder(host: number): string {
    return join(this.folder, this.nameOf(host), 'lib/grp');
  }

  emptyDisk(host: number): void {
    rmSync(this.dataFolder(host), { recursive: true, force: true });
    mkdirSync(this.dataFolder(host), { recursive: true });
  }

  /** A file of all servers below /etc/grp, which only its owner may read. */
  writeSecret(name: string, text: string): void {
    for (const host of this.numbers) writeFileSync(join(this.#etc(host), 'grp', name), text, { mode: 0o600 });
  }

  /** Reads a file below a server's /etc/grp. */
  readSecret(host: number, name: string): string {
    return readFileSync(join(this.#etc(host), 'grp', name), 'utf8');
  }

  /** Copies a file from one server's home directory to another's, with its mode, as `scp` does. */
  copy(name: string, from: number, to: number): void {
    const fileOn = (host: number): string => join(this.folder, this.nameOf(host), 'lib', name);
    copyFileSync(fileOn(from), fileOn(to));
  }

  /** Gives servers new addresses. Their names follow, as in a name service. */
  async move(addresses: ReadonlyMap<number, string>): Promise<void> {
    for (const [host, address] of addresses) {
      await this.#hosts.setAddress(host, address);
      this.#addresses.set(host, address);
    }
    this.#publishNames();
  }

  /** What one host sends to the other vanishes. */
  cut(from: number, to: number): Promise<void> {
    return this.#hosts.cut(from, to);
  }

  split(left: readonly number[], right: readonly number[]): Promise<void> {
    return this.#hosts.split(left, right);
  }

  cutAll(): Promise<void> {
    return this.#hosts.cutAll();
  }

  heal(): Promise<void> {
    return this.#hosts.heal();
  }

  /** Runs a line of the shell on a server; the process is the command itself. */
  run(
    host: number,
    line: string,
    { stdio = 'ignore', env = {}, checkout = ownCheckout }: RunOptions = {},
  ): ChildProcess {
    const kept = Object.entries(process.env).filter(([name]) => !/^(GRP_|HOSTNAME$|NODE_EXTRA_CA_CERTS$)/.test(name));
    const command = this.#installed?.env ?? { PATH: `${this.#commandOf(checkout)}:${process.env['PATH'] ?? ''}` };
    const home = join(this.folder, this.nameOf(host));
    const shell = ['sh', '-c', `exec ${line}`];
    const inside = ['unshare', '--mount', '--uts', 'sh', '-c', enter, 'sh', this.nameOf(host), home, ...shell];
    return spawn('ip', [...this.#hosts.inside(host), ...inside], {
      stdio,
      env: { ...Object.fromEntries(kept), HOME: '/var/lib', NO_COLOR: '1', ...env, ...command },
    });
  }

  killAll(): Promise<void> {
    return this.#hosts.killAll();
  }

  tearDown(): Promise<void> {
    return this.#hosts.tearDown();
  }

  #etc(host: number): string {
    return join(this.folder, this.nameOf(host), 'etc');
  }

  /** A directory with the command `grp` of a checkout. */
  #commandOf(checkout: string): string {
    const folder = join(this.folder, 'bin', checkout.replaceAll('/', '_'));
    // A file that is open for writing cannot be executed, and other hosts execute this one already.
    if (existsSync(folder)) return folder;
    mkdirSync(folder, { recursive: true });
    const args = cliEntry().map((word) => word.replace(ownCheckout, join(checkout, '/')));
    const file = join(folder, 'grp');
    writeFileSync(file, `#!/bin/sh\nexec "${[process.execPath, ...args].join('" "')}" "$@"\n`);
    chmodSync(file, 0o755);
    return folder;
  }

  /** The files keep their place on the disk, so that servers that run see the change. */
  #publishNames(): void {
    for (const own of this.numbers) {
      const lines = this.numbers.flatMap((host) => {
        const address = this.#addresses.get(host) ?? '';
        // The last name stands for all of them, as that of a headless service does.
        return [`${host === own ? '127.0.1.1' : address} ${this.nameOf(host)}`, `${address} grp`];
      });
      writeFileSync(join(this.#etc(own), 'hosts'), ['127.0.0.1 localhost', ...lines, ''].join('\n'));
    }
  }
}
