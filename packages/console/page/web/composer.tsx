// The form below a room's messages, in which the user writes a message, attaches files, and completes names after `@`.
//
// The draft is a single string per room, which the outbox (outbox.ts) stores. A file is uploaded to the room's folder
// as soon as it is attached, and is then added to the end of the draft as a line such as
// `.rooms/general/a.png (version 8, 512 bytes, 80x60)`. `splitDraft` separates these lines from the text, so that the
// form can show them as cards. Sending is blocked until all attachments have been uploaded.
import type { JSX } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { folderOf } from '../../src/web/messages.ts';
import { parseFile, fileLine, joinDraft, nameBefore, splitDraft, type SharedFile } from '../../src/web/text.ts';
import type { ChatStore } from './chat-store.ts';
import { Progress } from './file-panel.tsx';
import type { FileStore } from './file-store.ts';
import { fileUrl } from './requests.ts';
import { Avatar, FileFacts, Icon } from './signs.tsx';

/** The maximum size of a message. It equals the default of the setting `chat.limits.textBytesMax`. */
const textBytesMax = 4_096;
/** The maximum number of names that are suggested after `@`. */
const namesMax = 6;

export interface ComposerProps {
  readonly chat: ChatStore;
  /** Undefined if the node does not offer files in rooms. */
  readonly files: FileStore | undefined;
  readonly room: string;
  /** The name of the logged-in user. */
  readonly self: string;
}

/** Uploads files to the room's folder, and adds each to the draft once it is stored. */
export async function attach(
  { chat, files, room }: Omit<ComposerProps, 'self'>,
  chosen: readonly File[],
): Promise<void> {
  const details = chat.details.value;
  if (files === undefined || details === undefined) {
    chat.outbox.fail(`Nothing is attached, because this page cannot store files for ${room} at the moment.`);
    return;
  }
  const add = async (file: File): Promise<void> => {
    const [size, stored] = await Promise.all([measureSize(file), files.attach(file, folderOf(details))]);
    if (stored === undefined) return;
    const line = fileLine({ ...stored, bytes: file.size, size });
    const draft = splitDraft(chat.outbox.draft(room));
    chat.outbox.setDraft(room, joinDraft({ ...draft, files: [...draft.files, line] }));
    chat.outbox.noteUploaded(line);
  };
  await Promise.all(chosen.map(add));
}

/** Returns a picture's size in pixels, so that readers' pages can reserve space for it. Undefined for other files. */
async function measureSize(file: File): Promise<SharedFile['size']> {
  const picture = file.type.startsWith('image/') ? await createImageBitmap(file).catch(() => undefined) : undefined;
  const size = picture && { width: picture.width, height: picture.height };
  picture?.close();
  return size;
}

/** The form for a new message and its attachments. */
export function Composer(props: ComposerProps): JSX.Element {
  const { chat, files, room } = props;
  const draft = chat.outbox.draft(room);
  const excessBytes = new TextEncoder().encode(draft).length - textBytesMax;
  // Show only the uploads that are attachments for this room. Until its details are loaded, its name serves as its id.
  const folder = folderOf(chat.details.value ?? { id: room });
  const uploads = files?.uploads.value.filter(({ isAttached, name }) => isAttached && name.startsWith(folder)) ?? [];
  const submit = (event: Event): void => {
    event.preventDefault();
    if (draft.trim() === '' || excessBytes > 0 || uploads.length > 0) return;
    chat.send(draft);
    chat.outbox.setDraft(room, '');
  };
  return (
    <form class="composer" onSubmit={submit}>
      <Attached {...props} />
      {uploads.map((upload) => (
        <Progress key={upload.id} upload={upload} />
      ))}
      <Field {...props} submit={submit} />
      {files !== undefined && (
        <label class="button" title="Add files">
          <Icon kind="add" />
          <span class="sr">Add files</span>
          <input
            type="file"
            multiple
            onChange={(event) => {
              void attach(props, [...(event.currentTarget.files ?? [])]);
              event.currentTarget.value = '';
            }}
          />
        </label>
      )}
      <small class="faint hint">Enter sends, Shift+Enter begins a new line</small>
      <button
        class="primary"
        type="submit"
        disabled={excessBytes > 0 || uploads.length > 0}
        // Keep the focus in the text field. Otherwise a phone would close its keyboard.
        onPointerDown={(event) => event.preventDefault()}
      >
        Send
      </button>
      {excessBytes > 0 && <p role="alert">Too long by {excessBytes} bytes.</p>}
    </form>
  );
}

