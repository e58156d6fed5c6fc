// Reads the input of commands: text files, standard input, and files that hold keys or tokens. The functions limit how
// much they read, check the text's encoding, and turn failures into errors that name the file.
//
// Most of them read their whole input. `pipedLines` streams it instead, for the chat and the messenger, which send each
// line of a pipe as a message.
import { createReadStream } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { stat } from 'node:fs/promises';
import { decodeText, TextLines, type TextLine, TokenFile } from '@grp/core/internal/text';
import type { ClusterServer } from '@grp/host/internal/cluster-file';
import { readWhole, tooOpenMode } from '@grp/host/api';
import { cliError, unreadable } from './errors.ts';
import { pendingSignals } from './exit.ts';

/** What error messages call piped input. */
const stdinName = 'standard input';
const textBytesMax = 1_048_576;
/** `pipedLines` stops reading ahead when the input pauses for this long, or after `aheadBytesMax` bytes. */
const quietMs = 100;
const aheadBytesMax = 16_777_216;

/**
 * Reads a text file.
 * @throws GrpError CLI_FILE_UNREADABLE, TEXT_ENCODING
 * @param bytesMax a longer file is refused
 */
export async function readTextFile(file: string, bytesMax: number = textBytesMax): Promise<string> {
  return decodeInput(await readWhole(createReadStream(file), bytesMax).catch(unreadable(file)), file, bytesMax);
}

/**
 * Reads a cluster file, which lists the servers of a chat cluster.
 * @throws GrpError the errors of `readTextFile` and `parseClusterFile`
 */
export async function readClusterFile(file: string): Promise<readonly ClusterServer[]> {
  const { parseClusterFile } = await import('@grp/host/internal/cluster-file');
  return parseClusterFile(await readTextFile(file));
}

/** Reads the whole standard input as text, at most 1 MiB. @throws GrpError CLI_FILE_UNREADABLE, TEXT_ENCODING */
export async function readStdin(input: AsyncIterable<Uint8Array> = process.stdin): Promise<string> {
  return decodeInput(await readWhole(input, textBytesMax), stdinName, textBytesMax);
}

/** Decodes the result of `readWhole`, which is undefined if the input was too large. */
function decodeInput(bytes: Buffer | undefined, file: string, bytesMax: number): string {
  if (bytes !== undefined) return decodeText(bytes, file);
  throw cliError('CLI_FILE_UNREADABLE', { context: { file, reason: `it is larger than ${bytesMax} bytes` } });
}

/**
 * Passes `input` through, but throws at its end if `signal` has been aborted. Ctrl-C also ends the program that writes
 * to our pipe, and we may see the end of the pipe before our own signal. Without this check, truncated input would look
 * complete.
 */
export async function* wholeInput(input: AsyncIterable<Uint8Array>, signal?: AbortSignal): AsyncGenerator<Uint8Array> {
  yield* input;
  if (signal !== undefined) await pendingSignals();
  signal?.throwIfAborted();
}

export interface PipedLinesOptions {
  readonly lineBytesMax: number;
  /** Once this is aborted, the generator throws instead of yielding another line. */
  readonly signal?: AbortSignal;
  /** Called with true when input arrives, and with false when the caller has handled all the lines read so far. */
  readonly onBacklog?: (hasBacklog: boolean) => void;
  /** Returns true for a line after which no more input is expected, so that reading ahead does not wait for more. */
  readonly isLast?: (text: string) => boolean;
}

/**
 * Yields the lines of a pipe, in order. It reads ahead and validates a whole batch of lines before it yields the first.
 * With a file or a fast writer, an invalid line is therefore found before the caller has sent anything. A batch ends
 * when the input pauses or reaches a size limit, so slow or endless input still flows.
 * @throws GrpError TEXT_ENCODING, TEXT_LINE_TOO_LONG, both with the line number
 */
export async function* pipedLines(
  input: AsyncIterable<Uint8Array>,
  { lineBytesMax, signal, onBacklog = () => {}, isLast = () => false }: PipedLinesOptions,
): AsyncGenerator<TextLine, void> {
  const reader = new TextLines({ source: stdinName, lineBytesMax });
  const chunks = wholeInput(input, signal);
  let next = readNext(chunks);
  let isOver = false;

  const readAhead = async (): Promise<readonly TextLine[]> => {
    const ready: (readonly TextLine[])[] = [];
    for (let aheadBytes = 0; aheadBytes < aheadBytesMax;) {
      // Wait indefinitely for a batch's first chunk, and only `quietMs` for the others. After a timeout, `next` stays
      // pending and becomes the first chunk of the next batch.
      const result = await (aheadBytes === 0 ? next : Promise.race([next, sleep(quietMs)]));
      if (result === undefined) break;
      onBacklog(true);
      if (result.done === true) {
        isOver = true;
        return [...ready.flat(), ...reader.end()];
      }

      ready.push(reader.push(result.value));
      next = readNext(chunks);
      const newest = ready.at(-1)?.at(-1);
      if (newest !== undefined && isLast(newest.text)) break;
      aheadBytes += result.value.length;
    }
    return ready.flat();
  };
  for (;;) {
    for (const line of await readAhead()) {
      signal?.throwIfAborted();
      yield line;
    }
    onBacklog(false);
    if (isOver) return;
  }
}

/** Starts a read that is awaited later. The empty handler prevents an unhandled rejection in the meantime. */
function readNext(chunks: AsyncIterator<Uint8Array>): Promise<IteratorResult<Uint8Array, unknown>> {
  const next = chunks.next();
  next.catch(() => {});
  return next;
}

/**
 * Reads a text file that only its owner may access.
 * @throws GrpError CLI_FILE_UNREADABLE, TEXT_ENCODING, or CLI_KEY_FILE_OPEN if other users have access to it
 */
export async function readSecret(file: string): Promise<string> {
  const mode = tooOpenMode(await stat(file).catch(unreadable(file)));
  if (mode !== undefined) throw cliError('CLI_KEY_FILE_OPEN', { context: { file, mode } });
  return readTextFile(file);
}

/**
 * Returns the key in the file that a flag names, or undefined if the flag was not given.
 * @throws GrpError the errors of `readSecret`
 */
export async function loadSecret(file: string | undefined): Promise<string | undefined> {
  return file === undefined ? undefined : (await readSecret(file)).trim();
}

/**
 * Opens the token file that a flag names. Returns undefined if the flag was not given.
 * @throws GrpError the errors of `readSecret`
 */
export async function openTokenFile(file: string | undefined): Promise<TokenFile | undefined> {
  if (file === undefined) return undefined;
  if (await isPlainFile(file)) return new TokenFile(file, await readSecret(file));
  const text = pipeContents.get(file) ?? readSecret(file);
  pipeContents.set(file, text);
  return new TokenFile(file, await text);
}

/** Caches token files that are pipes, by path. A pipe such as `--token-file <(pass grp)` can be read only once. */
const pipeContents = new Map<string, Promise<string>>();

/** Whether the path is a regular file and not, for example, a pipe. @throws GrpError CLI_FILE_UNREADABLE */
export async function isPlainFile(file: string): Promise<boolean> {
  return (await stat(file).catch(unreadable(file))).isFile();
}
