// The commands `grp swim …`, which inspect and change a cluster's membership. The role swim maintains the membership
// with the SWIM gossip protocol.
//
// Each command sends requests to the HTTP API of one node. If a command is just one request, `buildCommand` generates
// it from the route's definition in `swimApi`. The others are written out here, because they filter, watch or combine
// responses.
//
// Each command declares "traits" for the common code (frame/traits.ts):
// - `oneNode`: whether it concerns one particular node, and so must not fail over to another.
// - `shared`: the flags that may also come from `GRP_*` variables or the file in `GRP_CONFIG`. The user is warned of
//   such a value if it `selects` or `deletes` data, but not if it only `sets` an option.
// - `onlyPrints`: whether it may exit when stdout is closed.
import { sanitizeText } from '@grp/core';
import { hostApi } from '@grp/http-server/api';
import { swimApi, type KeysDocument, membersText, tagsText, type MembersDocument } from '@grp/swim-server/api';
import { Args } from '@oclif/core';
import { command, GrpCommand, type GlobalFlags } from '../../frame/base.ts';
import { anyGiven } from '../../frame/traits.ts';
import { usageError } from '../../frame/errors.ts';
import { choice, argument, duration, list, optionalArgument, toggle, verbatim, whole } from '../../frame/flags.ts';
import { document } from '../../frame/output.ts';
import { nodeStatus } from '../../client/node-status.ts';
import { parseTags } from '../../frame/values.ts';
import { buildCommand } from '../../frame/route-command.ts';

/** The base of `grp swim keys`, in which a typed `--key-file` can name the key to change. */
abstract class KeysCommand extends GrpCommand {
  /** If set, the command must not prove itself with that key, which the node may not have yet or is about to remove. */
  hasOperand = false;

  override clusterKeyFile(flags: GlobalFlags): string | undefined {
    return this.hasOperand ? this.untypedValue('key-file') : super.clusterKeyFile(flags);
  }
}

/** `grp swim keys`, which lists or rotates the keys that the members use to encrypt their messages. */
const SwimKeys = command(KeysCommand, {
  summary: swimApi.keys.summary,
  description: `To rotate the key, append the new key to the key file of each node, install it, and use it. Then delete the old key from the key files, and remove it. Each command is sent to all members, and exits with code 1 if a member did not confirm the change. No member removes a key that a node's key file still lists.
With install, use and remove, --key-file names the key to change. To reach a node on another host, set GRP_KEY_FILE to the cluster's current key file.
Each key is shown as a fingerprint, which is the first 16 digits of: base64 -d KEY_FILE | sha256sum`,
  examples: {
    'Show how many members have each key': 'grp swim keys',
    'Install the new key on all members': 'grp swim keys install --key-file new.key',
    'Remove the old key (the last step of a rotation)': 'grp swim keys remove --key-file old.key --json',
  },
  args: {
    action: Args.string({
      description: 'what to do',
      options: ['list', 'install', 'use', 'remove'],
      default: 'list',
      ignoreStdin: true,
    }),
  },
  flags: { 'key-file': verbatim("file with the key to change, or for list with the cluster's key (mode 600)", 'FILE') },
  oneNode: false,
  shared: { sets: ['key-file'] },
  async run({ args, flags }) {
    const action = args.action as 'list' | 'install' | 'use' | 'remove';
    this.hasOperand = action !== 'list';
    // A variable or a config file names the key that the cluster uses now. Don't take that as the key to change.
    const operand = this.isTyped('key-file') ? flags['key-file'] : undefined;
    const change = action === 'list' ? undefined : { action, key: await keyFrom(operand) };
    // Ask before the removal, which closes connections between the nodes and can make them look silent for a moment.
    const lockedOut = action === 'remove' ? await stoppedVoters(this, flags) : [];
    const response =
      change === undefined
        ? await this.request(swimApi.keys, {}, flags)
        : await this.request(swimApi.changeKeys, change, flags);
    // The node passes the request on to all members. Of these `members`, `answered` have responded, some with `errors`.
    const hasMissedMembers = Object.keys(response.errors).length > 0 || response.answered < response.members;
    if (hasMissedMembers && args.action !== 'list') process.exitCode = 1;

    const warnings = lockedOut.map(
      (name) => `${sanitizeText(name)} has a vote but does not run. Replace its key file before you start it.`,
    );
    return this.show(document('grp.swim.keys/1', { ...response, ...(lockedOut.length > 0 && { lockedOut }) }), () =>
      [keysText(this, response), ...warnings.map(this.colours.yellow)].join('\n'),
    );
  },
});

