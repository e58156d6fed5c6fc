// The base class and the helpers that the `grp chat` commands share.
//
// A command that acts for a chat user connects a `ChatClient` to the chat servers' own port. `ChatCommand` finds the
// session that `grp chat login` has saved (logins.ts) and the addresses of those servers, for which it may have to ask
// a node's HTTP API. It also adds hints to errors.
//
// A saved login can have two lists of addresses: `servers`, which were used to log in, and `learnt`, which the chat
// itself reported most recently. With the second list, a login keeps working after the first servers have been
// replaced. In the same way, it keeps the fingerprints by which it trusts the servers, and so follows a key rotation.
// It also keeps the id of the chat's store, so that it stays with that chat if a copy takes over one of the addresses.
//
// The "local cluster" is one that `grp cluster up` runs on this machine. Its nodes are listed in a state file in the
// directory that `--dir` names.
import type { ChatClient, ChatClientOptions, ChatMessage } from '@grp/chat';
import { GrpError, sanitizeText, formatAddress, silentLogger } from '@grp/core';
import { parseAddress, isLoopback } from '@grp/core/internal';
import type { Interfaces } from '@oclif/core';
import { nodeStatus } from '../../client/node-status.ts';
import { fingerprintsOf, withTrustReason, type TrustedTls } from './fingerprints.ts';
import { findLogin, keepLearntInAll, loggedInNames, type Learnt, type Login } from './logins.ts';
import { namedNodes, serviceAddress } from '../../client/locate.ts';
import { readTls } from '../../client/tls.ts';
import { withWaitingNote } from '../../client/waiting.ts';
import { readRunningState, type ClusterNode } from '../../client/cluster-state.ts';
import { isAlive } from '../../client/processes.ts';
import { dirOf, GrpCommand, type GlobalFlags } from '../../frame/base.ts';
import { cliError, invocation } from '../../frame/errors.ts';
import { accessWords, connectionFlags, flagWords, list, text, verbatim } from '../../frame/flags.ts';
import { readClusterFile } from '../../frame/input.ts';
import { type Colours, localTime } from '../../frame/output.ts';
import { defaultBasePort, portOffsets, withDefaultPort } from '../../frame/values.ts';

/** The flags that select the chat servers. */
export const chatFlags = connectionFlags({
  servers: list('addresses of chat servers, if --node cannot find them; one running server is enough', 'HOST:PORT'),
  'cluster-config': verbatim("read the servers' addresses from this cluster_config.json file", 'FILE', {
    aliases: ['config-file'],
  }),
  fingerprint: list("trust the servers by this fingerprint of the cluster's authority; a login saves it", 'HEX'),
});

/** The flags that select the chat servers and the logged-in account. */
export const sessionFlags = connectionFlags({
  ...chatFlags,
  as: text('account to use if several are logged in (default: the latest login)', 'NAME'),
});

type ChatFlagValues = GlobalFlags & Partial<Interfaces.InferredFlags<typeof sessionFlags>>;

/** A leader election normally takes less than a second, so a wait this long means that there is no majority. */
export const timeoutMsDefault = 10_000;

/** The timeout of optional requests that follow the real work of a command, and must not delay it for long. */
const followUpTimeoutMs = 1_000;

/** The addresses of the chat servers that a command uses. */
interface Servers {
  /** The addresses to connect to. */
  readonly all: readonly string[];
  /** The addresses to save with a login. Undefined for the local cluster, because its directory already has them. */
  readonly kept: readonly string[] | undefined;
  /** The store to stay with. It is set only if the addresses come from a saved login. */
  readonly store?: ChatClientOptions['store'];
}

/** What a command does at the chat servers. */
type Use = 'session' | 'login' | 'register';

