// What the user of the chat's web page has written, and the page must not lose. page/web/outbox.ts keeps it in the
// browser's storage.
//
// If its node fails, the page moves to another node. That node has a different origin and cannot read this storage, so
// a copy travels in the URL's fragment, as JSON after a `?` (`PendingInput`). Anybody can craft such a URL. Whatever
// could act in the user's name therefore carries a `proof`, a secret of the session that it comes from.

/** What the user has written that no server has confirmed yet, and what the page still has to tell them. */
export interface Written {
  /** The text in each room's input field. The key is the room's name in lower case. */
  readonly drafts: Readonly<Record<string, string>>;
  readonly unsent: readonly Unsent[];
  /** The lines of drafts whose files were uploaded for them. Any other line only mentions its file. */
  readonly uploaded: readonly Note[];
  /** The reports of failed actions that the user has not dismissed yet. */
  readonly failures: readonly Note[];
  /** The id under which exactly these contents were last handed to another node. Any change removes it. */
  readonly move?: string | undefined;
}

/** A text that is valid only in the session with this proof. */
export interface Note {
  readonly text: string;
  readonly proof: string;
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
  /** Why the message is held back. If this is set, the page doesn't retry until the author asks it to. */
  readonly problem?: string | undefined;
  /** Set from the message's arrival in a URL until `verified` has compared it with the session's proof. */
  readonly proof?: string | undefined;
}

/** The input that the page carries over to another node when its own node has failed. */
export interface PendingInput extends Written {
  /** The author's account. */
  readonly name?: string | undefined;
  readonly proof?: string | undefined;
  /** The session's ticket, with which a login on the other node continues the same session. */
  readonly ticket?: string | undefined;
  /** The ids of earlier moves that have arrived on the node that the page is leaving. */
  readonly arrived: readonly string[];
}

export const nothing: Written = { drafts: {}, unsent: [], uploaded: [], failures: [] };
/** The most failures that are kept. A further one replaces the oldest. */
export const failuresMax = 100;
/** The `problem` of a message that was handed to another node, if this page cannot know what became of it. */
export const handedOver = 'it was taken to another node, which may have sent it.';

/** Returns the draft for a room, or an empty string if there is none. */
export function draftIn({ drafts }: Written, room = ''): string {
  const key = room.toLowerCase();
  return Object.hasOwn(drafts, key) ? (drafts[key] as string) : '';
}

/** Returns a copy of `written` with a new draft for a room. An empty draft removes the room's entry. */
export function withDraft(written: Written, room: string, draft: string): Written {
  const others = Object.entries(written.drafts).filter(([key]) => key !== room.toLowerCase());
  const own = draft === '' ? [] : [[room.toLowerCase(), draft] as const];
  const drafts = Object.fromEntries([...others, ...own]);
  const lines = Object.values(drafts).flatMap((text) => text.split('\n'));
  return { ...written, drafts, uploaded: written.uploaded.filter(({ text }) => lines.includes(text)) };
}

/** Adds the input from another node to what is stored here. If a room has two different drafts, it keeps both texts. */
export function withInput(kept: Written, input: PendingInput): Written {
  const drafts = Object.entries(input.drafts).map(([room, draft]): [string, string] => {
    const own = draftIn(kept, room);
    return [room, draft.startsWith(own) ? draft : own.startsWith(draft) ? own : `${own}\n${draft}`];
  });
  const carried = input.unsent.map((one) => ({ ...one, proof: input.proof ?? '' }));
  return {
    drafts: { ...kept.drafts, ...Object.fromEntries(drafts) },
    unsent: [...kept.unsent.filter(({ id }) => !carried.some((one) => one.id === id)), ...carried],
    uploaded: [...kept.uploaded, ...input.uploaded],
    failures: [...kept.failures, ...input.failures].slice(-failuresMax),
  };
}

/** Holds back the messages that came in a URL from a different session, until the user asks to send them. */
export function verified(unsent: readonly Unsent[], sessionProof: string): readonly Unsent[] {
  const problem = 'this page has moved to another node.';
  return unsent.map(({ proof = sessionProof, ...one }) => (proof === sessionProof ? one : { problem, ...one }));
}

/** Returns the part of a URL's fragment that carries `input`. */
export function queryOf(input: PendingInput): string {
  return `?${encodeURIComponent(JSON.stringify(input))}`;
}

/** Parses the input that `queryOf` put into a fragment. Returns undefined if there is none or it is invalid. */
export function parsePendingInput(hash: string): PendingInput | undefined {
  const start = hash.indexOf('?');
  if (start < 0) return undefined;
  try {
    const text = decodeURIComponent(hash.slice(start + 1));
    const { name, proof, ticket, arrived } = JSON.parse(text) as Partial<PendingInput>;
    return {
      ...parseWritten(text),
      ...(typeof name === 'string' && typeof proof === 'string' && { name, proof }),
      ...(typeof ticket === 'string' && /^[\w-]{1,512}$/.test(ticket) && { ticket }),
      arrived: listOf(arrived, isId),
    };
  } catch {
    return undefined;
  }
}

/** Parses the JSON of a `Written`, leaving out any invalid parts. */
export function parseWritten(text: string | undefined): Written {
  try {
    const { drafts, unsent, uploaded, failures, move } = JSON.parse(text ?? '{}') as Partial<Written>;
    return {
      drafts: Object.fromEntries(Object.entries(drafts ?? {}).filter(([, draft]) => typeof draft === 'string')),
      unsent: listOf(unsent, isUnsent),
      uploaded: listOf(uploaded, isNote),
      failures: listOf(failures, isNote),
      ...(isId(move) && { move }),
    };
  } catch {
    return nothing;
  }
}

function listOf<Item>(value: unknown, isItem: (item: unknown) => item is Item): readonly Item[] {
  return Array.isArray(value) ? value.filter(isItem) : [];
}

function isId(value: unknown): value is string {
  return typeof value === 'string' && /^[0-9a-f]{32}$/.test(value);
}

function isNote(value: unknown): value is Note {
  const { text, proof } = (value ?? {}) as Partial<Note>;
  return typeof text === 'string' && typeof proof === 'string';
}

function isUnsent(value: unknown): value is Unsent {
  const { id, room, text, problem = '', incarnation = '' } = (value ?? {}) as Partial<Unsent>;
  return isId(id) && [room, text, problem, incarnation].every((one) => typeof one === 'string');
}