/**
 * Returns the names of the Raft voters that are not running. They miss the key rotation, so once the old key is
 * removed, they cannot rejoin with their old key file. Returns an empty list if the node cannot supply an overview of
 * the cluster, for example because it lacks the console's routes.
 */
async function stoppedVoters(grp: GrpCommand, flags: GlobalFlags): Promise<readonly string[]> {
  const { clusterApi } = await import('@grp/node/api');
  const client = await grp.client(flags);
  const overview = await client.ask(clusterApi.overview, {}).catch(() => undefined);
  // A "seat" says which part a node plays in a service, such as voter or leader.
  const seats = overview?.services.flatMap((service) => service.seats ?? []) ?? [];
  const voters = seats.filter(({ part }) => part === 'voter' || part === 'leader').map(({ node }) => node);
  const isLiving = (name: string): boolean =>
    overview?.nodes.some((node) => node.name === name && !['down', 'left', 'silent'].includes(node.state)) === true;
  return [...new Set(voters)].filter((name) => !isLiving(name));
}

/** Formats a table of how many members hold each key, followed by the members' errors. */
function keysText(grp: GrpCommand, { answered, members, keys, errors }: KeysDocument): string {
  const rows = Object.entries(keys).map(([key, count]) => ({ key, count }));
  const columns = [
    { title: 'FINGERPRINT', text: ({ key }: { key: string }) => key },
    { title: 'MEMBERS', text: ({ count }: { count: number }) => `${count} of ${members}`, align: 'right' as const },
  ];
  const drawn = rows.length === 0 ? [] : [grp.terminal.table(rows, columns)];
  const failed = Object.entries(errors).map(([name, message]) =>
    grp.colours.red(`${sanitizeText(name)}: ${sanitizeText(message)}`),
  );
  return [...drawn, `${answered} of ${members} members responded.`, ...failed].join('\n');
}

/** Returns the first key in the file, in base64. */
async function keyFrom(file: string | undefined): Promise<string> {
  if (file === undefined) {
    throw usageError(
      'Which key? Name its file.',
      'Give --key-file on the command line. Create a new key with: grp keygen new.key',
    );
  }
  const { readKeyFile } = await import('@grp/node/internal');
  const [key] = await readKeyFile(file);
  return Buffer.from(key as Uint8Array).toString('base64');
}