/** The base class of the commands that connect to the chat servers as a client. */
export abstract class ChatCommand extends GrpCommand {
  /**
   * Runs `work` with a client that uses the saved login, and with the name of that account. Afterwards, it refreshes
   * the login's servers and fingerprints, and closes the client. If nobody is logged in, `work` still runs, with an
   * empty name.
   */
  async withChat<Value>(
    flags: ChatFlagValues,
    work: (client: ChatClient, name: string) => Promise<Value>,
  ): Promise<Value> {
    const dir = dirOf(flags);
    const login = await findLogin(dir, flags.as);
    try {
      return await this.withServers(flags, async (client, { kept, store }) => {
        const value = await work(client, login?.name ?? '');
        // Refresh the addresses and the id only if the command used the login's own servers. Other servers may belong
        // to a copy of the chat, such as a restored backup, which accepts the same session.
        const isOwn = login?.servers !== undefined && String(kept) === String(login.servers);
        if (login === undefined || !(isOwn || (login.fingerprints ?? flags.fingerprint) !== undefined)) return value;
        const report = await reportOf(client);
        // If flags named those servers, the client has not checked their store, so a copy may have taken them over.
        const isLoginsChat = isOwn && (store !== undefined || (login.storeId ?? report.storeId) === report.storeId);
        if (isLoginsChat && report.storeId !== undefined && (login.storeId ?? report.storeId) !== report.storeId) {
          this.say('The chat has been restored or recovered, so this login now uses the new one.');
        }
        await keepLearntInAll(dir, login, isLoginsChat ? report : { fingerprints: report.fingerprints });
        return value;
      });
    } catch (cause) {
      if (login !== undefined || !(cause instanceof GrpError) || cause.kind === 'usage') throw cause;
      // Nobody is logged in, which probably explains the error: without a login's addresses, the command may not even
      // find a server. So suggest logging in, unless the user named the servers and the error is about something else.
      const { code, kind, message, context } = cause;
      const isNamed = (flags.node ?? flags.servers ?? flags['cluster-config']) !== undefined;
      if (isNamed && code !== 'CHAT_NOT_LOGGED_IN') throw cause;
      throw new GrpError({ code, kind, message, hint: await loginHint(dir, cause), context, cause });
    }
  }

  /**
   * Runs `work` with a client for the chat servers, and then closes the client. Commands that need no login, such as
   * `register` and `login`, call this directly.
   * @param use `login` and `register` create a session or an account, possibly not in the chat of the saved login
   */
  async withServers<Value>(
    flags: ChatFlagValues,
    work: (client: ChatClient, servers: Servers) => Promise<Value>,
    use: Use = 'session',
  ): Promise<Value> {
    const { ChatClient: Client } = await import('@grp/chat');
    const login = await findLogin(dirOf(flags), flags.as);
    const servers = await this.#servers(flags, login);
    const { tls, keyFile } = await this.#trust(flags, { login, servers: servers.all, use });
    const timeoutMs = flags.timeout ?? timeoutMsDefault;
    const client = new Client({
      servers: servers.all,
      store: servers.store,
      token: login?.token,
      config: { timeoutMs },
      logger: silentLogger, // `withWaitingNote` already tells the user about delays
      tls,
      keyFile,
      insecure: flags.insecure ?? false,
    });
    try {
      const wait = { what: 'a chat server', servers: servers.all, timeoutMs };
      return await withWaitingNote(work(client, servers), wait, (note) => this.say(note));
    } catch (cause) {
      // Diagnose the failure with the same trust as the client had.
      const isUnreachable = cause instanceof GrpError && cause.kind === 'unreachable';
      const used = tls ?? (isUnreachable && keyFile !== undefined ? await fingerprintsOfKeys(keyFile) : undefined);
      throw await withTrustReason(cause, servers.all, { protocol: 'chat', tls: used, timeoutMs });
    } finally {
      client.close();
    }
  }

