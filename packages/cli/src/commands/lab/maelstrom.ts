// Connects the node of `grp lab maelstrom` to stdin and stdout.
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { systemClock, systemRandom } from '@grp/core';
import { MaelstromNode, type MaelstromNodeOptions } from '@grp/lab/internal';
import { createLogger } from '@grp/node';

type MaelstromFlags = Required<Pick<MaelstromNodeOptions, 'workload' | 'preset'>>;

/**
 * Runs one node for Maelstrom, Jepsen's test bench, which exchanges messages with it on stdin and stdout. Ends when
 * stdin ends or `signal` is aborted. Returns how many messages the node has received, sent and dropped.
 * @throws the cause of a fatal error in the node, which indicates a bug
 */
export async function runMaelstromNode(
  flags: MaelstromFlags,
  signal: AbortSignal,
): Promise<{ readonly received: number; readonly sent: number; readonly dropped: number }> {
  const lines = createInterface({ input: process.stdin, crlfDelay: Infinity, signal });
  let received = 0;
  let sent = 0;
  let bug: { readonly cause: unknown } | undefined;
  const node = new MaelstromNode({
    ...flags,
    clock: systemClock(),
    random: systemRandom(),
    logger: createLogger({ format: 'json' }),
    later: queueMicrotask,
    send: (line) => {
      sent++;
      process.stdout.write(`${line}\n`);
    },
    onFatal: (cause) => {
      bug = { cause };
      lines.close();
    },
  });
  lines.on('line', (line) => {
    if (line.trim() === '') return;
    received++;
    node.receive(line);
  });
  await once(lines, 'close');
  node.stop();
  process.stdin.destroy(); // An open pipe would keep this process alive.
  if (bug !== undefined) throw bug.cause;
  return { received, sent, dropped: node.droppedCount };
}
