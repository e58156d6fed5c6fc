// The small pictures by which people, rooms and files are recognised.
import type { ComponentChildren, JSX } from 'preact';
import { hueOf, initialsOf } from '../../src/web/messages.ts';
import { sizeText } from '../../src/words.ts';

/** A person's initials on a colour that is the same on all pages. */
export function Avatar({ name }: { readonly name: string }): JSX.Element {
  return <span class="avatar" aria-hidden="true" data-initials={initialsOf(name)} style={{ '--hue': hueOf(name) }} />;
}

const paths = {
  open: 'M6.4 2.5 5 13.5M11 2.5 9.6 13.5M3 6h10.5M2.5 10H13',
  closed: 'M5.2 7V5a2.8 2.8 0 0 1 5.6 0v2M3.8 7h8.4v6.5H3.8Z',
  add: 'M8 3v10M3 8h10',
  back: 'M10 3 5 8l5 5',
} as const;

export function Icon({ kind }: { readonly kind: keyof typeof paths }): JSX.Element {
  return (
    <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">
      <path d={paths[kind]} />
    </svg>
  );
}

/** The name of a room or conversation, after a sign that shows who can read it. */
export function RoomName({ room, isClosed }: { readonly room: string; readonly isClosed: boolean }): JSX.Element {
  const name = room.replace(/^@/, '');
  return (
    <>
      {name === room ? <Icon kind={isClosed ? 'closed' : 'open'} /> : <Avatar name={name} />}
      <span class="room-name" dir="auto">
        {name}
      </span>
      {isClosed && name === room && <span class="sr"> (private)</span>}
    </>
  );
}

/** The ending of a file's name on a colour. */
export function FileSign({ name }: { readonly name: string }): JSX.Element {
  const ending = /\.([a-z0-9]{1,4})$/i.exec(name)?.[1]?.toUpperCase() ?? 'FILE';
  return <span class="file-sign" aria-hidden="true" data-initials={ending} style={{ '--hue': hueOf(ending) }} />;
}

interface FileFactsProps {
  readonly name: string;
  /** Undefined: the message does not say it. */
  readonly bytes: number | undefined;
  /** Instead of the sign of the file. */
  readonly picture?: ComponentChildren;
}

/** The content of a file's card. */
export function FileFacts({ name, bytes, picture }: FileFactsProps): JSX.Element {
  return (
    <>
      {picture ?? <FileSign name={name} />}
      <span class="file-facts">
        <strong dir="auto">{name}</strong> {bytes !== undefined && <span class="faint">{sizeText(bytes)}</span>}
      </span>
    </>
  );
}
