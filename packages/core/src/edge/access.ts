// Access control for the ports on which a node serves clients.
//
// Clients authenticate with tokens. A token is a shared secret with a "right", which says how much its holder may do.
// This file has two parts:
// - `parseTokens` reads and validates the token file of a node.
// - `ClientListener` and the other interfaces describe how a protocol server, such as the HTTP API, gets its
//   connections and checks tokens. `@grp/host` implements the listener.
import type { HostPort } from '../address.ts';
import type { Cancel } from '../ports.ts';

/** The rights that a token can have, from weakest to strongest. Each includes the rights before it. */
export const tokenRights = ['metrics', 'read', 'write', 'all'] as const;

/**
 * What the holder of a token may do:
 * - `metrics`: read metrics and status.
 * - `read`: also read data, except for backups, secrets and private messages.
 * - `write`: also change the keys of the key-value store, and files other than those of chat rooms.
 * - `all`: everything.
 */
export type TokenRight = (typeof tokenRights)[number];

/** One line of a token file. */
export interface Token {
  readonly secret: string;
  /** Identifies the token in the log. The default is `line-N`, where N is its line number in the file. */
  readonly name: string;
  readonly right: TokenRight;
}

/**
 * Whether a token with the right `held` may do what needs the right `needed`. A misspelled right, which
 * a route in JavaScript can have, is treated as `all`.
 */
export function includesRight(held: TokenRight, needed: TokenRight): boolean {
  return held === 'all' || (isRight(needed) && tokenRights.indexOf(held) >= tokenRights.indexOf(needed));
}

const tokensMax = 100;

/**
 * Parses a token file. Each line is `TOKEN [name=NAME] [right=RIGHT] [# COMMENT]`, an empty line, or a comment that
 * starts with `#`. A token without `right=` has all rights. Throws if a line is invalid, or if the file has no token or
 * more than 100.
 * @param invalid creates the error to throw. The `problem` never quotes the file, so it cannot leak a token.
 */
export function parseTokens(text: string, invalid: (problem: string) => Error): readonly [Token, ...Token[]] {
  const tokens: Token[] = [];
  for (const { index, secret, words, comment } of tokenLines(text)) {
    const lineError = (problem: string): Error => invalid(`line ${index + 1} ${problem}`);
    if (areAttributes([secret, ...words])) throw lineError('has a name or a right, but no token before it');
    if (hasRight(comment) && !hasRight(words)) {
      throw lineError('has its right in a comment, so it would have all rights');
    }
    if (!/^[\u0021-\u007E]{16,512}$/.test(secret)) throw lineError('must start with 16 to 512 visible characters');
    const { name = `line-${index + 1}`, right = 'all' } = parseFields(words, lineError);
    if (!/^[\w.@-]{1,64}$/.test(name)) throw lineError('needs a name of 1 to 64 letters, digits and _.@-');
    if (!isRight(right)) throw lineError(`needs one of the rights ${tokenRights.join(', ')}`);
    const duplicate = tokens.find((token) => token.secret === secret);
    if (duplicate === undefined) tokens.push({ secret, name, right });
    else if (duplicate.right !== right) throw lineError('repeats a token with another right');
  }
  const [first, ...others] = tokens;
  if (first === undefined) throw invalid('it has no token');
  if (tokens.length > tokensMax) throw invalid(`it has more than ${tokensMax} tokens`);
  return [first, ...others];
}

/**
 * Whether a line has only attributes and no token, which is what `echo "$TOKEN name=ci"` writes if the variable is
 * empty. Without this check, a guessable word such as `name=deploy-pipeline` would become the secret. A real token may
 * start with `name=` too, so in `name=a name=b`, where the key repeats, the first word is taken as the token.
 */
function areAttributes(words: readonly string[]): boolean {
  const keys = words.map((word) => /^(name|right)=/.exec(word)?.[1]);
  return keys[0] !== undefined && !keys.includes(keys[0], 1);
}

