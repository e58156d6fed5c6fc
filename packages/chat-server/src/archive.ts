// Exports a chat from a backup as lines of JSON, and imports such lines into the data directory of a new server. The
// format of the lines is defined in @grp/chat.
import { isUtf8 } from 'node:buffer';
import type { ArchiveOptions, ArchiveReader } from '@grp/chat';
import { checkOptions, checkValue, is, required } from '@grp/core/edge';
import { beginGroup, readChunks, readContent, firstPart, raftFactsOf, type RestoreOptions } from '@grp/host/recovery';
import type { BackupPart } from '@grp/storage';

const chatGroup = 'chat';
/** The longest line that an import accepts. It leaves ample room for a message of 64 KiB with every byte escaped. */
const lineBytesMax = 4_194_304;

/**
 * Yields the contents of a chat's backup as objects, one for each line of JSON. It restores the whole state in memory
 * first, so it needs as much memory as a server does.
 */
export async function* chatLines(
  parts: AsyncGenerator<BackupPart>,
  given: ArchiveOptions & { readonly file: string },
): AsyncGenerator<object> {
  checkValue('chatLines', 'parts', parts, is.objectWith('next'));
  const { file, ...options } = checkOptions('chatLines', given, { file: is.string, passwords: is.anything });
  const { archiveLines, ChatMachine, stateConfig } = await import('@grp/chat');
  const { LimitedState } = await import('@grp/host/raft');
  const { SessionedStateMachine } = await import('@grp/raft/portable');
  // This call only validates the first part. It throws if the file is not the backup of a Raft group.
  raftFactsOf(file, await firstPart(parts));
  const machine = new ChatMachine();
  // A server wraps the chat in these two layers, and the snapshot includes their data, so restore it through them.
  await new SessionedStateMachine(new LimitedState({ machine, table: stateConfig })).restore(readContent(parts));
  yield* archiveLines(machine.view, options);
}

/** The result of an import. */
export type ImportedChat = ArchiveReader['counts'] & { readonly lineage: string };

/**
 * Reads exported lines from `file`, and creates a new chat with a single server from them in `dataDir`.
 * @throws GrpError CHAT_ARCHIVE_INVALID, CHAT_ARCHIVE_INCOMPLETE, CHAT_ARCHIVE_NEWER, and the errors of `restoreGroup`
 */
export async function importChat(options: Omit<RestoreOptions, 'onProgress'>): Promise<ImportedChat> {
  const checks = { file: required(is.name), dataDir: required(is.name), name: required(is.string) };
  const { file, dataDir, name } = checkOptions('importChat', options, checks);
  const { archiveError, ArchiveReader } = await import('@grp/chat');
  const { SessionedStateMachine } = await import('@grp/raft/portable');
  const reader = new ArchiveReader();
  const refused = (line: number, problem: string): Error =>
    archiveError('CHAT_ARCHIVE_INVALID', { context: { line, problem } });
  for await (const line of readLines(file, refused)) reader.push(line);
  const { machine, index } = reader.finish();
  const content = new SessionedStateMachine(machine).snapshot();
  const lineage = await beginGroup({ dataDir, name, group: chatGroup, position: { index, term: 1 }, content });
  return { ...reader.counts, lineage };
}

/** Yields the lines of a file. Throws the result of `refused` for a line that is too long or is not valid UTF-8. */
async function* readLines(file: string, refused: (line: number, problem: string) => Error): AsyncGenerator<string> {
  const decoder = new TextDecoder();
  let rest: Buffer = Buffer.alloc(0);
  let number = 1;
  const decodeLine = (line: Uint8Array): string => {
    if (!isUtf8(line)) throw refused(number, 'it is not valid UTF-8');
    number++;
    return decoder.decode(line);
  };
  for await (const bytes of readChunks(file)) {
    rest = Buffer.concat([rest, bytes]);
    for (let end = rest.indexOf(10); end >= 0; end = rest.indexOf(10)) {
      yield decodeLine(rest.subarray(0, end));
      rest = rest.subarray(end + 1);
    }
    if (rest.length > lineBytesMax) throw refused(number, `it is longer than ${lineBytesMax} bytes`);
  }
  if (rest.length > 0) yield decodeLine(rest);
}
