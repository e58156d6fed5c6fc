// The URLs of the chat's web page. The fragment names the `Place` that is open, such as `#/chat/general` or `#/files`.
// After a move to another node, a `?` and the user's input follow (see written.ts).
import { decoded } from '../words.ts';

/** The part of the page that is open. */
export type Place =
  /** `at` is the sequence number of a message to jump to. */
  | { readonly part: 'chat'; readonly room: string | undefined; readonly at?: number | undefined }
  /** The files of a room or, without `room`, the files that everyone shares. */
  | { readonly part: 'files'; readonly room?: string | undefined }
  | { readonly part: 'search'; readonly text: string }
  | { readonly part: 'invitation'; readonly token: string };

/** Parses the fragment of a URL. An unknown path is treated as the chat. */
export function parsePlace(hash: string): Place {
  const [path = ''] = hash.replace(/^#/, '').split('?', 1);
  const [, part, first = '', at] = path.split('/');
  const text = decoded(first) || undefined;
  if (part === 'files') return { part, room: text };
  if (part === 'search') return { part, text: text ?? '' };
  if (part === 'invitation') return { part, token: text ?? '' };
  return { part: 'chat', room: text, ...(/^\d{1,15}$/.test(at ?? '') && { at: Number(at) }) };
}

/** Returns the URL fragment for a place. */
export function hashOf(place: Place): string {
  const { room, text, token, at } = { room: undefined, text: undefined, token: undefined, at: undefined, ...place };
  const path = [place.part, room ?? text ?? token, at].filter((step) => step !== undefined);
  return `#/${path.map(encodeURIComponent).join('/')}`;
}
