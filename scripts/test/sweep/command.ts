// Valid calls of the functions of the command, and of the clients of the HTTP API.
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import * as cli from '../../../packages/cli/src/index.ts';
import { bytes, opaque, subject, type Args, type Scene, type Subject } from './subject.ts';

/** The address of a server that responds to every request with `{}`. */
function agreeing(scene: Scene): Promise<string> {
  return scene.shared('http', async (own) => {
    const server = createServer((request, response) => request.resume().on('end', () => response.end('{}')));
    own.own({ close: () => server.close().closeAllConnections() });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  });
}

/** The state in the directory is corrupt. So each call ends after its checks, and before it starts or signals a process. */
function onCluster(entry: Subject['entry'], args: (dir: string) => Args): Subject {
  return {
    entry,
    refusal: 'CLUSTER_STATE_INVALID',
    args(scene) {
      const dir = scene.folder();
      writeFileSync(join(dir, 'state.json'), 'damaged');
      return args(dir);
    },
  };
}

const never = (): AbortSignal => new AbortController().signal;

export const commandSubjects: readonly Subject[] = [
  onCluster(cli.bringUp, (dir) => [{ dir, count: 1, basePort: 0, template: opaque({ roles: ['swim'] }) }]),
  onCluster(cli.bringDown, (dir) => [{ dir, timeoutMs: 1 }]),
  ...[cli.killNode, cli.pauseNode, cli.resumeNode].map((entry) => onCluster(entry, (dir) => [dir, 'n1'])),
  onCluster(cli.restartNode, (dir) => [dir, 'n1', { empty: false, timeoutMs: 1 }]),
  onCluster(cli.partition, (dir) => [dir, [['n1'], ['n2']]]),
  onCluster(cli.heal, (dir) => [dir]),
  subject<cli.NodeClient>({
    name: 'NodeClient',
    of: cli.NodeClient,
    entry: (options: cli.NodeClientOptions) => cli.NodeClient.open(options),
    args: async (scene) => [{ url: `http://${await agreeing(scene)}`, timeoutMs: 20_000 }],
    works: (client) => client.get('/'),
    methods: {
      at: (client: cli.NodeClient) => [client.url],
      get: ['/', never()],
      post: ['/', opaque({}), 20_000],
      delete: ['/', opaque({})],
      upload: () => ['/', Readable.from([bytes]), { headers: opaque({}) }],
      download: ['/', {}],
      events: [{ signal: never() }],
      ready: [],
      ask: 'It takes a route of an entry that only grp may use, and sends it as get and post do.',
    },
  }),
];
