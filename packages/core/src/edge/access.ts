// Who may use a port for clients: the format of token files, and what a server needs from the listener of its node.
import type { HostPort } from '../address.ts';
import type { Cancel } from '../ports.ts';
import { decodeText } from '../text.ts';

/** The rights of tokens. Each includes those before it. */
export const tokenRights = ['metrics', 'read', 'all'] as const;

/** `metrics`: only metrics and status. `read`: also data, but no backups, secrets or private messages. `all`: everything. */
export type TokenRight = (typeof tokenRights)[number];

/** One line of a token file. */
export interface Token {
  readonly secret: string;
  /** For the log. Default: `line-N`. */
  readonly name: string;
  readonly right: TokenRight;
}

/** Whether a token with the right `held` may do what needs the right `needed`. */
export function includesRight(held: TokenRight, needed: TokenRight): boolean {
  return held === 'all' || held === needed || needed === 'metrics';
}

const tokensMax = 100;

/**
 * Reads a token file. Each line is `TOKEN [name=NAME] [right=RIGHT] [# COMMENT]`, empty, or a comment that starts with `#`.
 * @param invalid makes the error for a problem, whose text never contains a part of the file
 */
export function parseTokens(text: string, invalid: (problem: string) => Error): readonly [Token, ...Token[]] {
  const tokens: Token[] = [];
  for (const { index, secret, words, comment } of tokenLines(text)) {
    const wrong = (problem: string): Error => invalid(`line ${index + 1} ${problem}`);
    if (areAttributes([secret, ...words])) throw wrong('has a name or a right, but no token before it');
    if (hasRight(comment) && !hasRight(words)) throw wrong('has its right in a comment, so it would have all rights');
    if (!/^[\u0021-\u007E]{16,512}$/.test(secret)) throw wrong('must start with 16 to 512 visible characters');
    const { name = `line-${index + 1}`, right = 'all' } = parseFields(words, wrong);
    if (!/^[\w.@-]{1,64}$/.test(name)) throw wrong('needs a name of 1 to 64 letters, digits and _.@-');
    if (!isRight(right)) throw wrong(`needs one of the rights ${tokenRights.join(', ')}`);
    const same = tokens.find((token) => token.secret === secret);
    if (same === undefined) tokens.push({ secret, name, right });
    else if (same.right !== right) throw wrong('repeats a token with another right');
  }
  const [first, ...others] = tokens;
  if (first === undefined) throw invalid('it has no token');
  if (tokens.length > tokensMax) throw invalid(`it has more than ${tokensMax} tokens`);
  return [first, ...others];
}

/** As `echo "$TOKEN name=ci"` writes them if the variable is empty. In `name=a name=b`, the first word is a token. */
function areAttributes(words: readonly string[]): boolean {
  const keys = words.map((word) => /^(name|right)=/.exec(word)?.[1]);
  return keys[0] !== undefined && !keys.includes(keys[0], 1);
}

function hasRight(words: readonly string[]): boolean {
  return words.some((word) => /^#*right=/.test(word));
}

interface TokenLine {
  readonly index: number;
  readonly secret: string;
  /** The words between the token and the comment. */
  readonly words: readonly string[];
  readonly comment: readonly string[];
}

/** The lines that are neither empty nor comments. */
function tokenLines(text: string): readonly TokenLine[] {
  // The only word of a file is its token, also if it starts with `#`.
  const hasComments = /\s/.test(text.trim());
  return text.split('\n').flatMap((line, index) => {
    const [secret = '', ...words] = line.trim().split(/\s+/);
    const commentAt = words.findIndex((word) => word.startsWith('#'));
    const comment = commentAt === -1 ? [] : words.splice(commentAt);
    return secret === '' || (hasComments && secret.startsWith('#')) ? [] : [{ index, secret, words, comment }];
  });
}

function parseFields(words: readonly string[], wrong: (problem: string) => Error): { name?: string; right?: string } {
  const fields: Record<string, string> = {};
  for (const word of words) {
    const [, key, value = ''] = /^(name|right)=(.*)$/.exec(word) ?? [];
    if (key === undefined || key in fields) throw wrong('may have only name=NAME and right=RIGHT after the token');
    fields[key] = value;
  }
  return fields;
}

function isRight(text: string): text is TokenRight {
  return (tokenRights as readonly string[]).includes(text);
}

// Not imported, so that a browser can load this file.
const fs = () => globalThis.process.getBuiltinModule('node:fs');

/** The token of a client, which is the first one of its file. The node decides whether it is valid. */
export class TokenFile {
  readonly #file: string;
  token: string;

  /** @param text its content, if the caller has read it @throws Error if the file cannot be read */
  constructor(file: string, text = readText(file)) {
    this.#file = file;
    this.token = firstToken(text);
  }

  /** Reads the file again after a node has refused a token. True: it now has another one, so ask again. */
  renew(refused: string | undefined): boolean {
    try {
      // A pipe gives its content only once, and would block.
      if (fs().statSync(this.#file).isFile()) this.token = firstToken(readText(this.#file)) || this.token;
    } catch {
      // The caller reports the refusal.
    }
    return this.token !== refused;
  }
}

function readText(file: string): string {
  return decodeText(fs().readFileSync(file), file);
}

function firstToken(text: string): string {
  return tokenLines(text)[0]?.secret ?? '';
}

/** Why a token is not enough. `right`: it is valid, but its right is too small. */
export type TokenRefusal = 'no-token' | 'wrong-token' | 'right';

/**
 * Why a client is refused. `network`: its address is not allowed. `tls`: the handshake failed. `certificate`: its
 * certificate is missing or not trusted. `denied`: its password, session or S3 key is not valid, or does not allow the
 * request.
 */
export type RefusalReason = TokenRefusal | 'network' | 'tls' | 'certificate' | 'denied';

/** The current tokens of a node. */
export interface TokenCheck {
  /** False: the node has no token, so every client has all rights. */
  readonly isNeeded: boolean;
  /** Undefined: a client that sends this token may do what needs this right. */
  refusalOf(sent: string | undefined, right: TokenRight): TokenRefusal | undefined;
  /** Undefined: it is not a token of the node. */
  nameOf(sent: string | undefined): string | undefined;
  /** Calls the listener when a token was removed or has lost a right, so that it ends what was opened with it. */
  onWithdrawn(listener: () => void): Cancel;
}

/** What serves the connections of one port. */
export interface ClientService<Socket> {
  /** Gets each connection that has passed the network check and the TLS handshake. */
  readonly accept: (socket: Socket) => void;
  /** Protocols for ALPN, the preferred one first. */
  readonly protocols?: readonly string[] | undefined;
  /** Further connections are closed (default: no limit of its own). */
  readonly connectionsMax?: number | undefined;
}

/** A port that accepts clients. */
export interface ClientPort {
  readonly port: number;
  /** Accepts no more connections. Resolves when the open ones have ended. */
  close(): Promise<void>;
  /** Ends all connections. */
  abort(): void;
}

/** The listener of a node, for one of its ports. It checks networks and client certificates, and does TLS. */
export interface ClientListener<Socket> {
  /** Whether connections use TLS. */
  readonly isSecure: boolean;
  /** The server checks tokens itself, because each protocol sends them in its own way. */
  readonly tokens: TokenCheck;
  /** Listens on all addresses of the host's name. Port 0 takes a free one. Rejects with the error of the system. */
  listen(at: HostPort, service: ClientService<Socket>): Promise<ClientPort>;
  /** Counts and logs a refusal. @param detail must contain no secret */
  refused(address: string | undefined, reason: RefusalReason, detail?: string): void;
}
