// How the servers of `openRaft` encode their small files and their requests. Nodes have other encodings for the same.
import { GrpError, isRecord, parseRecord, problemOf, systemErrorCode } from '@grp/core';
import { firstNodeOf } from '@grp/core/judgement';
import { crc32 } from '@grp/core/wire';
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

/** The options that say whose directory it is. */
export interface Owner {
  readonly id: string;
  readonly group: string;
  readonly servers: Readonly<Record<string, string>>;
}

/** The content of `server.json`. */
interface OwnerRecord extends Omit<Identity, 'bootstrap'> {
  readonly group: string;
  /** The first voters; empty: this server was added later. Absent until that is decided, and in release 0.1.0. */
  readonly voters?: readonly string[];
}

function checksumOf(value: object): number {
  const bytes = encodeJson(value);
  return crc32(bytes, 0, bytes.length);
}

/** A first voter. The addresses are not stored, so that a changed list moves the servers. */
export function firstVoter({ id, servers }: Owner, voters: readonly string[] = Object.keys(servers)): Identity {
  const addresses = Object.fromEntries(Object.entries(servers).filter(([name]) => voters.includes(name)));
  return { id, bootstrap: voters.length === 0 ? undefined : { voters, addresses } };
}

/** The fields in the files of release 0.1.0, which have no checksum. */
const olderFields = ['id', 'group', 'voters', 'groupId', 'removals'];

/** JSON with a field `checksum`. */
export function programFormat(folder: string, owner: Owner): FolderFormat {
  return {
    encode: (value) => JSON.stringify({ ...value, checksum: checksumOf(value) }),
    decode(text) {
      const record = parseRecord(text);
      const { checksum, ...value } = record ?? {};
      // A flipped bit in the name of the field must not turn a file into one without a checksum.
      const isOlder = checksum === undefined && Object.keys(value).every((name) => olderFields.includes(name));
      return record !== undefined && (isOlder || checksum === checksumOf(value)) ? value : undefined;
    },
    recordOf({ id, bootstrap, ...lineages }): OwnerRecord {
      return { id, group: owner.group, voters: bootstrap?.voters ?? [], ...lineages };
    },
    identityIn(record) {
      const { id, voters, lineage, former, formerLineage, formerStore } = record as unknown as OwnerRecord;
      return voters && { ...firstVoter({ ...owner, id }, voters), lineage, former, formerLineage, formerStore };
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
 * The record in the directory; undefined: it has none. A server with the log of another one could vote twice.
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
 * Stores whose directory this is. A log with data whose first voters are not stored gets those of the list.
 * @param keepsName false: a log that has lost its identity becomes that of a new server, as on a node
 * @throws as `ownRecord`
 */
export async function claimFolder(folder: ServerFolder, owner: Owner, keepsName: boolean): Promise<void> {
  const record = await ownRecord(folder, owner);
  if (record?.voters !== undefined) return;
  const isUsed = record === undefined ? keepsName && (await folder.findOrphanedLog()) : (await folder.lastIndex()) > 0;
  if (isUsed) await folder.writeIdentity(firstVoter(owner));
  // It has no checksum, because release 0.1.0 may add to it.
  else await folder.reserve(JSON.stringify({ id: owner.id, group: owner.group }));
}

/** For `catch`: turns an error of the file system into one that names the file. */
export function fileFailure(file: string): (cause: unknown) => never {
  return (cause) => {
    const isOfFile = !(cause instanceof GrpError) && systemErrorCode(cause) !== undefined;
    if (!isOfFile || !isRecord(cause) || cause['syscall'] === undefined) throw cause;
    throw raftError('RAFT_FILE_FAILED', { context: { file, problem: problemOf(cause) }, cause });
  };
}

/** The request for a server's facts names the group without its lineage, so that an old group hears of a new one. */
export function programAsk(requests: PeerRequests, group: string): AskServer {
  return async (to, asked, timeoutMs) => {
    const { ask, group: _wireName, ...question } = asked;
    const request = encodeJson(ask === 'server' ? { group, question } : asked);
    const response = parseRecord(await requests.ask(to, request, timeoutMs, ask === 'server' && 'from' in asked));
    if (response === undefined || !isGroupResponse(ask, response)) {
      throw raftError('RAFT_ANSWER_INVALID', { context: { address: to } });
    }
    return response as unknown as GroupResponses[(typeof asked)['ask']];
  };
}

/** Reads what `programAsk` has sent. Undefined: it is no request for this group. */
export function parseProgramRequest(bytes: Uint8Array, group: string, wireName: string): GroupRequest | undefined {
  const request = parseRecord(bytes) ?? {};
  const { group: named, question } = request;
  const asked = isRecord(question) ? { ...question, ask: 'server', group: named } : request;
  const isOwn = isRecord(question) ? named === group : named === wireName && request['ask'] === 'change';
  return isOwn && isGroupRequest(asked) ? asked : undefined;
}
