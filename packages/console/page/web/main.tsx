// The entry point of the web page on which people chat and share files. It creates the stores, connects them to the
// browser's events, and renders the page.
//
// The state lives in Preact signals, which the components read:
// - `place` is the view that the URL's fragment selects: a room, files, a search or an invitation. The page navigates
//   by changing `location.hash`.
// - `sessions` (session.ts) knows who is logged in and whether the node responds. If the node stays unreachable, the
//   page moves to another node (mover.ts), and carries the unsent messages along in the URL.
// - `chat` (chat-store.ts) holds rooms and messages, and `outbox` (outbox.ts) holds drafts, unsent messages and the
//   reports of failed actions.
// - `files` (file-store.ts) holds the listing of files and the uploads.
import { effect, signal } from '@preact/signals';
import { type JSX, render } from 'preact';
import { firstRoom } from '../../src/web/messages.ts';
import { hashOf, parsePlace } from '../../src/web/place.ts';
import { parsePendingInput, queryOf } from '../../src/web/written.ts';
import { createTheme, firstThere } from '../browser.ts';
import { Logo } from '../icons.tsx';
import { SkipLink } from '../skip-link.tsx';
import { Account, Invited, Login } from './account.tsx';
import { Banners } from './banners.tsx';
import { Composer } from './composer.tsx';
import { carryTicket, isLoggingOut, logoutKey } from './logout.ts';
import { Waiting as WaitingMessage } from './message.tsx';
import { createMover } from './mover.ts';
import { pause } from './requests.ts';
import { createSession } from './session.ts';
import { ChatPanel } from './chat-panel.tsx';
import { ChatStore } from './chat-store.ts';
import { FilePanel } from './file-panel.tsx';
import { FileStore } from './file-store.ts';
import { Outbox } from './outbox.ts';
// oxlint-disable-next-line import/no-unassigned-import -- a style sheet has nothing to assign
import '../style.css';
// oxlint-disable-next-line import/no-unassigned-import -- a style sheet has nothing to assign
import './web.css';
// oxlint-disable-next-line import/no-unassigned-import -- a style sheet has nothing to assign
import './chat.css';

/** The text for each state of the permission to notify, except `default`, in which the page offers to ask for it. */
const notificationTexts = {
  granted: 'This browser notifies you of mentions and direct messages while the page is open.',
  denied: 'This browser blocks notifications of this page. You can change this in its settings.',
  missing: 'Notifications need a browser that supports them, and a page with HTTPS.',
};

/** The frame of the page: the header, the banners that report an outage, and the content. */
function WebApp(): JSX.Element {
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
          <Account name={session.name} store={sessions} onDeleted={logOut}>
            <p class="row">
              <button onClick={toggle}>{theme.value === 'dark' ? 'Light' : 'Dark'} colours</button>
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
        <Content />
      </main>
    </>
  );
}

