// Formats the `Output` values of `grp messenger`, and implements its three screens: terminal, plain text and JSON.
//
// The "tracker" is the server through which members find each other, and the user interface calls a group a "channel".
import { sanitizeText } from '@grp/core';
import type { ChatMessage, PeerInfo } from '@grp/messenger';
import type { Terminal } from '@grp/node/api';
import { type TableOptions, jsonText } from '../../frame/output.ts';
import { commandTable } from './lines.ts';
import type { Output, Screen } from './output.ts';
import { openLineEditor, type LineEditorOptions } from '../../frame/line-editor.ts';

const alignRight = { align: 'right' } as const;
/** The helpers for formatting text: colours, and a function that draws tables. */
export type Printer = Terminal & TableOptions;

/** The function that formats each type of output as text. */
const texts: {
  readonly [Type in Output['type']]: (output: Extract<Output, { readonly type: Type }>, printer: Printer) => string;
} = {
  message: messageText,
  view: ({ group, members }, { dim }) => dim(`[${safe(group)}] members: ${members.map(safe).join(', ')}`),
  notice: ({ group, text }, { colours }) =>
    colours.cyan(`* ${group === undefined ? '' : `[${safe(group)}] `}${safe(text)}`),
  error: ({ error: { message, hint } }, { red }) =>
    red(`! ${safe(message)}${hint === undefined ? '' : ` ${safe(hint)}`}`),
  log: ({ messages }, printer) => messages.map((message) => messageText(message, printer)).join('\n'),
  order: orderText,
  help: (_, { table }) =>
    table(Object.entries(commandTable), [
      { title: 'COMMAND', text: ([name, { short, takes }]) => `!${short} or /${name} ${takes}` },
      { title: '', text: ([, { does }]) => does },
    ]),
  groups: ({ groups }, { table }) =>
    groups.length === 0
      ? 'There are no channels yet: create one with !j NAME.'
      : table(groups, [
          { title: 'CHANNEL', text: ({ group, isJoined }) => (isJoined ? `${group} *` : group) },
          { title: 'ORDER', text: ({ order, isis }) => (isis === true ? 'isis' : order) },
          {
            title: 'POLICY',
            text: ({ access, moderated, secret }) =>
              [access, ...(moderated ? ['moderated'] : []), ...(secret ? ['secret'] : [])].join(', '),
          },
          {
            title: 'MEMBERS',
            ...alignRight,
            text: ({ members, limit }) => `${members}${limit > 0 ? ` of ${limit}` : ''}`,
          },
          { title: 'UNREAD', ...alignRight, text: ({ unread, isJoined }) => (isJoined ? String(unread) : '') },
          { title: 'TOPIC', text: ({ topic }) => topic },
        ]),
  members: ({ members }, { table }) =>
    table(members, [
      { title: 'NICK', text: ({ nick }) => nick },
      { title: 'ROLE', text: ({ role }) => role },
      { title: 'ADDRESS', text: ({ address }) => address ?? '' },
      {
        title: 'IDLE',
        ...alignRight,
        text: ({ idleMs }) => (idleMs === undefined ? '' : `${Math.round(idleMs / 1_000)} s`),
      },
      { title: 'AWAY', text: ({ away }) => away ?? '' },
    ]),
  peers({ peers, state }, { table }) {
    const heard = (ms: number | undefined): string => (ms === undefined ? 'never' : `${(ms / 1_000).toFixed(1)} s ago`);
    // `flood` counts the member's frames that we have delayed or dropped because it sends faster than we accept.
    const held = ({ delayed, dropped }: PeerInfo['flood']): string =>
      delayed === 0 ? '' : `${delayed} delayed, ${dropped} dropped`;
    const rows = table(peers, [
      { title: 'NICK', text: ({ nick, isIgnored }) => (isIgnored ? `${nick} (ignored)` : nick) },
      { title: 'PATH', text: ({ path }) => (path === 'relay' ? 'through the tracker' : path) },
      { title: 'ADDRESS', text: ({ address }) => address },
      { title: 'RTT', ...alignRight, text: ({ rttMs }) => (rttMs === undefined ? '' : `${rttMs.toFixed(2)} ms`) },
      { title: 'HEARD', ...alignRight, text: ({ silentMs }) => heard(silentMs) },
      { title: 'HELD', ...alignRight, text: ({ flood }) => held(flood) },
    ]);
    return `${rows}\n${state.reached} of ${state.others} reached`;
  },
  metrics({ groups }, { table }) {
    if (groups.length === 0) return 'Nothing was measured: you were in no channel.';
    const ms = (value: number | undefined): string =>
      value === undefined ? '-' : `${value.toFixed(value < 10 ? 2 : 0)} ms`;
    return table(groups, [
      { title: 'CHANNEL', text: ({ group }) => group },
      { title: 'ORDER', text: ({ order, isis }) => (isis === true ? 'isis' : order) },
      { title: 'SENT', ...alignRight, text: ({ sent }) => String(sent) },
      { title: 'RECEIVED', ...alignRight, text: ({ received }) => String(received) },
      { title: 'EXCHANGED', ...alignRight, text: ({ exchanged }) => String(exchanged) },
      { title: 'MESSAGES/S', ...alignRight, text: ({ throughputPerSecond }) => throughputPerSecond.toFixed(1) },
      { title: 'P50', ...alignRight, text: ({ latencyMs }) => ms(latencyMs.p50) },
      { title: 'P95', ...alignRight, text: ({ latencyMs }) => ms(latencyMs.p95) },
      { title: 'P99', ...alignRight, text: ({ latencyMs }) => ms(latencyMs.p99) },
    ]);
  },
};

