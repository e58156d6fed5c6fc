// Records a simulated Raft group for the lab's studies, which draw it as a space-time diagram. Each message gets a
// short label, such as `append 4-6` or `vote? t3` (a vote request in term 3).
import { decodeMapCommand } from '@grp/raft/internal';
import type { Entry, Message } from '@grp/raft/protocol';
import { TraceTap, type Described } from '../trace/tap.ts';
import { RaftRun, type RaftRunOptions } from './run.ts';

interface WatchedRaftOptions extends Omit<RaftRunOptions, 'wire' | 'onRole'> {
  /** Labels appended entries with the values that they write, instead of with their indexes. */
  readonly showsValues?: boolean;
}

/** Starts a simulated raft group whose messages, roles and leaders are recorded. */
export function watchRaft({ showsValues = false, ...options }: WatchedRaftOptions) {
  // The servers start inside the run's constructor, and can emit events before `run` is assigned.
  let now = (): number => 0;
  const tap = new TraceTap(() => now());
  /** All leaders so far, in the order of their election. */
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

/** Like `describe`, but labels an append with the values that its entries write, if there are any. */
function withValue(message: Message): Described {
  const described = describe(message);
  if (message.type !== 'append-request' || message.entries.length === 0) return described;
  const values = message.entries.flatMap((entry) => decodeValue(entry) ?? []);
  return values.length === 0 ? described : { kind: described.kind, label: values.join(' ') };
}

/** Returns the value that an entry writes, or undefined if the entry is not a `put`. */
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
