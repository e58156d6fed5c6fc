// The catalogue of soaks, which are tests that take too long to run for every change. soak.ts lists and runs them, and
// each new soak needs an entry in `soakGroups`.
//
// A soak "judges" the packages whose behaviour it tests. From these packages, `isInput` works out which files can
// affect the soak's result, so that `npm run soak -- all` can skip a soak that has passed if none of those files has
// changed.
import { globSync } from 'node:fs';
import { isPrivate, isSetting, packageOf, type Needs } from '../workspace/changes.ts';

/**
 * A soak's entry in the catalogue. Its program is `test/soak/NAME.ts` in a package or in `scripts`, and the comment at
 * the top of that file explains its flags.
 */
export interface Soak {
  /** A short description for the list that `npm run soak` prints. */
  readonly what: string;
  /** The packages that the soak tests, as names of directories in `packages`, or 'all' for every package. */
  readonly judges: readonly string[] | 'all';
  /** The approximate duration on two cores, with the default flags. */
  readonly minutes: number;
  /** If present, `npm run soak -- all` runs this soak only when it is named. The value says why. */
  readonly onDemand?: string;
  /** Set if the soak runs commands or programs from the manual, so that editing a page can change its result. */
  readonly readsPages?: true;
}

/** The packages that are involved in storing data. Many soaks judge all of them. */
const stores = ['raft', 'storage', 'kv', 'chat', 'dfs', 'host'];

/** The soaks, grouped under the headings of the printed list. `npm run soak -- all` runs them in this order. */
export const soakGroups: Readonly<Record<string, Readonly<Record<string, Soak>>>> = {
  'Tests and rules': {
    'long-tests': { what: 'the files and seeds that .ci/run leaves out', judges: 'all', minutes: 45, readsPages: true },
    mistakes: {
      what: 'a test notices each planted mistake',
      judges: ['core', 'swim', 'gms', 'ordering', 'link', 'tracker', 'raft', 'storage', 'kv', 'jobs', 'chat', 'dfs'],
      minutes: 10,
    },
    seeds: {
      what: 'thousands of simulated runs of each protocol',
      judges: ['swim', 'gms', 'ordering', 'tracker', 'messenger', 'raft', 'storage', 'kv', 'chat', 'dfs'],
      minutes: 120,
    },
    'raft-explore': { what: 'every order of events in a small Raft group', judges: ['raft'], minutes: 5 },
    'raft-corruption': { what: 'corrupt logs and snapshots on any servers', judges: ['raft', 'storage'], minutes: 4 },
  },
  'Faults on real nodes': {
    histories: {
      what: 'clients and top under crashes, freezes, partitions and half failures',
      judges: [...stores, 'gms', 'console-server'],
      minutes: 45,
    },
    damage: { what: 'each file corrupted or lost', judges: stores, minutes: 10 },
    'dfs-kills': { what: 'file servers killed, emptied and corrupted', judges: ['dfs', 'dfs-server'], minutes: 5 },
    jobs: { what: 'no run of a job is missed or repeated', judges: ['jobs', 'kv'], minutes: 20 },
    throttled: { what: 'a cluster that is short of CPU, beside etcd', judges: ['raft', 'host', 'kv'], minutes: 14 },
    outages: { what: 'the console agrees with the clients', judges: ['console-server'], minutes: 10, readsPages: true },
  },
  'Operations and releases': {
    hosts: {
      what: 'the operations guide on separate hosts',
      judges: [...stores, 'cli'],
      minutes: 20,
      readsPages: true,
    },
    networks: {
      what: 'every role on every kind of network, and copies beside their original',
      judges: ['host', 'link', 'swim', 'messenger', 'transport-udp'],
      minutes: 12,
    },
    deployments: { what: 'hosts replaced by empty ones, under writes', judges: stores, minutes: 40 },
    upgrades: { what: 'up from the last release and back', judges: [...stores, 'gms', 'tracker'], minutes: 7 },
    release: {
      what: 'packing, installing, the manual of the last release',
      judges: 'all',
      minutes: 60,
      readsPages: true,
    },
    'node-versions': {
      what: 'the oldest and the newest Node.js, Bun and Deno',
      judges: 'all',
      minutes: 20,
      readsPages: true,
    },
    systems: { what: 'the command on Linux, and on Windows under Wine', judges: ['cli', 'storage'], minutes: 5 },
  },
  'Size and time': {
    'full-load': {
      what: 'each system for a minute, as fast as backpressure allows',
      judges: [...stores, 'gms', 'ordering', 'link'],
      minutes: 13,
    },
    years: { what: 'full stores, and steady use', judges: stores, minutes: 30 },
    ageing: {
      what: 'handles that stay open do not grow, on a fast clock',
      judges: ['node', 'kv', 'jobs', 'chat', 'gms', 'messenger'],
      minutes: 3,
    },
    limits: {
      what: 'each figure of the limits page, and costs at N and 10 N',
      judges: [...stores, 's3', 'jobs', 'messenger', 'gms', 'web-server'],
      minutes: 20,
      readsPages: true,
    },
    'large-state': { what: 'a large snapshot causes no election', judges: ['raft', 'storage'], minutes: 3 },
    objects: { what: '300,000 objects in a bucket', judges: ['dfs', 's3'], minutes: 15, onDemand: 'it measures' },
    memory: { what: 'no process grows', judges: [...stores, 'swim', 'gms'], minutes: 60, onDemand: 'it takes an hour' },
  },
  'Other programs': {
    clients: { what: "etcd's clients keep locks and watches", judges: ['kv', 'grpc'], minutes: 10 },
    'serf-interop': { what: 'Serf agents in one cluster with grp', judges: ['swim', 'memberlist-wire'], minutes: 20 },
    cron: { what: "the start times of Debian's cron", judges: ['jobs'], minutes: 5, onDemand: 'it needs cron and cc' },
    kubernetes: {
      what: 'the manifests under updates and drains',
      judges: ['host', 'cli'],
      minutes: 10,
      readsPages: true,
      onDemand: 'it needs the programs of Kubernetes',
    },
  },
};