  /**
   * Chooses how the client trusts the servers: by the flags, or else by the fingerprints of the saved login, or else by
   * the key file of a node on this host. Finding that file takes a request, so it is done only if it may be needed.
   */
  async #trust(
    flags: ChatFlagValues,
    {
      login,
      servers,
      use,
    }: { readonly login: Login | undefined; readonly servers: readonly string[]; readonly use: Use },
  ): Promise<{ readonly tls: TrustedTls | undefined; readonly keyFile: string | undefined }> {
    const files = await readTls(flags);
    const known = [...(login?.servers ?? []), ...(login?.learnt ?? [])];
    const isLoginsChat = use === 'session' || servers.some((server) => known.includes(server));
    const saved = isLoginsChat && files.ca === undefined ? login?.fingerprints : undefined;
    const fingerprints = fingerprintsOf(flags) ?? saved;
    const tls = fingerprints === undefined ? files : { ...files, fingerprints };
    const hasTls = Object.keys(tls).length > 0;

    // A key holder can register without an invitation. A login on loopback may be redirected to a leader elsewhere.
    const isRemote = servers.some((server) => !isLoopback(parseAddress(server).host));
    const wantsKey =
      use === 'register' || flags['key-file'] !== undefined || (!hasTls && (use === 'login' || isRemote));
    return { tls: hasTls ? tls : undefined, keyFile: wantsKey ? await this.#findKeyFile(flags) : undefined };
  }

  /** Returns the key file that the user has named, or else that of the first `--node` or of the default node. */
  async #findKeyFile(flags: ChatFlagValues): Promise<string | undefined> {
    const defaultUrl = `http://127.0.0.1:${defaultBasePort + portOffsets.http}`;
    return (
      (await this.keyFile(flags)) ?? (flags.node === undefined ? undefined : this.access(flags).keyFile(defaultUrl))
    );
  }

  /**
   * Chooses the chat servers. The first case that applies wins:
   * 1. With `--servers` or `--cluster-config`: the servers named there.
   * 2. If `--node` is the id of a node in the running local cluster: that node.
   * 3. Without `--node` and without local chat nodes: the servers saved with the login, if it has any.
   * 4. With `--node`, or if no local cluster is running: the chat addresses of the named nodes or of the default node.
   * 5. Otherwise: the live chat nodes of the local cluster, or all of its chat nodes if none is alive.
   * @throws GrpError CHAT_NO_SERVERS
   */
  async #servers(flags: ChatFlagValues, login: Login | undefined): Promise<Servers> {
    const named = await namedServers(flags);
    if (named !== undefined) return { all: named, kept: named };

    const dir = dirOf(flags);
    const state = await readRunningState(dir);
    const localNode = flags.node === undefined ? undefined : state?.nodes.find(({ id }) => id === flags.node);
    if (localNode !== undefined) return localServers([localNode]);

    const nodes = state?.nodes.filter(({ roles }) => roles.includes('chat')) ?? [];
    if (flags.node === undefined && nodes.length === 0 && login?.servers !== undefined) {
      // With --local, the result depends on which replica responds, so use only the servers that the user logged in at.
      const learnt = 'local' in flags && flags.local === true ? [] : (login.learnt ?? []);
      const store = { id: login.storeId, servers: [...login.servers, ...(login.learnt ?? [])] };
      return { all: [...login.servers, ...learnt], kept: login.servers, store };
    }

    if (flags.node !== undefined || state === undefined) {
      const addresses = await this.#askForAddresses(flags);
      return { all: addresses, kept: addresses };
    }

    if (nodes.length === 0) throw cliError('CHAT_NO_SERVERS', { context: { place: `The cluster in ${dir}` } });
    const alive = nodes.filter((node) => isAlive(node));
    return localServers(alive.length > 0 ? alive : nodes);
  }

  /**
   * Returns the URL of the chat's web page, for invitation links. It asks the chat servers first, and falls back on a
   * node's HTTP API, which ordinary users may not be allowed to use. If both `--servers` and `--node` are given, it
   * asks only that node. Returns undefined if it finds no page.
   */
  async webPage(flags: ChatFlagValues): Promise<string | undefined> {
    const namesOtherNode = flags.node !== undefined && flags.servers !== undefined;
    const page = namesOtherNode ? undefined : await this.#pageOfChat(flags);
    try {
      return page ?? (await nodeStatus(await this.client(flags))).web;
    } catch (cause) {
      if (!(cause instanceof GrpError) || !['unreachable', 'denied'].includes(cause.kind)) throw cause;
      return undefined;
    }
  }

  /** Returns the URL that the chat servers report, or undefined if they report none that is usable. */
  #pageOfChat(flags: ChatFlagValues): Promise<string | undefined> {
    const isLoopbackUrl = (url: string): boolean => isLoopback(new URL(url).hostname.replaceAll(/[[\]]/g, ''));
    return this.withChat(flags, async (client) => {
      const page = await client.webPage();
      if (page === undefined || !isLoopbackUrl(page)) return page;
      // A loopback URL is useless if it refers to another host. Accept it only if all servers are on loopback too.
      return (await client.servers()).every((server) => isLoopbackUrl(`http://${server}`)) ? page : undefined;
    });
  }

  /** Returns the chat addresses of the nodes in `--node`. It fails only if it finds none at all. */
  async #askForAddresses(flags: ChatFlagValues): Promise<readonly string[]> {
    const names = namedNodes(flags.node);
    const clients = await this.namedClients(flags);
    const results = await Promise.allSettled(
      clients.map((client, index) => serviceAddress('chat', client, names[index])),
    );
    const addresses = results.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
    if (addresses.length > 0) return addresses;
    throw (results[0] as PromiseRejectedResult).reason;
  }
}

/** Returns the hint for a command that failed while no login was selected. */
export async function loginHint(dir: string, { code, hint = '' }: Pick<GrpError, 'code' | 'hint'>): Promise<string> {
  const others = (await loggedInNames(dir)).map((name) => `--as ${name}`);
  if (others.length > 0) return `The last login has ended. To use another one, add ${others.join(' or ')}`;

  const first = `Nobody is logged in from ${dir}. Log in first: grp chat login NAME`;
  return code === 'CHAT_NOT_LOGGED_IN' ? first : `${first} --node HOST\n  ${hint}`.trim();
}

