// Runs a chat server as a role of a node. index.ts loads this file when the role is opened.
//
// @grp/chat supplies the state machine and the gRPC server, but leaves replication to its caller. `openChatRole` puts
// the state machine into a Raft group, hands that group to the server as its log, and connects both to the node's life
// cycle, HTTP API and metrics. It also sets up three helpers:
// - forwarding-log.ts lets the web page and operators make changes through a follower.
// - redirects.ts warns if clients cannot reach the leader.
// - closed-accounts.ts revokes the S3 keys of closed accounts.
import { ChatMachine, createChatServer, stateConfig, type ChatServer, type LocalChat } from '@grp/chat';
import { chatError, skipLostSequences } from '@grp/chat/internal';
import { formatAddress } from '@grp/core';
import { defined } from '@grp/core/internal';
import type { Registry, RoleStop, Router, RunningRole } from '@grp/host';
import {
  headerOf,
  isVouchedFor,
  servePerRequest,
  type InternalRoleContext,
  type OfflineState,
} from '@grp/host/internal';
import { AgreedLimits, lifecycleOf, LimitedState, replicatedLog, type HostedGroup } from '@grp/host/internal/raft';
import { indexAfterLoss } from '@grp/raft/internal';
import { ClosedAccounts } from './closed-accounts.ts';
import { admitForwarded, forwardingLog, takesForwarded } from './forwarding-log.ts';
import { needsInvitation, type ChatRoleOptions } from './options.ts';
import { watchRedirects } from './redirects.ts';
import { chatApi, type ChatRequest } from './routes.ts';
import { chatCapacities, checkedChat, openInvitations } from './state.ts';

const chatGroup = 'chat';
/** The HTTP header for the token of a chat session. `authorization` is already taken by the node's own token. */
const tokenHeader = 'grp-chat-token';
/** How long calls in progress may take to finish when the node shuts down gracefully. */
const graceMs = 300;
/**
 * The size of Raft's cache of recent log entries. It is small, because many small messages that stay in memory for a
 * second slow down the garbage collector.
 */
const cacheBytesMax = 131_072;

/** The running role. The web page on the same node talks to the chat through `local`. */
type RunningChat = RunningRole<undefined> & { readonly local: LocalChat };

/** Connects the chat's state machine with its Raft group and the gRPC port. */
export async function openChatRole(context: InternalRoleContext, own: ChatRoleOptions): Promise<RunningChat> {
  const machine = new ChatMachine();
  const leveled = { level: () => machine.view.version, raise: (level: number) => machine.raiseLevel(level) };
  const limits = new AgreedLimits(
    context,
    { machine, table: stateConfig, group: chatGroup, given: own.limits },
    {
      clientRole: 'chat',
      servesClients: takesForwarded(context.options),
      cacheBytesMax,
      leveled,
      checked: checkedChat(machine),
      sized: machine.sized,
      admit: (command) => (leadingTerm(group) === undefined ? undefined : admitForwarded(server, command)),
    },
  );
  const group: HostedGroup = limits.group;
  const { options, clock, logger } = context;
  const log = replicatedLog(group, {
    clock,
    leader: () => group.leaderClientAddress(),
    // A command that has waited for a leadership handover is checked again, because the log may have changed.
    recheck: (command) => (leadingTerm(group) === undefined ? undefined : server.admit?.(command)),
  });
  Object.assign(log, { leadingTerm: () => leadingTerm(group) });
  const leaderPort = watchRedirects(context, group, log);
  const closed = new ClosedAccounts(context, () => (log.serving ? machine.view : undefined));
  const server: ChatServer = createChatServer({
    bind: formatAddress(options.hostOf('chat'), options.portOf('chat')),
    listener: context.clients.listener('chat'),
    machine,
    log,
    forwardingLog: forwardingLog(context, group, log),
    trustsVisitor: (visitor, peer) => isVouchedFor(context, visitor, { peer, role: 'web' }),
    webPage: () => (context.host.roles.get('web') as { pageUrl?(): string | undefined } | undefined)?.pageUrl?.(),
    fingerprints: () => fingerprintsOf(context),
    invitedOnly: needsInvitation(own, { host: options.hostOf('chat'), isInsecure: options.isInsecure }),
    config: defined({ textBytesMax: own.limits?.textBytesMax, ...defined(own.config ?? {}) }),
    clock,
    logger,
  });
  group.on(({ type }) => {
    if (type !== 'applied') server.noteServing();
  });
  // Open the port before the group starts. Until the log has been replayed, clients get CHAT_RECOVERING.
  const { port } = await server.start();
  return {
    ...lifecycleOf(group),
    local: { ...server.local, ownStore: group.server.ownStore.expected },
    port,
    async start() {
      closed.watch();
      leaderPort.start();
      await group.start();
      const nobodyWaits = (): void => {};
      group.running.then(() => server.noteServing()).catch(nobodyWaits);
    },
    async stop(how) {
      closed.stop();
      leaderPort.stop();
      await limits.stop();
      await stop(group, server, how);
    },
    notReady: () => group.notReady() ?? limits.notReady(),
    warning: () => leaderPort.warning() ?? limits.warning(),
    capacities: () => chatCapacities(machine, group),
    routes: (app) => chatRoutes(app, requestParts(context, server, machine, closed), () => log.serving),
    metrics: (registry) => chatMetrics(machine, registry),
  };
}

