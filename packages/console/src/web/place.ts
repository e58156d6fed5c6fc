// The URLs of the chat's web page, and the unsent input that the page must not lose.
//
// The URL's fragment names the `Place` that is open, such as `#/chat/general` or `#/files`.
//
// The page keeps the user's drafts and unconfirmed messages (`Written`) in the browser's storage; see
// page/web/outbox.ts. If its node fails, the page moves to another node. That node has a different origin and cannot
// read this storage, so the input travels in the fragment, as JSON after a `?` (`PendingInput`).
import { decoded } from '../words.ts';

/** The part of the page that is open. */
export type Place =
  /** `at` is the sequence number of a message to jump to. */
  | { readonly part: 'chat'; readonly room: string | undefined; readonly at?: number | undefined }
  /** The files of a room or, without `room`, the files that everyone shares. */
  | { readonly part: 'files'; readonly room?: string | undefined }
  | { readonly part: 'search'; readonly text: string }
  | { readonly part: 'invitation'; readonly token: string };

/** What the user has written that no server has confirmed yet. */
export interface Written {
  /** The text in each room's input field. The key is the room's name in lower case. */
  readonly drafts: Readonly<Record<string, string>>;
  readonly unsent: readonly Unsent[];
}

/** A message that no server has confirmed yet. A retry uses the same id, so that the message is not posted twice. */
export interface Unsent {
  readonly id: string;
  readonly room: string;
  readonly text: string;
  /**
   * Distinguishes the room that was open from earlier and later rooms of the same name. Undefined for a direct
   * conversation, or if the room did not exist or the page did not know its incarnation. The message then goes to
   * whichever room has the name, and may create the room.
   */
  readonly incarnation?: string | undefined;
  /** Why the message could not be sent. If this is set, the page doesn't retry until the author asks it to. */
  readonly problem?: string | undefined;
}

/** The input that the page carries over to another node when its own node has failed. */
export interface PendingInput extends Written {
  /** The author's account. Undefined if the fragment does not name one. */
  readonly name?: string | undefined;
  /**
   * A secret of the session. It proves that the input comes from the user's own page, and not from a link that someone
   * else has crafted. Without it, the messages are not sent automatically.
   */
  readonly proof?: string | undefined;
}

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

/** Returns the URL fragment for a place, optionally with the input to carry over to another node. */
export function hashOf(place: Place, pendingInput?: PendingInput): string {
  const query = pendingInput === undefined ? '' : `?${encodeURIComponent(JSON.stringify(pendingInput))}`;
  const { room, text, token, at } = { room: undefined, text: undefined, token: undefined, at: undefined, ...place };
  const path = [place.part, room ?? text ?? token, at].filter((step) => step !== undefined);
  return `#/${path.map(encodeURIComponent).join('/')}${query}`;
}

/** Parses the input that `hashOf` put into a fragment. Returns undefined if there is none or it is invalid. */
export function parsePendingInput(hash: string): PendingInput | undefined {
  const start = hash.indexOf('?');
  if (start < 0) return undefined;
  try {
    const text = decodeURIComponent(hash.slice(start + 1));
    const { name, proof } = JSON.parse(text) as Partial<PendingInput>;
    return {
      ...parseWritten(text),
      ...(typeof name === 'string' && typeof proof === 'string' && { name, proof }),
    };
  } catch {
    return undefined;
  }
}

/** Returns the draft for a room, or an empty string if there is none. */
export function draftIn({ drafts }: Written, room = ''): string {
  const key = room.toLowerCase();
  return Object.hasOwn(drafts, key) ? (drafts[key] as string) : '';
}

/** Returns a copy of `written` with a new draft for a room. An empty draft removes the room's entry. */
export function withDraft<Kept extends Written>(written: Kept, room: string, draft: string): Kept {
  const others = Object.entries(written.drafts).filter(([key]) => key !== room.toLowerCase());
  const own = draft === '' ? [] : [[room.toLowerCase(), draft] as const];
  return { ...written, drafts: Object.fromEntries([...others, ...own]) };
}

/** Parses the JSON of a `Written`, leaving out any invalid parts. */
export function parseWritten(text: string | undefined): Written {
  try {
    const { drafts, unsent } = JSON.parse(text ?? '{}') as Partial<Written>;
    return {
      drafts: Object.fromEntries(Object.entries(drafts ?? {}).filter(([, draft]) => typeof draft === 'string')),
      unsent: Array.isArray(unsent) ? unsent.filter(isUnsent) : [],
    };
  } catch {
    return { drafts: {}, unsent: [] };
  }
}

function isUnsent(value: unknown): value is Unsent {
  const { id, room, text, problem = '', incarnation = '' } = (value ?? {}) as Partial<Unsent>;
  const isId = typeof id === 'string' && /^[0-9a-f]{32}$/.test(id);
  return isId && [room, text, problem, incarnation].every((one) => typeof one === 'string');
}
