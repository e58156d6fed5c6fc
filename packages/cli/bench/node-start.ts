// How long a new node on loopback takes until it is ready, and its memory at that moment, with one role and with many:
// `npm run bench -- node-start [--turns 5] [--command FILE] [--beside FILE] [--json]`
// The node has no key. Beside it are a node with a key, and a node of the installed `grp` in `--beside`, such as the last
// release. Exit code 8: the node is more than 5 % slower or larger than that one.
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { writeKeyFile } from '@grp/testkit/bench/encryption';
import { atLeast, report } from '@grp/testkit/bench/measuring';
import { packedCommand } from '@grp/testkit/bench/packed-command';
import { figureOf, inTurns, ratioOf, turnOptions, type Figure } from '@grp/testkit/bench/turns';
import { measureStart } from './local-cluster.ts';

const { values } = parseArgs({ options: { ...turnOptions, command: { type: 'string' }, beside: { type: 'string' } } });
/** A start is short and noisy, so each turn has two. */
const plan = { starts: Number(values.turns) * 2 };

await report({ name: 'node-start', isJson: values.json, dir: tmpdir(), plan }, async (folder) => {
  const command = values.command ?? packedCommand(folder);
  const table: Figure[] = [];
  for (const role of ['swim', 'swim,gms,kv,chat,dfs']) {
    const start =
      (of: string, ...flags: readonly string[]) =>
      () =>
        measureStart(of, ['--role', role, '--data-dir', mkdtempSync(join(folder, 'node-')), ...flags]);
    const sides = {
      grp: start(command),
      'with a key': start(command, '--key-file', writeKeyFile(folder)),
      beside: values.beside === undefined ? undefined : start(values.beside),
    };
    await inTurns(1, sides); // fills the compile cache
    const turns = await inTurns(plan.starts, sides);
    const what = `new node with ${role}, without a key`;
    table.push(
      figureOf({ what: `Start: ${what}`, unit: 'ms', isLessBetter: true }, turns, ({ tookMs }) => tookMs),
      figureOf({ what: `Memory: ${what}`, unit: 'MB', isLessBetter: true }, turns, ({ megabytes }) => megabytes),
    );
  }
  const promises = table.flatMap((figure) => {
    const theirs = figure.peers?.['beside'];
    return atLeast(`${figure.what}: ratio to ${values.beside}`, 0.95, theirs && ratioOf(figure, theirs));
  });
  return { promises, table };
});
