// Reads the key file of a client: the option `keyFile`, or `--key-file` of a command.
import { readFile, stat } from 'node:fs/promises';
import { keyFileProblem, parseKeys, problemOf } from '@grp/core/internal';
import { decodeText } from '@grp/core/internal/text';
import { keyHolderTls, type KeyHolderTls } from './load.ts';

/** Creates the caller's error from a clause such as `line 2 is not a key`. The clause has no content of the file. */
type Unusable = (problem: string) => Error;

/**
 * Caches key files that are pipes, by path. A pipe such as `--key-file <(pass grp)` can be read only once, so all copies
 * of this module share the cache. The `grp` command has two.
 */
const shared = globalThis as Record<symbol, Map<string, Promise<Buffer>> | undefined>;
const pipeContents = (shared[Symbol.for('grp.key-pipes')] ??= new Map<string, Promise<Buffer>>());

/** Returns the keys in a file that only its owner may access. Call it again to follow a rotation. */
export async function readKeys(file: string, unusable: Unusable): Promise<readonly Uint8Array[]> {
  const unreadable = (cause: unknown): never => {
    throw unusable(`it cannot be read (${problemOf(cause)})`);
  };
  const facts = await stat(file).catch(unreadable);
  const problem = keyFileProblem(facts, process.platform);
  if (problem !== undefined) throw unusable(problem);

  const content = (facts.isFIFO() && pipeContents.get(file)) || readFile(file);
  if (facts.isFIFO()) pipeContents.set(file, content);
  const text = await content.then((bytes) => decodeText(bytes, 'the file')).catch(unreadable);
  return parseKeys(text, (line) => unusable(`line ${line} is not a key`));
}

/** Returns the TLS options for each key in a file. */
export async function readKeyHolders(file: string, unusable: Unusable): Promise<readonly KeyHolderTls[]> {
  return Promise.all((await readKeys(file, unusable)).map((key) => keyHolderTls(key)));
}
