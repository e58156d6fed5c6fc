/**
 * A server of `@grp/chat` as a role for `@grp/host`.
 *
 * Put {@link chat} into the list of roles.
 *
 * @module
 */
import { defineRole } from '@grp/host';
import { invalidOption } from '@grp/host/api';
import type { InternalRoleContext } from '@grp/host/internal';
import { chatHelp, type ChatRoleOptions } from './options.ts';

export { chatLines, importChat, type ImportedChat } from './archive.ts';
export type { ChatRoleOptions } from './options.ts';

/** The role chat: one of the servers of a replicated chat, for gRPC clients. */
export const chat = defineRole<ChatRoleOptions>({
  ...chatHelp,
  settings: {
    limits: async () => (await import('@grp/chat')).stateConfig,
    config: async () => (await import('@grp/chat')).serverConfig,
  },
  options: {},
  port: { offset: 5, protectedBy: 'tls', isOpenedByRole: true, isInClusterFile: true },
  replicated: { group: 'chat', offline: async () => (await import('./role.ts')).offlineChat() },
  check(_, { invitedOnly, openRegistration }) {
    if (invitedOnly === true && openRegistration === true) {
      throw invalidOption(
        'chat',
        '--chat-invited-only and --chat-open-registration contradict each other: give only one',
      );
    }
  },
  module: import.meta.url,
  open: async (context: InternalRoleContext, options) => (await import('./role.ts')).openChatRole(context, options),
});
