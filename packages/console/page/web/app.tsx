// The top-level components of the web page on which people chat and share files. They render the stores that main.tsx
// creates, and choose the view from the URL and the session.
import type { ReadonlySignal } from '@preact/signals';
import type { JSX } from 'preact';
import { hashOf, type Place } from '../../src/web/place.ts';
import type { Theme } from '../browser.ts';
import { Logo } from '../icons.tsx';
import { SkipLink } from '../skip-link.tsx';
import { Account, Invited, Login } from './account.tsx';
import { Banners } from './banners.tsx';
import { ChatPanel } from './chat-panel.tsx';
import type { ChatStore } from './chat-store.ts';
import { Composer } from './composer.tsx';
import { FilePanel } from './file-panel.tsx';
import type { FileStore } from './file-store.ts';
import { isLoggingOut } from './logout.ts';
import { Waiting as WaitingMessage } from './message.tsx';
import type { Outbox } from './outbox.ts';
import type { SessionStore } from './session.ts';

/** The state of the page, and the actions that concern all of it. */
interface Page {
  readonly place: ReadonlySignal<Place>;
  readonly sessions: SessionStore;
  readonly chat: ChatStore;
  readonly outbox: Outbox;
  readonly files: FileStore;
  /** The account whose input has just come from another node, until this node has said who is logged in. */
  readonly arrivedAs: ReadonlySignal<string | undefined>;
  readonly theme: ReadonlySignal<Theme>;
  readonly toggleTheme: () => void;
  /** Moves to the same page on another node. */
  readonly moveNow: () => void;
  readonly logOut: () => void;
}

/** The text for each state of the permission to notify, except `default`, in which the page offers to ask for it. */
const notificationTexts = {
  granted: 'This browser notifies you of mentions and direct messages while the page is open.',
  denied: 'This browser blocks notifications of this page. You can change this in its settings.',
  missing: 'Notifications need a browser that supports them, and a page with HTTPS.',
};

/** The frame of the page: the header, the banners that report an outage, and the content. */
export function WebApp({ page }: { readonly page: Page }): JSX.Element {
  const { place, sessions, chat, outbox, files, theme, toggleTheme, moveNow, logOut } = page;
  const session = sessions.session.value;
  const permission = chat.mentions.notifier.permission.value;
  const showsFiles = place.value.part === 'files';
  const showsTeamFiles = place.value.part === 'files' && place.value.room === undefined;
  return (
    <>
      <SkipLink />
      <header class="top">
        <h1>
          <Logo /> grp
        </h1>
        {session?.files === true && (
          <nav aria-label="Pages">
            <a href={hashOf({ part: 'chat', room: undefined })} aria-current={showsTeamFiles ? undefined : 'page'}>
              Chat
            </a>
            <a href={hashOf({ part: 'files' })} aria-current={showsTeamFiles ? 'page' : undefined}>
              Team files
            </a>
          </nav>
        )}
        <span class="spring" />
        {session && (
          <Account name={session.name} store={sessions} rooms={chat.rooms.value}>
            <p class="row">
              <button onClick={toggleTheme}>{theme.value === 'dark' ? 'Light' : 'Dark'} colours</button>
              {permission === 'default' && (
                <button onClick={() => void chat.mentions.notifier.ask()}>
                  Notify me of mentions and direct messages
                </button>
              )}
            </p>
            {permission !== 'default' && <p class="faint">{notificationTexts[permission]}</p>}
          </Account>
        )}
        {session && <button onClick={logOut}>Log out</button>}
      </header>
      <Banners {...{ sessions, outbox, files, showsFiles, moveNow }} />
      <main id="main" tabIndex={-1} class="web">
        <Content page={page} />
      </main>
    </>
  );
}

/** Shows the view that the URL selects, or the login form if that view needs a session and there is none. */
function Content({ page }: { readonly page: Page }): JSX.Element {
  const { place, sessions, chat, files } = page;
  const { value } = place;
  const session = sessions.session.value;
  // `session` is null if nobody is logged in. It is undefined until the node has responded, and after a session ends.
  if (session === undefined) return <Waiting page={page} />;
  if (value.part === 'invitation') return <Invited store={sessions} token={value.token} />;
  if (session === null) return <Login store={sessions} />;
  const hasRoomFiles = session.roomFiles;
  // `session.files` says whether the node offers the team files, which belong to no room. If the requested kind of
  // files is not offered, show the chat instead.
  if (value.part === 'files' && (value.room === undefined ? session.files : hasRoomFiles)) {
    return <FilePanel key={value.room} store={files} room={value.room} />;
  }
  const { room, at } = value.part === 'chat' ? value : { room: undefined, at: undefined };
  const searched = value.part === 'search' ? value.text : undefined;
  return <ChatPanel {...{ chat, room, at, searched, self: session.name }} files={hasRoomFiles ? files : undefined} />;
}

/** The content while the page does not know who is logged in. After a move, the user can go on writing meanwhile. */
function Waiting({ page }: { readonly page: Page }): JSX.Element {
  const { place, chat, outbox, arrivedAs } = page;
  const { value } = place;
  if (isLoggingOut.value) {
    return (
      <p class="empty" role="status">
        Logging out … Keep this tab open until a server has confirmed it and the login form appears.
      </p>
    );
  }
  const self = arrivedAs.value;
  const room = value.part === 'chat' ? value.room : undefined;
  return (
    <>
      <p class="empty">One moment …</p>
      {self !== undefined && room !== undefined && (
        <section aria-label="Your messages">
          {outbox.unsent.map((one) => (
            <WaitingMessage key={one.id} {...{ chat, one, self }} />
          ))}
          <Composer {...{ chat, room, self }} files={undefined} />
        </section>
      )}
    </>
  );
}
