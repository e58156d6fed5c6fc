// The `grp gms` commands, which inspect and exercise the multicast group (the role gms) through a node's HTTP API.
//
// The members of the group deliver the same messages in the same order, and a message's "sequence" is its position in
// that order. A "view" is the list of members, and gets a new number whenever it changes.
//
// `gms view` shows the view, `gms mcast` sends a message, `gms tail` prints delivered messages, and `gms kill` crashes
// a member. `gms workers` is in wall/command.ts.
import { sanitizeText } from '@grp/core';
import { type ViewDocument, gmsApi, timeText } from '@grp/node/api';
import { killNode } from '../cluster/control.ts';
import { requireNode, requireState } from '../../client/cluster-state.ts';
import { entryText, type Colours, document } from '../../frame/output.ts';
import { command, dirOf, GrpCommand } from '../../frame/base.ts';
import { duration, whole, argument, toggle } from '../../frame/flags.ts';
import { remediesAt, viewText, type Remedies } from './view-text.ts';
import { GmsWorkers } from './wall/command.ts';

/** Formats a delivered message as one line of `gms tail`. */
function messageText(event: Readonly<Record<string, unknown>>, colours: Colours): string {
  const { sequence, view, sender, payload, payloadBase64 } = event;
  const content =
    typeof payload === 'string' ? entryText(payload, 4_096) : colours.dim(`base64:${String(payloadBase64)}`);
  return `${String(sequence).padStart(8)}  ${colours.dim(`v${String(view)}`)}  ${sanitizeText(String(sender))}  ${content}`;
}

const excludedText = 'Gap: the group has excluded this node. It misses all messages until it has joined again.';

