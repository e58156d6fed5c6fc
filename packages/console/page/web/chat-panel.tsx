import type { JSX } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { folderOf, inOrder, isSameRoom, nearestRoom, timeText, type Message } from '../../src/web/messages.ts';
import { hashOf, type Unsent } from '../../src/web/place.ts';
import { partsOf, type Part, type SharedFile } from '../../src/web/text.ts';
import { attach, Composer, type ComposerProps } from './composer.tsx';
import { PeoplePanel } from './people-panel.tsx';
import { useDrop } from './file-panel.tsx';
import { fileUrl, type ApiError } from './session.ts';
import type { ChatStore } from './chat-store.ts';

interface ChatPanelProps extends Omit<ComposerProps, 'room'> {
  readonly room: string | undefined;
  /** The sequence of a message that somebody looks for. */
  readonly at: number | undefined;
  /** The words that somebody searches. */
  readonly searched: string | undefined;
}

/** The rooms, and the open one. */
export function ChatPanel(props: ChatPanelProps): JSX.Element {
  const { room, searched, at } = props;
  return (
    <div class="chat" data-open={room === undefined && searched === undefined ? undefined : true}>
      <Rooms {...props} />
      {searched !== undefined && <Results key={searched} {...props} searched={searched} />}
      {searched === undefined && room === undefined && <p class="empty">Choose a room.</p>}
      {room !== undefined && <OpenRoom key={`${room} ${at}`} {...props} room={room} />}
    </div>
  );
}

function Rooms({ chat, room, self, searched }: ChatPanelProps): JSX.Element {
  const rooms = inOrder(chat.rooms.value);
  const strangers = chat.people.value.filter((name) => name !== self && !rooms.some((one) => one.name === `@${name}`));
  return (
    <nav class="rooms" aria-label="Rooms">
      <SearchField key={searched} room={room} searched={searched} />
      <ul>
        {rooms.map(({ name, unread, invitedOnly }) => (
          <li key={name}>
            <a href={hashOf({ part: 'chat', room: name })} aria-current={isSameRoom(name, room) ? 'page' : undefined}>
              <span class="room-name">
                {name}
                {invitedOnly === true && <Closed />}
              </span>
              {unread > 0 && (
                <span class="unread">
                  {unread}
                  <span class="sr"> unread</span>
                </span>
              )}
            </a>
          </li>
        ))}
        {strangers.length > 0 && (
          <li>
            <details>
              <summary>Other people</summary>
              <ul>
                {strangers.map((name) => (
                  <li key={name}>
                    <a href={hashOf({ part: 'chat', room: `@${name}` })}>{name}</a>
                  </li>
                ))}
              </ul>
            </details>
          </li>
        )}
      </ul>
      <OpenForm chat={chat} />
      {room === undefined && chat.problem.value !== undefined && <p role="alert">{chat.problem.value}</p>}
    </nav>
  );
}

function SearchField({ room, searched = '' }: Pick<ChatPanelProps, 'room' | 'searched'>): JSX.Element {
  const [words, setWords] = useState(searched);
  const search = (event: Event): void => {
    event.preventDefault();
    location.hash = hashOf(words.trim() === '' ? { part: 'chat', room } : { part: 'search', text: words.trim() });
  };
  return (
    <form role="search" onSubmit={search}>
      <input
        type="search"
        aria-label="Search all messages"
        placeholder="Search all messages"
        enterkeyhint="search"
        value={words}
        onInput={(event) => setWords(event.currentTarget.value)}
      />
    </form>
  );
}

