import { policyText, trackerApi } from '@grp/node/api';
import { command, GrpCommand } from '../../frame/base.ts';
import { choice, argument, list, verbatim, whole } from '../../frame/flags.ts';
import { loadSecret } from '../../frame/input.ts';
import { Flags } from '../../frame/oclif.ts';
import { buildCommand } from '../../frame/route-command.ts';

/** `grp tracker …` */
export const trackerCommands = {
  'tracker:groups': buildCommand(trackerApi.groups),
  'tracker:members': buildCommand(trackerApi.members),
  'tracker:metrics': buildCommand(trackerApi.metrics),
  'tracker:kick': buildCommand(trackerApi.kick),
  'tracker:ban': buildCommand(trackerApi.ban),
  'tracker:unban': buildCommand(trackerApi.unban),
  'tracker:invite': buildCommand(trackerApi.invite),
  'tracker:uninvite': buildCommand(trackerApi.uninvite),
  'tracker:role': buildCommand(trackerApi.role),
  'tracker:drop': buildCommand(trackerApi.drop),
  'tracker:motd': buildCommand(trackerApi.motd),
  'tracker:policy': command(GrpCommand, {
    summary: trackerApi.policy.summary,
    description:
      'Patterns of --allow and --deny are nicks, key:PUBLIC_KEY or host:ADDRESS. --allow "" and --deny "" empty the list.',
    examples: {
      'As it is': 'grp tracker policy tea',
      'Only invited members, and only those with a voice speak': 'grp tracker policy tea --access invite --moderated',
    },
    args: { group: argument('name of the channel') },
    flags: {
      access: choice('who may join: everybody, people with the key, invited people, people on the list', [
        'open',
        'key',
        'invite',
        'allow',
      ]),
      'group-key-file': verbatim('file with the key of the channel (mode 600)', 'FILE'),
      allow: list('who may join with --access allow; replaces the list', 'PATTERN'),
      deny: list('who may never join; replaces the list', 'PATTERN'),
      limit: whole('maximum number of members', 1, 1_000_000),
      moderated: Flags.boolean({ description: 'only members with a voice can send', allowNo: true }),
      secret: Flags.boolean({ description: 'hide the channel from the list', allowNo: true }),
    },
    async run({ args, flags }) {
      const client = await this.client(flags);
      const key = await loadSecret(flags['group-key-file']);
      const { access, limit, moderated, secret } = flags;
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
