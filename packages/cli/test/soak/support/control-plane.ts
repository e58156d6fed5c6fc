// Kubernetes' API server, controllers and scheduler on loopback. This process plays the kubelets; no container runs.
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { freePorts } from '@grp/testkit/free-ports';
import { until } from '@grp/testkit/until';

export const programs = ['etcd', 'kube-apiserver', 'kube-controller-manager', 'kube-scheduler', 'kubectl'];

export interface Pod {
  readonly name: string;
  readonly namespace: string;
  /** Undefined: it waits for the scheduler. */
  readonly host: string | undefined;
  readonly state: 'starting' | 'ready' | 'ending';
  /** When it became ready, counted in polls of the kubelets. */
  readonly readyAt: number;
}

interface PodObject {
  readonly metadata: { readonly name: string; readonly namespace: string; uid: string; deletionTimestamp?: string };
  readonly spec: { readonly nodeName?: string };
  readonly status: { readonly phase: string };
}

/** A pod takes this many polls to start or to end, so that the controllers act while it does. */
const pollsPerChange = 2;

export class ControlPlane {
  readonly folder = mkdtempSync(join(tmpdir(), 'grp-kubernetes-'));
  readonly #token = randomBytes(16).toString('hex');
  readonly #children: ChildProcess[] = [];
  /** By the id of a pod and its state, the poll at which it was first seen so. */
  readonly #since = new Map<string, number>();
  #pollCount = 0;
  #port = 0;

  async start(): Promise<void> {
    const [client, peer, port = 0] = await freePorts(3);
    this.#port = port;
    const [clientUrl, peerUrl] = [client, peer].map((one) => `http://127.0.0.1:${one}`);
    this.#writeCredentials();
    this.#run('etcd', {
      'data-dir': this.#file('etcd'),
      'listen-client-urls': clientUrl,
      'advertise-client-urls': clientUrl,
      'listen-peer-urls': peerUrl,
      'initial-advertise-peer-urls': peerUrl,
      'initial-cluster': `default=${peerUrl}`,
    });
    this.#run('kube-apiserver', {
      'etcd-servers': clientUrl,
      'bind-address': '127.0.0.1',
      'advertise-address': '127.0.0.1',
      'secure-port': port,
      'endpoint-reconciler-type': 'none',
      'cert-dir': this.folder,
      'service-account-key-file': this.#file('accounts.key'),
      'service-account-signing-key-file': this.#file('accounts.key'),
      'service-account-issuer': 'grp',
      'token-auth-file': this.#file('tokens.csv'),
      'disable-admission-plugins': 'ServiceAccount,TaintNodesByCondition',
    });
    const isReady = () => this.#ask('GET', '/readyz').then(Boolean, () => false);
    await until(isReady, 'the API server is ready', 180_000);
    const common = { kubeconfig: this.#file('kubeconfig'), 'secure-port': 0, 'leader-elect': false };
    const controllers = 'deployment,replicaset,statefulset,disruption,persistentvolume-binder';
    this.#run('kube-controller-manager', { ...common, controllers });
    this.#run('kube-scheduler', common);
  }

  /** @throws Error the command has failed */
  async kubectl(args: readonly string[], input = ''): Promise<{ readonly stdout: string; readonly stderr: string }> {
    const own = ['--kubeconfig', this.#file('kubeconfig'), '--cache-dir', this.#file('cache')];
    const done = promisify(execFile)('kubectl', [...own, ...args]);
    done.child.stdin?.on('error', () => {}).end(input);
    return done;
  }

  /** @param path below `/api/v1` */
  async create(path: string, object: object): Promise<void> {
    await this.#ask('POST', `/api/v1/${path}`, object);
  }

  /** Returns all pods, and then does what their kubelets would. */
  async poll(): Promise<readonly Pod[]> {
    const now = ++this.#pollCount;
    const { items } = JSON.parse(await this.#ask('GET', '/api/v1/pods')) as { readonly items: readonly PodObject[] };
    const pods: Pod[] = [];
    for (const { metadata, spec, status } of items) {
      const { name, namespace, uid, deletionTimestamp } = metadata;
      const state = deletionTimestamp === undefined ? (status.phase === 'Running' ? 'ready' : 'starting') : 'ending';
      const since = this.#since.get(`${uid} ${state}`) ?? now;
      if (spec.nodeName !== undefined) this.#since.set(`${uid} ${state}`, since);
      pods.push({ name, namespace, host: spec.nodeName, state, readyAt: this.#since.get(`${uid} ready`) ?? Infinity });
      if (now - since < pollsPerChange) continue;
      const path = `/api/v1/namespaces/${namespace}/pods/${name}`;
      const conditions = [{ type: 'Ready', status: 'True', lastTransitionTime: new Date().toISOString() }];
      if (state === 'ending') await this.#ask('DELETE', `${path}?gracePeriodSeconds=0`);
      if (state === 'starting') {
        await this.#ask('PATCH', `${path}/status`, { status: { phase: 'Running', conditions } });
      }
    }
    return pods;
  }

  async stop(): Promise<void> {
    const running = this.#children.filter(({ exitCode, signalCode }) => exitCode === null && signalCode === null);
    const ended = running.map((child) => once(child, 'exit'));
    for (const child of running) child.kill('SIGKILL');
    await Promise.all(ended);
  }

  #writeCredentials(): void {
    const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2_048 });
    writeFileSync(this.#file('accounts.key'), privateKey.export({ type: 'pkcs1', format: 'pem' }));
    writeFileSync(this.#file('tokens.csv'), `${this.#token},test,1,system:masters\n`);
    const cluster = { server: `https://127.0.0.1:${this.#port}`, 'certificate-authority': this.#file('apiserver.crt') };
    const config = {
      apiVersion: 'v1',
      kind: 'Config',
      'current-context': 'test',
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
      users: [{ name: 'test', user: { token: this.#token } }],
      clusters: [{ name: 'test', cluster }],
    };
    writeFileSync(this.#file('kubeconfig'), JSON.stringify(config));
  }

  #file(name: string): string {
    return join(this.folder, name);
  }

  #run(program: string, flags: Readonly<Record<string, unknown>>): void {
    const log = openSync(this.#file(`${program}.log`), 'a');
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${String(value)}`);
    this.#children.push(spawn(program, args, { stdio: ['ignore', log, log] }));
    closeSync(log);
  }

  /** A pod may be gone since the last poll, so that is no error. */
  async #ask(method: string, path: string, body?: object): Promise<string> {
    const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
    const headers = { authorization: `Bearer ${this.#token}`, 'content-type': type };
    const ca = readFileSync(this.#file('apiserver.crt'));
    const sent = request({ host: '127.0.0.1', port: this.#port, method, path, headers, ca });
    const [response] = (await once(sent.end(body && JSON.stringify(body)), 'response')) as [IncomingMessage];
    const [said, status = 0] = [await text(response), response.statusCode];
    if (status >= 300 && !(status === 404 && path.includes('/pods/'))) throw new Error(`${method} ${path}: ${said}`);
    return said;
  }
}
