// Puts each manifest of the manual through updates and drains, with Kubernetes' API server, controllers and scheduler, under
// the Pod Security Standard "restricted". At all times, two of the three servers must be ready, and no host may have two
// voters. Prints one JSON document; exit code 8 when a promise is broken. Needs `etcd`, `kubectl` and those three programs in
// the PATH, for example from the packages kubernetes-server and kubernetes-client of conda-forge.
//
//   npm run soak -- kubernetes
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '@grp/testkit/until';
import { requireBlock } from '../support/operations-page.ts';
import { ControlPlane, programs, type Pod } from './support/control-plane.ts';

const folders = (process.env['PATH'] ?? '').split(delimiter);
const missing = programs.filter((name) => !folders.some((folder) => existsSync(join(folder, name))));
if (missing.length > 0) {
  process.stderr.write(
    `This test needs ${missing.join(', ')}. conda-forge has etcd, kubernetes-server and kubernetes-client.\n`,
  );
  process.exit(3);
}

interface Recipe {
  /** Also its namespace. */
  readonly name: string;
  readonly manifest: string;
  readonly workload: string;
}

const example = (file: string): string =>
  ['common.yaml', file]
    .map((name) => readFileSync(new URL(`../../../../examples/service/kubernetes/${name}`, import.meta.url), 'utf8'))
    .join('\n---\n');

const deployment = { name: 'service-deployment', manifest: example('deployment.yaml'), workload: 'deployment/notes' };
const recipes: readonly Recipe[] = [
  deployment,
  { name: 'service-statefulset', manifest: example('statefulset.yaml'), workload: 'statefulset/notes' },
  { name: 'kubernetes-page', manifest: requireBlock('pod'), workload: 'statefulset/grp' },
];
/** Shows that the checks can fail: after a drain, this one has two pods on one host. */
const mistake = { ...deployment, name: 'mistake', manifest: deployment.manifest.replace(/^ *minDomains.*\n/m, '') };

const hosts = ['a', 'b', 'c'];
const spare = 'd';
const replicas = 3;
const updateCount = 4;
const pollIntervalMs = 150;
const cordoned = 'node.kubernetes.io/unschedulable:NoSchedule';

const plane = new ControlPlane();
const found = new Map<string, Set<string>>();
const problems: string[] = [];
const figures = { updates: 0, drains: 0, refusedDrains: 0, looks: 0 };
/** The recipe whose servers have formed their group. */
let judged: Recipe | undefined;
let pods: readonly Pod[] = [];
let isOver = false;

function note({ name }: Recipe, problem: string): void {
  found.set(name, (found.get(name) ?? new Set()).add(problem));
}

/** The three oldest ready pods vote: a further one is a learner until an old one stops and hands its vote over. */
function judge(recipe: Recipe): void {
  const ready = pods.filter(({ namespace, state }) => namespace === recipe.name && state === 'ready');
  const voters = ready.toSorted((one, other) => one.readyAt - other.readyAt).slice(0, replicas);
  const places = voters.map(({ host }) => host ?? '').toSorted();
  if (voters.length < 2) note(recipe, `only ${voters.length} of the servers were ready`);
  if (new Set(places).size < places.length) note(recipe, `one host had two voters: ${places.join(', ')}`);
  figures.looks++;
}

async function playKubelets(): Promise<void> {
  for (; ; await sleep(pollIntervalMs)) {
    if (isOver) return;
    const recipe = judged;
    pods = await plane.poll();
    if (recipe !== undefined && recipe === judged) judge(recipe);
  }
}

async function settled({ name }: Recipe, count = replicas): Promise<void> {
  await sleep(3 * pollIntervalMs);
  await until(
    () => {
      const own = pods.filter(({ namespace }) => namespace === name);
      return own.length === count && own.every(({ state }) => state === 'ready');
    },
    `${name} has ${count} pods, and all are ready`,
    120_000,
  );
}

async function addHost(name: string, taint?: string): Promise<void> {
  const room = { cpu: '8', memory: '32Gi', pods: '110' };
  await plane.create('nodes', {
    metadata: { name, labels: { 'kubernetes.io/hostname': name } },
    spec: { taints: taint === undefined ? [] : [{ key: taint, effect: 'NoSchedule' }] },
    status: { capacity: room, allocatable: room },
  });
}

/** The taint is that of the controller of nodes, which does not run, because it would miss the heartbeats of kubelets. */
async function cordon(host: string): Promise<void> {
  await plane.kubectl(['taint', '--overwrite', 'node', host, cordoned]);
  await plane.kubectl(['cordon', host]);
}

