import { chatError, ChatMachine, createChatServer, stateConfig, type ChatServer, type LocalChat } from '@grp/chat';
import { defined, formatAddress } from '@grp/core';
import type { Registry, RoleContext, RoleStop, Router, RunningRole } from '@grp/host';
import { headerOf, isVouchedFor, ownStoreOf, servePerRequest, type OfflineState } from '@grp/host/internal';
import { AgreedLimits, lifecycleOf, LimitedState, replicatedLog, type HostedGroup } from '@grp/host/raft';
import { ClosedAccounts } from './closed-accounts.ts';
import { admitForwarded, forwardingLog, takesForwarded } from './forwarding-log.ts';
import type { ChatRoleOptions } from './options.ts';
import { watchRedirects } from './redirects.ts';
import { chatApi, type ChatRequest } from './routes.ts';
import { chatCapacities, checkedChat, openInvitations } from './state.ts';

const chatGroup = 'chat';
/** The header with the token of a chat session. `authorization` contains the token of the node. */
const tokenHeader = 'grp-chat-token';
const graceMs = 300;
/**
 * Memory for the newest log entries. It is small, because many small messages that stay in memory for a second slow
 * down the garbage collector.
 */
const cacheBytesMax = 131_072;

/** The web page of the same node uses `local`. */
type RunningChat = RunningRole<undefined> & { readonly local: LocalChat };

/** Connects the chat's state machine with its Raft group and the gRPC port. */
export async function openChatRole(context: RoleContext, own: ChatRoleOptions): Promise<RunningChat> {
  const machine = new ChatMachine();
  const leveled = { level: () => machine.view.version, raise: (level: number) => machine.raiseLevel(level) };
  const limits = new AgreedLimits(
    context,
    { machine, table: stateConfig, group: chatGroup, given: own.limits },
    {
      clientRole: 'chat',
      servesClients: takesForwarded(context.options),
      cacheBytesMax,
      commandVersion: 2,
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
    levels: context.raft().levelOf(chatGroup),
    recheck: (command) => (leadingTerm(group) === undefined ? undefined : server.admit?.(command)),
  });
  Object.assign(log, { leadingTerm: () => leadingTerm(group) });
  const leaderPort = watchRedirects(context, group, log);
  const forwarding = forwardingLog(context, group, log);
  const closed = new ClosedAccounts(context, () => (log.serving ? machine.view : undefined));
  const server: ChatServer = createChatServer({
    bind: formatAddress(options.hostOf('chat'), options.portOf('chat')),
    listener: context.clients.listener('chat'),
    machine,
    log,
    forwardingLog: forwarding,
    trustsVisitor: (visitor, peer) => isVouchedFor(context, visitor, { peer, role: 'web' }),
    webPage: () => (context.host.roles.get('web') as { pageUrl?(): string | undefined } | undefined)?.pageUrl?.(),
    invitedOnly: own.invitedOnly,
    config: defined({ textBytesMax: own.limits?.textBytesMax, ...defined(own.config ?? {}) }),
    clock,
    logger,
  });
  group.on(({ type }) => {
    if (type !== 'applied') server.noteServing();
  });
  // The port is opened first. Until the log is read, the server responds that it is not ready.
  const { port } = await server.start();
  return {
    ...lifecycleOf(group),
    local: { ...server.local, ownStore: ownStoreOf(group.server).expected },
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
      await stop(group, server, how).finally(() => forwarding.close());
    },
    notReady: () => group.notReady() ?? limits.notReady(),
    warning: () => leaderPort.warning() ?? limits.warning(),
    capacities: () => chatCapacities(machine, group),
    routes: (app) => chatRoutes(app, requestParts(server, machine, closed), () => log.serving),
    metrics: (registry) => chatMetrics(machine, registry),
  };
}

function leadingTerm(group: HostedGroup): number | undefined {
  const status = group.serving ? group.raft.status() : undefined;
  return status?.role === 'leader' ? status.term : undefined;
}

/** What all requests of the HTTP API share. */
type RequestParts = Omit<ChatRequest, 'token'>;

/** Serves `/v1/chat/…`. @param isServing whether this server's replica can be read */
export function chatRoutes(app: Router, parts: RequestParts, isServing: () => boolean): void {
  servePerRequest(app, chatApi, (request) => {
    if (!isServing()) throw chatError('CHAT_RECOVERING');
    return { ...parts, token: headerOf(request, tokenHeader) };
  });
}

function requestParts(server: ChatServer, machine: ChatMachine, closed: ClosedAccounts): RequestParts {
  return {
    server,
    async closeAccount(name, signal) {
      await server.closeAccount(name, signal);
      // The account is closed even if this fails, and `watch` tries again.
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

/** The chat without a running node. */
export function offlineChat(): OfflineState {
  const machine = new ChatMachine();
  return {
    stateMachine: new LimitedState({ machine, table: stateConfig }),
    raiseLevel: (level) => machine.raiseLevel(level),
  };
}

/**
 * First hands over the leadership, so that clients need not wait for a new leader. Then disconnects the clients, and
 * closes the log.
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
