// The demo's act on the messenger (see act.ts), which runs `grp messenger` in child processes.
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { formatAddress } from '@grp/core';
import type { ObservedNode } from '../cluster/control.ts';
import { cliError } from '../../frame/errors.ts';
import { waitFor } from '../../frame/wait.ts';
import { cliEntry } from '../../entry.ts';
import { none, within } from './stage.ts';
import { type Act, type Stage, stepTimeoutMs } from './act.ts';

const group = 'tea';
const rounds = 20;
const linesPerRound = 20;
const linesEach = rounds * linesPerRound;
/**
 * The round after which the messenger cid is killed. By then, some of its lines have been delivered and others are
 * still in flight.
 */
const killRound = 10;

/**
 * Three messengers (ann, bob and cid) exchange messages in total order, and cid is killed while it sends. The two
 * survivors must end up with identical transcripts.
 */
export async function talkAct({ dir, nodes, narrator, signal }: Stage): Promise<Act> {
  narrator.chapter(
    'Three messengers send messages to each other, in the same order for all. One of them is killed while it sends.',
  );
  const home = nodes.at(-1) as ObservedNode;
  const tracker = formatAddress(new URL(home.http).hostname, home.ports['tracker'] as number);
  const ann = startTalker('ann', tracker, dir);
  const bob = startTalker('bob', tracker, dir);
  const cid = startTalker('cid', tracker, dir);
  const survivors = [ann, bob];
  const all = [ann, bob, cid];
  try {
    for (const one of all) await untilTalker(one, 'three members', () => one.members === 3, signal);

    // In each round, every messenger types a burst of lines.
    let killedAt = 0;
    const countOfCid = (): number => ann.transcript.filter((line) => line.startsWith('cid: ')).length;
    for (let round = 0; round < rounds; round++) {
      if (round === killRound) await untilTalker(ann, 'a message of cid', () => countOfCid() > 0, signal);
      for (const { nick, say } of all) {
        say(Array.from({ length: linesPerRound }, (_, index) => `${nick} ${round * linesPerRound + index + 1}`));
      }
      await sleep(20, undefined, { signal });
      if (round !== killRound) continue;
      killedAt = performance.now();
      cid.kill();
    }

    // Wait until both survivors have removed cid from their view, and have all of each other's lines.
    const hasAll = ({ transcript, members }: Talker): boolean =>
      members === 2 &&
      survivors.every(({ nick }) => transcript.filter((line) => line.startsWith(`${nick}: `)).length === linesEach);
    for (const one of survivors) await untilTalker(one, 'all lines', () => hasAll(one), signal);
    const afterMs = performance.now() - killedAt;
    for (const { say } of survivors) say(['!q']); // the messenger's command to quit
    const exits = await Promise.all(survivors.map(({ ended }) => ended));
    const length = Math.max(ann.transcript.length, bob.transcript.length);
    const pairs = Array.from({ length }, (_, index) => [ann.transcript[index], bob.transcript[index]] as const);
    const sameTranscript = none(
      'differences between two transcripts',
      pairs.flatMap(([one = 'nothing', other = 'nothing'], index) =>
        one === other ? [] : [`line ${index + 1}: ${one} / ${other}`],
      ),
    );
    narrator.outcome(
      [sameTranscript],
      [
        `ann and bob have received the same ${ann.transcript.length} messages in the same order:`,
        `all of their own, and the first ${countOfCid()} of cid, which was killed.`,
      ],
    );
    return {
      facts: [{ what: 'messages in the same order', measured: String(ann.transcript.length) }],
      promises: [
        sameTranscript,
        within('all messages sent, and the crashed member removed', afterMs, 10_000),
        none(
          'messengers that ended with an error',
          exits.filter((code) => code !== 0).map((code) => `exit code ${code}`),
        ),
      ],
    };
  } finally {
    for (const one of all) one.kill();
  }
}

type Talker = ReturnType<typeof startTalker>;

/**
 * Starts `grp messenger --json` as a child process. The returned object types lines into the messenger, and tracks what
 * it prints.
 * @param tracker the address of the service through which the messengers find each other
 */
function startTalker(nick: string, tracker: string, dir: string) {
  const argv = ['messenger', '--tracker', tracker, '--nick', nick, '--group', group, '--order', 'total', '--json'];
  argv.push('--data-dir', join(dir, 'messenger')); // avoid using the keys in the user's home directory
  const child = spawn(process.execPath, [...cliEntry(), ...argv], { stdio: ['pipe', 'pipe', 'ignore'] });
  child.stdin.on('error', () => {}); // a write fails if the messenger has been killed
  const talker = {
    nick,
    /** The messages that the messenger has delivered, in order, in the form `ann: hello`. */
    transcript: [] as string[],
    /** The number of members in the messenger's current view of the group. */
    members: 0,
    exitCode: undefined as number | undefined,
    ended: new Promise<number>((resolve) => {
      child.once('error', () => resolve(1));
      child.once('close', (code) => resolve(code ?? 1));
    }),
    say: (lines: readonly string[]) => void child.stdin.write(lines.map((line) => `${line}\n`).join('')),
    kill: () => void child.kill('SIGKILL'),
  };
  void talker.ended.then((code) => {
    talker.exitCode = code;
  });
  createInterface({ input: child.stdout }).on('line', (text) => {
    const { type, from, text: said, members } = JSON.parse(text) as Record<string, string | readonly string[]>;
    if (type === 'message') talker.transcript.push(`${String(from)}: ${String(said)}`);
    if (type === 'view') talker.members = members?.length ?? 0;
  });
  return talker;
}

/**
 * Waits until `isMet` returns true.
 * @param what describes the condition, for the error message
 * @throws GrpError DEMO_FAILED if the messenger exits first, or after `stepTimeoutMs`
 */
async function untilTalker(one: Talker, what: string, isMet: () => boolean, signal: AbortSignal): Promise<void> {
  await waitFor(() => isMet() || one.exitCode !== undefined, { timeoutMs: stepTimeoutMs, everyMs: 10, signal });
  if (isMet()) return;
  const how =
    one.exitCode === undefined ? `waited ${stepTimeoutMs / 1_000} s for ${what}` : `ended with ${one.exitCode}`;
  throw cliError('DEMO_FAILED', { context: { reason: `the messenger ${one.nick} ${how}.` } });
}