async function uncordon(host: string): Promise<void> {
  await plane.kubectl(['uncordon', host]);
  await plane.kubectl(['taint', 'node', host, `${cordoned}-`]);
}

/** False: the disruption budget has kept a pod there. */
async function drain(host: string, timeout = '120s'): Promise<boolean> {
  await cordon(host);
  try {
    await plane.kubectl(['drain', host, '--delete-emptydir-data', `--timeout=${timeout}`]);
    figures.drains++;
    return true;
  } catch (cause) {
    if (!String(cause).includes('disruption budget')) throw cause;
    figures.refusedDrains++;
    return false;
  }
}

async function update(recipe: Recipe): Promise<void> {
  const { name, workload } = recipe;
  await plane.kubectl(['-n', name, 'set', 'image', workload, `*=registry.example/image:${++figures.updates}`]);
  await plane.kubectl(['-n', name, 'rollout', 'status', workload, '--timeout=120s']);
  await settled(recipe);
}

/** Runs the steps while the recipe is installed and judged. */
async function installed(recipe: Recipe, steps: () => Promise<void>): Promise<void> {
  const { name, manifest, workload } = recipe;
  process.stderr.write(`${name}\n`);
  const labels = Object.fromEntries(
    ['enforce', 'warn'].map((mode) => [`pod-security.kubernetes.io/${mode}`, 'restricted']),
  );
  await plane.create('namespaces', { metadata: { name, labels } });
  await plane.kubectl(['-n', name, 'apply', '--warnings-as-errors', '-f', '-'], manifest);
  await settled(recipe);
  judged = recipe;
  await steps();
  judged = undefined;
  await plane.kubectl(['-n', name, 'scale', workload, '--replicas=0']);
  await settled(recipe, 0);
}

async function onThreeHosts(recipe: Recipe): Promise<void> {
  for (let count = 0; count < updateCount; count++) await update(recipe);
  for (const [index, host] of hosts.entries()) {
    const next = hosts[(index + 1) % hosts.length] as string;
    if (!(await drain(host))) note(recipe, `${host} could not be drained`);
    if (await drain(next, '3s')) note(recipe, `${next} was drained while the pod of ${host} had no host`);
    await uncordon(next);
    await uncordon(host);
    await settled(recipe);
  }
}

async function onFourHosts(recipe: Recipe): Promise<void> {
  await uncordon(spare);
  for (const host of [...hosts, spare]) {
    if (!(await drain(host))) note(recipe, `${host} could not be drained`);
    await settled(recipe);
    if (host !== spare) await uncordon(host);
    if (host === hosts[0]) for (let count = 0; count < 2; count++) await update(recipe);
  }
}

async function run(): Promise<void> {
  for (const host of [...hosts, spare]) await addHost(host);
  await addHost('control', 'node-role.kubernetes.io/control-plane');
  await cordon(spare);
  // Volumes that any host can use, for the claims of both StatefulSets.
  for (let number = 0; number < 2 * replicas; number++) {
    const csi = { driver: 'disks.example', volumeHandle: `${number}` };
    const spec = { capacity: { storage: '10Gi' }, accessModes: ['ReadWriteOnce'], csi };
    await plane.create('persistentvolumes', { metadata: { name: `disk-${number}` }, spec });
  }
  for (const recipe of recipes) {
    await installed(recipe, async () => {
      await onThreeHosts(recipe);
      await onFourHosts(recipe);
    });
  }
  await installed(mistake, async () => {
    await drain('a');
    await settled(mistake);
  });
  if (!found.delete(mistake.name)) problems.push('the planted mistake was not noticed');
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void plane.stop().then(() => process.exit(130)));
}
try {
  await plane.start();
  await Promise.race([run(), playKubelets()]);
} catch (cause) {
  problems.push(`${String(cause)}; the pods: ${JSON.stringify(pods)}`);
} finally {
  isOver = true;
  await plane.stop();
}
for (const [name, its] of found) for (const problem of its) problems.push(`${name}: ${problem}`);
if (problems.length === 0) rmSync(plane.folder, { recursive: true, force: true });
else process.stderr.write(`Logs: ${plane.folder}\n`);
process.stdout.write(`${JSON.stringify({ schema: 'grp.soak.kubernetes/1', figures, problems })}\n`);
process.exit(problems.length === 0 ? 0 : 8);
