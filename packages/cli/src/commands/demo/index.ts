// The command `grp demo`, which starts five nodes in a temporary directory, crashes some of them under load, and checks
// that grp's guarantees hold.
//
// story.ts runs the scenarios, which are called "acts", and stage.ts prints their progress. This file prints the final
// report and removes the cluster, unless `--keep` is given. The report has "facts", which are plain measurements, and
// "promises", which are measurements that are checked against a guarantee.
import { Flags } from '@oclif/core';
import { builtConsole } from '../console/page.ts';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { defined, shellWord } from '@grp/core/internal';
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
    'Starts five nodes on this machine, and crashes the leader of a multicast group, two chat servers, a file server and a messenger. It prints its measurements next to what grp guarantees, and then stops the nodes and deletes their data. Exit code 8: a guarantee was violated.',
  examples: {
    Everything: 'grp demo',
    'Print only the results, as JSON': 'grp demo --json',
    'Leave the cluster running, to look around': 'grp demo --keep',
  },
  flags: {
    keep: toggle('leave the cluster running, and print the URL of its web page'),
    act: Flags.string({
      description: 'run only this part of the demo; can be repeated',
      options: [...actNames],
      multiple: true,
    }),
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

/**
 * Prints the summary, and returns the report for `--json`. A violated guarantee leads to exit code 8.
 * @param keptDir the directory of the cluster, if it is left running
 * @throws GrpError DEMO_PROMISE_BROKEN if a guarantee was violated, except with `--json`
 */
function conclude(
  grp: GrpCommand,
  { facts, promises, http }: Story,
  seconds: number,
  keptDir: string | undefined,
): object | undefined {
  const broken = promises
    .filter((one) => !one.kept)
    .map(({ what, measured, promised }) => `${what}: ${measured}, guaranteed ${promised}`);
  grp.print(`\n${summaryText(grp, [...facts.map((fact) => ({ ...fact, promised: '', kept: true })), ...promises])}`);
  if (keptDir !== undefined) grp.print(`\n${keptText(keptDir, http)}`);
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
    ...defined({ dir: keptDir }),
  });
  if (ok) return report;
  // With `--json`, return the report instead of throwing, because its measurements help to find the cause.
  if (grp.jsonEnabled()) {
    process.exitCode = 8;
    return report;
  }
  throw cliError('DEMO_PROMISE_BROKEN', { context: { promises: broken.join('; ') } });
}

/** Formats the results as a table. A row with an empty `promised` is a fact, and gets no verdict. */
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

/** Tells the user how to explore and stop a cluster that `--keep` has left running. */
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
