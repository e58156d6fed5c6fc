// `createHost`, the entry point that builds one node of a cluster from its options.
//
// This file opens the resources that all roles share, such as the data directory, the sockets and the event history. It
// then hands them to `OpenHost` (open-host.ts), which opens the roles. Each resource is added to the list `opened`
// together with a function that closes it. That list is run in reverse, either here if opening fails, or by `Lifecycle`
// when the node stops.
import { systemClock, systemRandom } from '@grp/core';
import { isRecord, parseAddress, guardedLogger, opening, settlesWithin, asPassed } from '@grp/core/internal';
import { injectFaults, nodeAead, openNetwork, resolveSeeds } from '@grp/transport-udp';
import { shareKeyring } from '@grp/transport-udp/internal';
import { forbiddenIn, openDataDir } from '../data/data-dir.ts';
import { DataDisk } from '../data/data-disk.ts';
import { History } from '../data/history.ts';
import { contentFoldersOf } from '../data/layout.ts';
import { checkHostOptions } from '../options/host-options.ts';
import {
  errorWithOptionNames,
  loggerWithOptionNames,
  readsFlags,
  reasonWithOptionNames,
} from '../options/option-names.ts';
import type { Host, HostOptions } from '../host.ts';
import { withCollisionHint } from '../network/base-port.ts';
import { openNetworks, type Networks } from '../network/networks.ts';
import { closeStepMs } from './lifecycle.ts';
import { OpenHost, type Opened } from './open-host.ts';
import type { ResolvedOptions } from '../options/options.ts';
import { openAddressKeeper } from '../network/own-address.ts';
import type { HostParts } from '../network/ports.ts';
import { Recorder, tapLogger } from '../data/record.ts';
import { resolveOptions } from '../options/resolve-options.ts';
import { arrangeRoles, isReplicated, listedRoles } from '../roles/role-list.ts';

/**
 * Creates one node of a cluster: locks its data directory, opens its ports, and opens its roles. Call `start()` to join
 * the cluster.
 * @throws GrpError for an invalid option (kind `usage`), a port or directory in use (`conflict`), or an unreadable file
 * @example
 * const cluster = { bind: '0.0.0.0', join: ['10.0.0.1'], keyFile: 'cluster.key' };
 * await using host = await createHost({ ...cluster, dataDir: 'data', roles: [swim(), kv()] });
 * await host.start();
 * await host.ready();
 * await host.service(kv)?.put('colour', 'blue');
 */
export async function createHost(options: HostOptions): Promise<Host> {
  const given = checkHostOptions(options);
  // Hints and log lines are written for the command line, and name flags such as `--data-dir`. For any other caller,
  // they are reworded to name options such as `dataDir`. The command line identifies itself by marking its logger.
  const isCommand = given.logger !== undefined && readsFlags in asPassed(given.logger);
  if (isCommand) return opening(given.signal, () => assembleHost(given, realParts()));

  try {
    return await opening(given.signal, () =>
      assembleHost(given, { ...realParts(), wrapLogger: loggerWithOptionNames, reword: reasonWithOptionNames }),
    );
  } catch (cause) {
    throw errorWithOptionNames(cause);
  }
}

/** Returns the real clock, randomness, cipher and network. Tests pass their own parts to `assembleHost` instead. */
export function realParts(): HostParts {
  return { clock: systemClock(), random: systemRandom(), aead: nodeAead(), openNetwork, injectFaults, resolveSeeds };
}

/**
 * A server of a cluster file takes its usual HTTP port if that is free. If servers start concurrently on one machine, two
 * may find the same port free. The loser of that race chooses again, for up to this many attempts in total.
 */
const portAttemptsMax = 4;

/** Like `createHost`, but uses the given parts, and expects options that have already been checked. */
export async function assembleHost(given: HostOptions, parts: HostParts): Promise<Host> {
  const choosesPorts = given.clusterConfig !== undefined && given.bind === undefined;
  for (let attempt = 1; ; attempt++) {
    try {
      return await assembleOnce(given, parts);
    } catch (cause) {
      if (!choosesPorts || !isPortTaken(cause) || given.signal?.aborted === true) throw cause;
      if (attempt === portAttemptsMax) throw withCollisionHint(cause);
    }
  }
}

