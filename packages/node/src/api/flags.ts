import { chatHelp } from '@grp/chat-server/api';
import { dfsHelp } from '@grp/dfs-server/api';
import { gmsHelp } from '@grp/gms-server/api';
import type { Fields } from '@grp/host/api';
import { kvHelp } from '@grp/kv-server/api';
import { swimHelp } from '@grp/swim-server/api';
import { webHelp } from '@grp/web-server/api';

/** The flags of one role of grp. */
export interface RoleFlags {
  readonly name: string;
  readonly summary: string;
  /** By the option of the role. The flag has its name, or `typedAs`. */
  readonly flags: Fields;
}

/** The part of their definitions that the command line needs before it loads the roles. */
export const roleFlags: readonly RoleFlags[] = [swimHelp, gmsHelp, chatHelp, dfsHelp, kvHelp, webHelp];
