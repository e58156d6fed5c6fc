// The demo's act on the file store (see act.ts).
import { randomBytes } from 'node:crypto';
import { bytesText, type RepairDocument } from '@grp/node/api';
import { NodeClient } from '../../client/http-client.ts';
import { killNode, restartNode } from '../cluster/control.ts';
import { getBytes, putBytes, fetchStat, untilRepaired } from '../dfs/files.ts';
import { holds, within } from './stage.ts';
import { type Act, type Stage, secondsText } from './act.ts';

const fileName = 'demo/eight-mebibytes';
const fileBytes = 8 * 1_048_576;
const repairTimeoutMs = 180_000;

/** A file survives the crash of one of the three nodes that store it, and gets a third replica again. */
export async function filesAct({ dir, nodes, narrator, signal }: Stage): Promise<Act> {
  const clients = new Map(nodes.map(({ id, http }) => [id, NodeClient.local(http, 40_000)]));
  const all = [...clients.values()];
  const content = randomBytes(fileBytes);
  narrator.chapter(`A file of ${bytesText(fileBytes)} is stored on three of the five nodes. One of them crashes.`);
  const began = performance.now();
  await putBytes(all, fileName, content, { signal });
  const putTime = secondsText(performance.now() - began);
  await untilRepaired(all, { timeoutMs: repairTimeoutMs, signal });
  const { replicas } = await fetchStat(all, fileName);
  const dead = replicas.at(-1)?.node ?? 'n1';
  narrator.line(
    `The file was stored in ${putTime}, on ${replicas.map(({ node }) => node).join(', ')}. Now ${dead} crashes.`,
  );

  // Crash one holder of a replica, and read the file without it.
  const killedAt = performance.now();
  await killNode(dir, dead);
  const others = [...clients].filter(([id]) => id !== dead).map(([, client]) => client);
  const read = await getBytes(others, fileName);
  const readMs = performance.now() - killedAt;

  narrator.progress('the lost replica exists on another node');
  const isUp = ({ servers }: RepairDocument): boolean => servers.some(({ node, up }) => node === dead && up);
  // Also wait until the file store has declared the dead server lost. Before that, it does not consider the replica
  // missing, and would report that there is nothing to repair.
  await untilRepaired(others, { timeoutMs: repairTimeoutMs, signal, also: (status) => !isUp(status) });
  const repairMs = performance.now() - killedAt;
  const after = await fetchStat(others, fileName);
  const live = after.replicas.filter(({ state }) => state === 'live').map(({ node }) => node);
  const replicated = holds('three replicas again', live.length === 3 && !live.includes(dead));
  narrator.outcome(
    [holds('the file is unchanged', read.content.equals(content)), replicated],
    [
      `The file can still be read. ${secondsText(repairMs)} after the crash, it has three replicas again:`,
      `${live.join(', ')}. Then ${dead} starts again.`,
    ],
  );

  // The file must also be unchanged after the node has returned with its old replica.
  await restartNode(dir, dead, { empty: false, timeoutMs: repairTimeoutMs });
  await untilRepaired(all, { timeoutMs: repairTimeoutMs, signal, also: isUp });
  const again = await getBytes(all, fileName);
  return {
    facts: [
      { what: `put of ${bytesText(fileBytes)}, acknowledged`, measured: putTime },
      { what: 'read after a node with a replica crashed', measured: secondsText(readMs) },
    ],
    promises: [
      holds('the file is unchanged', read.content.equals(content) && again.content.equals(content)),
      replicated,
      within('time until all replicas exist again', repairMs, 20_000),
    ],
  };
}
