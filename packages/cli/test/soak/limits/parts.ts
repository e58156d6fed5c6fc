// All parts of the soak, in the order in which they run.
import { costParts } from './costs.ts';
import { fileParts } from './files.ts';
import { keyParts } from './keys.ts';
import { messageParts } from './messages.ts';
import type { Part } from './page.ts';
import { raftParts } from './raft.ts';

export const parts: readonly Part[] = [...keyParts, ...fileParts, ...raftParts, ...messageParts, ...costParts];
