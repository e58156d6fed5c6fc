import { createReadStream } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { stat } from 'node:fs/promises';
import { decodeText, TextLines, type TextLine } from '@grp/core';
import type { ClusterServer } from '@grp/core/cluster-file';
import { TokenFile } from '@grp/core/edge';
import { readWhole, tooOpenMode } from '@grp/host/api';
import { cliError, unreadable } from './errors.ts';
import { pendingSignals } from './exit.ts';

/** The name of piped input in messages. */
const stdinName = 'standard input';
const textBytesMax = 1_048_576;
/** Lines that arrive without a longer pause are checked together, before the first of them is used. */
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

/** Reads a cluster file, and names what it says in vain. @throws GrpError as `readTextFile`, and CHAT_CLUSTER_FILE */
export async function readClusterFile(file: string, warn: (line: string) => void): Promise<readonly ClusterServer[]> {
  const { clusterFileWarnings, parseClusterFile } = await import('@grp/core/cluster-file');
  const text = await readTextFile(file);
  for (const problem of clusterFileWarnings(text)) warn(`grp: The cluster file ${file} may be wrong: ${problem}`);
  return parseClusterFile(text);
}

/** Reads the whole standard input as text, at most 1 MiB. @throws GrpError CLI_FILE_UNREADABLE, TEXT_ENCODING */
export async function readStdin(input: AsyncIterable<Uint8Array> = process.stdin): Promise<string> {
  return decodeInput(await readWhole(input, textBytesMax), stdinName, textBytesMax);
}

function decodeInput(bytes: Buffer | undefined, file: string, bytesMax: number): string {
  if (bytes !== undefined) return decodeText(bytes, file);
  throw cliError('CLI_FILE_UNREADABLE', { context: { file, reason: `it is larger than ${bytesMax} bytes` } });
}

/** Ctrl-C also ends the writer of a pipe. That must not look like the end of the content. @throws if `signal` aborts */
export async function* wholeInput(input: AsyncIterable<Uint8Array>, signal?: AbortSignal): AsyncGenerator<Uint8Array> {
  yield* input;
  if (signal !== undefined) await pendingSignals();
  signal?.throwIfAborted();
}

export interface PipedLinesOptions {
  readonly lineBytesMax: number;
  /** No line is returned after it aborts. */
  readonly signal?: AbortSignal;
  /** Gets true when input arrives, and false when the caller has handled all lines of it. */
  readonly onBacklog?: (hasBacklog: boolean) => void;
  /** True: no line follows this one, so it is returned without a wait. */
  readonly isLast?: (text: string) => boolean;
}

/**
 * Returns the lines of a pipe, in order. It reads ahead, so that all lines of a file or a fast command are checked
 * before the first one is returned. Then an invalid line is noticed before anything is sent. Lines of a slow or endless
 * input are returned as they arrive.
 * @throws GrpError TEXT_ENCODING, TEXT_LINE_TOO_LONG, both with the number of the line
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

/** The promise may be awaited later, so its error is handled then. */
function readNext(chunks: AsyncIterator<Uint8Array>): Promise<IteratorResult<Uint8Array, unknown>> {
  const next = chunks.next();
  next.catch(() => {});
  return next;
}

/**
 * Reads a secret file.
 * @throws GrpError CLI_FILE_UNREADABLE, TEXT_ENCODING, CLI_KEY_FILE_OPEN if other users may read it
 */
export async function readSecret(file: string): Promise<string> {
  const mode = tooOpenMode(await stat(file).catch(unreadable(file)));
  if (mode !== undefined) throw cliError('CLI_KEY_FILE_OPEN', { context: { file, mode } });
  return readTextFile(file);
}

/** The key in the file that a flag names, undefined without the flag. @throws GrpError as `readSecret` */
export async function loadSecret(file: string | undefined): Promise<string | undefined> {
  return file === undefined ? undefined : (await readSecret(file)).trim();
}

/** The token file that a flag names, undefined without the flag. @throws GrpError as `readSecret` */
export async function openTokenFile(file: string | undefined): Promise<TokenFile | undefined> {
  if (file === undefined) return undefined;
  if (await isPlainFile(file)) return new TokenFile(file, await readSecret(file));
  const text = piped.get(file) ?? readSecret(file);
  piped.set(file, text);
  return new TokenFile(file, await text);
}

/** The content of pipes, such as `--token-file <(pass grp)`, which can be read only once. */
const piped = new Map<string, Promise<string>>();

/** False for a pipe. @throws GrpError CLI_FILE_UNREADABLE */
export async function isPlainFile(file: string): Promise<boolean> {
  return (await stat(file).catch(unreadable(file))).isFile();
}
