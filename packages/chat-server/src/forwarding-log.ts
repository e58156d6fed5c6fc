import type { ChatServer, ForwardingLog, ReplicatedLog } from '@grp/chat';
import { GrpError, type ErrorKind, type Millis } from '@grp/core';
import type { RoleContext } from '@grp/host';
import { encrypted, isLoopback } from '@grp/host/internal';
import { Forwarding, type GroupLevel, type HostedGroup } from '@grp/host/raft';

/** A leader that takes no commands from followers, such as one of 0.2.0, is not asked again for this time. */
const refusedMs: Millis = 60_000;

/** A forwarded command has passed the check of the password, so a leader takes none on a port that is open to anybody. */
export function takesForwarded({ keyring, hostOf }: Pick<RoleContext['options'], 'keyring' | 'hostOf'>): boolean {
  return keyring !== undefined || isLoopback(hostOf('raft'));
}

/**
 * The leader's check of a forwarded command, in the form that Raft expects: a text refuses the command, and after a
 * rejection, the follower sends it again.
 */
export function admitForwarded(server: ChatServer, command: Uint8Array): Promise<string> | undefined {
  return server.admit?.(command)?.then((refusal) => {
    if (refusal === undefined) throw new Error('the command must be checked again');
    return encodeRefusal(refusal);
  });
}

/**
 * The wire format of a refusal, which released servers write and read: `MESSAGE (CODE, KIND)`. Raft carries only a text.
 * The message may have any wording, but the rest must not change.
 */
const refusalFormat = /^(?<message>.+) \((?<code>CHAT_\w+), (?<kind>[\w-]+)\)$/s;

export function encodeRefusal({ message, code, kind }: GrpError): string {
  return `${message} (${code}, ${kind})`;
}

/** Undefined: the text is no refusal of the chat. */
export function decodeRefusal(text: string): GrpError | undefined {
  const { message = '', code, kind } = refusalFormat.exec(text)?.groups ?? {};
  return code === undefined ? undefined : new GrpError({ code, kind: kind as ErrorKind, message });
}

/** The log of the chat for the page and for operators: a follower sends their commands to the leader. */
export function forwardingLog(
  context: RoleContext,
  group: HostedGroup,
  own: ReplicatedLog & { readonly leading: boolean; readonly levels: GroupLevel | undefined },
): ForwardingLog & { close(): void } {
  const { clock, random } = context;
  const { levels } = own;
  const streams = encrypted(context, context.network().streams);
  const forwarding = new Forwarding({ group, streams, clock, random: random.fork('chat-log') });
  let refused: { readonly term: number; readonly until: Millis } | undefined;
  const reachesLeader = (): boolean => {
    if (!own.serving) return false;
    const { leader, term } = group.raft.status();
    return leader !== undefined && (refused?.term !== term || clock.now() >= refused.until);
  };
  return {
    async propose(command, options) {
      const forwarded = own.leading || !reachesLeader() ? undefined : forwarding.propose(command, options);
      if (forwarded === undefined) return own.propose(command, options);
      try {
        const result = await forwarded;
        await own.readBarrier(options); // the caller reads the result in this server's replica
        return result;
      } catch (cause) {
        if (!(cause instanceof GrpError)) throw cause;
        if (cause.code !== 'RAFT_CLIENTS_REFUSED') throw decodeRefusal(String(cause.context['problem'])) ?? cause;
        refused = { term: group.raft.status().term, until: clock.now() + refusedMs };
        return own.propose(command, options); // its error sends the caller to the leader
      }
    },
    readBarrier: (options) => own.readBarrier(options),
    leadingTerm: () => own.leadingTerm?.(),
    leader: () => own.leader(),
    servers: () => own.servers?.() ?? [],
    storeName: () => group.manager.storeName,
    levels: levels && {
      get current() {
        return levels.current;
      },
      raise: (level) => (own.leading || !reachesLeader() ? levels.raise(level) : levels.obtain(level)),
    },
    get serving() {
      return own.serving;
    },
    get reachesLeader() {
      return reachesLeader();
    },
    close: () => forwarding.close(),
  };
}
