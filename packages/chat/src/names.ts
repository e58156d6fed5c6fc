// The syntax of account names and room names.

/** 1 … 32 letters, digits, `.`, `_` or `-`. Only ASCII, so that different names do not look alike. */
const namePattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,31}$/;
/** Like an account name, but with up to 64 characters and in lower case. */
const roomPattern = /^[a-z0-9][a-z0-9._-]{0,63}$/;

/** Whether an account may have this name. */
export function isName(text: string): boolean {
  return namePattern.test(text);
}

/** Explains why an account may not have this name. Returns undefined if the name is valid. */
export function nameProblem(text: string): string | undefined {
  if (isName(text)) return undefined;
  if (text === '') return 'it is empty';
  const foreign = /[^A-Za-z0-9._-]/u.exec(text.normalize('NFC'))?.[0];
  if (foreign !== undefined) return `${JSON.stringify(foreign)} is not one of a-z, A-Z, 0-9, ".", "_" and "-"`;
  return text.length > 32 ? 'it has more than 32 characters' : `it begins with ${JSON.stringify(text[0])}`;
}

/** Returns the form in which account names are compared, so that `Ann` and `ann` are the same account. */
export function foldName(name: string): string {
  return name.toLowerCase();
}

/** Returns the two account indexes in a conversation's canonical name: `@3:17` gives 3 and 17. */
export function sidesOf(conversation: string): readonly number[] {
  return conversation.slice(1).split(':').map(Number);
}

/** A room in a request: `general`, or `@bob` for the conversation with bob. */
type RoomRequest =
  | { readonly type: 'room'; readonly name: string }
  | { readonly type: 'direct'; readonly with: string };

/** Parses a room name from a client, who may write `#general` for `general`. Returns undefined if it is invalid. */
export function parseRoom(text: string): RoomRequest | undefined {
  if (text.startsWith('@')) return isName(text.slice(1)) ? { type: 'direct', with: text.slice(1) } : undefined;
  const name = text.startsWith('#') ? text.slice(1) : text;
  return roomPattern.test(name) ? { type: 'room', name } : undefined;
}
