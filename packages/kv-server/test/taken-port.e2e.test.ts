import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';

const program = `
import { once } from 'node:events';
import { createServer } from 'node:net';
import { createHost } from '@grp/host';
import { kv } from '@grp/kv-server';

// Another program may have one of the node's other ports.
for (let code = 'NETWORK_PORT_IN_USE'; code === 'NETWORK_PORT_IN_USE'; ) {
  const other = createServer().listen(0, '127.0.0.1');
  await once(other, 'listening');
  const bind = '127.0.0.1:' + (other.address().port - kv.definition.port.offset);
  code = await createHost({ bind, dataDir: process.argv[1], roles: [kv()] }).catch((error) => error.code);
  console.log(code);
  other.close();
}
`;

test("a program can end after the port for etcd's clients was taken", async ({ signal }) => {
  const argv = ['--conditions=@grp/source', '--input-type=module', '--eval', program, await temporaryFolder()];
  const { stdout } = await promisify(execFile)(process.execPath, argv, { cwd: import.meta.dirname, signal });
  expect(stdout).toContain('KV_PORT_UNUSABLE');
});
