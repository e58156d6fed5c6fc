// The command `grp messenger`, a chat client whose members send their messages to each other instead of through a chat
// server. They find each other through a "tracker", which keeps the member list of each group, and relays messages when
// two members have no direct path. The user interface calls a group a "channel".
//
// This file defines the flags and finds the tracker. connect.ts connects to it, and run.ts then reads lines from a
// terminal or a pipe and prints the output. conversation.ts executes each line.
//
// Three different secrets are called a "key" in the flags:
// - The identity key of a nick (`--data-dir`) proves to the tracker who the user is. The user's roles in a group, such
//   as moderator, are tied to it. The code calls it `seed`.
// - The group key (`--group-key-file`) is the password for joining a group. The code calls it `password`.
// - The encryption key (`--key-file`) protects the messages between members. For other commands, this flag names the
//   cluster key, so the messenger never takes its value from a variable or a config file.
import { fstatSync } from 'node:fs';
import { formatAddress } from '@grp/core';
import { parseAddress } from '@grp/core/internal';
import type { JoinOptions } from '@grp/messenger';
import { Flags } from '@oclif/core';
import { isClosed } from '../../client/failure.ts';
import { serviceAddress } from '../../client/locate.ts';
import { command, dirOf, GrpCommand, type GlobalFlags } from '../../frame/base.ts';
import { choice, list, text, toggle, verbatim } from '../../frame/flags.ts';
import { usageError } from '../../frame/errors.ts';
import { readState } from '../../client/cluster-state.ts';
import { isAlive } from '../../client/processes.ts';
import type { Connection } from './connect.ts';

abstract class MessengerCommand extends GrpCommand {
  /** `--key-file` is the channel's key here. To ask a node for its tracker, use only the cluster's usual sources. */
  override clusterKeyFile(): string | undefined {
    return this.untypedValue('key-file');
  }
}

export const Messenger = command(MessengerCommand, {
  summary: 'Chat in channels, sending messages directly to the other members',
  description: `Members find each other through a server called the tracker. Each line that you type goes to everybody in the current channel (also called a group), unless it is a command. A command starts with ! or /, so !j and /j do the same. !h lists all commands. These are the main ones:
  !g  list the channels      !lm  list the members       !j  join a channel
  !w  switch channel         !e   leave a channel        !q  quit
  !p  show paths to peers    !o   show ordering state    !s  show statistics
  !t  show or set the topic  !a   mark yourself as away  !i  ignore somebody

Whoever creates a channel chooses the order of its messages with --order:
  fifo   Each sender's messages stay in order, but those of different senders
         may be interleaved differently for each member.
  total  Everybody sees all messages in the same order. The member that has
         been in the channel longest decides that order alone.
  isis   The same guarantee as total, but no single member decides. Each one
         proposes a position for a message, and the highest wins. This takes
         about three times as many datagrams.

The messenger uses three separate secrets:
  - Your identity key proves who you are. Your roles, such as moderator, are
    tied to it. grp creates one for each nick, and stores it in --data-dir.
  - A channel password (--group-key-file) lets you join a channel that needs
    one. !h and error messages call it the channel's key.
  - An encryption key (--key-file) is shared by the members of a channel.
    Nobody else can read or write there, not even the tracker. You need one if
    the tracker is on another host. Create it with "grp keygen channel.key".
    Never use the cluster key, which gives all rights in the cluster.

Without a terminal, or with --plain or --json, the messenger reads lines from stdin and exits at the end of the input, unless you pass --stay. In this mode, only ! starts a command, unless you change that with --commands. Messages go to stdout, and notices and the final metrics go to stderr. With --json, everything goes to stdout.
If a line is too long, the messenger fails. It checks the input before it sends anything, but if the input is slow or very large, earlier lines may already have been sent. Exit code 1 means that a line was not sent or may not have been delivered. A notice says which line.`,
  examples: {
    'Enter your name when asked, and see the list of channels': 'grp messenger',
    'Chat in a channel with total order': 'grp messenger --tracker 127.0.0.1:7949 --nick ann --order total --group tea',
    'Send the lines of a file': 'grp messenger --tracker 127.0.0.1:7949 --nick ci --group tea --json < report.txt',
  },
  flags: {
    tracker: text(
      'address of the tracker (default: the tracker of --node or of the local cluster, or 127.0.0.1:7949)',
      'HOST:PORT',
    ),
    nick: text('your name in the channel (default: the command asks for it)', 'NAME'),
    reserve: toggle('reserve the nick for your identity key, until 30 days after its last use'),
    order: Flags.string({
      description: 'order of messages in channels that you create (default: fifo)',
      options: ['fifo', 'total', 'isis'],
      helpValue: 'fifo|total|isis',
    }),
    group: list('channels to join; your messages go to the first one', 'NAME'),
    'group-key-file': verbatim('file with the password of the channels in --group (mode 600)', 'FILE'),
    'data-dir': verbatim('directory for the identity key of each nick (default: ~/.local/state/grp/messenger)', 'DIR'),
    plain: toggle('read and print plain lines without the line editor, for scripts'),
    commands: choice(
      'with --plain or --json: "all" treats lines that start with ! or / as commands, "bang" only those with !, and "none" no lines (default: bang)',
      ['all', 'bang', 'none'],
    ),
    stay: toggle('with --plain or --json: keep showing messages after stdin has ended'),
    'metrics-out': verbatim('on exit, write the metrics to this file as JSON', 'FILE'),
    bind: text('UDP address to listen on (default: a free port)', 'HOST:PORT'),
    advertise: text('address at which others reach you, if it differs from --bind', 'HOST:PORT'),
    'key-file': verbatim("file with the channel's encryption key (mode 600); only on the command line", 'FILE'),
    fingerprint: list(
      'connect to the tracker with TLS, and trust it by what "grp node ca --fingerprint" prints',
      'HEX',
    ),
    tls: toggle('connect to the tracker with TLS, and verify it against --tls-ca or the CAs of Node.js'),
  },
  // The next five properties are "traits", which the common code of all commands reads (frame/traits.ts).
  // The command is not about one particular node, so it may fail over to another node of `--node`.
  oneNode: false,
  // A command that "only prints" exits when stdout is closed. This one may do so only if stdin is a terminal, because
  // the lines of a pipe or a file must still be sent.
  onlyPrints: () => process.stdin.isTTY,
  // These flags may also come from `GRP_*` variables or the file in `GRP_CONFIG`, without a warning.
  shared: {
    sets: [
      'tracker',
      'nick',
      'reserve',
      'order',
      'group',
      'group-key-file',
      'data-dir',
      'plain',
      'commands',
      'stay',
      'metrics-out',
      'bind',
      'advertise',
      'fingerprint',
      'tls',
    ],
  },
  // A node has flags of these names too, with other meanings. Ignore `group` in a config file that is clearly a node's,
  // and `data-dir` even in a file that a node may share with other commands.
  nodeFile: { skips: ['group'], alwaysSkips: ['data-dir'] },
  async run({ flags }) {
    const isTerminal = process.stdin.isTTY && process.stdout.isTTY && !flags.plain && !this.jsonEnabled();
    if (flags.nick === undefined && !isTerminal) {
      throw usageError('Your name is missing.', 'Set it, for example: --nick ann');
    }

    const [{ connect, readSettings }, { runInScript, runOnTerminal }] = await Promise.all([
      import('./connect.ts'),
      import('./run.ts'),
    ]);
    const { signal, cutShort } = this.armSignals();
    const tracker = await findTracker(this, flags);
    const { settings, password } = await readSettings({ ...flags, tracker, ...channelProtection(this, flags) });

    let connection: Connection | undefined;
    try {
      const { nick, reserve, 'data-dir': dataDir, timeout: timeoutMs = 10_000 } = flags;
      connection = await connect(this, { settings, nick, reserve, dataDir, timeoutMs, signal });
      if (connection === undefined) return;

      const session = {
        messenger: connection.opened.messenger,
        early: connection.early,
        groups: flags.group ?? [],
        order: flags.order as JoinOptions['order'],
        password,
        metricsFile: flags['metrics-out'],
        signal,
      };
      if (isTerminal) await runOnTerminal(this, session);
      else await runInScript(this, { ...session, stay: flags.stay, prefixes: flags.commands ?? 'bang' });
    } catch (cause) {
      if (!signal.aborted) throw cause;
      // An interrupt is a failure if stdin is a pipe or a file, whose lines may not all have been delivered. With a
      // character device (a terminal or /dev/null), it is a normal way to quit.
      if (!fstatSync(0).isCharacterDevice()) {
        throw cutShort('some lines may not be delivered', 'Send them again.');
      }
    } finally {
      await connection?.opened.close();
      process.stdin.destroy(); // An open pipe would keep this process alive.
    }
  },
});

