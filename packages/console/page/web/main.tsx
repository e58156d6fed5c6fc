// The entry point of the web page on which people chat and share files. It creates the stores, connects them to the
// browser's events, and renders the page (app.tsx).
//
// The state lives in Preact signals, which the components read:
// - `place` is the view that the URL's fragment selects: a room, files, a search or an invitation. The page navigates
//   by changing `location.hash`.
// - `sessions` (session.ts) knows who is logged in and whether the node responds. If the node stays unreachable, the
//   page moves to another node (mover.ts), and carries the unsent messages along in the URL.
// - `chat` (chat-store.ts) holds rooms and messages, and `outbox` (outbox.ts) holds drafts, unsent messages and the
//   reports of failed actions.
// - `files` (file-store.ts) holds the listing of files and the uploads.
import { listText, plural } from '@grp/core/internal';
import { effect, signal } from '@preact/signals';
import { render } from 'preact';
import { firstRoom } from '../../src/web/messages.ts';
import { hashOf, parsePlace } from '../../src/web/place.ts';
import { joinDraft, splitDraft } from '../../src/web/text.ts';
import { parsePendingInput, queryOf, type PendingInput } from '../../src/web/written.ts';
import { createTheme, firstThere } from '../browser.ts';
import { WebApp } from './app.tsx';
import { carryTicket, logoutKey } from './logout.ts';
import { createMover } from './mover.ts';
import { pause } from './requests.ts';
import { createSession, type EndCause } from './session.ts';
import { ChatStore } from './chat-store.ts';
import { FileStore } from './file-store.ts';
import { Outbox } from './outbox.ts';
// oxlint-disable-next-line import/no-unassigned-import -- a style sheet has nothing to assign
import '../style.css';
// oxlint-disable-next-line import/no-unassigned-import -- a style sheet has nothing to assign
import './web.css';
// oxlint-disable-next-line import/no-unassigned-import -- a style sheet has nothing to assign
import './chat.css';

const place = signal(parsePlace(location.hash));
const outbox = new Outbox();
const arrivedAs = signal<string | undefined>(undefined);

// After a move from another node, the URL has the user's input. If it names no author, it goes to whoever logs in.
const carriedInput = parsePendingInput(location.hash);
let unclaimedInput = carriedInput?.name === undefined ? carriedInput : undefined;
if (carriedInput?.name !== undefined) {
  receiveInput(carriedInput, carriedInput.name);
  takeEarlyKeys();
}

