import { builtConsole } from '../console/page.ts';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { defined, shellWord } from '@grp/core';
import { Flags } from '../../frame/oclif.ts';
import { command, GrpCommand } from '../../frame/base.ts';
import { bringDown, killClusterNow } from '../cluster/control.ts';
import { readState } from '../../client/cluster-state.ts';
import { type Judgement, actNames, fitted, narratorOf } from './stage.ts';
import type { Story } from './story.ts';
import { cliError, invocation } from '../../frame/errors.ts';
import { toggle } from '../../frame/flags.ts';
import { document, openProgress, table } from '../../frame/output.ts';

const count = 5;

export const Demo = command(GrpCommand, {
  summary: 'Show what grp does: nodes crash, and no data is lost (takes a minute)',
  description:
    'Starts five nodes on this machine and crashes the leader of a multicast group, two chat servers, a file server and a messenger. Prints what it measured and what grp guarantees, and removes everything. Exit code 8: a guarantee was violated.',
  examples: {
    Everything: 'grp demo',
    'Only the figures': 'grp demo --json',
    'Leave the cluster running, to look around': 'grp demo --keep',
  },
  flags: {
    keep: toggle('leave the cluster running, and print the URL of its web page'),
    act: Flags.string({ description: 'only this part; can be repeated', options: [...actNames], multiple: true }),
  },
  oneNode: false,
  shared: { sets: ['keep', 'act'] },
  async run({ flags }) {
    const dir = await mkdtemp(join(tmpdir(), 'grp-demo-'));
    const interruption = this.armSignals(() => killClusterNow(dir));
    const progress = await openProgress(!this.jsonEnabled());
    const began = performance.now();
    let keep = false;
    try {
      const { runStory } = await import('./story.ts');
      const story = await runStory({
        dir,
        count,
        signal: interruption.signal,
        narrator: narratorOf(this, progress),
        only: flags.act ?? [],
      });
      keep = flags.keep;
      if (keep) await builtConsole((text) => this.say(text));
      return conclude(this, story, (performance.now() - began) / 1_000, keep ? dir : undefined);
    } catch (cause) {
      progress.close();
      if (!interruption.signal.aborted) throw cause;
      this.say('Interrupted. Everything is being stopped.');
      interruption.markUnfinished();
      return undefined;
    } finally {
      progress.close();
      if (!keep) await cleanUp(dir);
    }
  },
});

function conclude(
  grp: GrpCommand,
  { facts, promises, http }: Story,
  seconds: number,
  kept: string | undefined,
): object | undefined {
  const broken = promises
    .filter((one) => !one.kept)
    .map(({ what, measured, promised }) => `${what}: ${measured}, guaranteed ${promised}`);
  grp.print(`\n${summaryText(grp, [...facts.map((fact) => ({ ...fact, promised: '', kept: true })), ...promises])}`);
  if (kept !== undefined) grp.print(`\n${keptText(kept, http)}`);
  if (broken.length === 0) {
    grp.print(`\n${grp.colours.green(`All guarantees held, in ${Math.round(seconds)} s.`)}`);
    grp.print(
      fitted(
        `Open next, in a browser: ${invocation()} lab open raft (stop a leader and see who takes over)`,
        grp.terminal.width,
      ),
    );
  }
  const ok = broken.length === 0;
  const report = document('grp.demo.report/1', {
    ok,
    nodes: count,
    seconds,
    facts,
    promises,
    ...defined({ dir: kept }),
  });
  if (ok) return report;
  // Prints the figures also after a failure, because they help to find the reason.
  if (grp.jsonEnabled()) {
    process.exitCode = 8;
    return report;
  }
  throw cliError('DEMO_PROMISE_BROKEN', { context: { promises: broken.join('; ') } });
}

function summaryText(grp: GrpCommand, rows: readonly Judgement[]): string {
  const { green, red } = grp.colours;
  return table<Judgement>(
    rows,
    [
      { title: 'MEASURED HERE', text: ({ what }) => what },
      { title: '', text: ({ measured }) => measured, align: 'right' },
      { title: 'GUARANTEE', text: ({ promised }) => promised },
      {
        title: '',
        text: ({ promised, kept }) => (promised === '' ? '' : kept ? 'held' : 'VIOLATED'),
        paint: (cell, { kept }) => (kept ? green(cell) : red(cell)),
      },
    ],
    grp.terminal,
  );
}

function keptText(dir: string, http: string): string {
  const grp = invocation();
  return [
    `The cluster is still running. Its console: ${http}/`,
    'Or look around here:',
    `  ${grp} swim members --watch --dir ${shellWord(dir)}`,
    `  ${grp} cluster kill n2 --dir ${shellWord(dir)}`,
    `and stop it with:`,
    `  ${grp} cluster down --dir ${shellWord(dir)}`,
  ].join('\n');
}

async function cleanUp(dir: string): Promise<void> {
  if ((await readState(dir)) !== undefined) await bringDown({ dir, timeoutMs: 3_000 });
  await rm(dir, { recursive: true, force: true, maxRetries: 3 });
}

export const demoCommands = { demo: Demo };
