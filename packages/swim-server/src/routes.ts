// The HTTP API of the role swim (`/v1/swim/…`), which keeps a node's member list, and the functions that format its
// responses for a terminal.
//
// Each entry of `swimApi` serves both the node and the command line. The node calls `answer`, which mostly delegates to
// `SwimRequests`. The command line sends the request, and builds a `grp swim` command from the entry's help texts and
// its `text` function. Entries without `text` have a handwritten command in @grp/cli, which is why their parameters
// have empty descriptions here.
//
// The less obvious fields of an entry are:
// - `args` and `flags`: the positional and the optional parameters. Their helpers take the help text first, as in
//   `text(help, lengthMax)` and `texts(help, placeholder, maxItems, minItems)`. `typedAs` gives a parameter a different
//   name on the command line.
// - `right`: the weakest right that the caller's token needs (default `all`).
// - `logs`: the parameters that the node logs for each successful request, along with the name of the token.
// - `waitMs`: the default of the command's `--timeout`.
import { sanitizeText, type Traffic } from '@grp/core';
import {
  asDocument,
  bytesText,
  choice,
  get,
  optional,
  pairs,
  payload,
  payloadBytes,
  post,
  text,
  texts,
  timeoutMs,
  timeText,
  toggle,
  type Terminal,
} from '@grp/host/api';
import type { BandwidthDocument, MembersDocument, SwimRequests } from './swim-requests.ts';

/** The limit that the API puts on the payload of a user event or a query. */
const eventBytesMax = 8_192;

