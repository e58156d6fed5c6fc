// Turns a failed connection into an error that tells the user what to do. The CLI's clients for the HTTP API, the chat
// and the tracker all use it.
//
// An error such as ECONNRESET does not say whether the node is down, requires TLS, or is a different service on that
// port. So after a failure, `explainFailure` probes the address: it connects again, sends a harmless request, and
// recognizes the server by the first bytes of its response. locate.ts uses the same probe to find a node's ports.
import { connect } from 'node:net';
import { GrpError, sanitizeText, type HostPort } from '@grp/core';
import { parseAddress, systemErrorCode, bindHint } from '@grp/core/internal';
import { healthTraits, httpOffset } from '@grp/host/api';
import type { NodeStatus } from '@grp/node';
import { cliError, startCommandOf } from '../frame/errors.ts';
import { noTls, probeRefusal, speaksTls, tlsNeeded, tlsProblem, type TlsMaterial, type TlsProblem } from './tls.ts';

/**
 * The protocols that a node offers to clients, each with the first bytes that its server sends, in hexadecimal: the
 * text `HTTP/1`, the header of an HTTP/2 SETTINGS frame (the chat uses gRPC), and the `{` of a JSON object.
 */
const greetings = { http: /^485454502f31/, chat: /^0000..04/, tracker: /^7b/ } as const;

export type Protocol = keyof typeof greetings;

/**
 * What a probe has found at an address, if it is not a known protocol:
 * - `other`: the server sent unknown bytes or closed the connection. A server that requires TLS does this.
 * - `silent`: the server accepted the connection, but sent nothing in time.
 * - An `Error`: no connection could be made.
 */
type Listener = Protocol | 'other' | 'silent' | Error;

/** The timeout of a probe. It is short, because a running server responds within a few round trips. */
export const probeMs = 2_000;

/** Probes an address to find out what listens there. The request contains no secrets and has no side effects. */
export function listenerAt({ host, port }: HostPort, timeoutMs = probeMs): Promise<Listener> {
  return new Promise((resolve) => {
    const socket = connect({ host, port });
    const end = (listener: Listener): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(listener);
    };
    const timer = setTimeout(() => end(socket.connecting ? new Error(reasons['ETIMEDOUT']) : 'silent'), timeoutMs);
    let isConnected = false;
    socket.once('connect', () => {
      isConnected = true;
      socket.write('GET /livez HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n');
    });
    socket.once('data', (bytes: Buffer) => {
      const protocols = Object.keys(greetings) as Protocol[];
      end(protocols.find((one) => greetings[one].test(bytes.toString('hex', 0, 6))) ?? 'other');
    });
    socket.on('error', (cause) => end(isConnected ? 'other' : cause));
    socket.once('close', () => end('other'));
  });
}

/** Whether the host refuses connections to the port. Returns false after a timeout or any other error. */
export function isClosed({ host, port }: HostPort): Promise<boolean> {
  const socket = connect({ host, port, timeout: probeMs });
  return new Promise<boolean>((resolve) => {
    socket.once('connect', () => resolve(false)).once('timeout', () => resolve(false));
    socket.on('error', (cause) => resolve(systemErrorCode(cause) === 'ECONNREFUSED'));
  }).finally(() => socket.destroy());
}

/** Returns the host and port of an address that is either `host:port` or a URL. */
export function parsePlace(address: string): HostPort {
  if (!address.includes('://')) return parseAddress(address);
  const { host, protocol } = new URL(address);
  return parseAddress(host, protocol === 'https:' ? 443 : 80);
}

/** Describes a client's failed attempt to use a server. */
interface Attempt {
  /** A URL, or `host:port`. */
  readonly url: string;
  readonly protocol: Protocol;
  /** Undefined if the client did not use TLS. */
  readonly tls: TlsMaterial | undefined;
  readonly timeoutMs: number;
}