/** Lists the draft's attachments. Removing one also erases its file, if that was uploaded for this draft. */
function Attached({ chat, files, room }: ComposerProps): JSX.Element {
  const draft = splitDraft(chat.outbox.draft(room));
  // Until the session and the messages are known, Remove would leave the file in the room, or erase one that was sent.
  const canErase = files !== undefined && chat.timeline.isLoaded.value;
  // `parseFile` takes a folder only to strip it from `name`, which is not used here, so the folder is left empty.
  const drop = (line: string): void => {
    // A move can leave a copy of the draft on two nodes, and the user may have sent the other copy.
    const isSent = chat.timeline.messages.value.some(({ text }) => text.split('\n').includes(line));
    if (chat.outbox.isUploaded(line) && !isSent) void files?.discard(parseFile(line, ''));
    chat.outbox.setDraft(room, joinDraft({ ...draft, files: draft.files.filter((one) => one !== line) }));
  };
  return (
    <ul class="attached" aria-label="Files of this message">
      {draft.files.map((line) => {
        const { path, version, bytes, size } = parseFile(line, '');
        return (
          <li key={line} class="file-card">
            <FileFacts
              name={path.split('/').at(-1) ?? ''}
              bytes={bytes}
              picture={size && <img src={fileUrl(path, version)} alt="" />}
            />
            <button type="button" class="quiet" disabled={!canErase} onClick={() => drop(line)}>
              Remove
            </button>
          </li>
        );
      })}
    </ul>
  );
}

/** The text field. While the user types a name after `@`, it suggests matching names. */
function Field({ submit, ...props }: ComposerProps & { readonly submit: (event: Event) => void }): JSX.Element {
  const { chat, room, self } = props;
  const draft = splitDraft(chat.outbox.draft(room));
  const field = useRef<HTMLTextAreaElement>(null);
  // The position of the caret after the last input. Setting it to 0 closes the suggestions.
  const [caret, setCaret] = useState(0);
  // The index of the highlighted suggestion.
  const [chosen, setChosen] = useState(0);
  // If the caret is in a mention such as `@bo`, `typed` is `bo` and `start` is the index after the `@`.
  const mention = nameBefore(draft.text, caret);
  const names = mention === undefined ? [] : namesFor(chat, mention.typed, self);

  // Assume that a device with a mouse or trackpad has a physical keyboard. An on-screen keyboard has no Shift+Enter and
  // covers the messages, so on other devices Enter does not send and the field is not focused automatically.
  const hasKeyboard = matchMedia('(any-pointer: fine)').matches;
  // This is a layout effect, so that no key is lost when this field replaces the one that is shown after a move.
  useLayoutEffect(() => {
    // A room can open automatically, so do not steal the focus from another field or a dialog.
    if (!hasKeyboard || document.activeElement?.matches('input, dialog[open] *')) return;
    field.current?.focus();
    field.current?.setSelectionRange(draft.text.length, draft.text.length);
  }, []);

  const setText = (text: string): void => chat.outbox.setDraft(room, joinDraft({ ...draft, text }));
  // Replaces the partly typed name with `name` and a space. The caret can be moved there only after the next render.
  const complete = (name = ''): void => {
    if (mention === undefined) return;
    setText(`${draft.text.slice(0, mention.start)}${name} ${draft.text.slice(caret)}`);
    setCaret(0);
    const end = mention.start + name.length + 1;
    requestAnimationFrame(() => field.current?.setSelectionRange(end, end));
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (isForInputMethod(event)) return;
    if (event.key === 'Escape') setCaret(0);
    else if (names.length > 0 && step !== undefined) setChosen((chosen + step + names.length) % names.length);
    else if (names.length > 0 && ['Enter', 'Tab'].includes(event.key)) complete(names[chosen]);
    else if (event.key === 'Enter' && !event.shiftKey && hasKeyboard) submit(event);
    else return;
    event.preventDefault();
  };
  return (
    <>
      {names.length > 0 && <Names names={names} chosen={chosen} choose={complete} />}
      <label class="sr" for="text">
        Message to {room}
      </label>
      <textarea
        id="text"
        ref={field}
        rows={1}
        dir="auto"
        placeholder={`Write to ${room.replace(/^@/, '')}`}
        aria-autocomplete="list"
        {...(names.length > 0 && { 'aria-controls': 'names', 'aria-activedescendant': `name-${chosen}` })}
        value={draft.text}
        onInput={({ currentTarget: { value, selectionStart } }) => {
          setText(value);
          setCaret(selectionStart);
          setChosen(0);
        }}
        onBlur={() => setCaret(0)}
        onKeyDown={onKeyDown}
        onPaste={(event) => {
          const pasted = event.clipboardData === null ? [] : filesToUpload(event.clipboardData);
          if (pasted.length === 0) return;
          event.preventDefault();
          void attach(props, pasted);
        }}
      />
    </>
  );
}

