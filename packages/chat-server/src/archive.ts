// Exports a chat from a backup as lines of JSON, and imports such lines into the data directory of a new server. The
// format of the lines is defined in @grp/chat.
import type { ArchiveOptions, ArchiveReader } from '@grp/chat';
import { TextLines } from '@grp/core/internal/text';
import { checkOptions, checkValue, is, notNull, required } from '@grp/core/internal';
import {
  beginGroup,
  readChunks,
  readContent,
  firstPart,
  raftFactsOf,
  type RestoreOptions,
} from '@grp/host/internal/recovery';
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
  const { file, ...options } = checkOptions('chatLines', given, { file: is.string, passwords: notNull(is.boolean) });
  const { archiveLines, ChatMachine, stateConfig } = await import('@grp/chat');
  const { LimitedState } = await import('@grp/host/internal/raft');
  const { SessionedStateMachine } = await import('@grp/raft/protocol');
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
 * @throws GrpError CHAT_ARCHIVE_INVALID, CHAT_ARCHIVE_INCOMPLETE, CHAT_ARCHIVE_NEWER, TEXT_ENCODING, and the errors of
 * `restoreGroup`
 */
export async function importChat(options: Omit<RestoreOptions, 'group' | 'onProgress'>): Promise<ImportedChat> {
  const checks = { file: required(is.name), dataDir: required(is.name), name: required(is.string) };
  const { file, dataDir, name } = checkOptions('importChat', options, checks);
  const { ArchiveReader } = await import('@grp/chat');
  const { SessionedStateMachine } = await import('@grp/raft/protocol');
  const reader = new ArchiveReader();
  const lines = new TextLines({ source: file, lineBytesMax });
  for await (const chunk of readChunks(file)) for (const { text } of lines.push(chunk)) reader.push(text);
  for (const { text } of lines.end()) reader.push(text);
  const { machine, index } = reader.finish();
  const content = new SessionedStateMachine(machine).snapshot();
  const lineage = await beginGroup({ dataDir, name, group: chatGroup, position: { index, term: 1 }, content });
  return { ...reader.counts, lineage };
}