/**
 * Finds out why a connection has failed, and returns an error that says so: nothing listens, the server is silent, it
 * speaks a different protocol, or the TLS settings don't match. Returns undefined if the server seems to work.
 *
 * This is not for requests that a node has rejected, for example because of a wrong token. See `errorFromResponse`.
 */
export async function explainFailure(attempt: Attempt, cause: Error): Promise<GrpError | undefined> {
  const { url, protocol, tls, timeoutMs } = attempt;
  const tlsCause = tlsProblem(`${systemErrorCode(cause)} ${cause.message}`);
  if (tlsCause !== undefined) return tlsFailure(url, tlsCause, cause);

  const place = parsePlace(url);
  const listener = await listenerAt(place);
  if (listener instanceof Error) return absent(attempt, listener);
  if (listener === 'silent') return cliError('CLI_NODE_TIMEOUT', { context: { url, timeoutMs }, cause });
  // A server that requires TLS rejects the unencrypted probe, except that the HTTP API of a node with a key answers it.
  // If the client did use TLS, probe again with TLS.
  const maySpeakTls = listener === 'other' || (listener === protocol && tls !== undefined);
  if (maySpeakTls && (await speaksTls(place.host, place.port))) {
    const problem = tls === undefined ? tlsNeeded : await probeRefusal(place, tls);
    return problem && tlsFailure(url, problem, cause);
  }
  // The server has answered the unencrypted probe. That explains the failure only if the client used TLS.
  if (listener === protocol) return tls && tlsFailure(url, noTls, cause);

  // Something else listens on this port, or the node closes our connections.
  const reason =
    listener === 'other' ? 'it closes the connection, or speaks another protocol' : 'it speaks another protocol';
  const allowed =
    listener === 'other' ? ' If this is the right port, the node may not allow this host as a client.' : '';
  const hint = `${portHints[protocol]}${allowed}`;
  return cliError('CLI_NODE_UNREACHABLE', { context: { url, reason, isConnected: true }, hint, cause });
}

const addHttpApi = 'add httpApi() of @grp/http-server to its roles, or use @grp/node.';

/** How to name the right address, for a client that has reached a server with a different protocol. */
const portHints: Readonly<Record<Protocol, string>> = {
  http: `Give --node the node's host, or its address in --join. If a program runs there, it may have no HTTP API: ${addHttpApi}`,
  chat: "Give --node the node's host, or its address in --join.",
  tracker: "Give --tracker the tracker's host, and its port if that is not 7949.",
};

/**
 * Returns a hint for an HTTP URL that has refused the connection, in case a program runs a node there without the HTTP
 * API. Returns undefined if the node's base port refuses connections too.
 */
export async function missingApiHint(url: string): Promise<string | undefined> {
  const { host, port } = parsePlace(url);
  // The HTTP API normally listens a fixed distance above the node's base port, which is the one in `--bind`.
  const base = { host, port: port - httpOffset };
  if (base.port < 1 || (await isClosed(base))) return undefined;
  return `Port ${base.port} is open, so a program may run there without the HTTP API: ${addHttpApi}`;
}

/** A cluster file can give a server any port, such as 8001, which a client cannot derive from the host alone. */
export const clusterPortsHint = 'For the servers of a cluster file, give --cluster-config FILE.';

/**
 * Returns the error for an address at which nothing listens. For the chat and the tracker, the error does not mention
 * the HTTP API, because their users do not need it.
 */
export function absent({ url, protocol }: Pick<Attempt, 'url' | 'protocol'>, cause: Error): GrpError {
  // `true` is `isConnected`: the earlier, failed request may have reached the server before it went away.
  const error = unreachable(url, cause, true);
  if (protocol === 'http') return error;

  const [server, flag] = protocol === 'chat' ? ['chat server', '--node'] : ['tracker', '--tracker'];
  const file = protocol === 'chat' ? ` ${clusterPortsHint}` : '';
  const bind = systemErrorCode(cause) === 'ECONNREFUSED' ? bindHint([url]) : '';
  return reworded(error, {
    message: `No ${server} responds at ${url} (${reasonOf(cause)}).`,
    hint: `Start one with "${startCommandOf(protocol)}", or name one with ${flag} HOST.${bind}${file}`,
  });
}

