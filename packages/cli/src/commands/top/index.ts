// The command `grp top`, a dashboard with one row for each node of a cluster.
//
// Each update takes a "sample", which is the state of the whole cluster at one moment (sample.ts), and renders it
// (screen.ts). On a terminal, `watchSamples` repeats this and lists the recent changes between samples. Otherwise the
// command prints one sample, as text or JSON.
import { sanitizeText } from '@grp/core';
import { anySignal } from '@grp/core/internal';
import { readKeys } from '../../frame/keyboard.ts';
import { tableWidth, watchLive } from '../../frame/output.ts';
import { command, GrpCommand } from '../../frame/base.ts';
import { duration, toggle } from '../../frame/flags.ts';
import { type TopSample, sampleSource } from './sample.ts';
import { changesBetween, cutToScreen, topText } from './screen.ts';

const logLinesMax = 8;

export const Top = command(GrpCommand, {
  summary: 'Watch a cluster in the terminal',
  description: `Shows the local cluster in --dir, or the cluster of the node on this host or in --node. Each row describes one node:
  STATE        whether the node is running and ready
  LIST         its member list; "3 1? 1x" is 3 alive, 1 suspect and 1 down
  VIEW         its multicast group; "7/3" is view number 7, with 3 members
  MSGS         how many multicast messages it has delivered
  LOG          its Raft role and term; with several Raft groups, there is one
               column for each, named after the group
  APPLIED      the last entry that it has applied from each Raft log
  IN/S, OUT/S  the bytes that it receives and sends per second

If the cluster spans several hosts, you can run this on any of them, because nodes with the same cluster key share their status. Without a terminal, or with --once or --json, the command prints the state once and exits.`,
  examples: {
    'Watch the local cluster': 'grp top',
    'Print the state once, as JSON': 'grp top --json',
    'Watch from a host that runs no node': 'grp top --node server1,server2 --key-file cluster.key',
  },
  flags: {
    interval: duration('how often the output is updated (default: 1s; at least 250ms)'),
    once: toggle('print the state once and exit'),
  },
  // Any node can report on the cluster, so the command may fail over between the nodes in `--node`.
  oneNode: false,
  // These flags may also be set by their `GRP_*` variables or the file in `GRP_CONFIG`, which all commands share.
  shared: { sets: ['interval', 'once'] },
  async run({ flags }) {
    const fetch = await sampleSource(this, flags);
    if (flags.once || this.jsonEnabled() || !process.stdout.isTTY) {
      const sample = await fetch();
      return this.show(sample, () => topText(sample, this.terminal));
    }
    await watchSamples(this, fetch, Math.max(250, flags.interval ?? 1_000));
    return undefined;
  },
});

/** Redraws the dashboard until q or a signal. The space bar holds (freezes) the display, and resumes it. */
async function watchSamples(grp: GrpCommand, fetch: () => Promise<TopSample>, intervalMs: number): Promise<void> {
  const { colours } = grp;
  const log: string[] = [];
  // `shown` is the sample on the screen, and `before` is its predecessor, from which the rates are calculated.
  let before: TopSample | undefined;
  let shown: TopSample | undefined;
  let isHeld = false;
  const { signal } = grp.armSignals();
  const ended = new AbortController();
  const hasKeys = process.stdin.isTTY;
  const releaseKeys = hasKeys
    ? readKeys<'quit' | 'hold'>({ q: 'quit', space: 'hold' }, (action) => {
        if (action === 'quit') ended.abort();
        else isHeld = !isHeld;
      })
    : () => {};
  try {
    await watchLive({
      signal: anySignal([signal, ended.signal]),
      intervalMs,
      terminal: true,
      fetch: async () => (isHeld && shown) || fetch(),
      draw: (sample) => {
        // While the display is held, the same sample is drawn again. Keep `before`, so that the rates don't change.
        if (sample !== shown) {
          if (shown !== undefined) {
            for (const line of changesBetween(shown, sample)) log.push(`${sample.at.slice(11, 19)}  ${line}`);
          }
          log.splice(0, log.length - logLinesMax);
          before = shown;
          shown = sample;
        }
        const text = topText(sample, { colours, width: tableWidth(process.stdout), before, log });
        const hint = isHeld ? 'held: space continues · q quit' : 'space hold · q quit';
        return cutToScreen(hasKeys ? `${text}\n\n${colours.dim(hint)}` : text, process.stdout);
      },
      drawError: (error) => colours.red(sanitizeText((error as Error).message)),
      // `write` and `key` matter only without a terminal.
      write: () => {},
      key: ({ at }) => at,
    });
  } finally {
    releaseKeys();
  }
}

export const topCommands = { top: Top };
