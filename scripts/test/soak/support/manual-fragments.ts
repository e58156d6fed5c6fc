// The code blocks in the manual of the last release that are not whole programs, or don't end by themselves. Every other
// block runs as it stands. Revise the list after each release.

export interface Fragment {
  readonly page: string;
  /** Matches the code of the blocks that are meant. */
  readonly marker: RegExp;
  /** Makes a program of the block, or says why the block is only compiled. */
  readonly run: ((code: string) => string) | { readonly never: string };
}

const terminate = `process.kill(process.pid, 'SIGTERM');`;
/** A store of one node, in place of three. */
const alone = (code: string): string => code.replace(/join: (?:hosts|\[.*?\]),\s+expect: 3,/, '');

export const fragments: readonly Fragment[] = [
  { page: 'README.md', marker: /openSwim/, run: { never: "it runs with the page's commands" } },
  { page: 'docs/tutorials/developer.md', marker: /openNode/, run: { never: "it runs with the page's commands" } },
  {
    page: 'docs/jobs.md',
    marker: /sendInvoices/,
    run: (code) => `process.env.ADDRESS = '127.0.0.1:0'; ${alone(code)}
      function sendInvoices() {}
      ${terminate}`,
  },
  {
    page: 'docs/service.md',
    marker: /createServer/,
    run: (code) => `process.argv.push('0', '127.0.0.1:0'); ${alone(code)}
      const url = 'http://127.0.0.1:' + server.address().port + '/colour';
      const value = await (await fetch(url, { method: 'PUT', body: 'blue' })).text();
      if (value !== 'blue') throw new Error(value);
      ${terminate}`,
  },
  {
    page: 'docs/service.md',
    marker: /from 'vitest'/,
    run: { never: "it needs vitest; service-tests.e2e.test.ts runs today's version" },
  },
  { page: 'docs/service.md', marker: /connectEtcd/, run: { never: 'it needs etcd with TLS' } },
  { page: 'docs/service.md', marker: /serveKvThread/, run: { never: "it is a bundle's entry for the store's thread" } },
  { page: 'docs/details/service.md', marker: /serveKvThread/, run: { never: 'it is such an entry, too' } },
  { page: 'docs/frameworks.md', marker: /@nestjs|next\/server/, run: { never: 'it needs NestJS or Next.js' } },
  {
    page: 'docs/frameworks.md',
    marker: /grpKv \?\?= connectKv/,
    run: (code) => `${code}\nawait getKv().close();`,
  },
  {
    page: 'docs/frameworks.md',
    marker: /openNode/,
    run: (code) => `${code.replace('openNode({', `$& bind: '127.0.0.1:0',`)}\nawait (await getKv()).close();`,
  },
  {
    page: 'docs/frameworks.md',
    marker: /memoryKv/,
    run: (code) => `import assert from 'node:assert'; import { afterEach, beforeEach, test } from 'node:test'; ${code}
      function expect(promise) {
        return { rejects: { toMatchObject: (fields) => assert.rejects(promise, fields) } };
      }`,
  },
];
