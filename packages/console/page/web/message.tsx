// Renders a single chat message for chat-panel.tsx: `OneMessage` for a stored message, and `Waiting` for one that is
// still in the outbox, the page's queue of unsent messages. `partsOf` splits a message's text into plain text, code,
// links, mentions and files, and `OnePart` renders each of these parts.
//
// An attachment is a line of the text that names a file in the room's folder of the file store. `self` is the name of
// the logged-in user, and the CSS class `sr` hides an element from everyone but screen readers.
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { folderOf, timeText, type Message } from '../../src/web/messages.ts';
import { hashOf } from '../../src/web/place.ts';
import { parseFolder, partsOf, plainText, type Part, type SharedFile } from '../../src/web/text.ts';
import { handedOver, type Unsent } from '../../src/web/written.ts';
import { sizeText } from '../../src/words.ts';
import type { ChatStore } from './chat-store.ts';
import { Download } from './download.tsx';
import { fileUrl } from './requests.ts';
import { Avatar, FileFacts } from './signs.tsx';

/** Shows a message that no server has confirmed. If it was refused, the user can send it again or edit it. */
export function Waiting({
  chat,
  one,
  self,
}: {
  readonly chat: ChatStore;
  readonly one: Unsent;
  readonly self: string;
}): JSX.Element {
  const { text, problem } = one;
  return (
    <article class="message waiting" tabIndex={-1}>
      <Avatar name={self} />
      <header>
        <strong>{self}</strong>
      </header>
      <p dir="auto">{plainText(text)}</p>
      {problem === undefined ? (
        <span class="faint">sending …</span>
      ) : (
        <p role="alert">
          {problem === handedOver ? 'Not confirmed' : 'Not sent'}: {problem}{' '}
          <button onClick={() => chat.sender.sendAgain(one)}>Send again</button>{' '}
          <button onClick={() => chat.sender.edit(one)}>Edit</button>
        </p>
      )}
    </article>
  );
}

interface OneMessageProps {
  readonly chat: ChatStore;
  readonly message: Message;
  /** The preceding message, which decides whether this one needs a date heading and a header of its own. */
  readonly before: Message | undefined;
  readonly self: string;
  /** Whether to highlight the message, because the user has followed a link to it. */
  readonly isWanted?: boolean;
  /** A link to the message in its room. It is given when the message is shown as a search result. */
  readonly place?: JSX.Element;
}

/** A message that follows one by the same author within this time is shown without an avatar and header. */
const groupingMs = 300_000;

/**
 * Shows a stored message. Its links and buttons are tab stops only while the focus is inside it, so that one press of
 * Tab skips the whole list of messages.
 */
export function OneMessage({ chat, message, before, self, isWanted, place }: OneMessageProps): JSX.Element {
  const { from, text, at, deleted, sequence } = message;
  const [hasFocus, setFocus] = useState(false);
  const tabIndex = hasFocus ? 0 : -1;
  const isNewDay = before === undefined || new Date(before.at).toDateString() !== new Date(at).toDateString();
  const isGrouped = place === undefined && !isNewDay && before?.from === from && at - before.at < groupingMs;
  const details = chat.details.value;
  // Only files in the room's folder are shown as attachments. Without the room's details, as in search results, the
  // folder is inferred from the message.
  const folder = details === undefined ? parseFolder(message) : folderOf(details);
  const parts = withoutExtraBreaks(partsOf(text, { people: chat.people.value, folder }));

  const remove = ({ currentTarget }: Event): void => {
    if (!confirm('Delete this message for everybody?')) return;
    // The Delete button is about to disappear, so move the focus to the message.
    (currentTarget as HTMLElement).closest('article')?.focus();
    // A line without a version only mentions a file, whose content may be anybody's by now.
    const files = parts.filter((part) => part.kind === 'file').filter(({ version }) => version !== undefined);
    const names = files.map(({ name }) => name).join(', ');
    void chat.remove(message, files.length > 0 && confirm(`Also delete ${names} from the room's files?`) ? files : []);
  };
  return (
    <>
      {isNewDay && <h3 class="day">{timeText('day', at)}</h3>}
      <article
        class="message"
        id={`message-${sequence}`}
        data-wanted={isWanted || undefined}
        tabIndex={-1}
        onFocusIn={() => setFocus(true)}
        onFocusOut={({ currentTarget, relatedTarget }) =>
          setFocus(currentTarget.contains(relatedTarget as Node | null))
        }
      >
        {!isGrouped && <Avatar name={from} />}
        <header class={isGrouped ? 'sr' : undefined}>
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
              <OnePart key={index} {...{ chat, part, self, tabIndex }} />
            ))}
          </div>
        )}
        {from === self && !deleted && place === undefined && (
          <button
            class="action"
            tabIndex={tabIndex}
            onClick={remove}
            aria-label={`Delete your message of ${timeText('time', at)}`}
          >
            Delete
          </button>
        )}
      </article>
    </>
  );
}