export const swimCommands = {
  'swim:health': buildCommand(swimApi.health, { oneNode: false }),
  'swim:bandwidth': buildCommand(swimApi.bandwidth, { oneNode: false }),
  'swim:reset': buildCommand(swimApi.reset, { oneNode: true }),
  'swim:rtt': buildCommand(swimApi.rtt, { oneNode: false }),
  'swim:join': buildCommand(swimApi.join, { oneNode: true }),
  'swim:query': buildCommand(swimApi.query, { oneNode: false, shared: { selects: ['names', 'tags'] } }),
  'swim:reset_time': command(GrpCommand, {
    summary: 'Alias of "swim reset"',
    hidden: true,
    description: `${swimApi.reset.summary}.`,
    examples: {
      'Reset the first local node': 'grp swim reset_time',
      'Print JSON for a script': 'grp swim reset_time --json',
    },
    oneNode: true,
    async run({ flags }) {
      const report = await this.request(swimApi.reset, {}, flags);
      return this.show(report, () => swimApi.reset.text?.(report, this.terminal) ?? '');
    },
  }),
  'swim:keys': SwimKeys,
  'swim:members': command(GrpCommand, {
    summary: swimApi.members.summary,
    description: `A member's status is alive, suspect, down (failed) or left. Its ID consists of its name and its start time in milliseconds since 1970. The lists of two nodes can differ briefly.
With --watch, the list keeps updating. Without a terminal or with --json, each change is then printed as one line of JSON.`,
    examples: {
      'Show the list of the first local node': 'grp swim members',
      'Keep the list updated until Ctrl-C': 'grp swim members --watch',
      'Show the members that the third node considers failed': 'grp swim members --node n3 --status down --json',
    },
    flags: {
      watch: toggle('update the output until Ctrl-C'),
      interval: duration('how often --watch updates (default: 500ms)'),
      status: choice('only members with this status', ['alive', 'suspect', 'down', 'left']),
      where: list('only members with these tags', 'KEY=VALUE'),
    },
    oneNode: false,
    shared: { sets: ['watch', 'interval'], selects: ['status', 'where'] },
    async run({ flags }) {
      const client = await this.client(flags);
      const wantedTags = parseTags(flags.where ?? []);
      const fetch = async (): Promise<MembersDocument> => {
        const list = await client.ask(swimApi.members, {});
        const members = list.members.filter(
          ({ status, tags }) =>
            (flags.status === undefined || status === flags.status) &&
            Object.entries(wantedTags).every(([key, value]) => tags[key] === value),
        );
        return { ...list, members };
      };
      const draw = (list: MembersDocument): string => membersText(list, this.terminal, { showsIds: true });
      // `key` decides whether the list has changed. It ignores round-trip times, because they vary all the time.
      const key = ({ members }: MembersDocument) =>
        JSON.stringify(members.map((member) => ({ ...member, rttMs: null })));
      // `showLive` prints the list once, or with `--watch` keeps fetching it and shows each change.
      return this.showLive(flags, { fetch, draw, key, intervalMs: Math.max(250, flags.interval ?? 500) });
    },
  }),
  'swim:leave': command(GrpCommand, {
    summary: hostApi.leave.summary,
    description:
      'The other members list the node as left, not as down. The command returns immediately. To wait until the node has stopped, use "node stop" instead.',
    examples: {
      'Make the fifth node of the local cluster leave': 'grp swim leave --node n5',
      'Select the node by its URL': 'grp swim leave --node http://127.0.0.1:7961 --json',
    },
    oneNode: true,
    async run({ flags }) {
      const client = await this.client(flags);
      const { name, id } = await nodeStatus(client);
      await client.ask(hostApi.leave, {});
      return this.show(document('grp.swim.leave/1', { name, id, state: 'stopping' }), () => `${name} is leaving.`);
    },
  }),
  'swim:events': command(GrpCommand, {
    summary: 'Show membership changes until Ctrl-C',
    description: 'Shows joins, suspicions, failures, leaves and user events from now on.',
    examples: {
      'Show all membership events': 'grp swim events',
      'Show only failures, one JSON document per line': 'grp swim events --kinds down --json',
      'Wait up to a minute for the next join': 'grp swim events --kinds join --count 1 --duration 1m',
    },
    flags: {
      kinds: list('only these types: join, alive, suspect, down, leave, update, forget, user-event, query', 'KIND'),
      count: whole('stop after this many events', 1, 1_000_000_000),
      duration: duration('stop after this long'),
    },
    oneNode: false,
    onlyPrints: true,
    shared: { sets: ['count', 'duration'], selects: ['kinds'] },
    async run({ flags }) {
      // This request fails if the node lacks the role swim. Otherwise we would wait for events that never come.
      await this.request(swimApi.members, {}, flags);
      await this.follow(flags, flags.kinds ?? ['swim']);
    },
  }),
  'swim:tags': command(GrpCommand, {
    summary: swimApi.tags.summary,
    description:
      'Changes spread to all members, and last until the node stops. To make a tag permanent, start the node with --tag. The tags of a node are limited to 512 bytes in total. A file server applies a change of the tag "zone" only after a restart.',
    examples: {
      'Show the tags': 'grp swim tags',
      'Set two tags and remove one': 'grp swim tags --set rack=a,zone=west --delete old',
    },
    flags: {
      set: list('tags to set, separated by commas', 'KEY=VALUE'),
      delete: list('tags to remove, separated by commas', 'KEY'),
    },
    oneNode: ({ flags }) => anyGiven(flags.set, flags.delete),
    shared: { sets: ['set'], deletes: ['delete'] },
    async run({ flags }) {
      const client = await this.client(flags);
      const change = { set: parseTags(flags.set ?? []), delete: flags.delete ?? [] };
      const isRead = flags.set === undefined && flags.delete === undefined;
      const response = isRead ? await client.ask(swimApi.tags, {}) : await client.ask(swimApi.changeTags, change);
      if ('zone' in change.set || change.delete.includes('zone')) {
        this.say(
          'A file server reads its zone only at its start. If this node is one, change its --tag, and restart it.',
        );
      }
      return this.show(response, () => sanitizeText(tagsText(response.tags)) || 'no tags');
    },
  }),
  'swim:event': command(GrpCommand, {
    summary: swimApi.event.summary,
    description:
      'Events arrive in no particular order, and some can be lost in a burst. The name and the text together are limited to 512 bytes.',
    examples: {
      'Send an event with a text': 'grp swim event deploy v1.2.3',
      'Let receivers skip all but the last event with this name': 'grp swim event reload --coalesce --json',
    },
    args: { name: argument('name of the event'), payload: optionalArgument('text to send with the event') },
    flags: { coalesce: toggle('tell receivers that they may handle only the last event with this name') },
    oneNode: false,
    shared: { sets: ['coalesce'] },
    async run({ args, flags }) {
      const { name, payload = '' } = args;
      await this.request(swimApi.event, { name, payload, coalesce: flags.coalesce }, flags);
      return this.show(document('grp.swim.event/1', { name, payload }), () => `${name} is on its way.`);
    },
  }),
};
