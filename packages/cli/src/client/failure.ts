// Finds out what listens at an address, and why a connection has failed. The clients of all protocols use this.
import { connect } from 'node:net';
import { GrpError, parseAddress, sanitizeText, systemErrorCode, type HostPort } from '@grp/core';
import { bindHint } from '@grp/core/internal';
import { healthTraits, httpOffset } from '@grp/host/api';
import type { NodeStatus } from '@grp/node';
import { cliError, startCommandOf } from '../frame/errors.ts';
import { probeRefusal, speaksTls, tlsNeeded, tlsProblem, type TlsMaterial, type TlsProblem } from './tls.ts';

/** The protocols of a node's ports for clients, each with the first bytes that its server sends, in hexadecimal. */
const greetings = { http: /^485454502f31/, chat: /^0000..04/, tracker: /^7b/ } as const;

export type Protocol = keyof typeof greetings;

/** `other`: it sends other bytes or closes the connection, as servers with TLS do. An error: there is no connection. */
type Listener = Protocol | 'other' | 'silent' | Error;

/** A running server responds within a few round trips. */
export const probeMs = 2_000;

/** Sends a request without secrets or effects, and looks at the first bytes of the response. */
export function listenerAt({ host, port }: HostPort, timeoutMs = probeMs): Promise<Listener> {
  return new Promise((resolve) => {
    const socket = connect({ host, port });
    const end = (found: Listener): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(found);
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

/** Whether the host says at once that nothing listens there. */
export function isClosed({ host, port }: HostPort): Promise<boolean> {
  const socket = connect({ host, port, timeout: probeMs });
  return new Promise<boolean>((resolve) => {
    socket.once('connect', () => resolve(false)).once('timeout', () => resolve(false));
    socket.on('error', (cause) => resolve(systemErrorCode(cause) === 'ECONNREFUSED'));
  }).finally(() => socket.destroy());
}

/** The host and port of `host:port` or of a URL. */
export function parsePlace(address: string): HostPort {
  if (!address.includes('://')) return parseAddress(address);
  const { host, protocol } = new URL(address);
  return parseAddress(host, protocol === 'https:' ? 443 : 80);
}

/** A server that a client has failed to use. */
interface Attempt {
  /** A URL, or `host:port`. */
  readonly url: string;
  readonly protocol: Protocol;
  /** Undefined: the client did not use TLS. */
  readonly tls: TlsMaterial | undefined;
  readonly timeoutMs: number;
}

/**
 * The reason for a failure: nothing listens, another protocol, TLS, or too slow. Undefined: the server seems to work.
 * Refusals, such as for a token, a role or a quorum, come from the node: see `errorFromResponse`.
 */
export async function explainFailure(attempt: Attempt, cause: Error): Promise<GrpError | undefined> {
  const { url, protocol, tls, timeoutMs } = attempt;
  const known = tlsProblem(`${systemErrorCode(cause)} ${cause.message}`);
  if (known !== undefined) return running(url, known, cause);
  const place = parsePlace(url);
  const found = await listenerAt(place);
  if (found instanceof Error) return absent(attempt, found);
  if (found === 'silent') return cliError('CLI_NODE_TIMEOUT', { context: { url, timeoutMs }, cause });
  if (found === 'other' && (await speaksTls(place.host, place.port))) {
    const problem = tls === undefined ? tlsNeeded : await probeRefusal(place, tls);
    return problem && running(url, problem, cause);
  }
  if (found === protocol) return tls && running(url, noTls, cause);
  const reason =
    found === 'other' ? 'it closes the connection, or speaks another protocol' : 'it speaks another protocol';
  const allowed = found === 'other' ? ' If this is the right port, the node may not allow this host as a client.' : '';
  const hint = `${portHints[protocol]}${allowed}`;
  return cliError('CLI_NODE_UNREACHABLE', { context: { url, reason, isConnected: true }, hint, cause });
}

const addHttpApi = 'add httpApi() of @grp/http-server to its roles, or use @grp/node.';

const portHints: Readonly<Record<Protocol, string>> = {
  http: `Give --node the node's host, or its address in --join. If a program runs there, it may have no HTTP API: ${addHttpApi}`,
  chat: "Give --node the node's host, or its address in --join.",
  tracker: "Give --tracker the tracker's host, and its port if that is not 7949.",
};

/** For a URL that has refused the connection. Undefined: nothing listens at the base port of its node either. */
export async function missingApiHint(url: string): Promise<string | undefined> {
  const { host, port } = parsePlace(url);
  const base = { host, port: port - httpOffset };
  if (base.port < 1 || (await isClosed(base))) return undefined;
  return `Port ${base.port} is open, so a program may run there without the HTTP API: ${addHttpApi}`;
}

/** No other host can guess a port such as 8001. */
export const clusterPortsHint = 'For the servers of a cluster file, give --cluster-config FILE.';

/** Nothing listens. The users of the chat and the tracker do not need the HTTP API, so the hint leaves it out. */
export function absent({ url, protocol }: Pick<Attempt, 'url' | 'protocol'>, cause: Error): GrpError {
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
 * For the clients of the chat and the tracker: gives an error for servers that were not reached the reason of the first
 * one that fails. The error keeps its code.
 */
export async function withReason(
  cause: unknown,
  servers: readonly string[],
  how: Omit<Attempt, 'url'>,
): Promise<unknown> {
  if (!(cause instanceof GrpError) || cause.kind !== 'unreachable') return cause;
  const found = await Promise.all(servers.map((url) => explainFailure({ ...how, url }, cause)));
  if (found.includes(undefined)) return cause;
  // A server that runs says more than one that is down.
  const { message, hint } = found.find((one) => one?.cause === cause) ?? found[0] ?? cause;
  return reworded(cause, { message, hint });
}

/** Gives an error a better explanation. It keeps its code and context, because scripts read them. */
export function reworded(cause: GrpError, better: Partial<Pick<GrpError, 'kind' | 'message' | 'hint'>>): GrpError {
  const { kind = cause.kind, message = cause.message, hint } = better;
  return new GrpError({ code: cause.code, kind, message, hint, context: cause.context, cause });
}

/** The node's response is the same for a missing token and for a wrong one. Other errors stay as they are. */
export function withTokenFile(cause: GrpError, file: string | undefined): GrpError {
  if (cause.code !== 'NODE_TOKEN_REFUSED' || file === undefined) return cause;
  const hint = "Give --token-file a file with one of the node's tokens.";
  return reworded(cause, { message: `The node refuses the token in ${file}.`, hint });
}

/**
 * A node without a quorum holds requests back, and so seems slow. Undefined: its status shows no such reason.
 * @param role undefined: any
 */
export function quorumFailure(
  url: string,
  notReady: NodeStatus['notReady'],
  role: string | undefined,
): GrpError | undefined {
  const found = notReady.find((one) => healthTraits(one.code).lacksQuorum && (role ?? one.role) === one.role);
  if (found === undefined) return undefined;
  const context = { url, role: sanitizeText(found.role), reason: sanitizeText(found.reason, { lengthMax: 1_000 }) };
  return cliError('CLI_NODE_NO_QUORUM', { context });
}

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

/** The error for a connection that was not made, or has broken. @param isConnected the request may have arrived */
export function unreachable(url: string, cause: Error, isConnected: boolean): GrpError {
  return cliError('CLI_NODE_UNREACHABLE', { context: { url, reason: reasonOf(cause), isConnected }, cause });
}

/** Why a connection has failed, in a few words. */
export function reasonOf({ code, message }: NodeJS.ErrnoException): string {
  return reasons[code ?? ''] ?? code ?? message;
}

const noTls: TlsProblem = { reason: 'it does not use TLS', hint: 'Leave out --tls-ca and the other flags for TLS.' };

function running(url: string, { reason, hint }: TlsProblem, cause: Error): GrpError {
  const message = `The node at ${url} is running, but the connection failed: ${reason}.`;
  const context = { url, reason, isConnected: false, isTls: true };
  return new GrpError({ code: 'CLI_NODE_UNREACHABLE', kind: 'unreachable', message, hint, context, cause });
}