/** Removes the line break after each file and code block. These end their line anyway, so it would add a blank line. */
function withoutExtraBreaks(parts: readonly Part[]): readonly Part[] {
  return parts.map((part, index) =>
    part.kind === 'text' && ['file', 'block'].includes(parts[index - 1]?.kind ?? '')
      ? { ...part, text: part.text.replace(/^\n/, '') }
      : part,
  );
}

interface PartProps {
  readonly chat: ChatStore;
  readonly part: Part;
  readonly self: string;
  readonly tabIndex: number;
}

/**
 * Renders one part of a message. Code, links and mentions have their own `dir`, which makes the browser skip them when
 * it detects the direction of the message. That way, "@bob مرحبا" runs from right to left.
 */
function OnePart({ chat, part, self, tabIndex }: PartProps): JSX.Element {
  switch (part.kind) {
    case 'code':
      return <code dir="auto">{part.text}</code>;
    case 'block':
      return <pre dir="auto">{part.text}</pre>;
    case 'link':
      return (
        <a href={part.text} dir="ltr" target="_blank" rel="noopener noreferrer" tabIndex={tabIndex}>
          {part.text}
        </a>
      );
    case 'mention':
      return (
        <a
          class="mention"
          dir="ltr"
          data-self={part.name.toLowerCase() === self.toLowerCase() || undefined}
          href={hashOf({ part: 'chat', room: part.text })}
          tabIndex={tabIndex}
        >
          {part.text}
        </a>
      );
    case 'file':
      return <Attachment chat={chat} file={part} tabIndex={tabIndex} />;
    default:
      return <>{part.text}</>;
  }
}

const pictureName = /\.(?:png|jpe?g|gif|webp|avif)$/i;
const pictureRetryMs = 15_000;

/**
 * Shows an attachment, as a picture if possible and otherwise as a download link. A picture gets its dimensions before
 * it has loaded, so that the layout does not jump.
 */
function Attachment({
  chat,
  file,
  tabIndex,
}: Pick<PartProps, 'chat' | 'tabIndex'> & { readonly file: SharedFile }): JSX.Element {
  const { path, name, version, bytes, size } = file;
  const [isLarge, setLarge] = useState(false);
  const [isMissing, setMissing] = useState(false);
  const url = fileUrl(path, version);
  // The picture may have failed because of an outage, so try again while it is missing.
  useEffect(() => {
    if (!isMissing) return undefined;
    const probe = Object.assign(new Image(), { onload: () => setMissing(false) });
    const timer = setInterval(() => (probe.src = url), pictureRetryMs);
    return () => clearInterval(timer);
  }, [isMissing]);
  if (isMissing) return <span class="file-card faint">The picture {name} cannot be loaded.</span>;
  if (size === undefined || !pictureName.test(name)) {
    return (
      <Download class="file-card" {...{ path, version, tabIndex }} fail={(text) => chat.outbox.fail(text)}>
        <FileFacts name={name} bytes={bytes} />
      </Download>
    );
  }
  // Until the user enlarges the picture, shrink it to fit into 420 × 300 pixels.
  const scale = isLarge ? 1 : Math.min(1, 420 / size.width, 300 / size.height);
  const [width, height] = [size.width, size.height].map((pixels) => Math.max(1, Math.round(pixels * scale)));
  return (
    <figure>
      <button
        class="picture"
        aria-label={`${isLarge ? 'Shrink' : 'Enlarge'} ${name}`}
        tabIndex={tabIndex}
        onClick={() => setLarge(!isLarge)}
      >
        <img src={url} alt={name} {...{ width, height }} loading="lazy" onError={() => setMissing(true)} />
      </button>
      <figcaption class="faint">
        {name}
        {bytes !== undefined && ` · ${sizeText(bytes)}`}
      </figcaption>
    </figure>
  );
}
