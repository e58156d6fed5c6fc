// Reads the cluster key for a command, from the file in `--key-file` or from the file of a node on this host.
//
// A command knows a node only by its port, so it has to ask the node where its key file is. But any user of the host
// could be listening on that port. `findKeyFile` therefore accepts a path only with a proof that the listener already
// has the key in that file. Until then, nothing that depends on the file's content is sent or shown.
//
// @grp/certificates is imported lazily, because a command without a key must not pay for it.
import { constants } from 'node:fs';
import { open, stat } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { isAbsolute } from 'node:path';
import type { KeyHolderTls } from '@grp/certificates';
import { sanitizeText } from '@grp/core';
import { isLoopback, parseRecord, problemOf } from '@grp/core/internal';
import { httpModule, nodeError, readWhole, tooOpenMode } from '@grp/host/api';
import { cliError } from '../frame/errors.ts';
import { readSecretAgain } from '../frame/input.ts';

/**
 * Returns the keys in a key file.
 * @throws GrpError CLI_FILE_UNREADABLE, CLI_KEY_FILE_OPEN, NODE_KEY_INVALID
 */
export async function readClusterKeys(file: string): Promise<readonly Uint8Array[]> {
  const { parseKeys } = await import('@grp/certificates/internal');
  return parseKeys(await readSecretAgain(file), (line) => nodeError('NODE_KEY_INVALID', { context: { file, line } }));
}

/** Returns the TLS options for each key in a key file. @throws GrpError as `readClusterKeys` */
export async function readKeyHolders(file: string): Promise<readonly KeyHolderTls[]> {
  const { keyHolderTls } = await import('@grp/certificates');
  return Promise.all((await readClusterKeys(file)).map((key) => keyHolderTls(key)));
}

const responseTimeoutMs = 5_000;
/** The limit for a key file, and also for the response that names it. */
const bytesMax = 65_536;

/**
 * Asks the node on a loopback address for its key file. Returns undefined if the node names none.
 * @throws GrpError CLI_LOCAL_KEY if this user cannot read the file, or the node does not prove that it has the key
 */
export async function findKeyFile(url: string): Promise<string | undefined> {
  const challenge = crypto.randomUUID();
  const response = await get(`http://${new URL(url).host}/v1/node/key-file?challenge=${challenge}`);
  if (response === undefined) return undefined;
  const { remoteAddress: address = '', remotePort: port = 0 } = response.socket;
  const body = await readWhole(response, bytesMax).catch(() => undefined);
  const { keyFile, proofs } = parseRecord(body?.toString() ?? '') ?? {};
  if (!isLoopback(address) || typeof keyFile !== 'string' || !isAbsolute(keyFile)) return undefined;

  const unusable = (problem: string): Error =>
    cliError('CLI_LOCAL_KEY', { context: { url, file: sanitizeText(keyFile), problem } });
  const text = await readPrivateFile(keyFile).catch((cause: unknown) => {
    throw unusable(`you cannot read it (${sanitizeText(problemOf(cause))})`);
  });
  if (text === undefined) throw unusable('it is not a small file that only its owner can read');

  // A file without keys gets the same error as one with other keys, so that the error says nothing about its content.
  const unproven = (): Error => unusable('the node does not have a key that is in this file');
  const { parseKeys, proveKeyFile } = await import('@grp/certificates/internal');
  const expected = parseKeys(text, unproven).map((key) => proveKeyFile(key, { keyFile, challenge, address, port }));
  if (!Array.isArray(proofs) || !expected.some((proof) => proofs.includes(proof))) throw unproven();
  return keyFile;
}

/** Sends a GET request. Returns undefined if it fails. */
function get(url: string): Promise<IncomingMessage | undefined> {
  return new Promise((resolve) => {
    const options = { agent: false, signal: AbortSignal.timeout(responseTimeoutMs) };
    httpModule(url)
      .request(url, options, resolve)
      .on('error', () => resolve(undefined))
      .end();
  });
}

/**
 * Reads a file whose path cannot be trusted. Returns undefined, without opening it, unless it could be a key file.
 * Opening a device, a pipe or a file in /proc can block or have side effects. The files in /proc report the size 0.
 */
async function readPrivateFile(file: string): Promise<string | undefined> {
  const named = await stat(file);
  if (!named.isFile() || named.size === 0 || named.size > bytesMax || tooOpenMode(named) !== undefined) {
    return undefined;
  }
  // The path may be replaced after the check, so don't block, and make sure that the same file was opened.
  const handle = await open(file, constants.O_RDONLY | constants.O_NONBLOCK);
  try {
    const opened = await handle.stat();
    return opened.dev === named.dev && opened.ino === named.ino ? await handle.readFile('utf8') : undefined;
  } finally {
    await handle.close();
  }
}
