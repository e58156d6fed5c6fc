// Tells a command on the node's own machine where the key file is, so that the command needs no flag. The path grants
// nothing, because the command gets in only if its user can read the file. See `proveKeyFile` for the proofs.
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Keyring } from '@grp/core';
import { asDocument, httpError } from '@grp/host/api';
import { proveKeyFile } from '@grp/host/internal';
import type { FastifyInstance } from 'fastify';
import { isFromThisMachine, keyFilePath } from './guard.ts';

const options = {
  config: { summary: "For commands on the node's host: where its key file is. Needs no token", isOpen: true },
  schema: {
    querystring: {
      type: 'object',
      properties: { challenge: { type: 'string', minLength: 1, maxLength: 64 } },
      required: ['challenge'],
      additionalProperties: false,
    },
  },
};

/** Adds the route. `file` is undefined if the node got its keys from a program. */
export function keyFileRoute(app: FastifyInstance, keyring: Keyring, file: string | URL | undefined): void {
  const keyFile = file instanceof URL ? fileURLToPath(file) : file && resolve(file);
  app.get<{ Querystring: { readonly challenge: string } }>(keyFilePath, options, async (request) => {
    if (!isFromThisMachine(request)) {
      throw httpError('NODE_ROUTE_UNKNOWN', { context: { method: 'GET', path: keyFilePath } });
    }
    if (keyFile === undefined) return asDocument('node.key-file', { keyFile: null, proofs: [] });

    const { localAddress: address = '', localPort: port = 0 } = request.socket;
    const claim = { keyFile, challenge: request.query.challenge, address, port };
    return asDocument('node.key-file', { keyFile, proofs: keyring.keys().map((key) => proveKeyFile(key, claim)) });
  });
}