const sessions = createSession({ restart: (others, cause) => void restart(others, cause) });
// Open the user's outbox before the chat starts to send from it.
sessions.session.subscribe((session) => {
  if (session === undefined) return;
  if (session !== null && unclaimedInput !== undefined) {
    receiveInput(unclaimedInput, session.name);
    unclaimedInput = undefined;
  }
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
const { theme, toggle: toggleTheme } = createTheme();

watchForEndedSession();
guardRequests();
followUrl();
openFirstRoom();
ignoreStrayDrops();
showUnreadInTitle();

const root = document.getElementById('app');
if (root !== null) {
  fitAboveKeyboard(root);
  root.replaceChildren();
  const page = { place, sessions, chat, outbox, files, arrivedAs, theme, toggleTheme, moveNow, logOut };
  render(<WebApp page={page} />, root);
}

/** Stores the input that the URL has brought from another node, and only then removes it from the URL. */
function receiveInput(input: PendingInput, name: string): void {
  const outcome = outbox.receive(input, name);
  arrivedAs.value = name;
  if (outcome !== 'known' && input.ticket !== undefined) carryTicket(input.ticket);
  if (outcome !== 'unstored') history.replaceState(null, '', hashOf(place.peek()));
}

/** Appends to the room's draft what the user has typed into the field of web.html while this script was loading. */
function takeEarlyKeys(): void {
  const [at, typed] = [place.peek(), document.querySelector<HTMLTextAreaElement>('#early-text')?.value ?? ''];
  if (at.part !== 'chat' || at.room === undefined || typed === '') return;
  const draft = splitDraft(outbox.draft(at.room));
  outbox.setDraft(at.room, joinDraft({ ...draft, text: draft.text + typed }));
}

/**
 * Loads the page afresh after a session has ended, so that nothing of that user remains in it. It waits for a node that
 * can serve the page, because the browser would otherwise show an error of its own.
 */
async function restart(others: readonly string[], cause: EndCause | undefined): Promise<void> {
  chat.mentions.notifier.closeAll();
  if (cause === 'deleted') outbox.clear();
  files.abandon();
  if (place.value.part !== 'invitation') resetUrl();
  // The history's state survives the reload, and lets the login form explain itself.
  history.replaceState(cause, '');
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

/** Logs out, but asks first if that would discard a message or an upload. */
function logOut(): void {
  const [{ unsent }, uploads] = [outbox, files.uploads.value];
  const rooms = listText([...new Set(unsent.map(({ room }) => room))]);
  const losses = [
    ...(unsent.length > 0 ? [`${plural(unsent.length, 'unsent message')} to ${rooms}`] : []),
    ...(uploads.length > 0 ? [plural(uploads.length, 'unfinished upload')] : []),
  ];
  if (losses.length > 0 && !confirm(`Log out and discard ${losses.join(', and ')}?`)) return;
  outbox.clear();
  files.abandon();
  resetUrl();
  sessions.logOut();
}

/** Removes the user's room or search from the URL, which would reveal it to the next user. */
function resetUrl(): void {
  history.replaceState(null, '', hashOf({ part: 'chat', room: undefined }));
}

/**
 * Notices when the session may have ended elsewhere: in another tab, while the page was in the browser's back/forward
 * cache, or while it was hidden.
 */
function watchForEndedSession(): void {
  addEventListener('storage', ({ key, newValue }) => {
    if (key === logoutKey && newValue !== null && sessions.session.value) sessions.end();
  });
  addEventListener('pageshow', ({ persisted }) => {
    if (persisted) sessions.end();
  });
  document.addEventListener('visibilitychange', () => {
    if (!document.hidden && sessions.session.value !== undefined) void sessions.refresh();
  });
}

/** Asks before the user leaves the page during an upload, and abandons the running requests when they do leave. */
function guardRequests(): void {
  addEventListener('beforeunload', (event) => {
    if (files.uploads.value.length > 0) event.preventDefault();
  });
  addEventListener('pagehide', abandonRequests);
}

/** Keeps `place` in step with the URL, and the chat's current room in step with `place`. */
function followUrl(): void {
  addEventListener('hashchange', () => (place.value = parsePlace(location.hash)));
  effect(() => {
    const { value } = place;
    if (value.part === 'chat') chat.open(value.room, value.at);
    else chat.open(undefined);
  });
}

/**
 * Opens a room whenever the URL names none. A narrow screen shows either the sidebar or a room, so there this happens
 * only after a login. Otherwise the user could never get back to the sidebar.
 */
function openFirstRoom(): void {
  const narrow = matchMedia('(max-width: 720px)');
  let isAfterLogin = false;
  effect(() => {
    const [{ value }, session, rooms] = [place, sessions.session.value, chat.rooms.value];
    if (session === null) isAfterLogin = true;
    if (!session || !chat.hasRooms.value) return;
    // Opening a room joins it. Except after a login, consider only joined rooms, so that the user does not rejoin a
    // room that they have just left.
    const room = firstRoom(isAfterLogin ? rooms : narrow.matches ? [] : rooms.filter(({ joined }) => joined));
    isAfterLogin = false;
    // Check the URL too, because `place` lags behind it until `hashchange` fires.
    const isUnchosen = [value, parsePlace(location.hash)].every((one) => one.part === 'chat' && one.room === undefined);
    if (isUnchosen && room !== undefined) location.replace(hashOf({ part: 'chat', room }));
  });
}

/** Ignores files that are dropped outside a drop target. By default, the browser would leave the page to show them. */
function ignoreStrayDrops(): void {
  for (const type of ['dragover', 'drop'] as const) {
    addEventListener(type, (event) => {
      if (event.defaultPrevented || event.dataTransfer?.types.includes('Files') !== true) return;
      event.preventDefault();
      event.dataTransfer.dropEffect = 'none';
    });
  }
}

function showUnreadInTitle(): void {
  effect(() => {
    const unread = chat.rooms.value.reduce((sum, room) => sum + room.unread, 0);
    document.title = unread > 0 && sessions.session.value ? `(${unread}) grp` : 'grp';
  });
}

/**
 * When a phone shows its keyboard, Safari moves the page up instead of shrinking it. So this fits the page to the
 * visible area, unless the user has zoomed.
 */
function fitAboveKeyboard({ style }: HTMLElement): void {
  visualViewport?.addEventListener('resize', () => {
    const { height = 0, scale = 1 } = visualViewport ?? {};
    style.height = scale === 1 ? `${height}px` : '';
    if (scale === 1) scrollTo(0, 0);
  });
}