/** Formats an output as text. Strings from other members are sanitized, so that they cannot control the terminal. */
export function outputText(output: Output, printer: Printer): string {
  return (texts[output.type] as (output: Output, printer: Printer) => string)(output, printer);
}

/** Formats a chat message. A "replay" is an earlier message from the group's history. */
function messageText({ group, from, text, isReplay, isOwn }: ChatMessage, { colours }: Printer): string {
  const nick = isOwn ? colours.bold(safe(from)) : colours.green(safe(from));
  return `[${safe(group)}] ${nick}: ${safe(text)}${isReplay ? ` ${colours.dim('(replay)')}` : ''}`;
}

/**
 * Formats the statistics of the ordering protocol, for `!o`. A "round" is a batch of one sender's messages. It is "held
 * back" from its arrival until its turn to be delivered, and a "gap" means that rounds are missing. In the ISIS
 * protocol, all members propose a sequence number for a round and then agree on one.
 */
function orderText({ group, ordering, nicks, isis }: Extract<Output, { type: 'order' }>): string {
  const { order, status, position, sent, delivered, outbox, holdBack, numbers, gaps, waitingFor } = ordering;
  const lines = [
    `[${safe(group)}] ${order === 'total' ? 'total order: everybody reads the same messages in the same order' : 'FIFO: the messages of each sender in its order'}`,
    `${status}; ${position} delivered in the channel, ${delivered} here, ${sent} sent here`,
    `waiting to be sent ${outbox.messages}; held back ${holdBack.messages} (${holdBack.undeliverableRounds} undeliverable rounds, at most ${holdBack.roundsMax} at any time)`,
    ...(order === 'total'
      ? [`${isis === true ? 'ISIS: ' : ''}last number proposed here ${numbers.proposed}, agreed ${numbers.agreed}`]
      : []),
    `gaps: ${gaps.open} open, ${gaps.filled} filled, ${gaps.unfilled} unfilled`,
  ];
  if (waitingFor.length > 0) lines.push(`waiting for ${waitingFor.map((id) => safe(nicks[id] ?? id)).join(', ')}`);
  return lines.join('\n');
}

/** Makes a text from another member safe to print: without control characters, and of limited length. */
export function safe(text: string): string {
  return sanitizeText(text, { lengthMax: 8_192 });
}

/** Returns a screen with a line editor. Output appears above the line that the user is typing. */
export function terminalScreen(options: LineEditorOptions & { readonly text: Printer }): Screen & { close(): void } {
  const { print, refresh, close } = openLineEditor(options);
  return { show: (output) => print(outputText(output, options.text)), refresh, close };
}

/** Returns a screen that writes each output as one line of JSON. */
export function jsonScreen(write: (text: string) => void): Screen {
  return { show: (output) => write(`${jsonText({ schema: `grp.messenger.${output.type}/1`, ...output })}\n`) };
}

/** The outputs that only report status. All other outputs are data: messages and responses to commands. */
const notices: readonly Output['type'][] = ['view', 'notice', 'error'];

/** Returns a screen that writes plain text: data goes to `out`, and `notices` go to `err`. */
export function plainScreen(out: (text: string) => void, err: (text: string) => void, options: Printer): Screen {
  return {
    show(output) {
      const write = notices.includes(output.type) ? err : out;
      write(`${outputText(output, options)}\n`);
    },
  };
}
