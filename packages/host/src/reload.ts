import type { Keyring } from '@grp/core';
import { hexOf } from '@grp/core/wire';
import type { ResolvedOptions } from './options.ts';
import type { RunningRole } from './running-role.ts';
import { readKeyFile, readTls, readTokenFile, type TlsFiles } from './secrets.ts';

/** The secrets of a node that can change while it runs. */
export type LiveSecrets = ReturnType<typeof followSecrets>;

/** Keeps the current token and certificate. A node that started without token, TLS or key stays without it. */
export function followSecrets(options: ResolvedOptions, roles: () => Iterable<Pick<RunningRole, 'reload'>>) {
  const { given, keyring, logger } = options;
  const { keyFile, tokenFile } = given;
  let { token, tls } = options;
  /** The keys that the key file had when it was last read. */
  let known = textOf(keyring?.keys());
  return {
    token: (): string | undefined => token,
    tls: (): TlsFiles | undefined => tls,
    /** Reads the files again. If one is invalid, nothing changes. @throws GrpError as `createHost` for these files */
    reload: async (): Promise<void> => {
      const keys = keyFile === undefined ? undefined : await readKeyFile(keyFile);
      const nextToken = tokenFile === undefined ? undefined : await readTokenFile(tokenFile);
      tls = await readTls(given);
      token = nextToken;
      // Keys may have been changed in the running cluster since the start. If the file has not changed, they stay.
      // Otherwise, a reload that is only meant for the log would restore old keys.
      const hasNewKeys = keys !== undefined && textOf(keys) !== known;
      if (hasNewKeys && keyring !== undefined) replaceKeys(keyring, keys);
      known = textOf(keys);
      if (tls !== undefined) for (const role of roles()) role.reload?.(tls);
      logger.log('info', 'node.reloaded', { keys: hasNewKeys, token: token !== undefined, tls: tls !== undefined });
    },
  };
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