/**
 * Adds a diagnosis to an `unreachable` error of a chat or tracker client, by probing all its servers. The error keeps
 * its code. Returns `cause` unchanged if it is a different kind of error, or if any server seems to work.
 */
export async function withReason(
  cause: unknown,
  servers: readonly string[],
  how: Omit<Attempt, 'url'>,
): Promise<unknown> {
  if (!(cause instanceof GrpError) || cause.kind !== 'unreachable') return cause;
  const diagnoses = await Promise.all(servers.map((url) => explainFailure({ ...how, url }, cause)));
  if (diagnoses.includes(undefined)) return cause;
  // Prefer the diagnosis of a server that accepts connections, because it tells the user more than "nothing listens".
  // It can be recognized by its `cause`: for a server that is down, the diagnosis wraps a different error.
  const { message, hint } = diagnoses.find((one) => one?.cause === cause) ?? diagnoses[0] ?? cause;
  return reworded(cause, { message, hint });
}

/**
 * Returns a copy of an error with a better explanation. The code and context are kept, because scripts read them. The
 * hint is not kept unless `better` repeats it.
 */
export function reworded(cause: GrpError, better: Partial<Pick<GrpError, 'kind' | 'message' | 'hint'>>): GrpError {
  const { kind = cause.kind, message = cause.message, hint } = better;
  return new GrpError({ code: cause.code, kind, message, hint, context: cause.context, cause });
}

/** Whether a node is evidently running, but the command lacks the key, the token or the TLS settings for it. */
export function isAccessFailure(cause: unknown): boolean {
  if (!(cause instanceof GrpError)) return false;
  return cause.kind === 'denied' || cause.code === 'SECRET_UNENCRYPTED' || cause.context['isTls'] === true;
}

/**
 * Returns a CLI_NODE_NO_QUORUM error if a node's status shows that it lacks a quorum, and otherwise undefined. Such a
 * node holds requests back, so without this check it would merely seem slow.
 * @param role the role to check, or undefined for all roles
 */
export function quorumFailure(
  url: string,
  notReady: NodeStatus['notReady'],
  role: string | undefined,
): GrpError | undefined {
  const finding = notReady.find((one) => healthTraits(one.code).lacksQuorum && (role ?? one.role) === one.role);
  if (finding === undefined) return undefined;
  const context = { url, role: sanitizeText(finding.role), reason: sanitizeText(finding.reason, { lengthMax: 1_000 }) };
  return cliError('CLI_NODE_NO_QUORUM', { context });
}

/** The words in which `reasonOf` describes each error code. */
const reasons: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection reset',
  ENOTFOUND: 'no such host',
  EAI_AGAIN: 'the name cannot be resolved now',
  EHOSTUNREACH: 'no route to the host',
  ENETUNREACH: 'no route to the network',
  ETIMEDOUT: 'no response',
  ABORT_ERR: 'interrupted',
};

/**
 * Returns the error for a connection that could not be made or has broken.
 * @param isConnected true if the request may have reached the node, so that it may be unsafe to send it again
 */
export function unreachable(url: string, cause: Error, isConnected: boolean): GrpError {
  return cliError('CLI_NODE_UNREACHABLE', { context: { url, reason: reasonOf(cause), isConnected }, cause });
}

/** Describes a socket error in a few words. */
export function reasonOf({ code, message }: NodeJS.ErrnoException): string {
  return reasons[code ?? ''] ?? code ?? message;
}

/** Returns the error for a node that is running, but whose TLS settings don't match those of the client. */
export function tlsFailure(url: string, { reason, hint }: TlsProblem, cause: Error): GrpError {
  const message = `The node at ${url} is running, but the connection failed: ${reason}.`;
  const context = { url, reason, isConnected: false, isTls: true };
  return new GrpError({ code: 'CLI_NODE_UNREACHABLE', kind: 'unreachable', message, hint, context, cause });
}
