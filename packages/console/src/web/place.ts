import { decoded } from '../words.ts';

/** The open part of the page, from the URL after `#`. */
export type Place =
  /** `at`: the sequence of a message that somebody looks for. */
  | { readonly part: 'chat'; readonly room: string | undefined; readonly at?: number | undefined }
  /** Of a room, or those that belong to everybody. */
  | { readonly part: 'files'; readonly room?: string | undefined }
  | { readonly part: 'search'; readonly text: string }
  | { readonly part: 'invitation'; readonly token: string };

/** What somebody has written and no server has confirmed. */
export interface Written {
  /** The text in the field of each room. */
  readonly drafts: Readonly<Record<string, string>>;
  readonly unsent: readonly Unsent[];
}

/** A message that no server has confirmed. It keeps its id, so that it appears only once even if it is sent again. */
export interface Unsent {
  readonly id: string;
  readonly room: string;
  readonly text: string;
  /** Of the room that was open. Undefined: there was none, so the message may create it. */
  readonly incarnation?: string | undefined;
  /** Why it was not sent. Then it waits until its author sends it again. */
  readonly problem?: string | undefined;
}

/** Data that a person takes to the page of another node, because the node of this page has failed. */
export interface PendingInput extends Written {
  /** The account of its author. Undefined: it comes from a page of an older release. */
  readonly name?: string | undefined;
  /** Proves that it comes from a page with the same session, and not from a link that somebody else has made. */
  readonly proof?: string | undefined;
}

/** Reads the part after `#`. If it is invalid, returns the list of rooms. */
export function parsePlace(hash: string): Place {
  const [path = ''] = hash.replace(/^#/, '').split('?', 1);
  const [, part, first = '', at] = path.split('/');
  const text = decoded(first) || undefined;
  if (part === 'files') return { part, room: text };
  if (part === 'search') return { part, text: text ?? '' };
  if (part === 'invitation') return { part, token: text ?? '' };
  return { part: 'chat', room: text, ...(/^\d{1,15}$/.test(at ?? '') && { at: Number(at) }) };
}

/** The URL of a place, with the data for another node. */
export function hashOf(place: Place, pendingInput?: PendingInput): string {
  // Pages of older releases know only one draft.
  const draft = pendingInput && draftIn(pendingInput, place.part === 'chat' ? place.room : undefined);
  const query = pendingInput === undefined ? '' : `?${encodeURIComponent(JSON.stringify({ draft, ...pendingInput }))}`;
  const { room, text, token, at } = { room: undefined, text: undefined, token: undefined, at: undefined, ...place };
  const path = [place.part, room ?? text ?? token, at].filter((step) => step !== undefined);
  return `#/${path.map(encodeURIComponent).join('/')}${query}`;
}

/** The data from another node. Undefined: the URL has none, or it is invalid. */
export function parsePendingInput(hash: string): PendingInput | undefined {
  const start = hash.indexOf('?');
  if (start < 0) return undefined;
  try {
    const text = decodeURIComponent(hash.slice(start + 1));
    const { name, proof, draft, drafts } = JSON.parse(text) as Partial<PendingInput> & { readonly draft?: unknown };
    const place = parsePlace(hash);
    const written = parseWritten(text);
    const isOld = drafts === undefined && typeof draft === 'string' && place.part === 'chat';
    return {
      ...(isOld ? withDraft(written, place.room ?? '', draft) : written),
      ...(typeof name === 'string' && typeof proof === 'string' && { name, proof }),
    };
  } catch {
    return undefined;
  }
}

/** The text in the field of a room. */
export function draftIn({ drafts }: Written, room = ''): string {
  const key = room.toLowerCase();
  return Object.hasOwn(drafts, key) ? (drafts[key] as string) : '';
}

/** Changes the text in the field of a room. */
export function withDraft<Kept extends Written>(written: Kept, room: string, draft: string): Kept {
  const others = Object.entries(written.drafts).filter(([key]) => key !== room.toLowerCase());
  const own = draft === '' ? [] : [[room.toLowerCase(), draft] as const];
  return { ...written, drafts: Object.fromEntries([...others, ...own]) };
}

/** Reads what the browser has kept. Invalid parts are left out. */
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