/** Returns the current term if this server is the leader, and undefined otherwise. */
function leadingTerm(group: HostedGroup): number | undefined {
  const status = group.serving ? group.raft.status() : undefined;
  return status?.role === 'leader' ? status.term : undefined;
}

/** What all requests of the HTTP API share. */
type RequestParts = Omit<ChatRequest, 'token'>;

/** Serves `/v1/chat/…`. Requests fail with CHAT_RECOVERING while `isServing` says that the replica cannot be read. */
export function chatRoutes(app: Router, parts: RequestParts, isServing: () => boolean): void {
  servePerRequest(app, chatApi, (request) => {
    if (!isServing()) throw chatError('CHAT_RECOVERING');
    return { ...parts, token: headerOf(request, tokenHeader) };
  });
}

function fingerprintsOf({ clients }: InternalRoleContext): readonly string[] {
  return clients.authorities().map(({ fingerprint }) => fingerprint);
}

function requestParts(
  context: InternalRoleContext,
  server: ChatServer,
  machine: ChatMachine,
  closed: ClosedAccounts,
): RequestParts {
  return {
    server,
    fingerprints: () => fingerprintsOf(context),
    async closeAccount(name, signal) {
      await server.closeAccount(name, signal);
      // Return whether the keys were revoked. If that fails, the account is closed anyway, and `closed.watch` retries.
      return (
        closed.hasKeys &&
        closed.endKeys().then(
          () => true,
          () => false,
        )
      );
    },
    invitations: () => openInvitations(machine.view),
    ages: () => machine.view.retention.ages,
  };
}

/** Returns an empty state machine, for tools that work on the chat's data while the node is not running. */
export function offlineChat(): OfflineState {
  const machine = new ChatMachine();
  return {
    stateMachine: new LimitedState({ machine, table: stateConfig }),
    raiseLevel: (level) => machine.raiseLevel(level),
    level: () => machine.view.version,
    // Every message takes a log entry, so the bound for the indexes of lost entries also holds for lost sequences.
    rewrite({ isFork = false } = {}) {
      if (!isFork) skipLostSequences(machine, (highest) => indexAfterLoss(highest, Date.now()));
    },
  };
}

/**
 * Disconnects the clients and closes the log. A graceful stop (`how.leave`) hands over the leadership first, so that
 * clients need not wait for an election.
 */
async function stop(group: HostedGroup, server: ChatServer, how: RoleStop): Promise<void> {
  if (how.leave) await group.handOver().catch(() => {});
  await server.close(how.leave ? graceMs : 0);
  await group.stop(how);
}

/** The metrics of this server's replica of the chat. */
function chatMetrics(machine: ChatMachine, registry: Registry): void {
  let applied = 0;
  machine.onMessage(() => applied++);
  registry.add(() => machine.view, {
    grp_chat_accounts: ['Accounts.', (view) => view.accountCount],
    grp_chat_rooms: ['Rooms and conversations.', (view) => view.roomCount],
    grp_chat_state_bytes: ['Size of the accounts, rooms and messages.', (view) => view.sizeBytes],
    grp_chat_state_limit_bytes: ['Size above which the chat refuses new data.', (view) => view.limits.stateBytesMax],
    grp_chat_messages_total: ['Messages applied here since the start, replayed ones too.', () => applied],
  });
}
