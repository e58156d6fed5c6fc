import type { ServerConfig, StateConfig } from '@grp/chat';
import { isLoopback } from '@grp/core/internal';
import { toggle } from '@grp/host/api';

/** The options of the role chat. */
export interface ChatRoleOptions {
  /**
   * The limits of the chat, as listed in `stateConfig`. The leader writes its limits to the log, and they then apply to
   * all servers, so give every server the same values.
   */
  readonly limits?: Partial<StateConfig> | undefined;
  /** The settings of this server, as listed in `serverConfig`. */
  readonly config?: Partial<ServerConfig> | undefined;
  /**
   * If true, a new account needs an invitation even on loopback or with `insecure`. Beyond loopback, that is the
   * default. An operator can always create accounts. Give every server the same value.
   */
  readonly invitedOnly?: boolean | undefined;
  /** If true, everybody who reaches the chat's port can register (default false). Give every server the same value. */
  readonly openRegistration?: boolean | undefined;
}

/** Whether a new account needs an invitation, on a server whose port for clients is at `host`. */
export function needsInvitation(
  { invitedOnly, openRegistration }: ChatRoleOptions,
  { host, isInsecure }: { readonly host: string; readonly isInsecure: boolean },
): boolean {
  return invitedOnly === true || !(openRegistration === true || isInsecure || isLoopback(host));
}

/** The name, summary and flags of the chat role, as the command line shows them. */
export const chatHelp = {
  name: 'chat',
  summary: 'A replicated chat',
  flags: {
    invitedOnly: {
      ...toggle(
        'require an invitation for new accounts even on loopback or with --insecure; set this on all chat servers',
      ),
      typedAs: 'chat-invited-only',
    },
    openRegistration: {
      ...toggle('let everybody who reaches the chat register without an invitation; set this on all chat servers'),
      typedAs: 'chat-open-registration',
    },
  },
};
