// Finds out whether a name or address refers to the host on which the command runs.
import { networkInterfaces } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { isLoopback } from '@grp/core/internal';

/** It is short, so that a silent name server delays a command only briefly. */
const lookupTimeoutMs = 1_000;

/** Returns those addresses of `host` that belong to this host. It returns none if the name cannot be resolved. */
export async function ownAddressesOf(host: string): Promise<readonly string[]> {
  if (isLoopback(host)) return [host];
  try {
    const { lookup } = process.getBuiltinModule('node:dns/promises');
    const found = await Promise.race([lookup(host, { all: true }), sleep(lookupTimeoutMs, [], { ref: false })]);
    const own = Object.values(networkInterfaces()).flatMap((link = []) => link.map(({ address }) => address));
    return found.map(({ address }) => address).filter((address) => isLoopback(address) || own.includes(address));
  } catch {
    return [];
  }
}