/** Whether one of the words sets a right. This includes `#right=read`, the first word of a comment. */
function hasRight(words: readonly string[]): boolean {
  return words.some((word) => /^#*right=/.test(word));
}

interface TokenLine {
  /** The line's position in the file, starting at 0. */
  readonly index: number;
  readonly secret: string;
  /** The words between the token and the comment. */
  readonly words: readonly string[];
  readonly comment: readonly string[];
}

/** Splits the lines of a token file into words, skipping empty lines and comment lines. */
export function tokenLines(text: string): readonly TokenLine[] {
  return text.split('\n').flatMap((line, index) => {
    const [secret = '', ...words] = line.trim().split(/\s+/);
    const commentAt = words.findIndex((word) => word.startsWith('#'));
    const comment = commentAt === -1 ? [] : words.splice(commentAt);
    return secret === '' || secret.startsWith('#') ? [] : [{ index, secret, words, comment }];
  });
}

/** Parses the `name=` and `right=` after a token. Throws for any other word, and for a repeated key. */
function parseFields(
  words: readonly string[],
  lineError: (problem: string) => Error,
): { name?: string; right?: string } {
  const fields: Record<string, string> = {};
  for (const word of words) {
    const [, key, value = ''] = /^(name|right)=(.*)$/.exec(word) ?? [];
    if (key === undefined || key in fields) throw lineError('may have only name=NAME and right=RIGHT after the token');
    fields[key] = value;
  }
  return fields;
}

function isRight(text: string): text is TokenRight {
  return (tokenRights as readonly string[]).includes(text);
}

/** Why a token check failed. `right` means that the token is valid, but its right is too weak for the request. */
export type TokenRefusal = 'no-token' | 'wrong-token' | 'right';

/**
 * Why a client is refused. In addition to the failures of the token check, the reasons are:
 * - `network`: its address is not in an allowed network.
 * - `tls`: the TLS handshake failed.
 * - `certificate`: its certificate is missing or not trusted.
 * - `denied`: its password, session or S3 key is invalid, or does not allow the request.
 */
export type RefusalReason = TokenRefusal | 'network' | 'tls' | 'certificate' | 'denied';

/** Checks the tokens that clients send against the current tokens of a node, which can change while it runs. */
export interface TokenCheck {
  /** False if every client has all rights, as on a node with neither tokens nor a cluster key. */
  readonly isNeeded: boolean;
  /** Returns why the token `sent` does not grant `right`, or undefined if the client is allowed. */
  refusalOf(sent: string | undefined, right: TokenRight): TokenRefusal | undefined;
  /** Returns the name of a token, or undefined if it is not one of the node's tokens. */
  nameOf(sent: string | undefined): string | undefined;
  /**
   * Calls `listener` when a token is removed or loses a right, so that the server can end the requests and streams that
   * the token no longer allows.
   */
  onWithdrawn(listener: () => void): Cancel;
}

/** The protocol server that handles the connections of one port. */
export interface ClientService<Socket> {
  /** Called with each connection that has passed the network check and, if TLS is used, the handshake. */
  readonly accept: (socket: Socket) => void;
  /** The protocols to offer in the TLS handshake (ALPN), such as `http/1.1`, with the preferred one first. */
  readonly protocols?: readonly string[] | undefined;
  /** Connections beyond this number are closed. By default, the service sets no limit. */
  readonly connectionsMax?: number | undefined;
}

/** A port that accepts clients. */
export interface ClientPort {
  readonly port: number;
  /** Stops accepting connections. Resolves when the open connections have ended. */
  close(): Promise<void>;
  /** Ends all connections. */
  abort(): void;
}

/** Accepts clients on one of a node's ports. It handles TLS, and checks each client's address and certificate. */
export interface ClientListener<Socket> {
  /** Whether clients on other hosts must use TLS. */
  readonly isSecure: boolean;
  /** Whether the client has proved that it has the cluster key. It then has all rights, and needs no token. */
  isKeyHolder(socket: Socket): boolean;
  /** The protocol server must check tokens itself, because each protocol sends them in its own way. */
  readonly tokens: TokenCheck;
  /**
   * Listens on every address that the host name resolves to. Port 0 picks a free port. Rejects with the operating
   * system's error if it cannot listen.
   */
  listen(at: HostPort, service: ClientService<Socket>): Promise<ClientPort>;
  /**
   * Counts and logs a refused client.
   * @param detail goes to the log, so it must not contain a secret
   */
  refused(address: string | undefined, reason: RefusalReason, detail?: string): void;
}
