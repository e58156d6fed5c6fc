// The HTTP API with which an operator inspects and moderates a tracker (`/v1/tracker/…`). The tracker is the server
// that keeps the messengers' channels. What users call a channel is a `group` in the code and in the JSON.
//
// Each entry of `trackerApi` serves both the node and the command line. The node calls `answer`, which mostly passes a
// command to the tracker through `TrackerRequests`. The command line sends the request, and builds a `grp tracker`
// command from the entry's help texts and its `text` function. The two policy routes share a handwritten command in
// @grp/cli, which is why the flags of `changePolicy` have empty descriptions here.
//
// The less obvious fields of an entry are:
// - `args` and `flags`: the positional and the optional parameters. Their helpers take the help text first, as in
//   `text(help, lengthMax, placeholder)`, `texts(help, placeholder, maxItems)` and `whole(help, min, max)`.
// - `right`: the weakest right that the caller's token needs (default `all`).
// - `logs`: the parameters that the node logs for each successful request, along with the name of the token.
//
// A "view" is a channel's numbered member list. A "reserved" nick is kept for its holder between sessions, whereas
// anybody can take any other nick while it is not in use.
import { sanitizeText } from '@grp/core';
import {
  asDocument,
  bytesText,
  choice,
  get,
  post,
  text,
  texts,
  timeText,
  toggle,
  whole,
  type Terminal,
} from '@grp/host/api';
import type { GroupInfo, ResultOf } from '@grp/tracker';
import type { PolicyDocument, TrackerRequests } from './tracker-requests.ts';

// These parameters only limit the length. The tracker validates the values themselves.
const group = text('name of the channel (group)', 256);
const nick = text("the person's nickname", 256);
const reason = text('reason that the members see', 256, 'TEXT');

