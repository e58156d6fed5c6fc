// The chat as lines of JSON: from a backup, and into the data directory of a new server.
import { isUtf8 } from 'node:buffer';
import type { ArchiveOptions, ArchiveReader } from '@grp/chat';
import { checkOptions, checkValue, is, required } from '@grp/core/edge';
import { beginGroup, readChunks, readContent, firstPart, raftFactsOf, type RestoreOptions } from '@grp/host/recovery';
import type { BackupPart } from '@grp/storage';

const chatGroup = 'chat';
/** Longer than a message with 64 KiB of escaped text. */
const lineBytesMax = 4_194_304;

/** Converts the chat in a backup into lines of JSON. The whole state is in memory, as on every server. */
export async function* chatLines(
  parts: AsyncGenerator<BackupPart>,
  given: ArchiveOptions & { readonly file: string },
): AsyncGenerator<object> {
  checkValue('chatLines', 'parts', parts, is.objectWith('next'));
  const { file, ...options } = checkOptions('chatLines', given, { file: is.string, passwords: is.anything });
  const { archiveLines, ChatMachine, stateConfig } = await import('@grp/chat');
  const { LimitedState } = await import('@grp/host/raft');
  const { SessionedStateMachine } = await import('@grp/raft/portable');
  raftFactsOf(file, await firstPart(parts));
  const machine = new ChatMachine();
  await new SessionedStateMachine(new LimitedState({ machine, table: stateConfig })).restore(readContent(parts));
  yield* archiveLines(machine.view, options);
}

/** The result of an import. */
export type ImportedChat = ArchiveReader['counts'] & { readonly lineage: string };

/**
 * Creates a new chat with one server from exported lines.
 * @throws GrpError CHAT_ARCHIVE_INVALID, CHAT_ARCHIVE_INCOMPLETE, CHAT_ARCHIVE_NEWER, and as `restoreGroup`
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