/** All soaks by name. */
export const soaks: ReadonlyMap<string, Soak> = new Map(Object.values(soakGroups).flatMap(Object.entries<Soak>));

/** Programs in `test/soak` that are run like soaks, but test nothing. CONTRIBUTING.md says when to use them. */
export const tools: readonly string[] = ['released-data'];

/** Returns the path of the program of a soak or tool, relative to `root`. */
export function findProgram(root: string, name: string): string | undefined {
  return globSync(`{packages/*,scripts}/test/soak/${name}.ts`, { cwd: root })[0]?.replaceAll('\\', '/');
}

/**
 * Returns whether a change to `file` should make a soak run again.
 * @param program - the path of the soak's program
 * @param needs - for each package, the packages whose code it or its tests run
 */
export function isInput(file: string, { judges, readsPages }: Soak, program: string, needs: Needs): boolean {
  if (file.startsWith('.changeset/') || file.endsWith('CHANGELOG.md')) return false;
  if (file.endsWith('.md') || /^(?:docs|examples)\//.test(file)) return readsPages === true;
  if (judges === 'all' || isSetting(file)) return true;
  const filePackage = packageOf(file);
  const soakPackage = packageOf(program);
  // Of the remaining files outside the packages, those in `scripts` are inputs of the soaks that live there.
  if (filePackage === undefined) return soakPackage === undefined && file.startsWith('scripts/');
  // Besides the packages that it judges, a soak runs code from the package that it lives in. For a soak in `scripts`,
  // we assume that it uses `lab` and `node`.
  const exercised = soakPackage === undefined ? [...judges, 'lab', 'node'] : [...judges, soakPackage];
  // A package's tests, benchmarks and examples affect only that package. Its other files also affect its dependents.
  return exercised.some((name) =>
    isPrivate(file) ? name === filePackage : needs.get(name)?.has(filePackage) === true,
  );
}
