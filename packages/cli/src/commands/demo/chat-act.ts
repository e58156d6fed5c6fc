// The demo's act on the chat (see act.ts). End-to-end tests reuse its load generator and its checker.
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ChatClient } from '@grp/chat';
import { parseClusterFile } from '@grp/host/internal/cluster-file';
import { silentLogger } from '@grp/core';
import { anySignal } from '@grp/core/internal';
import { untilLed } from '../cluster/up.ts';
import { killNode, restartNode } from '../cluster/control.ts';
import { waitFor } from '../../frame/wait.ts';
import { none, within } from './stage.ts';
import { type Act, type Stage, secondsText, stepTimeoutMs } from './act.ts';

/** Returns a chat client for the local cluster in `dir`. With `ids`, the client is given only those servers. */
export async function chatClient(dir: string, token?: string, ids?: readonly string[]): Promise<ChatClient> {
  const all = parseClusterFile(await readFile(join(dir, 'cluster_config.json'), 'utf8'));
  const servers = ids === undefined ? all : all.filter(({ id }) => ids.includes(id));
  return new ChatClient({ servers: servers.map(({ client }) => client), token, logger: silentLogger });
}

/**
 * Sends one chat message after another until `signal` is aborted. Returns the acknowledged messages, the failures, and
 * `gapMs`, the longest time that one send took.
 */
export async function write(client: Pick<ChatClient, 'send'>, room: string, name: string, signal: AbortSignal) {
  const acknowledged: { text: string; sequence: number }[] = [];
  const failed: string[] = [];
  let gapMs = 0;
  for (let number = 1; !signal.aborted; number++) {
    const text = `${name} ${number}`;
    const began = performance.now();
    try {
      const { sequence } = await client.send(room, text);
      acknowledged.push({ text, sequence });
    } catch (cause) {
      failed.push(`${text}: ${String(cause)}`);
    }
    gapMs = Math.max(gapMs, performance.now() - began);
    await sleep(10);
  }
  return { acknowledged, failed, gapMs };
}

/**
 * Checks a room's history against what the writers were told. Returns a description of each problem: a gap in the
 * sequence numbers, a duplicate, or an acknowledged message that is missing or has moved.
 */
export function judge(
  history: readonly { readonly text: string; readonly sequence: number }[],
  writers: readonly Pick<Awaited<ReturnType<typeof write>>, 'acknowledged'>[],
): readonly string[] {
  const problems: string[] = [];
  const places = new Map<string, number>();
  for (const [index, { text, sequence }] of history.entries()) {
    if (sequence !== index + 1) problems.push(`${text} has sequence ${sequence} at position ${index + 1}`);
    if (places.has(text)) problems.push(`${text} is there twice`);
    places.set(text, sequence);
  }
  for (const { text, sequence } of writers.flatMap(({ acknowledged }) => acknowledged)) {
    if (places.get(text) !== sequence) problems.push(`${text} was acknowledged as ${sequence}: ${places.get(text)}`);
  }
  return problems;
}

const room = 'general';
const writerCount = 4;
const chatPhaseMs = 1_500;

/** Four clients write to a chat room while two of the five servers crash, including the Raft leader. */
export async function chatAct({ dir, nodes, narrator, signal }: Stage): Promise<Act> {
  const servers = nodes.map(({ id, http }) => ({ id, http, roles: ['chat'] }));
  const leader = await untilLed(servers, { timeoutMs: 60_000, signal });
  const dead = [leader, ...nodes.map(({ id }) => id).filter((id) => id !== leader)].slice(0, 2);
  narrator.chapter(
    `${writerCount} people write in the chat. Two of the five servers crash: ${dead.join(', the leader, and ')}.`,
  );
  const ann = await chatClient(dir);
  const clients = [ann];
  const stop = new AbortController();
  try {
    await ann.register('ann', 'tea at five, please', { signal });
    const token = await ann.login('ann', 'tea at five, please', { signal });
    const writing = [];
    for (let index = 0; index < writerCount; index++) {
      const client = await chatClient(dir, token);
      clients.push(client);
      writing.push(write(client, room, `w${index}`, anySignal([signal, stop.signal])));
    }

    // Crash two servers under load, and restart them.
    await sleep(chatPhaseMs, undefined, { signal });
    await Promise.all(dead.map((id) => killNode(dir, id)));
    await sleep(chatPhaseMs, undefined, { signal });
    for (const id of dead) {
      narrator.progress(`${id} starts again`);
      await restartNode(dir, id, { empty: false, timeoutMs: stepTimeoutMs });
    }
    stop.abort();
    const writers = await Promise.all(writing);

    // Wait until all servers have the same history, and compare it with what the writers were told.
    const history = await ann.history(room, { signal });
    let differing: readonly string[] = [];
    const areEqual = async (): Promise<boolean> => {
      const copies = await Promise.all(nodes.map(({ id }) => localCopy(dir, token, id)));
      differing = nodes.map(({ id }) => id).filter((_, index) => copies[index] !== copies[0]);
      return differing.length === 0;
    };
    await waitFor(areEqual, { timeoutMs: 60_000, everyMs: 100, signal });
    const acknowledged = writers.reduce((sum, one) => sum + one.acknowledged.length, 0);
    const waitMs = Math.max(...writers.map(({ gapMs }) => gapMs));
    narrator.line(`${acknowledged} messages were acknowledged. The longest wait was ${secondsText(waitMs)}.`);
    const sameHistory = none('servers with another history', differing);
    narrator.outcome(
      [sameHistory],
      [`Both servers are running again. All five servers have the same ${history.length} messages.`],
    );
    return {
      facts: [{ what: 'chat messages acknowledged', measured: String(acknowledged) }],
      promises: [
        none('acknowledged chat messages that were lost or repeated', judge(history, writers)),
        none(
          'errors that a writer saw',
          writers.flatMap(({ failed }) => failed),
        ),
        within('longest wait of a writer', waitMs, 5_000),
        sameHistory,
      ],
    };
  } finally {
    stop.abort();
    for (const client of clients) client.close();
  }
}

/** Returns one server's own copy of the room's history as JSON, for comparison with the other servers. */
async function localCopy(dir: string, token: string, id: string): Promise<string> {
  const client = await chatClient(dir, token, [id]);
  try {
    return JSON.stringify(await client.history(room, { local: true, timeoutMs: 2_000 }));
  } catch (cause) {
    return `${id}: ${String(cause)}`; // differs from every other copy, so the caller polls again
  } finally {
    client.close();
  }
}
