import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';

/** What a client has sent for one version of a package. */
export interface Published {
  readonly name: string;
  readonly version: string;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly tarball: Buffer;
}

export interface TrialRegistry extends AsyncDisposable {
  /** `127.0.0.1:PORT` */
  readonly address: string;
  readonly published: readonly Published[];
}

interface Upload {
  readonly versions: Readonly<Record<string, Omit<Published, 'tarball'>>>;
  readonly _attachments: Readonly<Record<string, { readonly data: string }>>;
}

/** A registry of npm on loopback that knows no package, and accepts every upload. */
export async function openTrialRegistry(): Promise<TrialRegistry> {
  const published: Published[] = [];
  const receive = (body: string): void => {
    const { versions, _attachments: files } = JSON.parse(body) as Upload;
    const tarball = Buffer.from(Object.values(files)[0]?.data ?? '', 'base64');
    for (const manifest of Object.values(versions)) published.push({ ...manifest, tarball });
  };
  const server = createServer((request, response) => {
    const respond = (status: number): unknown =>
      response.writeHead(status, { 'content-type': 'application/json' }).end('{}');
    if (request.method !== 'PUT') respond(404);
    else {
      void text(request)
        .then(receive)
        .then(
          () => respond(201),
          () => respond(400),
        );
    }
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  return { address: `127.0.0.1:${port}`, published, [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]() };
}
