import type { Clock, Keyring } from '@grp/core';
import { hexOf } from '@grp/core/wire';
import type { ClientPorts } from '../clients/client-ports.ts';
import { checkRenewal, readTls } from '../clients/tls-files.ts';
import type { ResolvedOptions } from './options.ts';
import type { RunningRole } from '../roles/running-role.ts';
import { readKeyFile, readTokens } from './secrets.ts';

interface ReloadParts {
  readonly clients: ClientPorts;
  readonly clock: Clock;
  readonly roles: () => Iterable<Pick<RunningRole, 'reload'>>;
}

/**
 * Returns the function that reads the files with secrets again. If one is invalid, nothing changes, and it throws as
 * `createHost` does. A node that started without token, TLS or key stays without it.
 */
export function secretsReload(options: ResolvedOptions, { clients, clock, roles }: ReloadParts): () => Promise<void> {
  const { given, keyring, logger } = options;
  const { keyFile, tokenFile } = given;
  /** The keys that the key file had when it was last read. */
  let known = textOf(keyring?.keys());
  const reload = async (): Promise<void> => {
    const keys = keyFile === undefined ? undefined : await readKeyFile(keyFile);
    const tokens = tokenFile === undefined ? [] : await readTokens(tokenFile);
    const [old, tls] = [clients.tls(), await readTls(given)];
    if (old !== undefined && tls !== undefined) checkRenewal(old, tls, clock.wallMs());
    // Keys may have been changed in the running cluster since the start. If the file has not changed, they stay.
    // Otherwise, a reload that is only meant for the log would restore old keys.
    const hasNewKeys = keys !== undefined && textOf(keys) !== known;
    if (hasNewKeys && keyring !== undefined) replaceKeys(keyring, keys);
    known = textOf(keys);
    const withdrawn = clients.tokens.replace(tokens);
    if (tls !== undefined) {
      clients.setTls(tls);
      for (const role of roles()) role.reload?.(tls);
    }
    logger.log('info', 'node.reloaded', {
      keys: hasNewKeys,
      token: tokens.length > 0,
      tls: tls !== undefined,
      ...(withdrawn.length > 0 && { withdrawn: withdrawn.join(',') }),
    });
  };
  // One after the other, so that a slow reload does not bring back what a later one has withdrawn.
  let last = Promise.resolve();
  return () => (last = last.then(reload, reload));
}

/** Replaces the keys in the keyring. The first one becomes the primary key. */
function replaceKeys(keyring: Keyring, keys: readonly Uint8Array[]): void {
  const wanted = new Set(keys.map(hexOf));
  const [primary] = keys as [Uint8Array];
  // First sets the primary key, because it cannot be removed. Old keys are removed before the other new ones are added,
  // because the keyring has a limit.
  const spare = keyring.keys().filter((held, index) => index > 0 && !wanted.has(hexOf(held)));
  for (const key of spare) keyring.remove(key);
  keyring.install(primary);
  keyring.use(primary);
  for (const held of keyring.keys()) if (!wanted.has(hexOf(held))) keyring.remove(held);
  for (const key of keys) keyring.install(key);
}

function textOf(keys: readonly Uint8Array[] | undefined): string | undefined {
  return keys && [...new Set(keys.map(hexOf))].join(' ');
}