/** Shows the view that the URL selects, or the login form if that view needs a session and there is none. */
function Content(): JSX.Element {
  const { value } = place;
  const session = sessions.session.value;
  // `session` is null if nobody is logged in. It is undefined until the node has responded, and after a session ends.
  if (session === undefined) return <Waiting />;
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
function Waiting(): JSX.Element {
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

const place = signal(parsePlace(location.hash));
const outbox = new Outbox();
/** The account whose input has just come from another node, until this node has said who is logged in. */
const arrivedAs = signal<string | undefined>(undefined);
let pendingInput = parsePendingInput(location.hash);

/** Stores the input that the URL has brought from another node, and only then removes it from the URL. */
function receiveInput(name: string | undefined): void {
  if (pendingInput === undefined || name === undefined) return;
  const outcome = outbox.receive(pendingInput, name);
  if (outcome !== 'known') arrivedAs.value = name;
  if (outcome !== 'known' && pendingInput.ticket !== undefined) carryTicket(pendingInput.ticket);
  if (outcome !== 'unstored') history.replaceState(null, '', hashOf(place.peek()));
  pendingInput = undefined;
}
receiveInput(pendingInput?.name);

/**
 * Loads the page afresh after a session has ended, so that nothing of that user remains in it. It waits for a node that
 * can serve the page, because the browser would otherwise show an error of its own.
 */
async function restart(others: readonly string[]): Promise<void> {
  chat.mentions.notifier.closeAll();
  files.abandon();
  // Reset the URL, which would reveal the previous user's room or search to the next user.
  if (place.value.part !== 'invitation') history.replaceState(null, '', hashOf({ part: 'chat', room: undefined }));
  for (;;) {
    // A proxy responds even while the node behind it is down, so check the status.
    const probe = await fetch('/livez', { signal: AbortSignal.timeout(3_000) }).catch(() => undefined);
    if (probe?.ok === true) return location.reload();
    const url = await firstThere(others);
    if (url !== undefined) return location.replace(`${url}/${location.hash}`);
    await pause();
  }
}

/** Gives up the uploads and changes that are still running as the page is left, so that the next page reports them. */
function abandonRequests(): void {
  files.abandon();
  outbox.abandon();
}

function logOut(): void {
  outbox.clear();
  files.abandon();
  history.replaceState(null, '', hashOf({ part: 'chat', room: undefined }));
  sessions.logOut();
}

const sessions = createSession({ restart: (others) => void restart(others) });
// Open the user's outbox before the chat starts to send from it. Input that names no author goes to whoever logs in.
sessions.session.subscribe((session) => {
  if (session === undefined) return;
  receiveInput(session?.name);
  arrivedAs.value = undefined;
  if (session !== null) outbox.open(session);
});
const chat = new ChatStore(sessions, outbox);
const files = new FileStore(sessions, outbox);
const moveNow = createMover(sessions, {
  pack() {
    abandonRequests();
    return hashOf(place.value) + queryOf(outbox.pack());
  },
  // Uploads cannot move to another node, and neither can what the user has typed into a dialog or the search field.
  isBound: () => files.uploads.value.length > 0 || document.querySelector('dialog[open], [data-unsaved]') !== null,
});
const { theme, toggle } = createTheme();

// Notice when the session may have ended elsewhere: in another tab, while the page was in the browser's back/forward
// cache, or while it was hidden.
addEventListener('storage', ({ key, newValue }) => {
  if (key === logoutKey && newValue !== null && sessions.session.value) sessions.end();
});
addEventListener('pageshow', ({ persisted }) => {
  if (persisted) sessions.end();
});
document.addEventListener('visibilitychange', () => {
  if (!document.hidden && sessions.session.value !== undefined) void sessions.refresh();
});

// An upload does not survive the page, so ask before leaving it.
addEventListener('beforeunload', (event) => {
  if (files.uploads.value.length > 0) event.preventDefault();
});
addEventListener('pagehide', abandonRequests);

// Keep `place` in step with the URL, and the chat's current room in step with `place`.
addEventListener('hashchange', () => (place.value = parsePlace(location.hash)));
effect(() => {
  const { value } = place;
  if (value.part === 'chat') chat.open(value.room, value.at);
  else chat.open(undefined);
});

// If the URL names no room, open one automatically. A narrow screen shows either the sidebar or a room, so there this
// happens only after a login. Otherwise the user could never get back to the sidebar.
const narrow = matchMedia('(max-width: 720px)');
let isAfterLogin = false;
effect(() => {
  const [{ value }, session, rooms] = [place, sessions.session.value, chat.rooms.value];
  if (session === null) isAfterLogin = true;
  if (!session || !chat.hasRooms.value) return;
  // Opening a room joins it. Except after a login, consider only joined rooms, so that the user does not rejoin a room
  // that they have just left.
  const room = firstRoom(isAfterLogin ? rooms : narrow.matches ? [] : rooms.filter(({ joined }) => joined));
  isAfterLogin = false;
  // Check the URL too, because `place` lags behind it until `hashchange` fires.
  const isUnchosen = [value, parsePlace(location.hash)].every((one) => one.part === 'chat' && one.room === undefined);
  if (isUnchosen && room !== undefined) location.replace(hashOf({ part: 'chat', room }));
});

// Ignore files that are dropped outside a drop target. By default, the browser would leave this page to show the file.
for (const type of ['dragover', 'drop'] as const) {
  addEventListener(type, (event) => {
    if (event.defaultPrevented || event.dataTransfer?.types.includes('Files') !== true) return;
    event.preventDefault();
    event.dataTransfer.dropEffect = 'none';
  });
}

// Show the number of unread messages in the tab's title.
effect(() => {
  const unread = chat.rooms.value.reduce((sum, room) => sum + room.unread, 0);
  document.title = unread > 0 && sessions.session.value ? `(${unread}) grp` : 'grp';
});

const root = document.getElementById('app');
if (root !== null) {
  // When a phone shows its keyboard, Safari moves the page up instead of shrinking it. So fit the page to the visible
  // area ourselves, unless the user has zoomed.
  visualViewport?.addEventListener('resize', () => {
    const { height = 0, scale = 1 } = visualViewport ?? {};
    root.style.height = scale === 1 ? `${height}px` : '';
    if (scale === 1) scrollTo(0, 0);
  });
  root.replaceChildren();
  render(<WebApp />, root);
}