/** The routes under `/v1/tracker/`. */
export const trackerApi = {
  groups: get('/v1/tracker/groups', {
    summary: 'List the channels (groups) of a tracker',
    right: 'read',
    description: 'The list includes secret channels.',
    examples: {
      'Ask the tracker whose HTTP API is at this address': 'grp tracker groups --node 127.0.0.1:7953',
      'As JSON, for a script': 'grp tracker groups --json',
    },
    answer: ({ tracker }: TrackerRequests) => asDocument('tracker.groups', { groups: tracker.groups() }),
    text: ({ groups }, { table }) =>
      groups.length === 0
        ? 'There are no channels yet; the first who joins one makes it.'
        : table(groups, [
            { title: 'CHANNEL', text: (one) => one.group },
            { title: 'ORDER', text: orderWord },
            { title: 'POLICY', text: policyWords },
            { title: 'MEMBERS', align: 'right', text: ({ members, limit }) => `${members} of ${limit}` },
            { title: 'TOPIC', text: ({ topic }) => topic },
          ]),
  }),
  members: get('/v1/tracker/members', {
    summary: 'List the members of a channel',
    right: 'read',
    description: 'Members are listed in the order in which they joined.',
    examples: {
      'The members of the channel tea': 'grp tracker members tea',
      'As JSON, for a script': 'grp tracker members tea --json',
    },
    args: { group },
    answer: (tracker: TrackerRequests, input) => tracker.members(input.group),
    text: (response, { table }) => {
      if (response.members.length === 0) return `Nobody is in ${response.group}.`;
      const rows = table(response.members, [
        { title: 'NICK', text: (one) => one.nick },
        { title: 'ROLE', text: ({ role }) => role },
        { title: 'ADDRESS', text: ({ address }) => address ?? '' },
        { title: 'AWAY', text: ({ away }) => away ?? '' },
      ]);
      return `${rows}\nview ${response.number}`;
    },
  }),
  metrics: get('/v1/tracker/metrics', {
    summary: 'Show the traffic and latency of each channel',
    right: 'metrics',
    description: 'Members report their measurements when they leave a channel.',
    examples: { 'All channels': 'grp tracker metrics', 'As JSON, for a script': 'grp tracker metrics --json' },
    answer: ({ tracker }: TrackerRequests) => asDocument('tracker.metrics', tracker.metrics()),
    text: ({ health, edge, journalBytes, groups }, { table }) => {
      // A `lost` session has timed out, but can still be resumed. A ticket is a signed proof of membership, which a
      // member shows to its peers. `relayed` counts the messages that the tracker has passed on between members, and
      // `edge` has the traffic of all its connections.
      const { sessions, connections, uptimeMs, counts } = health;
      const head = [
        `up ${timeText(uptimeMs)}; ${sessions.here} clients here, ${sessions.lost} lost; ${connections} connections`,
        `${counts.views} views, ${counts.tickets} tickets, ${counts.relayed} relayed (${bytesText(counts.relayedBytes)}); in ${bytesText(edge.bytesIn)}, out ${bytesText(edge.bytesOut)}; journal ${bytesText(journalBytes)}`,
      ].join('\n');
      if (groups.length === 0) return head;
      const ms = (value: number | undefined): string => (value === undefined ? '-' : `${value.toFixed(2)} ms`);
      const rows = table(groups, [
        { title: 'CHANNEL', text: (one) => one.group },
        { title: 'MEMBERS', align: 'right', text: ({ members }) => String(members) },
        { title: 'REPORTS', align: 'right', text: ({ reports }) => String(reports) },
        { title: 'SENT', align: 'right', text: ({ sent }) => String(sent) },
        { title: 'RECEIVED', align: 'right', text: ({ received }) => String(received) },
        { title: 'RECEIVED/S', align: 'right', text: ({ receivedPerSecond }) => receivedPerSecond.toFixed(1) },
        { title: 'P50', align: 'right', text: ({ latencyMs }) => ms(latencyMs.p50) },
        { title: 'P95', align: 'right', text: ({ latencyMs }) => ms(latencyMs.p95) },
        { title: 'P99', align: 'right', text: ({ latencyMs }) => ms(latencyMs.p99) },
      ]);
      return `${head}\n${rows}`;
    },
  }),
  policy: get('/v1/tracker/policy', {
    summary: 'Show or change the rules of a channel',
    args: { group },
    answer: (tracker: TrackerRequests, input) => tracker.policy(input),
  }),
  changePolicy: post('/v1/tracker/policy', {
    summary: 'Change who may join a channel and who may speak in it (changes only the given rules)',
    logs: ['group'],
    args: { group },
    flags: {
      // If `access` is `key`, joining needs the channel's password, which the flag `key` sets.
      access: choice('', ['open', 'key', 'invite', 'allow']),
      key: text('', 128),
      allow: texts('', 'PATTERN', 64),
      deny: texts('', 'PATTERN', 64),
      limit: whole('', 1, 1_000_000),
      moderated: toggle(''),
      secret: toggle(''),
    },
    answer: (tracker: TrackerRequests, input) => tracker.policy(input),
  }),
  kick: post('/v1/tracker/kick', {
    summary: 'Remove a member from a channel',
    logs: ['group', 'nick'],
    description:
      'Also withdraws any invitation of this member. The other members are notified. Unless the channel needs an invitation, the member can join again. To prevent that, use "tracker ban".',
    examples: {
      'Remove eve from the channel tea': 'grp tracker kick tea eve --reason "too loud"',
      'Without a reason': 'grp tracker kick tea eve',
    },
    args: { group, nick },
    flags: { reason },
    answer: (tracker: TrackerRequests, input) => tracker.execute('kick', input),
    text: (response) => `${response.nick} is out.`,
  }),
  ban: post('/v1/tracker/ban', {
    summary: 'Ban somebody from a channel',
    logs: ['group', 'nick'],
    description: `Bans the person's nick, identity key and network address. Other people at that address are therefore kept out too, except moderators. The other members are notified. "tracker unban" lifts the ban.`,
    examples: {
      'Ban eve from the channel tea': 'grp tracker ban tea eve --reason "too loud"',
      'Without a reason': 'grp tracker ban tea eve',
    },
    args: { group, nick },
    flags: { reason },
    answer: (tracker: TrackerRequests, input) => tracker.execute<ResultOf<'ban'>>('ban', input),
    text: ({ nick: banned, host, others }) =>
      [
        `${banned} is banned.`,
        ...(host === undefined ? [] : [`So is everybody else at ${host}, except moderators.`]),
        ...(others === undefined ? [] : [`Also removed: ${others.join(', ')}.`]),
      ].join(' '),
  }),
  unban: post('/v1/tracker/unban', {
    summary: 'Lift a ban from a channel',
    logs: ['group', 'nick'],
    description:
      'Also unbans the identity key and the address that were banned with this nick. "tracker policy" lists the bans.',
    examples: {
      'Let eve into the channel tea again': 'grp tracker unban tea eve',
      'The same on another tracker': 'grp tracker unban tea eve --node 10.0.0.1:7953',
    },
    args: { group, nick },
    answer: (tracker: TrackerRequests, input) => tracker.execute('unban', input),
    text: (response) => `${response.nick} is no longer banned.`,
  }),
  invite: post('/v1/tracker/invite', {
    summary: 'Invite somebody to a channel',
    logs: ['group', 'nick'],
    description:
      'Lets this nick join a channel that is not open to everybody. The invitation lasts until "tracker uninvite", a kick or a ban. It belongs to the first identity key that joins with this nick. If that key is lost, run "tracker uninvite", and invite the nick again.',
    examples: {
      'Invite eve to the channel tea': 'grp tracker invite tea eve',
      'The same on another tracker': 'grp tracker invite tea eve --node 10.0.0.1:7953',
    },
    args: { group, nick },
    answer: (tracker: TrackerRequests, input) => tracker.execute<{ readonly isHere?: boolean }>('invite', input),
    text: (response) =>
      // `isHere` says whether the invited nick has a session, and was therefore notified.
      response.isHere ? `${response.nick} has been told.` : `${response.nick} may join when it comes.`,
  }),
  uninvite: post('/v1/tracker/uninvite', {
    summary: 'Take back an invitation',
    logs: ['group', 'nick'],
    description: 'Somebody who has already joined stays in the channel. To remove them, use "tracker kick".',
    examples: {
      'Eve may no longer join the channel tea': 'grp tracker uninvite tea eve',
      'The same on another tracker': 'grp tracker uninvite tea eve --node 10.0.0.1:7953',
    },
    args: { group, nick },
    answer: (tracker: TrackerRequests, input) => tracker.execute('uninvite', input),
    text: (response) => `${response.nick} is no longer invited.`,
  }),
  role: post('/v1/tracker/role', {
    summary: 'Give a member of a channel a role',
    logs: ['group', 'nick', 'role'],
    description:
      'Use this, for example, if the owner of a channel has lost the identity key to which the role was tied. The member must currently be in the channel.',
    examples: {
      'Make ann an owner of the channel tea': 'grp tracker role tea ann owner',
      'Make eve an ordinary member again': 'grp tracker role tea eve member',
    },
    args: {
      group,
      nick,
      role: choice('owner, moderator, voice (may speak in a moderated channel) or member', [
        'owner',
        'moderator',
        'voice',
        'member',
      ]),
    },
    answer: (tracker: TrackerRequests, input) => tracker.execute('role', input),
    text: (response) => `${response.nick} has the new role.`,
  }),
  drop: post('/v1/tracker/drop', {
    summary: 'Delete a channel of a tracker',
    logs: ['group'],
    description: 'Removes its members, and forgets its policy, roles and bans. Whoever joins next creates it again.',
    examples: {
      'Delete the channel tea': 'grp tracker drop tea',
      'The same on another tracker': 'grp tracker drop tea --node 10.0.0.1:7953',
    },
    args: { group },
    answer: (tracker: TrackerRequests, input) => tracker.execute('drop', input),
    text: (response) => `${response.group} is deleted.`,
  }),
  motd: post('/v1/tracker/motd', {
    summary: 'Set the message of the day, which everybody sees on connecting',
    description: 'People who are already connected get the message immediately. An empty text removes it.',
    examples: { 'Set the message': 'grp tracker motd "Be kind"', 'Remove the message': 'grp tracker motd ""' },
    // The schema is replaced so that it accepts an empty text, which removes the message.
    args: { text: { ...text('the message', 1_000, 'TEXT'), schema: { type: 'string', maxLength: 1_000 } } },
    answer: (tracker: TrackerRequests, input) => tracker.execute('motd', input),
    text: () => 'The message of the day is changed.',
  }),
};

