import { once } from 'node:events';
import { createServer as createPlainServer, type AddressInfo, type Server } from 'node:net';
import { createServer } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { authorityOf, findAuthority } from '../src/internal.ts';

const [own, other] = await Promise.all([authorityOf(Buffer.alloc(32, 1)), authorityOf(Buffer.alloc(32, 2))]);

async function search(server: Server) {
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  return findAuthority({ host: '127.0.0.1', port }, own.fingerprint, { timeoutMs: 10_000 });
}

test('finds the authority that has issued the certificate of a server', async () => {
  expect(await search(createServer(own.issueServer([])))).toMatchObject({ found: 'authority', ca: own.certificate });
});

test('a copy of the authority in the chain of another certificate does not count', async () => {
  const { cert, key } = other.issueServer([]);
  const chain = cert.replace(other.certificate, own.certificate);
  expect(await search(createServer({ cert: chain, key }))).toMatchObject({ found: 'other-certificate' });
});

test('a client certificate does not make a server', async () => {
  const { cert, key } = own.issueClient();
  expect(await search(createServer({ cert: cert + own.certificate, key }))).toMatchObject({
    found: 'other-certificate',
  });
});

test('only a response in another protocol shows that a server has no TLS', async () => {
  expect(await search(createPlainServer((socket) => socket.resume().end()))).toMatchObject({ found: 'refusal' });
  const plain = createPlainServer((socket) =>
    socket
      .on('error', () => {})
      .resume()
      .end('HTTP/1.1 400 Bad Request\r\n\r\n'),
  );
  expect(await search(plain)).toMatchObject({ found: 'no-tls' });
});
