// What the chat commands have in common: they find the servers and the login, and print messages.
import type { ChatClient, ChatMessage } from '@grp/chat';
import { GrpError, sanitizeText, formatAddress, parseAddress, shellWord, silentLogger } from '@grp/core';
import { isLoopback } from '@grp/core/edge';
import type { Interfaces } from '@oclif/core';
import { nodeStatus } from '../../client/node-status.ts';
import { findLogin, keepLearnt, loggedInNames, type Login } from './logins.ts';
import { withReason } from '../../client/failure.ts';
import { namedNodes, serviceAddress } from '../../client/locate.ts';
import { readTls } from '../../client/tls.ts';
import { withWaitingNote } from '../../client/waiting.ts';
import { isAlive, readRunningState, type ClusterNode } from '../../client/cluster-state.ts';
import { dirOf, GrpCommand, type GlobalFlags } from '../../frame/base.ts';
import { cliError, invocation } from '../../frame/errors.ts';
import { connectionFlags, list, text, verbatim } from '../../frame/flags.ts';
import { readClusterFile } from '../../frame/input.ts';
import { type Colours, localTime } from '../../frame/output.ts';
import { portOffsets, withDefaultPort, withoutBarePorts } from '../../frame/values.ts';

/** The flags for the servers. */
export const chatFlags = connectionFlags({
  servers: list('ports of chat servers, if --node does not find them; one running server is enough', 'HOST:PORT'),
  'cluster-config': verbatim('file that names the servers: cluster_config.json', 'FILE', { aliases: ['config-file'] }),
});

/** The flags for the servers and the account. */
export const sessionFlags = connectionFlags({
  ...chatFlags,
  as: text('which account to use if several are logged in (default: the last one)', 'NAME'),
});

type ChatFlagValues = GlobalFlags & Partial<Interfaces.InferredFlags<typeof sessionFlags>>;

/** A change of the leader takes less than one second. A longer wait means that there is no majority. */
export const timeoutMsDefault = 10_000;

const learnTimeoutMs = 1_000;

/** Where a command finds the chat. */
interface Servers {
  readonly all: readonly string[];
  /** Those that a login keeps. Undefined: the local cluster, whose directory has the addresses. */
  readonly kept: readonly string[] | undefined;
}

/** The base of the chat commands. It finds the servers and the login. */
export abstract class ChatCommand extends GrpCommand {
  /** Runs `work` with a client and the name of the account that it is logged in as, and closes the client. */
  async withChat<Value>(
    flags: ChatFlagValues,
    work: (client: ChatClient, name: string) => Promise<Value>,
  ): Promise<Value> {
    const dir = dirOf(flags);
    const login = await findLogin(dir, flags.as);
    try {
      return await this.withServers(flags, async (client, { kept }) => {
        const value = await work(client, login?.name ?? '');
        // Other servers may be those of a copy of the chat, in which the session is valid, too.
        if (login?.servers === undefined || String(kept) !== String(login.servers)) return value;
        const learnt = await learntServers(client);
        const cannotWrite = (): void => {}; // the command has succeeded, and the login keeps the servers that it has
        if (learnt !== undefined) await keepLearnt(login.dir, login, learnt).catch(cannotWrite);
        return value;
      });
    } catch (cause) {
      if (login !== undefined || !(cause instanceof GrpError) || cause.kind === 'usage') throw cause;
      const { code, kind, message, context } = cause;
      const isNamed = (flags.node ?? flags.servers ?? flags['cluster-config']) !== undefined;
      if (isNamed && code !== 'CHAT_NOT_LOGGED_IN') throw cause;
      throw new GrpError({ code, kind, message, hint: await loginHint(dir, cause), context, cause });
    }
  }

  /** The same for work that needs no login. */
  async withServers<Value>(
    flags: ChatFlagValues,
    work: (client: ChatClient, servers: Servers) => Promise<Value>,
  ): Promise<Value> {
    const { ChatClient: Client } = await import('@grp/chat');
    const login = await findLogin(dirOf(flags), flags.as);
    const tls = await readTls(flags);
    const isSecure = Object.keys(tls).length > 0;
    const servers = await this.#servers(flags, login);
    const timeoutMs = flags.timeout ?? timeoutMsDefault;
    const client = new Client({
      servers: servers.all,
      token: login?.token,
      config: { timeoutMs },
      logger: silentLogger, // the command says what it waits for
      ...(isSecure && { tls }),
    });
    try {
      const wait = { what: 'a chat server', servers: servers.all, timeoutMs };
      return await withWaitingNote(work(client, servers), wait, (note) => this.say(note));
    } catch (cause) {
      throw await withReason(cause, servers.all, { protocol: 'chat', tls: isSecure ? tls : undefined, timeoutMs });
    } finally {
      client.close();
    }
  }

