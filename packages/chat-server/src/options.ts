import type { ServerConfig, StateConfig } from '@grp/chat';
import { toggle } from '@grp/host/api';

/** The options of the role chat. */
export interface ChatRoleOptions {
  /** Limits of the chat: `stateConfig`. The leader writes its own to the log, so give all servers the same. */
  readonly limits?: Partial<StateConfig> | undefined;
  /** Settings of this server: `serverConfig`. */
  readonly config?: Partial<ServerConfig> | undefined;
  /** Whether a new account needs an invitation or an operator (default false). Give all servers the same. */
  readonly invitedOnly?: boolean | undefined;
}

/** The role chat in the help of the command line. */
export const chatHelp = {
  name: 'chat',
  summary: 'A replicated chat',
  flags: {
    invitedOnly: {
      ...toggle('a new account needs an invitation, or "grp chat create-account"; set it on all chat servers'),
      typedAs: 'chat-invited-only',
    },
  },
};
