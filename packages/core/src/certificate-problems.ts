// Tells a TLS handshake that has failed over a certificate from an outage. Waiting does not mend it, so clients report
// it with an error of its own.
import { is, secret, type Check } from './edge/checks.ts';
import { defineErrors, type GrpError } from './errors.ts';

/** Each problem, with a pattern for the words of OpenSSL and Node.js, and a hint for programs. */
const problems = {
  untrusted: {
    pattern:
      /self[- ]signed certificate|SELF_SIGNED|unable to (?:verify|get)|UNABLE_TO_(?:VERIFY|GET)|certificate (?:purpose|signature failure)|invalid CA certificate/i,
    hint: 'Give the client the current cluster key, or in tls.ca the CA that signed the certificate. "grp node ca" prints that of a cluster.',
  },
  expired: {
    pattern: /certificate has expired|CERT_HAS_EXPIRED|not yet valid|CERT_NOT_YET_VALID/i,
    hint: 'Renew the certificate, or correct the clock of this host.',
  },
  'other-name': {
    pattern: /altnames|ERR_TLS_CERT_ALTNAME_INVALID/i,
    hint: 'Use a name or an address that is in the certificate, or add this one to the node with --tls-name.',
  },
  'client-refused': {
    pattern:
      /certificate[ _]required|alert (?:handshake failure|bad certificate|unknown ca|certificate expired|number (?:42|45|48|116))/i,
    hint: 'The server wants a certificate that it trusts from its clients. Pass one in tls.cert and tls.key.',
  },
} as const;

export type CertificateProblem = keyof typeof problems;

/** Returns the problem that an error's code or message describes, or undefined if it is not about a certificate. */
export function certificateProblem(text: string): CertificateProblem | undefined {
  return (Object.keys(problems) as CertificateProblem[]).find((problem) => problems[problem].pattern.test(text));
}

const tlsError = defineErrors({
  TLS_REFUSED: {
    kind: 'unreachable',
    traits: { isTransient: false, mayBeDone: true },
    message: 'No secure connection to a server is possible: $problem.',
    hint: 'Check the certificates, the CA and the cluster key.',
  },
});

/** The error for a call at whose servers the handshake fails. `problem` describes the failure at one of them. */
export function certificateError(certificate: CertificateProblem, problem: string): GrpError {
  return tlsError('TLS_REFUSED', { context: { problem }, hint: problems[certificate].hint });
}

const isPem = (value: unknown): boolean =>
  (value instanceof Uint8Array ? new TextDecoder().decode(value) : String(value)).includes('-----BEGIN');

/** Checks an option with the certificates of trusted CAs. Node.js would take a path for a CA that matches nothing. */
export const caCheck: Check = secret(
  is.such("the content of a PEM file, as in readFileSync('ca.pem')", (value) => [value].flat().every(isPem)),
);

/** Looks through the causes of an error too, because a transport may have wrapped the error of the socket. */
export function certificateProblemIn(error: unknown): CertificateProblem | undefined {
  return error instanceof Error ? (certificateProblem(error.message) ?? certificateProblemIn(error.cause)) : undefined;
}
