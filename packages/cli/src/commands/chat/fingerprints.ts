// The flag `--fingerprint`, with which the users of the chat and the messenger trust a cluster without having its key.
import { GrpError, sanitizeText } from '@grp/core';
import { parseAddress } from '@grp/core/internal';
import { probeMs, reworded, withReason } from '../../client/failure.ts';
import type { TlsMaterial } from '../../client/tls.ts';
import { usageError } from '../../frame/errors.ts';

/** The TLS options of a client of the chat or the tracker. */
export interface TrustedTls extends TlsMaterial {
  readonly fingerprints?: readonly string[];
}

/**
 * Checks fingerprints, and returns them in lower case.
 * @param source names where they come from, at the start of a sentence
 */
export function parseFingerprints(given: readonly string[] | undefined, source: string): readonly string[] | undefined {
  return given?.map((text) => {
    if (/^[0-9a-f]{64}$/i.test(text)) return text.toLowerCase();
    throw usageError(
      `${source} has the fingerprint "${sanitizeText(text, { lengthMax: 80 })}", which is not 64 hexadecimal digits.`,
      'Copy it again. The operator can print it with: grp node ca --fingerprint',
    );
  });
}

/** Returns the value of `--fingerprint`. It replaces `--tls-ca`, so giving both is refused. */
export function fingerprintsOf(flags: {
  readonly fingerprint?: readonly string[] | undefined;
  readonly 'tls-ca'?: string | undefined;
}): readonly string[] | undefined {
  if (flags.fingerprint !== undefined && flags['tls-ca'] !== undefined) {
    throw usageError('--fingerprint and --tls-ca both say whom to trust.', 'Give only one of them.');
  }
  return parseFingerprints(flags.fingerprint, '--fingerprint');
}

/** Like `withReason`, but also for a client that trusts its servers by fingerprints. */
export async function withTrustReason(
  cause: unknown,
  servers: readonly string[],
  how: Parameters<typeof withReason>[2] & { readonly tls: TrustedTls | undefined },
): Promise<unknown> {
  const fingerprints = how.tls?.fingerprints;
  if (!(cause instanceof GrpError) || cause.kind !== 'unreachable') return cause;
  if (fingerprints === undefined) return withFingerprintHint(await withReason(cause, servers, how));

  const { findAuthority } = await import('@grp/certificates/internal');
  const searches = servers.flatMap((server) =>
    fingerprints.map(async (one) => (await findAuthority(parseAddress(server), one, { timeoutMs: probeMs })).found),
  );
  const found = new Set(await Promise.all(searches));
  if (found.has('authority')) return cause;
  if (!found.has('other-certificate')) return withReason(cause, servers, how);
  return reworded(cause, {
    message: `The certificate of ${servers.join(', ')} does not match the fingerprint.`,
    hint: 'The cluster may have a new key. Ask the operator what "grp node ca --fingerprint" prints, and pass that as --fingerprint.',
  });
}

/** Replaces the usual advice to pass the cluster key, which the users of the chat and the messenger must not have. */
function withFingerprintHint(error: unknown): unknown {
  if (!(error instanceof GrpError) || error.hint?.includes('--key-file') !== true) return error;
  const hint =
    'Pass --fingerprint with the value from the operator, or the CA that signed its certificate with --tls-ca FILE.';
  return reworded(error, { hint });
}
