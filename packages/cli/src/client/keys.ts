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
import { httpModule, readWhole, tooOpenMode } from '@grp/host/api';
import { cliError } from '../frame/errors.ts';
import { parsePlace } from './failure.ts';
import { ownAddressesOf } from './this-host.ts';

function unusableFile(file: string): (problem: string) => Error {
  return (problem) => cliError('CLI_KEY_FILE', { context: { file, problem } });
}

/** Returns the keys in a key file. @throws GrpError CLI_KEY_FILE */
export async function readClusterKeys(file: string): Promise<readonly Uint8Array[]> {
  return (await import('@grp/certificates/internal')).readKeys(file, unusableFile(file));
}

/** Returns the TLS options for each key in a key file. @throws GrpError CLI_KEY_FILE */
export async function readKeyHolders(file: string): Promise<readonly KeyHolderTls[]> {
  return (await import('@grp/certificates/internal')).readKeyHolders(file, unusableFile(file));
}

/** The limit for a key file, and also for the response that names it. */
const bytesMax = 65_536;

/**
 * Asks a node for its key file. Returns undefined if the node is on another host, or names none.
 * @param timeoutMs how long to wait for the response. 0 means no limit.
 * @throws GrpError CLI_NODE_TIMEOUT, or CLI_LOCAL_KEY if this user cannot read the file, or the node does not prove that
 *   it has the key
 */
export async function findKeyFile(url: string, timeoutMs: number): Promise<string | undefined> {
  if ((await ownAddressesOf(parsePlace(url).host)).length === 0) return undefined;
  const challenge = crypto.randomUUID();
  const timeout = timeoutMs === 0 ? undefined : AbortSignal.timeout(Math.ceil(timeoutMs));
  const response = await get(`http://${new URL(url).host}/v1/node/key-file?challenge=${challenge}`, timeout);
  if (timeout?.aborted === true) throw cliError('CLI_NODE_TIMEOUT', { context: { url, timeoutMs } });
  if (response === undefined) return undefined;
  const { remoteAddress: address = '', remotePort: port = 0, localAddress } = response.socket;
  const isOnThisHost = isLoopback(address) || address === localAddress;
  const body = await readWhole(response, bytesMax).catch(() => undefined);
  const { keyFile, proofs } = parseRecord(body?.toString() ?? '') ?? {};
  if (!isOnThisHost || typeof keyFile !== 'string' || !isAbsolute(keyFile)) return undefined;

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
function get(url: string, signal: AbortSignal | undefined): Promise<IncomingMessage | undefined> {
  return new Promise((resolve) => {
    // The node wants a loopback name in `Host`, which a web page could not send to it by DNS rebinding.
    const options = { agent: false, headers: { host: 'localhost' }, signal };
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
