// The service of examples/service, started and replaced as its Dockerfile, compose file and manifests say. Each container is
// a network namespace.
import { spawnSync, type ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { copyFileSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { isLong } from '@grp/testkit/long';
import { describe, expect, onTestFinished, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { Machines } from './support/machines.ts';

const example = join(import.meta.dirname, '../../../examples/service');
const read = (file: string): string => readFileSync(join(example, file), 'utf8');
const hasNamespaces =
  process.getuid?.() === 0 &&
  ['ip', 'nft', 'unshare', 'curl'].every((tool) => spawnSync(tool, ['-V']).error === undefined);
const key = randomBytes(32).toString('base64');

/** How a platform runs one container. */
interface Container {
  readonly env: Readonly<Record<string, string>>;
  /** A line of the shell that succeeds when it is ready. */
  readonly probe: string;
  readonly preStop?: string;
  readonly graceMs: number;
}

const dockerfile = read('Dockerfile').replaceAll('\\\n', '');
const imageEnv = Object.fromEntries(
  [...dockerfile.matchAll(/^ENV (\w+)=(\S+)$/gm)].map(([, name = '', value = '']) => [name, value]),
);
const lineOf = (words: readonly string[]): string => words.map((word) => `"${word}"`).join(' ');
const parseCommand = (instruction: RegExp): string =>
  lineOf(JSON.parse(instruction.exec(dockerfile)?.[1] ?? '') as string[]);

interface Probe {
  readonly httpGet: { readonly path: string; readonly port: number };
  readonly timeoutSeconds?: number;
}

interface Manifest {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly spec: {
    readonly replicas: number;
    readonly strategy?: object;
    readonly template: {
      readonly spec: {
        readonly terminationGracePeriodSeconds: number;
        readonly containers: readonly [
          {
            readonly env: readonly { readonly name: string; readonly value?: string }[];
            readonly readinessProbe: Probe;
            readonly livenessProbe: Probe;
            readonly lifecycle: { readonly preStop: { readonly exec: { readonly command: readonly string[] } } };
            readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
          },
        ];
      };
    };
  };
}

const readManifests = (file: string): readonly Manifest[] =>
  parseAllDocuments(read(`kubernetes/${file}`)).map((one) => one.toJS() as Manifest);

function podOf({ spec: { template } }: Manifest): Container {
  const [{ env, readinessProbe, livenessProbe, lifecycle, volumeMounts }] = template.spec.containers;
  expect(volumeMounts).toContainEqual({ name: 'data', mountPath: join(imageEnv['DATA_DIR'] ?? '', '..') });
  const urls = [livenessProbe, readinessProbe].map(({ httpGet: { port, path } }) => `http://127.0.0.1:${port}${path}`);
  return {
    env: Object.fromEntries(env.map(({ name, value = key }) => [name, value])),
    probe: `curl -fs --fail-early -m ${readinessProbe.timeoutSeconds} ${urls.join(' ')}`,
    preStop: lineOf(lifecycle.preStop.exec.command),
    graceMs: template.spec.terminationGracePeriodSeconds * 1_000,
  };
}

/** Starts and stops containers, and writes notes through those that are ready. */
async function platform(hostCount: number, { env, probe, preStop = 'true', graceMs }: Container) {
  const machines = new Machines('service', hostCount);
  const running = new Map<number, ChildProcess>();
  const ready = new Set<number>();
  const written: string[] = [];
  const refused: string[] = [];
  let output = '';
  let isOver = false;
  onTestFinished(async ({ task }) => {
    isOver = true;
    if (task.result?.state === 'fail') console.error(output);
    for (const child of running.values()) child.kill('SIGKILL');
    await machines.tearDown();
    rmSync(machines.folder, { recursive: true, force: true, maxRetries: 3 });
  });
  await machines.layOut();
  const app = machines.folder;
  copyFileSync(join(example, 'server.js'), join(app, 'server.js'));
  writeFileSync(join(app, 'package.json'), read('package.json'));
  symlinkSync(join(import.meta.dirname, '../node_modules'), join(app, 'node_modules'));
  const sources = process.env['TEST_BUILT'] ? '' : '--conditions=@grp/source --disable-warning=ExperimentalWarning';
  const variables = { ...imageEnv, ...env, TMPDIR: '/var/lib', NODE_OPTIONS: sources };

  /** The output of a command; undefined: it has failed. */
  const inside = async (host: number, line: string): Promise<string | undefined> => {
    const child = machines.run(host, line, { stdio: ['ignore', 'pipe', 'ignore'] });
    const [said, [code]] = await Promise.all([text(child.stdout ?? process.stdin), once(child, 'exit')]);
    return code === 0 ? said : undefined;
  };
  const write = async (): Promise<void> => {
    for (let count = 0; ; count++) {
      await sleep(300);
      if (isOver) return;
      const host = [...ready][count % ready.size];
      if (host === undefined) continue;
      const said = await inside(host, `curl -s -X PUT -d x http://127.0.0.1:8080/notes/${count}`);
      if (said?.includes('revision') === true) written.push(`${count}`);
      else if (ready.has(host)) refused.push(`${count} at ${host}: ${said}`);
    }
  };
  void write();
  const runs = (): number[] => [...output.matchAll(/^\d+: run (\d+):/gm)].map(([, number]) => Number(number));
  return {
    async start(host: number): Promise<void> {
      const line = `env -C ${app} ${parseCommand(/^CMD (.*)$/m)}`;
      const child = machines.run(host, line, { env: variables, stdio: ['ignore', 'pipe', 'pipe'] });
      running.set(host, child);
      for (const stream of [child.stdout, child.stderr]) {
        stream?.on('data', (said: Buffer) => (output += said.toString().replaceAll(/^(?=.)/gm, `${host}: `)));
      }
      await expect.poll(() => inside(host, probe), { interval: 1_000, timeout: 120_000 }).toBeDefined();
      ready.add(host);
    },
    async stop(host: number): Promise<void> {
      const child = running.get(host) as ChildProcess;
      const timer = setTimeout(() => child.kill('SIGKILL'), graceMs);
      ready.delete(host);
      await inside(host, preStop);
      child.kill('SIGTERM');
      expect(await once(child, 'exit'), 'it ends within the grace period').toEqual([0, null]);
      clearTimeout(timer);
      running.delete(host);
    },
    move: (host: number) => machines.move(new Map([[host, `10.98.0.${100 + host}`]])),
    /** Writes and the job continue, and nothing was refused, lost, left out or done twice. */
    async check(): Promise<void> {
      const [writeCount, runCount] = [written.length, runs().length];
      await expect.poll(() => written.length > writeCount && runs().length > runCount).toBe(true);
      const acknowledged = [...written];
      for (const host of ready) {
        const notes = JSON.parse((await inside(host, 'curl -fs http://127.0.0.1:8080/notes')) ?? '') as object;
        expect(Object.keys(notes)).toEqual(expect.arrayContaining(acknowledged));
      }
      expect(refused).toEqual([]);
      expect(runs().toSorted((a, b) => a - b)).toEqual(runs().map((_, at) => at + 1));
    },
  };
}

test('the name that the pods join is that of a service with all their addresses', () => {
  const spec = { clusterIP: 'None', publishNotReadyAddresses: true };
  expect(readManifests('common.yaml')).toMatchObject([
    {},
    { metadata: { name: 'grp' }, spec },
    { spec: { maxUnavailable: 1 } },
  ]);
  for (const file of ['deployment.yaml', 'statefulset.yaml']) {
    expect(podOf(readManifests(file)[0] as Manifest).env['PEERS']).toBe('grp:7946');
  }
});

test('Compose reads its file without the key, and the service does not start without it', () => {
  expect(read('compose.yaml').match(/\$\{[^}]*\}/g)).toEqual(['${CLUSTER_KEY:-}']);
  const folder = mkdtempSync(join(tmpdir(), 'grp-service-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  copyFileSync(join(example, 'server.js'), join(folder, 'server.mjs'));
  symlinkSync(join(import.meta.dirname, '../node_modules'), join(folder, 'node_modules'));
  const sources = process.env['TEST_BUILT'] ? [] : ['--conditions=@grp/source'];
  const env = { PEERS: '127.0.0.1:1', CLUSTER_KEY: '', PORT: '0' };
  const options = { cwd: folder, env, encoding: 'utf8', timeout: 50_000 } as const;
  const { status, stderr } = spawnSync(process.execPath, [...sources, 'server.mjs'], options);
  expect([status, stderr]).toEqual([2, expect.stringContaining('Set CLUSTER_KEY')]);
}, 60_000);

describe.runIf(hasNamespaces && isLong)(
  'nothing is lost and no run of the job is doubled',
  { timeout: 400_000 },
  () => {
    const first = [1, 2, 3];

    test('when a Deployment replaces all pods by new ones with empty disks', async () => {
      const [deployment] = readManifests('deployment.yaml') as [Manifest];
      expect(deployment.spec).toMatchObject({
        replicas: 3,
        strategy: { rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } },
      });
      const pods = await platform(6, podOf(deployment));
      await Promise.all(first.map((host) => pods.start(host)));
      await pods.check();
      // Kubernetes starts the next pod while the last one still ends.
      const stopping: Promise<void>[] = [];
      for (const host of first) {
        await pods.start(host + 3);
        stopping.push(pods.stop(host));
      }
      await Promise.all(stopping);
      await pods.check();
    });

    test('when a StatefulSet restarts each pod at a new address', async () => {
      const [set] = readManifests('statefulset.yaml') as [Manifest];
      expect(set.spec).toMatchObject({ replicas: 3, podManagementPolicy: 'Parallel' });
      const pods = await platform(3, podOf(set));
      await Promise.all(first.map((host) => pods.start(host)));
      await pods.check();
      for (const host of first.toReversed()) {
        await pods.stop(host);
        await pods.move(host);
        await pods.start(host);
      }
      await pods.check();
    });

    test('when Compose stops all containers, and starts them at new addresses', async () => {
      interface Service {
        readonly environment: Readonly<Record<string, string>>;
        readonly stop_grace_period: string;
      }
      const { services } = parse(read('compose.yaml'), { merge: true }) as { services: Record<string, Service> };
      const [service] = Object.values(services) as [Service];
      const named = {
        networks: { default: { aliases: ['grp'] } },
        volumes: [expect.stringMatching(/:\/var\/lib\/service$/)],
      };
      expect(Object.values(services)).toMatchObject([named, named, named]);
      const containers = await platform(3, {
        env: { ...service.environment, CLUSTER_KEY: key },
        probe: parseCommand(/^HEALTHCHECK .* CMD (.*)$/m),
        graceMs: Number.parseInt(service.stop_grace_period, 10) * 1_000,
      });
      await Promise.all(first.map((host) => containers.start(host)));
      await containers.check();
      await Promise.all(first.map((host) => containers.stop(host)));
      for (const host of first) await containers.move(host);
      await Promise.all(first.map((host) => containers.start(host)));
      await containers.check();
    });
  },
);