function isPortTaken(error: unknown): boolean {
  return isRecord(error) && (error['code'] === 'EADDRINUSE' || isPortTaken(error['cause']));
}

/** Makes one attempt to open the node. If a step fails, closes everything that was opened before it. */
async function assembleOnce(given: HostOptions, parts: HostParts): Promise<Host> {
  const resolved = await resolveOptions(await withStoredName(given), parts);
  const { keyring, release } = shareKeyring(given.keyFile, resolved.keyring);
  const options = { ...resolved, keyring };
  const { clock } = parts;
  const { config } = options;
  const opened: Opened = [{ what: 'keyring', run: async () => release() }];
  let host: OpenHost | undefined;
  try {
    const contentFolders = contentFoldersOf(options.roles);
    const dataDir = given.dataDir === undefined ? undefined : await openDataDir(given.dataDir, contentFolders);
    if (dataDir !== undefined) {
      opened.push({ what: 'data directory', run: () => dataDir.release() });
      await (await import('../data/restore-drafts.ts')).refuseInterruptedRestore(dataDir.folder, contentFolders);
      await (await import('../raft/identity.ts')).checkLabelOfFork(dataDir.folder, options.given.label);
    }
    const networks = await openNetworks(options, parts);
    opened.push({ what: 'network', run: () => networks.close() });
    const name = options.given.name ?? networks.defaultName;
    const recorder = await openRecorder(name, options, parts, networks);
    if (recorder !== undefined) opened.push({ what: 'recording', run: () => recorder.close() });
    const own = networks.advertised && parseAddress(networks.advertised.address).host;
    // This must precede `History.open`, because it tells a new directory by its lack of a history.
    const addressKeeper = await openAddressKeeper(dataDir, own, { clock, logger: options.logger });
    if (addressKeeper !== undefined) opened.push({ what: 'address', run: () => addressKeeper.close() });
    const history = await History.open({ clock, bytesMax: config.historyBytesMax, folder: dataDir?.file('history') });
    opened.push({ what: 'history', run: () => history.close() });
    const recorded = recorder === undefined ? options.logger : tapLogger(options.logger, recorder);
    const logger = guardedLogger(history.tap(recorded));
    const disk = dataDir && new DataDisk({ dataDir, clock, logger, config });
    disk?.watch();
    if (disk !== undefined) opened.push({ what: 'data disk', run: () => disk.stop() });
    const resources = { name, parts, dataDir, networks, recorder, history, addressKeeper, disk, opened };
    host = new OpenHost({ ...resources, options: { ...options, logger } });
    return await host.open();
  } catch (cause) {
    await host?.abandon();
    for (const { run } of opened.toReversed()) await settlesWithin(clock, run(), { ms: closeStepMs }).catch(() => {});
    throw forbiddenIn(given.dataDir, cause) ?? cause;
  }
}

/**
 * If a node with a Raft log is given no name, fills in the name stored in its data directory. The node thus keeps the
 * name by which the other servers know it, even at a new address.
 */
async function withStoredName(given: HostOptions): Promise<HostOptions> {
  const { name, dataDir, roles } = given;
  if (name !== undefined || dataDir === undefined || !arrangeRoles(roles).some(isReplicated)) return given;
  const { storedName } = await import('../raft/identity.ts');
  return { ...given, name: await storedName(dataDir) };
}

/** Opens the file for a recording of this node's run, if the option `record` asks for one. */
async function openRecorder(name: string, options: ResolvedOptions, { clock }: HostParts, networks: Networks) {
  const { given, config, logger } = options;
  if (given.record === undefined) return undefined;
  const addresses = listedRoles(options).flatMap((role) => {
    const network = networks.of(role);
    return network === undefined ? [] : [[role, network.self] as const];
  });
  return Recorder.open({
    file: given.record,
    name,
    id: `${name}#${clock.wallMs()}`,
    addresses: Object.fromEntries(addresses),
    clock,
    logger,
    bytesMax: config.recordBytesMax,
    bufferBytesMax: config.recordBufferBytesMax,
  });
}