/**
 * Returns the flags that decide whether messages are encrypted. `--key-file` applies only if it is on the command line,
 * because any other value may name the cluster key. If such a value is ignored, `--insecure` must be on the command
 * line too, so that a user who expects encryption gets MESSENGER_KEY_NEEDED unless the tracker is on loopback.
 */
function channelProtection(grp: GrpCommand, flags: GlobalFlags): Pick<GlobalFlags, 'key-file' | 'insecure'> {
  if (grp.isTyped('key-file')) return { 'key-file': flags['key-file'], insecure: flags.insecure };
  if (grp.untypedValue('key-file') === undefined) return { 'key-file': undefined, insecure: flags.insecure };
  // Print this even with `--json`, because the user may believe that the messages are encrypted.
  process.stderr.write(
    'grp: The key file from the environment or the config file does not encrypt your messages. The messenger takes only --key-file.\n',
  );
  return { 'key-file': undefined, insecure: grp.isTyped('insecure') && flags.insecure };
}

const trackerDefault = '127.0.0.1:7949';

/**
 * Returns the address of the tracker. The first of these that applies wins:
 * - `--tracker`.
 * - The tracker of the node that `--node` names.
 * - The tracker of a running node of the local cluster.
 * - The tracker of the default node on this host, if no node was named and nothing listens at `trackerDefault`.
 * - `trackerDefault`.
 */
async function findTracker(
  grp: GrpCommand,
  flags: GlobalFlags & { readonly tracker?: string | undefined },
): Promise<string> {
  if (flags.tracker !== undefined) return flags.tracker;
  const askNode = async (): Promise<string> => serviceAddress('tracker', await grp.client(flags), flags.node);
  if (grp.isTyped('node')) return askNode();
  // A node that comes from a variable or a config file may be meant for other commands and have no tracker. Unlike with
  // a typed `--node`, a failure therefore just continues the search.
  const named = flags.node === undefined ? undefined : await askNode().catch(() => undefined);
  if (named !== undefined) return named;

  const local = (await readState(dirOf(flags)))?.nodes.find((one) => 'tracker' in one.ports && isAlive(one));
  if (local !== undefined) return formatAddress(parseAddress(local.bind).host, local.ports['tracker'] as number);
  // A node on this host may have bound its tracker to another address, which the node's HTTP API can tell us.
  const mayListenElsewhere = flags.node === undefined && (await isClosed(parseAddress(trackerDefault)));
  return mayListenElsewhere ? askNode().catch(() => trackerDefault) : trackerDefault;
}

export const messengerCommands = { messenger: Messenger };