/** Asks the chat for its servers, store id and fingerprints. A list is missing if it is empty or its request fails. */
export async function reportOf(client: ChatClient): Promise<Learnt> {
  const wait = { timeoutMs: followUpTimeoutMs };
  const lists = await Promise.all(
    [client.servers(wait), client.fingerprints(wait)].map((list) => list.catch(() => [])),
  );
  const [learnt, fingerprints] = lists.map((list) => (list.length === 0 ? undefined : list));
  return { learnt, storeId: client.storeId, fingerprints };
}

/** Returns the TLS options that trust the same servers as the keys in a file. */
async function fingerprintsOfKeys(keyFile: string): Promise<TrustedTls> {
  const [{ authorityOf }, { readClusterKeys }] = await Promise.all([
    import('@grp/certificates/internal'),
    import('../../client/keys.ts'),
  ]);
  const authorities = await Promise.all((await readClusterKeys(keyFile)).map((key) => authorityOf(key)));
  return { fingerprints: authorities.map(({ fingerprint }) => fingerprint) };
}

/** Together with the flags for access, these flags decide which chat a command reaches, and as whom. */
const reachFlags = ['servers', 'cluster-config', 'node', 'dir', 'as', 'fingerprint'] as const;

/**
 * Returns a command line to suggest to the user: `grp chat WORDS`, followed by the flags that make it reach the same
 * chat, with the same account, as the current command.
 */
export function suggestedCommand(words: string, flags: Partial<ChatFlagValues>): string {
  const same = [...reachFlags.flatMap((flag) => flagWords(flag, flags[flag])), ...accessWords(flags)];
  return sanitizeText([invocation(), 'chat', words, ...same].join(' '), { lengthMax: 4_096 });
}

/**
 * Prints a warning on stderr. Unlike `say`, it prints even with `--json`, because the user must always learn that a
 * message has become public or was not sent.
 */
export function warn(line: string): void {
  process.stderr.write(`${line}\n`);
}

/** Returns the chat addresses of these nodes of the local cluster. */
function localServers(nodes: readonly ClusterNode[]): Servers {
  return { all: nodes.map((node) => chatAddress(node)), kept: undefined };
}

/** Warns that a command has created a public room, because the user may have mistyped the name of a private one. */
export function warnOfNewRoom(room: string): void {
  warn(`The room ${sanitizeText(room)} is new and public: everybody with an account can read it.`);
}

/**
 * Returns whether a room does not exist yet. The result is always false for a direct conversation (`@name`). The
 * option `identity` asks for the field `createdAt`, which is 0 for a missing room.
 */
export async function isMissingRoom(client: ChatClient, room: string): Promise<boolean> {
  return !room.startsWith('@') && (await client.describeRoom(room, { identity: true })).createdAt === 0;
}

/**
 * Returns the servers named by `--servers` or `--cluster-config`, or undefined without these flags. If `--node` is the
 * id of a server in the cluster file, only that server is returned.
 */
async function namedServers(flags: ChatFlagValues): Promise<readonly string[] | undefined> {
  if (flags.servers !== undefined) {
    return flags.servers.map((server) => withDefaultPort(server, 'chat'));
  }
  const file = flags['cluster-config'];
  if (file !== undefined) {
    const named = await readClusterFile(file);
    const one = named.find(({ id }) => id === flags.node);
    return one === undefined ? named.map(({ client }) => client) : [one.client];
  }
  return undefined;
}

function chatAddress({ bind, ports }: Pick<ClusterNode, 'bind' | 'ports'>): string {
  const { host, port } = parseAddress(bind);
  return formatAddress(host, ports['chat'] ?? port + portOffsets.chat);
}

/**
 * Formats a message for the terminal: its time, sequence number, sender and sanitized text. With `lines`, line breaks
 * are kept, and each further line is indented behind a `|`, so that it cannot pose as somebody else's message.
 */
export function messageText(
  { from, text, at, deleted, sequence }: ChatMessage,
  colours: Colours,
  { lines = false } = {},
): string {
  const time = localTime(at);
  const label = `${time} ${String(sequence).padStart(4)}`;
  // The `|` lines up with the last digit of the sequence number.
  const lineBreak = `\n${colours.dim('|'.padStart(label.length))}  `;
  const content = deleted
    ? colours.dim('(deleted)')
    : sanitizeText(text, { lengthMax: 4_096, lines }).replaceAll('\n', lineBreak);
  return `${colours.dim(label)}  ${colours.bold(sanitizeText(from))}: ${content}`;
}

/**
 * Returns the fields of a message as they appear in `--json` output. `sequence` is its number within its room, and
 * `index` is its position in the Raft log, which orders the messages of all rooms.
 */
export function messageFields({ id, room, from, text: content, at, index, sequence, skipped, deleted }: ChatMessage) {
  const position = { at: new Date(at).toISOString(), index, sequence, ...(skipped && { skipped }) };
  return { id, room, from, text: content, ...position, ...(deleted && { deleted }) };
}
