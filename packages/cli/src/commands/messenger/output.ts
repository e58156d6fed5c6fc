// What `grp messenger` shows to its user, and the wording of the messenger's events. screens.ts formats these values.
//
// The "tracker" is the server through which members find each other, and the user interface calls a group a "channel".
import type { ChatMessage, GroupState, GroupView, MessengerEvent, MessengerMetrics, PeerInfo } from '@grp/messenger';
import type { GroupInfo, ListedMember } from '@grp/tracker/internal';

/** Something to show to the user. A `Screen` formats it as text or as a line of JSON. */
export type Output =
  | ChatMessage
  | Extract<MessengerEvent, { type: 'view' }>
  /**
   * Any other event. `code` identifies it for programs, and `text` describes it for people. `line` quotes one of the
   * user's texts that was not sent or may not have been delivered.
   */
  | {
      readonly type: 'notice';
      readonly code: string;
      readonly group?: string;
      readonly text: string;
      readonly line?: string;
    }
  | {
      readonly type: 'groups';
      readonly groups: readonly (GroupInfo & { readonly isJoined: boolean; readonly unread: number })[];
    }
  | { readonly type: 'members'; readonly group: string; readonly members: readonly ListedMember[] }
  | { readonly type: 'peers'; readonly group: string; readonly state: GroupState; readonly peers: readonly PeerInfo[] }
  | {
      readonly type: 'order';
      readonly group: string;
      readonly ordering: GroupView['ordering'];
      readonly isis?: boolean;
      /** The nick of each other member, by its id. */
      readonly nicks: Readonly<Record<string, string>>;
    }
  | ({ readonly type: 'metrics' } & MessengerMetrics)
  | { readonly type: 'log'; readonly group: string; readonly messages: readonly ChatMessage[] }
  | {
      readonly type: 'help';
      readonly commands: readonly { readonly command: string; readonly takes: string; readonly does: string }[];
    }
  | {
      readonly type: 'error';
      readonly error: { readonly code: string; readonly message: string; readonly hint?: string };
    };

/** Where a conversation's output goes. screens.ts has implementations for a terminal, plain text and JSON. */
export interface Screen {
  show(output: Output): void;
  /** Redraws the prompt. Called whenever the state that the prompt shows may have changed. */
  refresh?(): void;
}

/** Describes each reason for which another member can leave a group. The text follows that member's nick. */
const reasons: Readonly<Record<string, string>> = {
  leave: 'left',
  quit: 'has quit',
  lost: 'was lost',
  kick: 'was removed',
  ban: 'was banned',
  // Another client has proved that it owns the nick, and has taken it over.
  reclaimed: 'was replaced by its owner',
  // The other members have agreed to remove it, without the tracker.
  agreed: 'does not respond; the others continue without it',
};

/** The same reasons, worded for when the user is the member who was removed. */
const ownReasons: typeof reasons = {
  leave: 'you have left',
  quit: 'you have quit',
  lost: 'your connection was lost',
  kick: 'you were removed',
  ban: 'you were banned',
  reclaimed: 'the owner of your nick has taken it back',
  agreed: 'the others could not reach you',
};

/** The function that converts each type of messenger event to an output. Other events are not shown. */
const outputs: {
  readonly [Type in MessengerEvent['type']]?: (
    event: Extract<MessengerEvent, { readonly type: Type }>,
  ) => Output | undefined;
} = {
  message: (event) => event,
  view: (event) => event,
  joined: ({ group, nick, isBack }) => notice('joined', group, `${nick} ${isBack ? 'is back' : 'has joined'}`),
  left: ({ group, nick, reason, text }) => notice('left', group, `${nick} ${departureText(reason, text)}`),
  topic({ group, by, text }) {
    // `by` is empty if the topic changed while we were disconnected from the tracker.
    if (by === '') return notice('topic', group, topicText(text));
    return notice('topic', group, text === '' ? `${by} has removed the topic` : `${by} sets the topic: ${text}`);
  },
  policy({ group, info: { access, moderated, keyChanges } }) {
    const key = access === 'key' && keyChanges !== undefined ? ` (changes of the key: ${keyChanges})` : '';
    return notice('policy', group, `the policy is now ${access}${moderated ? ', moderated' : ''}${key}`);
  },
  invite: ({ group, by }) => notice('invite', group, `${by} invites you: !j ${group}`),
  removed: ({ group, reason, text }) =>
    notice('removed', group, `you are no longer in the channel: ${departureText(reason, text, ownReasons)}`),
  status({ group, status }) {
    const text = 'blocked: the tracker does not respond, and only a minority of the channel does';
    return status === 'blocked' ? notice('blocked', group, text) : undefined;
  },
  // Show a notice only when a member's messages start to be relayed by the tracker. A member that becomes unreachable
  // needs none: while the tracker is lost, the prompt counts the reachable members, and a member that does not come
  // back is removed from the group, which causes a `left` notice.
  path: ({ group, nick, path }) =>
    path === 'relay' ? notice('path', group, `${nick} can be reached only through the tracker`) : undefined,
  // The tracker's message of the day.
  motd: ({ text }) => notice('motd', '', text),
  tracker({ state, reason }) {
    const why = reason === '' ? '' : ` (${reason})`;
    const isLost = state === 'lost';
    const text = isLost
      ? `does not respond${why}; only members that you reach directly get your messages`
      : `is back${why}`;
    return notice(`tracker-${state}`, '', `the tracker ${text}`);
  },
  trouble: ({ code, group, text }) => notice(code, group, text),
};

/** Converts an event of the messenger to an output. Returns undefined if the event is not shown. */
export function outputOf(event: MessengerEvent): Output | undefined {
  return (outputs[event.type] as ((event: MessengerEvent) => Output | undefined) | undefined)?.(event);
}

export function notice(code: string, group: string, text: string): Extract<Output, { type: 'notice' }> {
  return { type: 'notice', code, ...(group !== '' && { group }), text };
}

export function topicText(topic: string): string {
  return topic === '' ? 'there is no topic' : `the topic: ${topic}`;
}

function departureText(reason: string, text: string, texts = reasons): string {
  const said = texts[reason] ?? reason;
  return text === '' ? said : `${said} (${text})`;
}
