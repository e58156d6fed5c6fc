import { decodeMapCommand } from '@grp/raft/portable';
import type { Entry, Message } from '@grp/raft/protocol';
import { TraceTap, type Described } from '../trace/tap.ts';
import { RaftRun, type RaftRunOptions } from './run.ts';

interface WatchedRaftOptions extends Omit<RaftRunOptions, 'wire' | 'onRole'> {
  /** Shows entries by the values that they write (default: by their index). */
  readonly showsValues?: boolean;
}

/** Starts a simulated raft group whose messages, roles and leaders are recorded. */
export function watchRaft({ showsValues = false, ...options }: WatchedRaftOptions) {
  let now = (): number => 0; // servers send messages before the run with the clock exists
  const tap = new TraceTap(() => now());
  /** All leaders, in the order of their elections. */
  const leaders: { readonly at: number; readonly name: string; readonly term: number }[] = [];
  const run = new RaftRun({
    ...options,
    wire: (name, messages) =>
      tap.messages(name, messages, ({ message }) => (showsValues ? withValue(message) : describe(message))),
    onRole: (name, role, term) => {
      tap.mark(name, 'view', `${role} t${term}`);
      if (role === 'leader') leaders.push({ at: now(), name, term });
    },
  });
  now = () => run.world.now;
  return { run, tap, leaders };
}

/** As `describe`, but shows the values that entries write. */
function withValue(message: Message): Described {
  const described = describe(message);
  if (message.type !== 'append-request' || message.entries.length === 0) return described;
  const values = message.entries.flatMap((entry) => decodeValue(entry) ?? []);
  return values.length === 0 ? described : { kind: described.kind, label: values.join(' ') };
}

/** The value that an entry writes. */
export function decodeValue({ payload }: Entry): string | undefined {
  if (payload.type !== 'command') return undefined;
  const command = decodeMapCommand(payload.command);
  return command?.type === 'put' ? command.value : undefined;
}

function describe(message: Message): Described {
  const { type, term } = message;
  if (type === 'append-request') {
    const { entries } = message;
    const [first] = entries;
    if (first === undefined) return { kind: 'heartbeat', label: `heartbeat t${term}` };
    return {
      kind: 'append',
      label: `append ${first.index}${entries.length > 1 ? `-${entries.at(-1)?.index ?? ''}` : ''}`,
    };
  }
  if (type === 'append-response') return { kind: 'ack', label: `ack ${message.match}` };
  if (type === 'vote-request') return { kind: 'vote', label: `${message.isPreVote ? 'pre-vote' : 'vote'}? t${term}` };
  if (type === 'vote-response') {
    return { kind: 'vote', label: `${message.isPreVote ? 'pre-vote' : 'vote'} ${message.isGranted ? 'yes' : 'no'}` };
  }
  return { kind: type, label: `${type} t${term}` };
}
