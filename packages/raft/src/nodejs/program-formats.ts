// The encodings that servers of `openRaft` use for the small files in their directory (see server-folder.ts) and for
// requests to each other. Both are JSON. Nodes (`@grp/host`) have their own encodings for the same data.
//
// This file also checks that a directory belongs to the server that opens it, which is called its "owner".
import { GrpError } from '@grp/core';
import { isRecord, parseRecord, problemOf, systemErrorCode, firstNodeOf, crc32 } from '@grp/core/internal';
import { raftError } from '../errors.ts';
import {
  encodeJson,
  isGroupResponse,
  isGroupRequest,
  type AskServer,
  type GroupResponses,
  type GroupRequest,
} from '../managed/rpc.ts';
import { isText } from '../managed/shapes.ts';
import type { PeerRequests } from '../network/peer-requests.ts';
import type { FolderFormat, Identity, ServerFolder } from './server-folder.ts';

/** The options of `openRaft` that identify the owner of a directory. */
export interface Owner {
  readonly id: string;
  readonly group: string;
  readonly servers: Readonly<Record<string, string>>;
}

/** The content of `server.json`. */
interface OwnerRecord extends Omit<Identity, 'bootstrap'> {
  readonly group: string;
  /**
   * The voters with which the group began, or an empty list if this server was not one of them. Absent while the
   * directory is only reserved, and in the oldest files.
   */
  readonly voters?: readonly string[];
}

function checksumOf(value: object): number {
  const bytes = encodeJson(value);
  return crc32(bytes, 0, bytes.length);
}

/**
 * Returns the identity of a server whose group began with `voters`. The addresses come from the option `servers` and
 * are not stored, so that an operator can move servers by changing that option.
 */
export function firstVoter({ id, servers }: Owner, voters: readonly string[] = Object.keys(servers)): Identity {
  const addresses = Object.fromEntries(Object.entries(servers).filter(([name]) => voters.includes(name)));
  return { id, bootstrap: voters.length === 0 ? undefined : { voters, addresses } };
}

/** The fields that a file without a checksum may have. */
const olderFields = ['id', 'group', 'voters', 'groupId', 'removals'];

/** The format of the files: a JSON object with an additional field `checksum`. */
export function programFormat(folder: string, owner: Owner): FolderFormat {
  return {
    encode: (value) => JSON.stringify({ ...value, checksum: checksumOf(value) }),
    decode(text) {
      const record = parseRecord(text);
      const { checksum, ...value } = record ?? {};
      // Accept a missing checksum only if all fields are in that list. Otherwise, a flipped bit in the name
      // `checksum` would turn off the check.
      const isOlder = checksum === undefined && Object.keys(value).every((name) => olderFields.includes(name));
      return record !== undefined && (isOlder || checksum === checksumOf(value)) ? value : undefined;
    },
    recordOf({ id, bootstrap, ...lineages }): OwnerRecord {
      return { id, group: owner.group, voters: bootstrap?.voters ?? [], ...lineages };
    },
    identityIn(record) {
      const { id, voters, lineage, former, formerLineage, formerStore, ancestors } = record as unknown as OwnerRecord;
      return (
        voters && { ...firstVoter({ ...owner, id }, voters), lineage, former, formerLineage, formerStore, ancestors }
      );
    },
    unusable(problem, lost) {
      if (lost === 'log') return raftError('RAFT_FOLDER_INCOMPLETE', { context: { folder, problem } });
      const message = `The directory ${folder} cannot be used: ${problem}.`;
      const hint = `If this is the directory of the server ${owner.id}, delete these files. The server then writes them again.`;
      return new GrpError({ code: 'STORAGE_DAMAGED', kind: 'failure', message, hint });
    },
  };
}

/**
 * Returns the content of `server.json`, or undefined if there is none. Throws if the directory belongs to a different
 * server or group, because a server that ran on another server's log could vote twice in a term.
 * @throws GrpError RAFT_FOLDER_TAKEN, STORAGE_DAMAGED
 */
export async function ownRecord(folder: ServerFolder, { id, group }: Owner): Promise<OwnerRecord | undefined> {
  const record = (await folder.readRecord()) as OwnerRecord | undefined;
  if (record === undefined) return undefined;
  if (record.group === group && (record.id === id || (isText(record.id) && firstNodeOf(record.id) === id))) {
    return record;
  }
  const context = { folder: folder.path, owner: record.id, ownerGroup: record.group, id };
  throw raftError('RAFT_FOLDER_TAKEN', { context });
}

/**
 * Checks and records the owner of the directory, before the server starts.
 *
 * If the log has data but no first voters are stored, the servers in the option `servers` become the first voters. An
 * unused directory is only reserved, and gets its identity later from `ManagedServer.begin`.
 * @param keepsName applies to a log whose identity files were lost. If true, it keeps the owner's name as its id. If
 * false, `ManagedServer.begin` chooses the id, as it does on a node
 * @throws the errors of `ownRecord`
 */
export async function claimFolder(folder: ServerFolder, owner: Owner, keepsName: boolean): Promise<void> {
  const record = await ownRecord(folder, owner);
  if (record?.voters !== undefined) return;
  const isUsed = record === undefined ? keepsName && (await folder.findOrphanedLog()) : (await folder.lastIndex()) > 0;
  if (isUsed) await folder.writeIdentity(firstVoter(owner));
  else await folder.reserve(JSON.stringify({ id: owner.id, group: owner.group }));
}

/**
 * Returns a `catch` handler that turns a file system error into RAFT_FILE_FAILED for `file`, and rethrows other errors.
 */
export function fileFailure(file: string): (cause: unknown) => never {
  return (cause) => {
    const isOfFile = !(cause instanceof GrpError) && systemErrorCode(cause) !== undefined;
    if (!isOfFile || !isRecord(cause) || cause['syscall'] === undefined) throw cause;
    throw raftError('RAFT_FILE_FAILED', { context: { file, problem: problemOf(cause) }, cause });
  };
}

/**
 * Returns the function that sends requests to other servers.
 *
 * A restored or recovered group has a suffix on its name, the lineage. Requests for a server's status (`ask: 'server'`)
 * leave it out and are sent as `{ group, question }`, so that the old group can learn about the new one. Other requests
 * are sent as they are.
 */
export function programAsk(requests: PeerRequests, group: string): AskServer {
  return async (to, asked, timeoutMs) => {
    const { ask, group: _wireName, ...question } = asked;
    const request = encodeJson(ask === 'server' ? { group, question } : asked);
    const isPoll = ask === 'server' && 'from' in asked;
    const response = parseRecord(await requests.ask(to, request, timeoutMs, isPoll, /* isChange */ ask !== 'server'));
    if (response === undefined || !isGroupResponse(ask, response)) {
      throw raftError('RAFT_ANSWER_INVALID', { context: { address: to } });
    }
    return response as unknown as GroupResponses[(typeof asked)['ask']];
  };
}

/**
 * Decodes a request from `programAsk`. Returns undefined unless it is a valid `server` or `change` request for this
 * group.
 * @param wireName the group's name with its lineage
 */
export function parseProgramRequest(bytes: Uint8Array, group: string, wireName: string): GroupRequest | undefined {
  const request = parseRecord(bytes) ?? {};
  const { group: named, question } = request;
  const asked = isRecord(question) ? { ...question, ask: 'server', group: named } : request;
  const isOwn = isRecord(question) ? named === group : named === wireName && request['ask'] === 'change';
  return isOwn && isGroupRequest(asked) ? asked : undefined;
}
