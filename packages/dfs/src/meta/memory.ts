// Estimates how much memory the metadata uses, so that it never outgrows the servers that replicate it. Before the
// leader of the log proposes an entry, it calls `admit`, which replaces the commands that do not fit with harmless ones
// and makes their result `full`. The estimates play no part in applying an entry.
import type { SizedState } from '@grp/core';
import { decodeCommands, decodeResults, encodeCommands, encodeResults, type Command, type Result } from './commands.ts';
import type { MetaState } from './state.ts';

/** The estimated memory for one version, not counting its name and attributes. */
const versionBytes = 200;
/** For a file with one version, this much of `versionBytes` is outside the heap, as are all names and attributes. */
const outsideBytes = 160;
/**
 * `growthOf` does not load a file with more versions than this. Such a file keeps all its versions, or nearly all, so a
 * put is assumed to evict none.
 */
const versionsReadMax = 1_000;

export function sizedMeta(state: () => MetaState): SizedState {
  return {
    usedBytes() {
      const { versionCount, names, blobs } = state();
      return versionCount * versionBytes + names.textBytes + blobs.textBytes;
    },
    heapBytes() {
      const { versionCount, files } = state();
      // At least `2 * files.size - versionCount` files have just one version, because the others have two or more.
      return versionCount * versionBytes - Math.max(0, 2 * files.size - versionCount) * outsideBytes;
    },
    admit(entry, { take, problem }) {
      const commands = decodeCommands(entry) ?? [];
      const fits = commands.map((command) => take(growthOf(state(), command)));
      if (!fits.includes(false)) return undefined;
      // If an earlier attempt of a put was already applied, the retry must get that result instead of `full`.
      const refusalOf = (command: Command): Result =>
        (command.kind === 'put' ? state().requests.get(command.requestId) : undefined) ?? { kind: 'full', problem };
      return {
        rest: encodeCommands(commands.map((command, at) => (fits[at] === true ? command : replacementFor(command)))),
        answer: (ofRest) =>
          encodeResults(
            // A tombstone that replaced a put results in `committed` if the blob already has a version.
            (decodeResults(ofRest) ?? []).map((result, at) =>
              fits[at] === true || result.kind === 'committed' ? result : refusalOf(commands[at] as Command),
            ),
          ),
      };
    },
  };
}

/**
 * Returns the command that takes the place of a refused one in its entry. A put becomes a tombstone, so that the
 * servers delete the content that they have received. Any other command becomes a no-op: no file has a version 0 to
 * purge.
 */
function replacementFor(command: Command): Command {
  if (command.kind !== 'put') return { kind: 'purge', name: '', version: 0 };
  return { kind: 'tombstone', blob: command.blob, holders: command.acks.map(({ node }) => node) };
}

/** Estimates how many bytes of memory a command adds. The result is negative if it frees memory. */
function growthOf(state: MetaState, command: Command): number {
  if (command.kind === 'annotate') {
    return command.attributes.length - (state.files.version(command.name, command.version)?.attributes?.length ?? 0);
  }
  // A put that completes a multipart upload needs no more memory, because the object replaces the upload's file.
  if (command.kind !== 'put' || (command.partsOf !== undefined && command.parts !== undefined)) return 0;
  const { name, attributes = '', keep } = command;
  const count = state.files.countOf(name);
  const file = count <= versionsReadMax ? state.files.get(name) : undefined;
  if (file !== undefined && count >= (keep ?? file.keep)) {
    // The file is at its limit, so the new version evicts the oldest.
    return attributes.length - (file.versions[0]?.attributes?.length ?? 0);
  }
  return versionBytes + attributes.length + (count === 0 ? name.length : 0);
}