export const gmsCommands = {
  'gms:workers': GmsWorkers,
  'gms:view': command(GrpCommand, {
    summary: gmsApi.view.summary,
    description: `The first member in the list is the leader. "delivered" is the sequence number of the last message that the node has delivered, and "order" is a hash of the order of delivery. If two nodes agree on both, they have delivered the same messages in the same order.
With --watch, the output is updated until Ctrl-C. If there is no terminal, or with --json, --watch prints each change as one line of JSON.`,
    examples: {
      'Ask the first node of the local cluster': 'grp gms view',
      'Ask the third node, and print JSON': 'grp gms view --node n3 --json',
    },
    flags: { watch: toggle('update the output until Ctrl-C') },
    oneNode: false,
    shared: { sets: ['watch'] },
    async run({ flags }) {
      const client = await this.client(flags);
      let remedies: Remedies = [];
      const fetch = async (): Promise<ViewDocument> => {
        const view = await client.ask(gmsApi.view, {});
        remedies = this.jsonEnabled() ? [] : await remediesAt(client, view);
        return view;
      };
      const draw = (view: ViewDocument): string => viewText(view, remedies, this.colours);
      return this.showLive(flags, { fetch, draw, key: ({ view, status }) => JSON.stringify({ view, status }) });
    },
  }),
  'gms:mcast': command(GrpCommand, {
    summary: gmsApi.mcast.summary,
    description: `All members deliver the group's messages in the same order. The command exits when the node in --node has delivered this message, and a majority of the group has it.
Exit code 7 means that the node cannot reach a majority of the group. Exit code 5 means that this did not happen within --timeout (default: 10s), but the message may still be delivered later.`,
    examples: {
      'Send from the first node of the local cluster': 'grp gms mcast hello',
      'Send a thousand messages from the second node, and print JSON':
        'grp gms mcast hello --count 1000 --node n2 --json',
    },
    args: { message: argument('text of the message, up to 1 MiB') },
    flags: { count: whole('send the message this many times', 1, 1_000_000) },
    oneNode: false,
    shared: { sets: ['count'] },
    async run({ args, flags }) {
      const began = performance.now();
      const sent = await this.request(gmsApi.mcast, { payload: args.message, count: flags.count ?? 1 }, flags);
      const took = timeText(performance.now() - began);
      return this.show(sent, () =>
        sent.count === 1
          ? `Delivered as message ${sent.sequence} in view ${sent.view} (${took}).`
          : `${sent.count} delivered, messages ${sent.first.sequence} to ${sent.sequence} (${took}).`,
      );
    },
  }),
  'gms:tail': command(GrpCommand, {
    summary: 'Show the messages that a node delivers, until Ctrl-C',
    description: `Prints one line per message, with its sequence number, view (the version of the member list), sender and payload. With --json, each line is a JSON document.
Messages are missed if the output is read too slowly, or if the group excludes the node. A line then reports the gap. In JSON, that line has the type "dropped".`,
    examples: {
      'Follow the first node of the local cluster': 'grp gms tail',
      'Print the next ten messages of the third node, waiting at most a minute':
        'grp gms tail --node n3 --count 10 --duration 1m --json',
    },
    flags: {
      count: whole('stop after this many messages', 1, 1_000_000_000),
      duration: duration('stop after this time'),
    },
    oneNode: false,
    onlyPrints: true,
    shared: { sets: ['count', 'duration'] },
    async run({ flags }) {
      // Fail now if the node does not run the role gms. Otherwise, we would wait forever for a message.
      await this.request(gmsApi.view, {}, flags);
      const limits = { ...flags };
      const showGap = (fields: object, text: string): void => {
        // `follow` counts every event, but --count is about messages, so raise the limit by one for each gap.
        if (limits.count !== undefined) limits.count++;
        if (this.jsonEnabled()) this.emit({ schema: 'grp.gms.tail/1', type: 'dropped', ...fields });
        else this.say(text);
      };

      await this.follow(limits, ['message', 'excluded'], (event) => {
        const { sequence, view, sender, payload, payloadBase64, type, count } = event;
        if (type === 'dropped') return showGap({ count }, `${String(count)} messages were too fast for this reader.`);
        if (type === 'excluded') return showGap({ count: null, reason: type }, excludedText);

        const content = payload === undefined ? { payloadBase64 } : { payload };
        const line = { sequence, view, sender, ...content };
        if (this.jsonEnabled()) this.emit({ schema: 'grp.gms.tail/1', ...line });
        else this.print(messageText(line, this.colours));
      });
    },
  }),
  'gms:kill': command(GrpCommand, {
    summary: 'Crash a member of the multicast group, even in the middle of a message',
    description: `Works only with nodes of the local cluster. Without --after-sends, the node crashes immediately.
The group's leader broadcasts a message by sending it to one member after another. With --after-sends N, the node makes N more of these sends, and crashes in place of the next one. If that is in the middle of a broadcast, some members have a message that others lack, and the group must repair this.
Only the sends of the leader's broadcasts are counted, so the node does not crash while another member is the leader.`,
    examples: {
      'Crash n1 immediately': 'grp gms kill n1',
      'Let the leader n1 make seven more sends, and crash in place of the eighth':
        'grp gms kill n1 --after-sends 7 --json',
    },
    args: { id: argument('a node of the local cluster, such as n1') },
    flags: {
      'after-sends': whole('make N more sends as the leader, and crash in place of the next one', 1, 1_000_000),
    },
    oneNode: false,
    shared: { sets: ['after-sends'] },
    async run({ args, flags }) {
      const dir = dirOf(flags);
      const afterSends = flags['after-sends'];
      if (afterSends === undefined) {
        const { id, state } = await killNode(dir, args.id);
        return this.show(document('grp.gms.kill/1', { id, state }), () => `${id} is ${state}.`);
      }
      const { id, http } = requireNode(await requireState(dir), args.id);
      const client = await this.clientAt(http, flags.timeout ?? 5_000, flags);
      await client.ask(gmsApi.kill, { afterSends });
      return this.show(
        document('grp.gms.kill/1', { id, state: 'armed', afterSends }),
        () => `${id} will crash after ${afterSends} more of the sends that it makes as the leader.`,
      );
    },
  }),
};
