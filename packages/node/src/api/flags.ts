import { chatHelp } from '@grp/chat-server/api';
import { dfsHelp } from '@grp/dfs-server/api';
import { gmsHelp } from '@grp/gms-server/api';
import type { Fields } from '@grp/host/api';
import { kvHelp } from '@grp/kv-server/api';
import { swimHelp } from '@grp/swim-server/api';
import { webHelp } from '@grp/web-server/api';

/** The command-line flags of one built-in role. */
export interface RoleFlags {
  readonly name: string;
  readonly summary: string;
  /** The flags, by the name of the role's option. A flag is named after its option, unless it has `typedAs`. */
  readonly flags: Fields;
}

/** The flags of the built-in roles, which the command line needs before it loads the roles themselves. */
export const roleFlags: readonly RoleFlags[] = [swimHelp, gmsHelp, chatHelp, dfsHelp, kvHelp, webHelp];