/** Browsers report this key code for any key that an input method editor (IME) has handled. */
const inputMethodKeyCode = 229;

/**
 * Whether a key press belongs to an IME, where Enter confirms a word and must not send the message. `isComposing` is
 * not enough, because Safari reports that Enter after the composition has ended.
 */
function isForInputMethod({ isComposing, keyCode }: KeyboardEvent): boolean {
  return isComposing || keyCode === inputMethodKeyCode;
}

/**
 * Returns the files to attach for a paste. Office programs copy formatted text together with a picture of it. In that
 * case the user wants the text, so this returns no files.
 */
function filesToUpload(clipboard: DataTransfer): readonly File[] {
  const files = [...clipboard.files];
  const arePictures = files.every(({ type }) => type.startsWith('image/'));
  return files.length > 0 && arePictures && hasFormattedText(clipboard) ? [] : files;
}

function hasFormattedText(clipboard: DataTransfer): boolean {
  if (clipboard.getData('text/plain').trim() === '') return false;
  if (!clipboard.types.includes('text/html')) return clipboard.types.includes('text/rtf');
  // A picture that is copied from a web page has HTML without any text, and its URL as plain text.
  const { body } = new DOMParser().parseFromString(clipboard.getData('text/html'), 'text/html');
  return body.textContent.trim() !== '';
}

interface NamesProps {
  readonly names: readonly string[];
  /** The index of the highlighted name, which Enter or Tab inserts. */
  readonly chosen: number;
  readonly choose: (name: string) => void;
}

function Names({ names, chosen, choose }: NamesProps): JSX.Element {
  return (
    <ul id="names" role="listbox" aria-label="People">
      {names.map((name, index) => (
        <li
          key={name}
          id={`name-${index}`}
          role="option"
          aria-selected={index === chosen}
          onPointerDown={(event) => {
            event.preventDefault(); // Keep the focus in the text field.
            choose(name);
          }}
        >
          <Avatar name={name} />
          {name}
        </li>
      ))}
    </ul>
  );
}

/** Returns the other users whose names start with `typed`, with an exact match first, and then the members. */
function namesFor({ details, people }: ChatStore, typed: string, self: string): readonly string[] {
  const all = new Set([...(details.value?.members ?? []), ...people.value]);
  all.delete(self);
  const names = [...all].filter((name) => name.toLowerCase().startsWith(typed.toLowerCase()));
  const isExact = (name: string): number => Number(name.length === typed.length);
  return names.toSorted((a, b) => isExact(b) - isExact(a)).slice(0, namesMax);
}