/** Opens a room or a conversation by its name, or creates a room for invited people. */
function OpenForm({ chat }: Pick<ChatPanelProps, 'chat'>): JSX.Element {
  const [wanted, setWanted] = useState('');
  const [isClosed, setClosed] = useState(false);
  const open = async (event: Event): Promise<void> => {
    event.preventDefault();
    const name = wanted.trim().replace(/^#/, '');
    const room = name.startsWith('@') ? name : name.toLowerCase();
    if (name === '' || (isClosed && (await chat.change('/api/rooms/create', { room })) === undefined)) return;
    location.hash = hashOf({ part: 'chat', room });
    setWanted('');
    setClosed(false);
  };
  return (
    <form onSubmit={(event) => void open(event)}>
      <label>
        Open or create a room, or write to @name
        <input value={wanted} maxLength={65} onInput={(event) => setWanted(event.currentTarget.value)} />
      </label>
      {wanted.trim() !== '' && !wanted.startsWith('@') && (
        <label class="row">
          <input type="checkbox" checked={isClosed} onChange={() => setClosed(!isClosed)} />
          <span>a new room for invited people</span>
        </label>
      )}
      <button type="submit">Open</button>
    </form>
  );
}

/** Marks a room that only invited people can read. */
function Closed(): JSX.Element {
  return (
    <svg class="sign" viewBox="0 0 16 16" role="img" aria-label="for invited people">
      <path d="M5 7V5a3 3 0 0 1 6 0v2" fill="none" stroke="currentColor" stroke-width="1.6" />
      <rect x="3.5" y="7" width="9" height="6.5" rx="1.2" fill="currentColor" />
    </svg>
  );
}

/** The messages that contain the searched words, the newest first. */
function Results({ chat, searched, ...props }: ChatPanelProps & { readonly searched: string }): JSX.Element {
  useEffect(() => void chat.search(searched), [searched]);
  const results = chat.results.value;
  return (
    <section class="room" aria-label="Search results">
      <header>
        <a class="back" href={hashOf({ part: 'chat', room: undefined })}>
          Rooms
        </a>
        <h2 dir="auto">Messages with “{searched}”</h2>
      </header>
      <div class="messages" tabIndex={0} role="group" aria-label="Messages">
        {results === undefined && (
          <p class="empty" role={chat.problem.value === undefined ? undefined : 'alert'}>
            {chat.problem.value ?? 'One moment …'}
          </p>
        )}
        {results?.messages.length === 0 && <p class="empty">No message has these words.</p>}
        {results?.messages.map((message) => (
          <OneMessage
            key={`${message.room} ${message.sequence}`}
            {...{ chat, message, self: props.self }}
            before={message}
            place={
              <a href={hashOf({ part: 'chat', room: message.room, at: message.sequence })}>
                {message.room}, {timeText('date', message.at)}
              </a>
            }
          />
        ))}
        {results?.more === true && <p class="faint">There are more: add a word to find older messages.</p>}
      </div>
    </section>
  );
}

function OpenRoom(props: ChatPanelProps & { readonly room: string }): JSX.Element {
  const { chat, files, room, self } = props;
  const refusal = chat.refusal.value;
  const details = chat.details.value;
  const [showsPeople, setShowsPeople] = useState(false);
  const hasFiles = files !== undefined && details !== undefined;
  return (
    <section class="room" aria-label={`Room ${room}`} {...useDrop(hasFiles, (dropped) => void attach(props, dropped))}>
      <header>
        <a class="back" href={hashOf({ part: 'chat', room: undefined })}>
          Rooms
        </a>
        <h2 dir="auto">{room}</h2>
        {hasFiles && <a href={hashOf({ part: 'files', room })}>Files</a>}
        {!room.startsWith('@') && details !== undefined && (
          <button aria-expanded={showsPeople} onClick={() => setShowsPeople(!showsPeople)}>
            People <span class="faint">{details.members.length}</span>
          </button>
        )}
      </header>
      {refusal === undefined ? (
        <>
          <Log {...props} />
          {showsPeople && details !== undefined && <PeoplePanel {...{ chat, room, self, details }} />}
          {chat.problem.value !== undefined && (
            <p class="problem" role="alert">
              {chat.problem.value}
            </p>
          )}
          <Composer {...props} />
        </>
      ) : (
        <Refusal room={room} refusal={refusal} />
      )}
    </section>
  );
}

/** Why this room cannot be opened, and the nearest one that can. */
function Refusal({ room, refusal }: { readonly room: string; readonly refusal: ApiError }): JSX.Element {
  const nearest = refusal.code === 'CHAT_ROOM_INVALID' && !room.startsWith('@') ? nearestRoom(room) : '';
  return (
    <div class="refusal" role="alert">
      <p>
        {refusal.message} {refusal.hint}
      </p>
      {nearest !== '' && (
        <a class="button" href={hashOf({ part: 'chat', room: nearest })}>
          Open the room {nearest}
        </a>
      )}
    </div>
  );
}

/** From its end, a scroll by less than this counts as reading the newest message. */
const endPx = 40;
/** Earlier messages are loaded when the reader comes closer to the first one. */
const startPx = 300;

/** The messages. The newest one stays in view until the reader scrolls up; then the messages in view stay. */
function Log({ chat, room, self, at }: ChatPanelProps & { readonly room: string }): JSX.Element {
  const messages = chat.messages.value;
  const isAtEnd = chat.isAtEnd.value;
  const waiting = chat.outbox.unsent.filter((one) => isSameRoom(one.room, room));
  const log = useRef<HTMLDivElement>(null);
  const shown = useRef({ first: 0, last: 0, top: 0, height: 0 });
  const first = messages[0]?.sequence ?? 0;
  const last = messages.at(-1)?.sequence ?? 0;
  const isInPast = chat.isInPast.value;
  if (isAtEnd || isInPast) shown.current.last = last;
  const newer = messages.filter(({ sequence, from }) => sequence > shown.current.last && from !== self).length;
  const toEnd = (): void => {
    if (log.current !== null && chat.isAtEnd.peek()) log.current.scrollTop = log.current.scrollHeight;
  };
  useLayoutEffect(() => {
    const { current: element } = log;
    if (element === null) return;
    const { first: before, height } = shown.current;
    if (!isAtEnd && first < before) element.scrollTop += element.scrollHeight - height;
    shown.current = { ...shown.current, first, height: element.scrollHeight };
    toEnd();
  });
  useLayoutEffect(() => {
    if (at !== undefined && first > 0) document.getElementById(`message-${at}`)?.scrollIntoView({ block: 'center' });
  }, [at, first > 0]);
  useEffect(() => {
    if (log.current === null) return undefined;
    // The keyboard of a phone, or a longer text in the field, makes it smaller.
    const observer = new ResizeObserver(toEnd);
    observer.observe(log.current);
    return () => observer.disconnect();
  }, []);
  const remove = (message: Message): void => {
    if (confirm('Delete this message for everybody?')) void chat.remove(message);
  };
  const noteScroll = (): void => {
    const { scrollTop = 0, clientHeight = 0, scrollHeight = 0 } = log.current ?? {};
    const isUp = scrollTop < shown.current.top;
    shown.current.top = scrollTop;
    // Messages may have come since the scroll to the end, so only a scroll upwards leaves it.
    const toRead = scrollHeight - scrollTop - clientHeight;
    if (isInPast && !isUp && toRead < startPx) void chat.later();
    else if (!isInPast && toRead < endPx) chat.isAtEnd.value = true;
    else if (isUp) chat.isAtEnd.value = false;
    if (isUp && scrollTop < startPx) void chat.earlier();
  };
  return (
    <>
      <div class="messages" role="log" aria-label="Messages" tabIndex={0} ref={log} onScroll={noteScroll}>
        {first > 1 && <button onClick={() => void chat.earlier()}>Show earlier messages</button>}
        {messages.length === 0 && waiting.length === 0 && <NoMessages chat={chat} />}
        {messages.map((message, index) => (
          <OneMessage
            key={message.sequence}
            {...{ chat, message, self }}
            before={messages[index - 1]}
            isWanted={message.sequence === at}
            remove={message.from === self && !message.deleted ? () => remove(message) : undefined}
          />
        ))}
        {waiting.map((one) => (
          <Waiting key={one.id} chat={chat} one={one} />
        ))}
      </div>
      {!isAtEnd && (
        <button class="to-end" onClick={() => chat.toEnd()}>
          {newer === 0 ? 'To the newest message' : `${newer} new ${newer === 1 ? 'message' : 'messages'}`} ↓
        </button>
      )}
    </>
  );
}

function NoMessages({ chat }: { readonly chat: ChatStore }): JSX.Element {
  return <p class="empty">{chat.isLoaded.value ? 'No messages yet.' : 'Waiting for the messages …'}</p>;
}

/** A message that no server has confirmed. */
function Waiting({ chat, one }: { readonly chat: ChatStore; readonly one: Unsent }): JSX.Element {
  const { text, problem } = one;
  return (
    <article class="message waiting">
      <p dir="auto">{text}</p>
      {problem === undefined ? (
        <span class="faint">sending …</span>
      ) : (
        <p role="alert">
          Not sent: {problem} <button onClick={() => chat.sendAgain(one)}>Send again</button>{' '}
          <button onClick={() => chat.edit(one)}>Edit</button>
        </p>
      )}
    </article>
  );
}

interface OneMessageProps {
  readonly chat: ChatStore;
  readonly message: Message;
  readonly before: Message | undefined;
  readonly self: string;
  /** Somebody has looked for it. */
  readonly isWanted?: boolean;
  /** Where it stands. */
  readonly place?: JSX.Element;
  readonly remove?: (() => void) | undefined;
}

/** Messages of one person within this time have one heading. */
const sameSpeechMs = 300_000;

function OneMessage({ chat, message, before, self, isWanted, place, remove }: OneMessageProps): JSX.Element {
  const { from, text, at, deleted, sequence } = message;
  const isNewDay = before === undefined || new Date(before.at).toDateString() !== new Date(at).toDateString();
  const follows = place === undefined && !isNewDay && before?.from === from && at - before.at < sameSpeechMs;
  const details = chat.details.value;
  // Among the results of a search, the id of a conversation is not known. Its files are then shown as text.
  const folder = folderOf(details ?? { id: message.room });
  const parts = partsOf(text, { people: chat.people.value, folder });
  return (
    <>
      {isNewDay && <h3 class="day">{timeText('day', at)}</h3>}
      <article class="message" id={`message-${sequence}`} data-wanted={isWanted || undefined}>
        {remove !== undefined && (
          <button class="quiet" onClick={remove} aria-label={`Delete your message of ${timeText('time', at)}`}>
            Delete
          </button>
        )}
        <header class={follows ? 'sr' : undefined}>
          <strong>{from}</strong>
          <time dateTime={new Date(at).toISOString()} title={timeText('both', at)}>
            {timeText('time', at)}
          </time>
          {place}
        </header>
        {deleted ? (
          <p class="faint">This message was deleted.</p>
        ) : (
          <div class="text" dir="auto">
            {parts.map((part, index) => (
              <OnePart key={index} part={part} self={self} />
            ))}
          </div>
        )}
      </article>
    </>
  );
}

function OnePart({ part, self }: { readonly part: Part; readonly self: string }): JSX.Element {
  switch (part.kind) {
    case 'code':
      return <code>{part.text}</code>;
    case 'block':
      return <pre tabIndex={0}>{part.text}</pre>;
    case 'link':
      return (
        <a href={part.text} target="_blank" rel="noopener noreferrer">
          {part.text}
        </a>
      );
    case 'mention':
      return (
        <a
          class="mention"
          data-self={part.name.toLowerCase() === self.toLowerCase() || undefined}
          href={hashOf({ part: 'chat', room: part.text })}
        >
          {part.text}
        </a>
      );
    case 'file':
      return <Shared file={part} />;
    default:
      return <>{part.text}</>;
  }
}

const pictureName = /\.(?:png|jpe?g|gif|webp|avif)$/i;

/** A file in a message. The place for a picture has its size before the picture is there, so that nothing jumps. */
function Shared({ file: { path, name, version, size } }: { readonly file: SharedFile }): JSX.Element {
  const [isLarge, setLarge] = useState(false);
  const [isMissing, setMissing] = useState(false);
  const url = fileUrl(path, version);
  if (isMissing) return <span class="faint">The picture {name} cannot be loaded.</span>;
  if (size === undefined || !pictureName.test(name))
    return (
      <a class="shared" href={url} download={name}>
        {name}
      </a>
    );
  const scale = isLarge ? 1 : Math.min(1, 420 / size.width, 300 / size.height);
  const [width, height] = [size.width, size.height].map((pixels) => Math.max(1, Math.round(pixels * scale)));
  return (
    <button class="picture" aria-label={`${isLarge ? 'Shrink' : 'Enlarge'} ${name}`} onClick={() => setLarge(!isLarge)}>
      <img src={url} alt={name} {...{ width, height }} loading="lazy" onError={() => setMissing(true)} />
    </button>
  );
}