/**
 * Formats a channel's rules as a table, omitting empty rows. Adds a warning if the allow list has nicks that anybody
 * could take.
 */
export function policyText(policy: PolicyDocument, { table }: Terminal): string {
  const list = (items: readonly string[] | undefined): string => (items ?? []).join(', ');
  const rows: readonly (readonly [string, string])[] = [
    ['order', orderWord(policy)],
    ['policy', policyWords(policy)],
    ['members', `${policy.members} of ${policy.limit}`],
    ['allowed', list(policy.allow)],
    ['denied', list(policy.deny)],
    ['banned', list(policy.bans)],
    ['invited', list(policy.invited)],
    // These members have dropped out because of an outage, and may return.
    ['absent', list(policy.absent)],
    ['topic', policy.topic],
  ];
  const rulesTable = table(
    rows.filter(([, value]) => value !== ''),
    [
      { title: policy.group, text: ([name]) => name },
      { title: '', text: ([, value]) => value },
    ],
  );

  const unreserved = sanitizeText(list(policy.unreserved), { lengthMax: 4_096 });
  if (unreserved === '') return rulesTable;
  return `${rulesTable}\nWarning: anybody can enter under these nicks, because they are not reserved: ${unreserved}. Ask their people to run "grp messenger --reserve", or allow key:PUBLIC_KEY.`;
}

/** Names the order in which a channel delivers messages. `isis` is total order by the ISIS algorithm. */
function orderWord({ order, isis }: GroupInfo): string {
  return isis === true ? 'isis' : order;
}

function policyWords({ access, moderated, secret }: GroupInfo): string {
  return [access, moderated ? 'moderated' : '', secret ? 'secret' : ''].filter((word) => word !== '').join(', ');
}
