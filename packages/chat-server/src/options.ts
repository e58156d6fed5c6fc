import type { ServerConfig, StateConfig } from '@grp/chat';

/** The options of the role chat. */
export interface ChatRoleOptions {
  /** Limits of the chat: `stateConfig`. The leader writes its own to the log, so give all servers the same. */
  readonly limits?: Partial<StateConfig> | undefined;
  /** Settings of this server: `serverConfig`. */
  readonly config?: Partial<ServerConfig> | undefined;
}