/** The routes under `/v1/swim/`, except `leave`, which stops the node and is therefore a route of the host. */
export const swimApi = {
  members: get('/v1/swim/members', {
    summary: 'Show the member list of a node',
    right: 'metrics',
    answer: (swim: SwimRequests) => swim.members(),
  }),
  health: get('/v1/swim/health', {
    summary: 'Show how overloaded a node is, from 0 (not at all) to 8',
    right: 'metrics',
    answer: ({ swim }: SwimRequests) => asDocument('swim.health', swim.health()),
    description:
      'The score rises when the node misses responses or must refute suspicions. With a higher score, the node waits longer for responses to its probes.',
    examples: {
      'Show the first local node': 'grp swim health',
      'Print JSON for a script': 'grp swim health --node n2 --json',
    },
    text: ({ score, broadcastsQueued, unreachedAt }) =>
      [
        `score ${score} of 8; news that waits to be passed on: ${broadcastsQueued}`,
        ...(unreachedAt === undefined ? [] : [`Other members cannot reach this node at ${sanitizeText(unreachedAt)}.`]),
      ].join('\n'),
  }),
  bandwidth: get('/v1/swim/bandwidth', {
    summary: 'Show how much data the membership protocol sends and receives',
    right: 'metrics',
    description:
      'Shows the traffic in total, by message type and by member, since the node started or since the last "swim reset".',
    examples: {
      'Show the first local node': 'grp swim bandwidth',
      'Print JSON for a script': 'grp swim bandwidth --node n2 --json',
    },
    answer: (swim: SwimRequests) => swim.bandwidth(),
    text: (report, terminal) => bandwidthText(report, Date.now(), terminal),
  }),
  reset: post('/v1/swim/reset', {
    summary: 'Reset the counters of "swim bandwidth"',
    description: 'Sets the traffic counters of one node to zero, and changes nothing else.',
    examples: {
      'Reset the counters of the first local node': 'grp swim reset',
      'Reset those of another node, and print the empty report as JSON': 'grp swim reset --node n2 --json',
    },
    answer: (swim: SwimRequests) => {
      swim.swim.resetBandwidth();
      return swim.bandwidth();
    },
    text: ({ since }) => `Counting from zero since ${since}.`,
  }),
  rtt: get('/v1/swim/rtt', {
    summary: 'Show round-trip times to the other members',
    right: 'metrics',
    description: 'The times are measured by probes, or estimated from network coordinates.',
    examples: {
      'Show the times from the first local node': 'grp swim rtt',
      'Show the times from another node, as JSON': 'grp swim rtt --node n3 --json',
    },
    answer: (swim: SwimRequests) => swim.rtt(),
    text: ({ members }, { table }) => {
      const inMs = (value: number | null): string => (value === null ? '' : `${value.toFixed(2)} ms`);
      return table(members, [
        { title: 'NAME', text: ({ name }) => name },
        { title: 'MEASURED', text: ({ measuredMs }) => inMs(measuredMs), align: 'right' },
        { title: 'ESTIMATED', text: ({ estimatedMs }) => inMs(estimatedMs), align: 'right' },
      ]);
    },
  }),
  join: post('/v1/swim/join', {
    summary: 'Make a running node join a cluster',
    logs: ['seeds'],
    description:
      'A seed is any member of the cluster to join, and only one seed has to respond. If the node already belongs to a cluster, the two clusters merge. Exits with code 5 if no seed responds.',
    examples: {
      'Join through one seed': 'grp swim join 10.0.0.1:7946',
      'Join through whichever seed responds': 'grp swim join 10.0.0.1:7946 10.0.0.2:7946 --timeout 10s',
    },
    args: { seeds: { ...texts('address or DNS name of a member: host:port', 'H:P', 64, 1), typedAs: 'seed' } },
    flags: { timeoutMs },
    waitMs: 10_000,
    answer: (swim: SwimRequests, { seeds, timeoutMs }, { signal }) => swim.join(seeds, signal, timeoutMs),
    text: ({ contacted, failed }) =>
      [
        `Joined through ${contacted.map((address) => sanitizeText(address)).join(', ')}.`,
        ...failed.map(({ seed, message }) => `${sanitizeText(seed)} did not respond: ${sanitizeText(message)}`),
      ].join('\n'),
  }),
  tags: get('/v1/swim/tags', {
    summary: 'Show or change the tags of a member',
    right: 'metrics',
    answer: ({ swim }: SwimRequests) => asDocument('swim.tags', { tags: swim.self.tags }),
  }),
  changeTags: post('/v1/swim/tags', {
    summary: 'Set and drop tags of this member',
    flags: { set: pairs(''), delete: texts('', 'KEY', 64) },
    answer: (swim: SwimRequests, change) => swim.changeTags(change),
  }),
  // These are the keys that encrypt the cluster's traffic.
  keys: get('/v1/swim/keys', {
    summary: 'List or change the keys of the cluster',
    waitMs: 30_000,
    answer: (swim: SwimRequests) => swim.keys(),
  }),
  changeKeys: post('/v1/swim/keys', {
    summary: 'Install, use or remove a key on every member',
    logs: ['action'],
    args: { action: choice('', ['install', 'use', 'remove']), key: text('', 64) },
    waitMs: 30_000,
    answer: (swim: SwimRequests, change) => swim.keys(change),
  }),
  event: post('/v1/swim/event', {
    summary: 'Send an event to every member',
    args: { name: text('', 128) },
    flags: { ...payload(eventBytesMax), coalesce: toggle('') },
    status: 202,
    answer: ({ swim }: SwimRequests, { name, coalesce = false, ...content }) => {
      swim.sendEvent(name, payloadBytes(content), { coalesce });
      return asDocument('swim.event', { name });
    },
  }),
  query: post('/v1/swim/query', {
    summary: 'Ask the members a question',
    description:
      'Programs on the members respond through the API of @grp/swim. The command collects responses until --timeout has passed (default: 5s).',
    examples: {
      'Ask all members': 'grp swim query load',
      'Ask two members by name': 'grp swim query ping --member n1,n2 --timeout 2s',
      'Ask the members that have a tag, and print JSON': 'grp swim query load --where rack=a --json',
    },
    args: { name: text('name of the query', 128), payload: optional(payload(eventBytesMax).payload) },
    flags: {
      payloadBase64: payload(eventBytesMax).payloadBase64,
      names: { ...texts('only these members, separated by commas', 'NAME', 256), typedAs: 'member' },
      tags: { ...pairs('only members with these tags; values are regular expressions'), typedAs: 'where' },
      timeoutMs,
    },
    waitMs: 5_000,
    answer: (swim: SwimRequests, { name, payload: text, payloadBase64, ...filters }, { signal }) =>
      swim.query(name, { ...filters, payload: payloadBytes({ payload: text, payloadBase64 }), signal }),
    text: ({ responses, acknowledgements }) =>
      [
        ...responses.map(
          ({ from, ...content }) =>
            `${sanitizeText(from)}: ${sanitizeText('payload' in content ? content.payload : content.payloadBase64)}`,
        ),
        `${acknowledgements.length} members saw it, ${responses.length} responded.`,
      ].join('\n'),
  }),
};

