// Lets a follower accept changes from callers in its own process, namely the web page and the operator's HTTP API.
// The follower forwards their commands to the leader's Raft port, so they need no gRPC connection to the leader. The
// leader checks the access rules again (`admitForwarded`), and either proposes the command or sends back a refusal.
import type { ChatServer, ForwardingLog, ReplicatedLog } from '@grp/chat';
import { GrpError, type ErrorKind, type Millis } from '@grp/core';
import { isLoopback } from '@grp/core/internal';
import type { RoleContext } from '@grp/host';
import { forward, type HostedGroup } from '@grp/host/internal/raft';

/** If a leader does not accept forwarded commands (see `takesForwarded`), it is not asked again for this long. */
const refusedMs: Millis = 60_000;

/**
 * Whether this server accepts forwarded commands when it leads. The leader trusts the sender to have checked the user's
 * password, so whoever can forward a command can log in as anybody. The Raft port must therefore require the cluster's
 * key, or listen only on loopback.
 */
export function takesForwarded({ keyring, hostOf }: Pick<RoleContext['options'], 'keyring' | 'hostOf'>): boolean {
  return keyring !== undefined || isLoopback(hostOf('raft'));
}

/**
 * Adapts `ChatServer.admit` to Raft's `admit` hook. Returns undefined if the command may be proposed immediately.
 * Otherwise, the promise resolves with the text of a refusal, or rejects, which makes the follower resend the command.
 */
export function admitForwarded(server: ChatServer, command: Uint8Array): Promise<string> | undefined {
  return server.admit?.(command)?.then((refusal) => {
    if (refusal === undefined) throw new Error('the command must be checked again');
    return encodeRefusal(refusal);
  });
}

/**
 * Raft carries a refusal as plain text, so the error is encoded as `MESSAGE (CODE, KIND)`. Released servers write and
 * read this format. The wording of the message may change, but the rest must not.
 */
const refusalFormat = /^(?<message>.+) \((?<code>CHAT_\w+), (?<kind>[\w-]+)\)$/s;

export function encodeRefusal({ message, code, kind }: GrpError): string {
  return `${message} (${code}, ${kind})`;
}

/** The inverse of `encodeRefusal`. Returns undefined if the text has a different format. */
export function decodeRefusal(text: string): GrpError | undefined {
  const { message = '', code, kind } = refusalFormat.exec(text)?.groups ?? {};
  return code === undefined ? undefined : new GrpError({ code, kind: kind as ErrorKind, message });
}

/** Wraps this server's log, `own`, so that a follower forwards commands to the leader instead of refusing them. */
export function forwardingLog(
  { clock }: Pick<RoleContext, 'clock'>,
  group: HostedGroup,
  own: ReplicatedLog & { readonly leading: boolean },
): ForwardingLog {
  // Set when the leader of `term` has turned out not to accept forwarded commands.
  let refused: { readonly term: number; readonly until: Millis } | undefined;
  const reachesLeader = (): boolean => {
    if (!own.serving) return false;
    const { leader, term } = group.raft.status();
    return leader !== undefined && (refused?.term !== term || clock.now() >= refused.until);
  };
  return {
    async propose(command, options) {
      const forwarded = own.leading || !reachesLeader() ? undefined : forward({ group, clock }, command, options);
      if (forwarded === undefined) return own.propose(command, options);
      try {
        const result = await forwarded;
        await own.readBarrier(options); // the caller expects to find the change in this server's replica
        return result;
      } catch (cause) {
        if (!(cause instanceof GrpError)) throw cause;
        if (cause.code !== 'RAFT_CLIENTS_REFUSED') throw decodeRefusal(String(cause.context['problem'])) ?? cause;
        refused = { term: group.raft.status().term, until: clock.now() + refusedMs };
        return own.propose(command, options); // on a follower, this fails with a redirect to the leader
      }
    },
    readBarrier: (options) => own.readBarrier(options),
    leadingTerm: () => own.leadingTerm?.(),
    leader: () => own.leader(),
    servers: () => own.servers?.() ?? [],
    storeName: () => group.server.manager.storeName,
    get serving() {
      return own.serving;
    },
    get reachesLeader() {
      return reachesLeader();
    },
  };
}
