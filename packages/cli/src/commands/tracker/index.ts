// The commands `grp tracker …`, which administer the channels of a tracker through the HTTP API of its node.
//
// Each tracker has its own channels. A command that changes something therefore sets `oneNode`, so that it does not
// fail over to another node in `--node` and change the wrong tracker. See frame/traits.ts for `oneNode` and `shared`.
import { policyText, trackerApi } from '@grp/node/api';
import { Flags } from '@oclif/core';
import { command, GrpCommand } from '../../frame/base.ts';
import { anyGiven } from '../../frame/traits.ts';
import { choice, argument, list, verbatim, whole } from '../../frame/flags.ts';
import { loadSecret } from '../../frame/input.ts';
import { buildCommand } from '../../frame/route-command.ts';

export const trackerCommands = {
  'tracker:groups': buildCommand(trackerApi.groups, { oneNode: false }),
  'tracker:members': buildCommand(trackerApi.members, { oneNode: false }),
  'tracker:metrics': buildCommand(trackerApi.metrics, { oneNode: false }),
  'tracker:kick': buildCommand(trackerApi.kick, { oneNode: true, shared: { sets: ['reason'] } }),
  'tracker:ban': buildCommand(trackerApi.ban, { oneNode: true, shared: { sets: ['reason'] } }),
  'tracker:unban': buildCommand(trackerApi.unban, { oneNode: true }),
  'tracker:invite': buildCommand(trackerApi.invite, { oneNode: true }),
  'tracker:uninvite': buildCommand(trackerApi.uninvite, { oneNode: true }),
  'tracker:role': buildCommand(trackerApi.role, { oneNode: true }),
  'tracker:drop': buildCommand(trackerApi.drop, { oneNode: true }),
  'tracker:motd': buildCommand(trackerApi.motd, { oneNode: true }),
  'tracker:policy': command(GrpCommand, {
    summary: trackerApi.policy.summary,
    description: `Without flags, shows the channel's rules. With flags, changes only the rules that you give.
--access decides who may join: everybody (open), people who know the channel password (key), invited people (invite), or people who match --allow (allow). Invited people may also join under "key" and "allow".
A pattern for --allow or --deny is a nick, key:PUBLIC_KEY (a person's public identity key) or host:ADDRESS. To clear a list, pass --allow "" or --deny "".`,
    examples: {
      'Show the current rules': 'grp tracker policy tea',
      'Admit only invited people, and let only those with the role voice or higher speak':
        'grp tracker policy tea --access invite --moderated',
    },
    args: { group: argument('name of the channel') },
    flags: {
      access: choice('who may join the channel', ['open', 'key', 'invite', 'allow']),
      'group-key-file': verbatim('file with the channel password, for --access key (mode 600)', 'FILE'),
      allow: list('who may join with --access allow; replaces the list', 'PATTERN'),
      deny: list('who may never join; replaces the list', 'PATTERN'),
      limit: whole('maximum number of members', 1, 1_000_000),
      moderated: Flags.boolean({
        description: 'only members with the role voice, moderator or owner can send',
        allowNo: true,
      }),
      secret: Flags.boolean({ description: 'hide the channel from the list of channels', allowNo: true }),
    },
    oneNode: ({ flags }) =>
      anyGiven(
        flags.access,
        flags['group-key-file'],
        flags.allow,
        flags.deny,
        flags.limit,
        flags.moderated,
        flags.secret,
      ),
    shared: { sets: ['access', 'group-key-file', 'allow', 'deny', 'limit', 'moderated', 'secret'] },
    async run({ args, flags }) {
      const client = await this.client(flags);
      const key = await loadSecret(flags['group-key-file']);
      const { access, limit, moderated, secret } = flags;
      // `--allow ""` is parsed as `['']`. Dropping the empty pattern leaves an empty list, which clears the setting.
      const [allow, deny] = [flags.allow, flags.deny].map((patterns) => patterns?.filter((one) => one !== ''));
      const given = Object.entries({ access, key, allow, deny, limit, moderated, secret });
      const changes = Object.fromEntries(given.filter(([, value]) => value !== undefined));
      const isRead = Object.keys(changes).length === 0;
      const policy = isRead
        ? await client.ask(trackerApi.policy, args)
        : await client.ask(trackerApi.changePolicy, { ...args, ...changes });
      return this.show(policy, () => policyText(policy, this.terminal));
    },
  }),
};
