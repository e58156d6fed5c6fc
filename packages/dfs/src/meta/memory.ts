// The metadata's part in keeping it within the memory of its servers. Only the leader of the log uses it, before it proposes.
import type { SizedState } from '@grp/core/edge';
import { decodeCommands, decodeResults, encodeCommands, encodeResults, type Command, type Result } from './commands.ts';
import type { MetaState } from './state.ts';

/** The memory for a version, without its name and attributes. */
const versionBytes = 200;
/** A file with one version has this much of it in typed arrays, like all names and attributes. */
const outsideBytes = 160;
/** A file with more versions keeps all of them, or nearly. */
const versionsReadMax = 1_000;

export function sizedMeta(state: () => MetaState): SizedState {
  return {
    usedBytes() {
      const { versionCount, names, blobs } = state();
      return versionCount * versionBytes + names.textBytes + blobs.textBytes;
    },
    heapBytes() {
      const { versionCount, files } = state();
      // At least so many files have one version.
      return versionCount * versionBytes - Math.max(0, 2 * files.size - versionCount) * outsideBytes;
    },
    admit(entry, { take, problem }) {
      const commands = decodeCommands(entry) ?? [];
      const fits = commands.map((command) => take(growthOf(state(), command)));
      if (!fits.includes(false)) return undefined;
      // The log may have had an earlier attempt of a put.
      const refusalOf = (command: Command): Result =>
        (command.kind === 'put' ? state().requests.get(command.requestId) : undefined) ?? { kind: 'full', problem };
      return {
        rest: encodeCommands(commands.map((command, at) => (fits[at] === true ? command : insteadOf(command)))),
        answer: (ofRest) =>
          encodeResults(
            (decodeResults(ofRest) ?? []).map((result, at) =>
              fits[at] === true || result.kind === 'committed' ? result : refusalOf(commands[at] as Command),
            ),
          ),
      };
    },
  };
}

/** The content of a refused put is given up, so that its servers delete it. No file has the version 0, so the purge does nothing. */
function insteadOf(command: Command): Command {
  if (command.kind !== 'put') return { kind: 'purge', name: '', version: 0 };
  return { kind: 'tombstone', blob: command.blob, holders: command.acks.map(({ node }) => node) };
}

function growthOf(state: MetaState, command: Command): number {
  if (command.kind === 'annotate') {
    return command.attributes.length - (state.files.version(command.name, command.version)?.attributes?.length ?? 0);
  }
  // An upload in parts is replaced by its object.
  if (command.kind !== 'put' || (command.partsOf !== undefined && command.parts !== undefined)) return 0;
  const { name, attributes = '', keep } = command;
  const count = state.files.countOf(name);
  const file = count <= versionsReadMax ? state.files.get(name) : undefined;
  if (file !== undefined && count >= (keep ?? file.keep)) {
    return attributes.length - (file.versions[0]?.attributes?.length ?? 0);
  }
  return versionBytes + attributes.length + (count === 0 ? name.length : 0);
}