/**
 * Formats a member list as a table, followed by the number of members with each status. `showsIds` adds a column with
 * each member's id, which consists of its name and its start time.
 */
export function membersText(
  { self, members }: MembersDocument,
  { table, dim, state }: Terminal,
  { showsIds = false } = {},
): string {
  const count = (status: string): number => members.filter((member) => member.status === status).length;
  const totals = ['alive', 'suspect', 'down', 'left']
    .map((status) => [status, count(status)] as const)
    .filter(([status, number]) => number > 0 || status === 'alive')
    .map(([status, number]) => `${number} ${status}`);
  const memberTable = table(members, [
    { title: 'NAME', text: ({ id, name }) => (id === self ? `${name} *` : name) },
    { title: 'ADDRESS', text: ({ address }) => address },
    { title: 'STATUS', text: ({ status }) => status, paint: state },
    { title: 'RTT', text: ({ rttMs }) => (typeof rttMs === 'number' ? `${rttMs.toFixed(1)} ms` : ''), align: 'right' },
    ...(showsIds ? [{ title: 'ID', text: ({ id }: { readonly id: string }) => id }] : []),
    { title: 'TAGS', text: ({ tags }) => tagsText(tags) },
  ]);
  return `${memberTable}\n${dim(`${totals.join(', ')}   (* the node that was asked)`)}`;
}

/** Formats tags as `rack=a,zone=b`. */
export function tagsText(tags: Readonly<Record<string, string>>): string {
  return Object.entries(tags)
    .map(([key, value]) => `${key}=${value}`)
    .join(',');
}

/** Formats a bandwidth report: the average rates up to `now` (Unix ms), and the traffic by message type and by peer. */
export function bandwidthText(report: BandwidthDocument, now: number, { table }: Terminal): string {
  const seconds = Math.max(0.001, (now - Date.parse(report.since)) / 1_000);
  const { total, messages, peers } = report;
  const rate = `${bytesText(total.bytesOut / seconds)}/s out, ${bytesText(total.bytesIn / seconds)}/s in`;
  const rows = (title: string, traffic: readonly (Traffic & { readonly label: string })[]): string =>
    table(traffic, [
      { title, text: ({ label }) => label },
      { title: 'BYTES OUT', text: ({ bytesOut }) => bytesText(bytesOut), align: 'right' },
      { title: 'PACKETS OUT', text: ({ packetsOut }) => String(packetsOut), align: 'right' },
      { title: 'BYTES IN', text: ({ bytesIn }) => bytesText(bytesIn), align: 'right' },
      { title: 'PACKETS IN', text: ({ packetsIn }) => String(packetsIn), align: 'right' },
    ]);
  const dropped = Object.entries(report.dropped).filter(([, count]) => count > 0);
  return [
    `${rate}, over ${timeText(seconds * 1_000)} (datagrams, with their IP and UDP headers)`,
    rows(
      'MESSAGE',
      messages.map((row) => ({ label: row.type, ...row })),
    ),
    rows(
      'PEER',
      peers.map((row) => ({ label: 'name' in row ? row.name : row.address, ...row })),
    ),
    ...(dropped.length === 0
      ? []
      : [`dropped: ${dropped.map(([reason, count]) => `${sanitizeText(reason)} ${count}`).join(', ')}`]),
  ].join('\n\n');
}
