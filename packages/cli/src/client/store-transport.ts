// The transport through which the `kv` and `job` commands send the requests of a key-value client. It chooses the
// credentials for each server as `NodeClient` does (access.ts), also for the servers that the client learns later.
import { GrpError } from '@grp/core';
import type { KvTransport } from '@grp/kv';
import type { PostBytes } from '@grp/kv/api';
import { errorFromResponse } from '../frame/errors.ts';
import { isPlainFile } from '../frame/input.ts';
import type { Access, Way } from './access.ts';
import { isAccessFailure } from './failure.ts';

/** A transport that can also send keys and values as bytes, which costs less than JSON. */
export interface StoreTransport extends KvTransport {
  readonly postBytes: PostBytes;
}

/**
 * @param urls the nodes that the command starts with
 * @param tokenPath the value of `--token-file`
 */
export async function storeTransport(
  access: Access,
  urls: readonly string[],
  tokenPath: string | undefined,
): Promise<StoreTransport> {
  const { defaultTransport } = await import('@grp/kv/api');
  const scheme = urls.some((url) => url.startsWith('https:')) ? 'https' : 'http';
  // Pass a regular file by name, so that the transport can read it again if a node rejects the token. A pipe can be
  // read only once, so pass its content instead.
  const isRereadable = tokenPath !== undefined && (await isPlainFile(tokenPath));

  const transports = new WeakMap<Way, StoreTransport>();
  const transportOf = (way: Way): StoreTransport => {
    const known = transports.get(way);
    if (known !== undefined) return known;
    const login = way.tokenFile && (isRereadable ? { tokenFile: tokenPath } : { token: way.tokenFile.token });
    // `Access` has already decided whether the token may travel this way.
    const options = { ...login, tls: way.tls ?? false, insecure: true, errorOf: errorFromResponse };
    const { transport, postBytes } = defaultTransport(options);
    const created = { ...transport, postBytes };
    transports.set(way, created);
    return created;
  };

  /** The given servers with which a connection may still succeed. */
  const candidates = new Set(urls.map((url) => new URL(url).host));
  let hasResponse = false;
  const send = async <Result>(server: string, request: (transport: StoreTransport) => Promise<Result>) => {
    try {
      const response = await access.send(`${scheme}://${server}`, (way) => request(transportOf(way)));
      hasResponse = true;
      return response;
    } catch (cause) {
      if (!(cause instanceof GrpError) || !isAccessFailure(cause) || cause.kind === 'denied') throw cause;
      // No safe connection to this server is possible. The client tries another server after a plain `Error`. If none
      // is left, end the command now, because waiting will not help.
      candidates.delete(server);
      if (hasResponse || candidates.size > 0) throw new Error(cause.message, { cause });
      throw lasting(cause);
    }
  };
  return {
    post: (server, path, body, options) => send(server, (transport) => transport.post(server, path, body, options)),
    postBytes: (server, path, body, options) =>
      send(server, (transport) => transport.postBytes(server, path, body, options)),
    get: (server, path, options) => send(server, (transport) => transport.get(server, path, options)),
  };
}

/** Returns a copy of an error that the key-value client does not retry. */
function lasting(cause: GrpError): GrpError {
  const { code, kind, message, hint, context } = cause;
  return new GrpError({ code, kind, message, hint, context, cause, traits: { isTransient: false } });
}