  /** The first of: those that flags name, the living nodes of the local cluster, those of the login, the default node. */
  async #servers(flags: ChatFlagValues, login: Login | undefined): Promise<Servers> {
    const named = await namedServers(flags);
    if (named !== undefined) return { all: named, kept: named };
    const dir = dirOf(flags);
    const state = await readRunningState(dir);
    const known = flags.node === undefined ? undefined : state?.nodes.find(({ id }) => id === flags.node);
    if (known !== undefined) return this.#localServers(flags, [known]);
    const nodes = state?.nodes.filter(({ roles }) => roles.includes('chat')) ?? [];
    if (flags.node === undefined && nodes.length === 0 && login?.servers !== undefined) {
      // With --local, the response depends on the server.
      const learnt = 'local' in flags && flags.local === true ? [] : (login.learnt ?? []);
      return { all: [...login.servers, ...learnt], kept: login.servers };
    }
    if (flags.node !== undefined || state === undefined) {
      const asked = await this.#askForAddresses(flags);
      return { all: asked, kept: asked };
    }
    if (nodes.length === 0) throw cliError('CHAT_NO_SERVERS', { context: { place: `The cluster in ${dir}` } });
    const alive = nodes.filter((node) => isAlive(node));
    return this.#localServers(flags, alive.length > 0 ? alive : nodes);
  }

  async #localServers(flags: ChatFlagValues, nodes: readonly ClusterNode[]): Promise<Servers> {
    // Only the HTTP API shows a rise of the format level. The command itself works without it.
    if (this.formatLevel > 1) {
      await this.namedClients({ ...flags, node: nodes.map(({ http }) => http).join(',') }).catch(() => {});
    }
    return { all: nodes.map((node) => chatAddress(node)), kept: undefined };
  }

  /** The address of the web page for people. Only if the chat names none, this needs the operator's port. */
  async webPage(flags: ChatFlagValues): Promise<string> {
    const namesOtherNode = flags.node !== undefined && flags.servers !== undefined;
    const named = namesOtherNode ? undefined : await this.#pageOfChat(flags);
    try {
      return named ?? (await this.#pageOfNode(flags));
    } catch (cause) {
      if (!(cause instanceof GrpError) || !['unreachable', 'denied'].includes(cause.kind)) throw cause;
      const { code, kind, context } = cause;
      const message = 'The chat names no web page that people can open.';
      const hint = 'Add the address at which you open the page: --page https://chat.example.org';
      throw new GrpError({ code, kind, message, hint, context, cause });
    }
  }

  #pageOfChat(flags: ChatFlagValues): Promise<string | undefined> {
    const isHere = (url: string): boolean => isLoopback(new URL(url).hostname.replaceAll(/[[\]]/g, ''));
    return this.withChat(flags, async (client) => {
      const page = await client.webPage();
      if (page === undefined || !isHere(page)) return page;
      // The loopback address of another host is of no use.
      return (await client.servers()).every((server) => isHere(`http://${server}`)) ? page : undefined;
    });
  }

  /** @throws GrpError CHAT_NO_PAGE */
  async #pageOfNode(flags: ChatFlagValues): Promise<string> {
    const node = await this.client(flags);
    const { web } = await nodeStatus(node);
    if (web === undefined) throw cliError('CHAT_NO_PAGE', { context: { url: node.url } });
    return web;
  }

  /** The chat servers of the nodes in `--node`. It is enough if one is found. */
  async #askForAddresses(flags: ChatFlagValues): Promise<readonly string[]> {
    const names = namedNodes(flags.node);
    const clients = await this.namedClients(flags);
    const asked = await Promise.allSettled(
      clients.map((client, index) => serviceAddress('chat', client, names[index])),
    );
    const found = asked.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
    if (found.length > 0) return found;
    throw (asked[0] as PromiseRejectedResult).reason;
  }
}

