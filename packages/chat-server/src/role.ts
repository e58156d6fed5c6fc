import {
  ChatMachine,
  createChatServer,
  stateConfig,
  type ChatServer,
  type ServerConfig,
  type StateConfig,
} from '@grp/chat';
import { defined, formatAddress } from '@grp/core';
import type { Registry, RoleContext, RoleStop, RunningRole } from '@grp/host';
import type { OfflineState } from '@grp/host/internal';
import { AgreedLimits, lifecycleOf, LimitedState, replicatedLog, type HostedGroup } from '@grp/host/raft';
import { chatRoutes, operatorRoutes } from './routes.ts';
import { chatCapacities, checkedChat } from './state.ts';

/** The options of the role chat. */
export interface ChatRoleOptions {
  /** Limits of the chat: `stateConfig`. The leader writes its own to the log, so give all servers the same. */
  readonly limits?: Partial<StateConfig> | undefined;
  /** Settings of this server: `serverConfig`. */
  readonly config?: Partial<ServerConfig> | undefined;
}

const chatGroup = 'chat';
const graceMs = 300;
/**
 * Memory for the newest log entries. It is small, because many small messages that stay in memory for a second slow
 * down the garbage collector.
 */
const cacheBytesMax = 131_072;

/** Connects the chat's state machine with its raft group and the gRPC port. */
export async function openChatRole(context: RoleContext, own: ChatRoleOptions): Promise<RunningRole<undefined>> {
  const machine = new ChatMachine();
  const leveled = { level: () => machine.view.version, raise: (level: number) => machine.raiseLevel(level) };
  const limits = new AgreedLimits(
    context,
    { machine, table: stateConfig, group: chatGroup, given: own.limits },
    {
      clientRole: 'chat',
      cacheBytesMax,
      commandVersion: 2,
      leveled,
      checked: checkedChat(machine),
      sized: machine.sized,
    },
  );
  const { group } = limits;
  const server = createServer(context, own, machine, group);
  group.on(({ type }) => {
    if (type !== 'applied') server.noteServing();
  });
  // The port is opened first. Until the log is read, the server answers that it is not ready.
  const { port } = await server.start();
  return {
    ...lifecycleOf(group),
    port,
    async start() {
      await group.start();
      const nobodyWaits = (): void => {};
      group.running.then(() => server.noteServing()).catch(nobodyWaits);
    },
    async stop(how) {
      await limits.stop();
      await stop(group, server, how);
    },
    notReady: () => group.notReady() ?? limits.notReady(),
    warning: () => limits.warning(),
    capacities: () => chatCapacities(machine, group),
    reload: ({ cert, key, ca }) => server.setTls({ cert, key, ...(ca && { ca }) }),
    routes(app) {
      const resetPassword: ChatServer['resetPassword'] = (...given) => server.resetPassword(...given);
      const closeAccount: ChatServer['closeAccount'] = (...given) => server.closeAccount(...given);
      const serving = (): boolean => group.serving && !group.overseer.check.isAside;
      chatRoutes(app, { reads: server.reads, resetPassword, closeAccount, serving });
      operatorRoutes(app, {
        deleteRoom: (...given) => server.deleteRoom(...given),
        setRetention: (...given) => server.setRetention(...given),
        ages: () => machine.view.retention.ages,
        serving,
      });
    },
    metrics: (registry) => chatMetrics(machine, registry),
  };
}

/** The chat without a running node. */
export function offlineChat(): OfflineState {
  return { stateMachine: new LimitedState({ machine: new ChatMachine(), table: stateConfig }) };
}

function createServer(context: RoleContext, own: ChatRoleOptions, machine: ChatMachine, group: HostedGroup) {
  const { options, clock, logger } = context;
  const { tls } = options;
  return createChatServer({
    bind: formatAddress(options.hostOf('chat'), options.portOf('chat')),
    machine,
    config: defined({ textBytesMax: own.limits?.textBytesMax, ...defined(own.config ?? {}) }),
    log: replicatedLog(group, {
      clock,
      leader: () => group.leaderClientAddress(),
      levels: context.raft().levelOf(chatGroup),
    }),
    clock,
    logger,
    ...(tls && { tls: { cert: tls.cert, key: tls.key, ...(tls.ca && { ca: tls.ca }) } }),
  });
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

/** The metrics of this server's copy of the chat. */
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
