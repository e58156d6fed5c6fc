// The panel that the "People" button of a room opens. It lists the members, and lets the user manage members and
// invitations, leave the room, or delete it.
//
// A room is either public or private (`invitedOnly`), and its first member is its owner. The panel shows only the
// controls that apply to the user, but it is the servers that enforce the permissions.
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { timeText, type RoomDetails } from '../../src/web/messages.ts';
import { hashOf } from '../../src/web/place.ts';
import type { ComposerProps } from './composer.tsx';
import { moveFocus } from './rooms.tsx';
import { Avatar } from './signs.tsx';

interface PeopleProps extends Omit<ComposerProps, 'files'> {
  readonly details: RoomDetails;
}

const pollIntervalMs = 3_000;

/**
 * Lists a room's members. The owner of a private room can add, remove and invite people. Anyone can invite people to a
 * public room.
 */
export function PeoplePanel({ chat, room, self, details }: PeopleProps): JSX.Element {
  const { members, invitedOnly } = details;
  const isOwner = invitedOnly && members[0] === self;
  const others = chat.people.value.filter((name) => !members.includes(name));
  const [chosen, setChosen] = useState('');
  // Nothing in the list of rooms reveals a new account or a revoked invitation, so ask while the panel is open.
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isOpen = true;
    const poll = async (): Promise<void> => {
      await chat.pollPeople();
      if (isOpen) timer = setTimeout(() => void poll(), pollIntervalMs);
    };
    void poll();
    return () => {
      isOpen = false;
      clearTimeout(timer);
    };
  }, []);
  const remove = (name: string): void => {
    const warning = `Removing ${name} also takes back all invitation links to ${room}. Continue?`;
    if (details.invitations.length > 0 && !confirm(warning)) return;
    void chat.tryChange('/api/rooms/remove', { room, name }, name, `removed from ${room}`);
  };
  // Adding a member needs a separate button. The arrow keys change the value of a collapsed <select>, so adding on
  // change would let people in by accident.
  const add = (event: Event): void => {
    event.preventDefault();
    setChosen('');
    void chat.tryChange('/api/rooms/add', { room, name: chosen }, chosen, `added to ${room}`);
  };
  return (
    <section class="people" aria-label={`People in ${room}`}>
      <p class="faint">
        {invitedOnly
          ? `Only these people can read this room and its files. ${members[0]} owns it and can invite others.`
          : 'Everybody with an account can read this room and its files.'}
      </p>
      <ul onKeyDown={(event) => moveFocus(event, 'li > a')}>
        {members.map((name, index) => (
          <li key={name}>
            <a href={hashOf({ part: 'chat', room: `@${name}` })} tabIndex={index === 0 ? 0 : -1}>
              <Avatar name={name} />
              {name}
            </a>
            {isOwner && name !== self && (
              <button class="action" onClick={() => remove(name)} aria-label={`Remove ${name} from ${room}`}>
                Remove
              </button>
            )}
          </li>
        ))}
      </ul>
      {isOwner && others.length > 0 && (
        <form class="row" onSubmit={add}>
          <label>
            Add somebody who has an account
            <select value={chosen} onChange={(event) => setChosen(event.currentTarget.value)}>
              <option value="">Choose …</option>
              {others.map((name) => (
                <option key={name}>{name}</option>
              ))}
            </select>
          </label>
          {chosen !== '' && <button type="submit">Let {chosen} read this room</button>}
        </form>
      )}
      {(isOwner || !invitedOnly) && <Invitations chat={chat} room={room} self={self} details={details} />}
      {members.includes(self) && <LeaveOrDelete {...{ chat, room, self, details }} />}
    </section>
  );
}

/** A member can leave a room, and its owner can delete it. */
function LeaveOrDelete({ chat, room, self, details: { members, invitedOnly } }: PeopleProps): JSX.Element {
  const close = (isDone: boolean): void => {
    if (isDone) location.hash = hashOf({ part: 'chat', room: undefined });
  };
  const leave = (): void => {
    const warning =
      members.length > 1
        ? `Leave ${room}? You can only come back if its owner lets you in again.`
        : `You are the last member of ${room}. If you leave, you cannot come back, and the room is deleted with its messages as soon as it has no open invitation.`;
    if (!invitedOnly || confirm(warning)) void chat.leave(room).then(close);
  };
  const remove = (): void => {
    if (confirm(`Delete the room ${room} with all its messages, for everybody?`)) {
      void chat.deleteRoom(room).then(close);
    }
  };
  return (
    <p class="row">
      <button onClick={leave}>Leave this room</button>
      {members[0] === self && (
        <button class="danger" onClick={remove}>
          Delete this room
        </button>
      )}
    </p>
  );
}

const validityDays = [1, 7, 30];

interface MadeInvitation {
  readonly invitation: string;
  readonly expiresAt: number;
  /** Those of the cluster's certificate authorities. */
  readonly fingerprints?: readonly string[];
}

/** Creates and revokes invitation links, with which people can create an account and join the room. */
function Invitations({ chat, room, self, details }: PeopleProps): JSX.Element {
  const [days, setDays] = useState(7);
  const [link, setLink] = useState<{ readonly url: string; readonly expiresAt: number }>();
  const isLinkOpen = details.invitations.some(({ from, expiresAt }) => from === self && expiresAt === link?.expiresAt);
  const invite = async (): Promise<void> => {
    const made = await chat.tryChange<MadeInvitation>('/api/invitations', { room, days }, 'The link', 'created');
    if (made === undefined) return;
    // With the fingerprints, `grp chat` can verify the nodes when it is given this link.
    const { invitation: token, fingerprints = [] } = made;
    const query = fingerprints.length === 0 ? '' : `?fingerprint=${fingerprints.join(',')}`;
    const url = new URL(query + hashOf({ part: 'invitation', token }), location.href).href;
    setLink({ url, expiresAt: made.expiresAt });
    await navigator.clipboard?.writeText(url).catch(() => {});
  };
  return (
    <>
      <h3>Invite people with a link</h3>
      <p class="faint">Whoever has the link can create an account and enter this room.</p>
      <p class="row">
        <label>
          <span class="sr">The link works for</span>
          <select value={days} onChange={(event) => setDays(Number(event.currentTarget.value))}>
            {validityDays.map((period) => (
              <option key={period} value={period}>
                for {period} {period === 1 ? 'day' : 'days'}
              </option>
            ))}
          </select>
        </label>
        <button class="primary" onClick={() => void invite()}>
          Create link
        </button>
      </p>
      {isLinkOpen && (
        <label>
          Send this link to the people. You cannot see it again later.
          <input readOnly value={link?.url} onFocus={(event) => event.currentTarget.select()} />
        </label>
      )}
      <ul aria-label="Open invitations">
        {details.invitations.map(({ id, from, expiresAt }) => (
          <li key={id}>
            <span>
              from {from}, until {timeText('date', expiresAt)}
            </span>
            {(details.invitedOnly || from === self) && (
              <button onClick={() => void chat.tryChange('/api/invitations/end', { id }, 'The link', 'taken back')}>
                Take back
              </button>
            )}
          </li>
        ))}
      </ul>
    </>
  );
}