/** What to do after an error of a command that had no login. */
export async function loginHint(dir: string, { code, hint = '' }: Pick<GrpError, 'code' | 'hint'>): Promise<string> {
  const others = (await loggedInNames(dir)).map((name) => `--as ${name}`);
  if (others.length > 0) return `The last login has ended. To use another one, add ${others.join(' or ')}`;

  const first = `Nobody is logged in from ${dir}. Log in first: grp chat login NAME`;
  return code === 'CHAT_NOT_LOGGED_IN' ? first : `${first} --node HOST\n  ${hint}`.trim();
}

/** The current servers of the chat. Undefined: it does not name them in time. */
export async function learntServers(client: ChatClient): Promise<readonly string[] | undefined> {
  const servers = await client.servers({ timeoutMs: learnTimeoutMs }).catch(() => []);
  return servers.length === 0 ? undefined : servers;
}

/** These flags decide which chat a command reaches, and as whom. */
const reachFlags = [
  'servers',
  'cluster-config',
  'node',
  'dir',
  'as',
  'token-file',
  'tls-ca',
  'tls-cert',
  'tls-key',
] as const;

/** A chat command to suggest. It reaches the same chat as the command with these flags. */
export function suggestedCommand(words: string, flags: Partial<ChatFlagValues>): string {
  const same = reachFlags.flatMap((flag) =>
    flags[flag] === undefined ? [] : `--${flag} ${shellWord(String(flags[flag]))}`,
  );
  return sanitizeText([invocation(), 'chat', words, ...same].join(' '), { lengthMax: 4_096 });
}

/** Prints also with `--json`, because no words may become public or get lost in silence. */
export function warn(line: string): void {
  process.stderr.write(`${line}\n`);
}

/** Says that a command has created a room, because its name may be a slip. */
export function warnOfNewRoom(room: string): void {
  warn(`The room ${sanitizeText(room)} is new and public: everybody with an account can read it.`);
}

/** Servers up to 0.4.0 do not say it. */
export async function isMissingRoom(client: ChatClient, room: string): Promise<boolean> {
  return !room.startsWith('@') && (await client.describeRoom(room, { identity: true })).createdAt === 0;
}

/** Whether a message has created a public room. Its number alone does not tell: a room continues those of a deleted one. */
export async function hasCreatedRoom(client: ChatClient, { room, at, sequence }: ChatMessage): Promise<boolean> {
  const details = await client.describeRoom(room, { identity: true, timeoutMs: learnTimeoutMs }).catch(() => undefined);
  return details?.invitedOnly === false && (sequence === 1 || details.createdAt === at);
}

/** The servers of `--servers` or of the cluster file. */
async function namedServers(flags: ChatFlagValues): Promise<readonly string[] | undefined> {
  if (flags.servers !== undefined) {
    return withoutBarePorts(flags.servers).map((server) => withDefaultPort(server, 'chat'));
  }
  const file = flags['cluster-config'];
  if (file !== undefined) {
    const named = await readClusterFile(file, warn);
    const one = named.find(({ id }) => id === flags.node);
    return one === undefined ? named.map(({ client }) => client) : [one.client];
  }
  return undefined;
}

function chatAddress({ bind, ports }: Pick<ClusterNode, 'bind' | 'ports'>): string {
  const { host, port } = parseAddress(bind);
  return formatAddress(host, ports['chat'] ?? port + portOffsets.chat);
}

/** Time, sender and text, made safe to print. @param lines keeps the text's lines, marked so that none looks like a message */
export function messageText(
  { from, text, at, deleted, sequence }: ChatMessage,
  colours: Colours,
  { lines = false } = {},
): string {
  const time = localTime(at);
  const lineBreak = `\n${colours.dim('|'.padStart(time.length + 5))}  `;
  const content = deleted
    ? colours.dim('(deleted)')
    : sanitizeText(text, { lengthMax: 4_096, lines }).replaceAll('\n', lineBreak);
  return `${colours.dim(`${time} ${String(sequence).padStart(4)}`)}  ${colours.bold(sanitizeText(from))}: ${content}`;
}

/** The document of a message, for `grp chat history` and `watch`. */
export function messageFields({ id, room, from, text: content, at, index, sequence, deleted }: ChatMessage) {
  const position = { at: new Date(at).toISOString(), index, sequence };
  return { id, room, from, text: content, ...position, ...(deleted && { deleted }) };
}
