// Names and finds the files in which the nodes of a local cluster record their traces, for `grp lab replay`.
import { rm, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { makeFolder } from './cluster-state.ts';

/** The subdirectory in which the nodes of a cluster write their traces. */
const recordingsFolder = 'recordings';

const recordingSuffix = '.trace';

/** Removes the recordings of the last cluster in this directory, and creates an empty directory for new ones. */
export async function clearRecordings(dir: string): Promise<void> {
  const folder = join(dir, recordingsFolder);
  await rm(folder, { recursive: true, force: true });
  await makeFolder(folder);
}

/** Returns the path for a node's next recording. Each start of the node gets a new file, such as `n1-2.trace`. */
export async function nextRecording(dir: string, id: string): Promise<string> {
  const folder = join(dir, recordingsFolder);
  const runs = (await listRecordings(folder)).filter((file) => file.startsWith(`${id}-`)).length;
  return join(folder, `${id}-${runs + 1}${recordingSuffix}`);
}

/**
 * Returns the paths of the recordings in `folder`, which is either a cluster's directory or a plain directory of
 * recordings. They are in natural order, so n2 comes before n10.
 */
export async function findRecordings(folder: string): Promise<readonly string[]> {
  const inner = join(folder, recordingsFolder);
  const innerFiles = await listRecordings(inner);
  const [base, files] = innerFiles.length > 0 ? [inner, innerFiles] : [folder, await listRecordings(folder)];
  return files.map((file) => join(base, file));
}

async function listRecordings(folder: string): Promise<readonly string[]> {
  const files = await readdir(folder).catch((): string[] => []);
  return files
    .filter((file) => file.endsWith(recordingSuffix))
    .toSorted((a, b) => a.localeCompare(b, 'en', { numeric: true }));
}
