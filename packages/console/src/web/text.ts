// Parses the text of chat messages for the web page, and helps to compose them.
//
// A message is plain text. `partsOf` splits it into ordinary text, code, links, mentions and shared files, which
// page/web/message.tsx then renders.
//
// A shared file is just a line of the text, so clients that know nothing about files still show something readable. The
// line has the file's path and some details:
//
//     .rooms/general/a.png (version 8, 512 bytes, 80x60)
//
// Stored messages may have only the path, followed by the dimensions for an image: `.rooms/general/a.png 80x60`.

/**
 * A part of a message. Its `text` is rendered literally, so nothing that people type is interpreted as HTML. `code` is
 * inline code, and `block` is a fenced code block.
 */
export type Part =
  | { readonly kind: 'text' | 'code' | 'block'; readonly text: string }
  | { readonly kind: 'link'; readonly text: string }
  | { readonly kind: 'mention'; readonly text: string; readonly name: string }
  | ({ readonly kind: 'file'; readonly text: string } & SharedFile);

/** A file that a message refers to. */
export interface SharedFile {
  readonly path: string;
  /** The path without the room's directory. */
  readonly name: string;
  /** The version that was shared. A message without one refers to the newest version. */
  readonly version: number | undefined;
  /** The size of the file, if the message states it. */
  readonly bytes?: number | undefined;
  /** The dimensions in pixels, if the file is an image. */
  readonly size: { readonly width: number; readonly height: number } | undefined;
}

interface TextOptions {
  /** The names of all accounts. Only these names can be mentioned. */
  readonly people: readonly string[];
  /** The room's directory. A line that names a file outside it is treated as ordinary text. */
  readonly folder: string | undefined;
}

const pattern = new RegExp(
  [
    /```(?:[\w+#.-]*\n)?(?<block>[^]+?)\n?```/,
    /`(?<code>[^`\n]+)`/,
    // Chinese and Japanese punctuation also ends a link, because these languages put no space after it.
    /(?<!\w)(?<link>(?:https?:\/\/|mailto:)[^\s<>"`“”«»、。，；：！？（）「」『』【】]+)/,
    /(?<![\w@./-])@(?<mention>[a-z0-9][\w.-]{0,31})/,
    /^(?<file>\.rooms\/.+)$/,
  ]
    .map(({ source }) => source)
    .join('|'),
  'gim',
);

/** Splits a message into its parts. */
export function partsOf(text: string, options: TextOptions): readonly Part[] {
  const parts: Part[] = [];
  let end = 0;
  for (const match of text.matchAll(pattern)) {
    const part = partOf(match, options);
    if (part === undefined) continue;
    if (match.index > end) parts.push({ kind: 'text', text: text.slice(end, match.index) });
    parts.push(part);
    // A link or mention may be shorter than the match, because trailing punctuation belongs to the following text.
    end = match.index + (part.kind === 'link' || part.kind === 'mention' ? part.text : match[0]).length;
  }
  if (end < text.length) parts.push({ kind: 'text', text: text.slice(end) });
  return parts;
}

/** Converts a match of `pattern` to a part. Returns undefined if the match should remain ordinary text. */
function partOf({ groups = {} }: RegExpMatchArray, { people, folder }: TextOptions): Part | undefined {
  const { block, code, link, mention, file } = groups;
  if (block !== undefined) return { kind: 'block', text: block };
  if (code !== undefined) return { kind: 'code', text: code };
  if (link !== undefined) {
    const text = withoutTrailingPunctuation(link);
    return URL.canParse(text) ? { kind: 'link', text } : undefined;
  }
  if (mention !== undefined) {
    // A name may itself end with punctuation, so try the whole match first and then the match without it.
    const name = [mention, mention.replace(/[._-]+$/, '')].find((one) => isIn(people, one));
    return name === undefined ? undefined : { kind: 'mention', text: `@${name}`, name };
  }
  const shared =
    file !== undefined && folder !== undefined && file.startsWith(folder) ? parseFile(file, folder) : undefined;
  return shared && { kind: 'file', text: file as string, ...shared };
}

function isIn(people: readonly string[], name: string): boolean {
  return people.some((one) => one.toLowerCase() === name.toLowerCase());
}

/**
 * Removes punctuation from the end of a link. A closing parenthesis stays if the link also contains the opening one.
 */
function withoutTrailingPunctuation(link: string): string {
  let text = link;
  let unopened = link.split(')').length - link.split('(').length;
  while (/[.,;:!?'‘’…،؛؟\]}*]$/.test(text) || (text.endsWith(')') && unopened-- > 0)) text = text.slice(0, -1);
  return text;
}

/** Parses a line that refers to a file in `folder`, in either the current or the older format. */
export function parseFile(line: string, folder: string): SharedFile {
  const [, versioned, version, bytes, ...pixels] =
    /^(.+) \(version (\d{1,15})(?:, (\d{1,15}) bytes)?(?:, (\d{1,5})x(\d{1,5}))?\)$/.exec(line) ?? [];
  const [, older = line, ...olderPixels] = /^(.+) (\d{1,5})x(\d{1,5})$/.exec(line) ?? [];
  const path = versioned ?? older;
  const [width = 0, height = 0] = (versioned === undefined ? olderPixels : pixels).map(Number);
  const size = width > 0 && height > 0 ? { width, height } : undefined;
  return { path, name: path.slice(folder.length), version: numberIn(version), bytes: numberIn(bytes), size };
}

function numberIn(digits: string | undefined): number | undefined {
  return digits === undefined ? undefined : Number(digits);
}

/**
 * Infers the directory of a message's files from the message itself. Use `folderOf` instead if the room's id is known.
 * The directory is named after that id, which can differ from the room's name: a conversation such as `@bob` has one id
 * for both of its members.
 */
export function parseFolder({ room, text }: { readonly room: string; readonly text: string }): string | undefined {
  if (room.startsWith('@')) return /^\.rooms\/@[^/\n]+\//m.exec(text)?.[0];
  // If an earlier room of this name was deleted, the directory has a number, as in `.rooms/general:2/`.
  const numbered = [...text.matchAll(/^\.rooms\/([^/\n:]+):\d+\//gm)].find(([, name]) => name === room);
  return numbered?.[0] ?? `.rooms/${room}/`;
}

/**
 * Replaces each line that refers to a file with the file's name, for places that show only text, such as notifications.
 */
export function plainText(text: string): string {
  return text.replaceAll(/^(\.rooms\/[^/\n]+\/).+$/gm, (line, folder: string) => parseFile(line, folder).name);
}

/** Formats the line with which a message refers to a file. */
export function fileLine({
  path,
  version,
  bytes,
  size,
}: Omit<SharedFile, 'name'> & { readonly version: number }): string {
  const facts = [`version ${version}`, bytes !== undefined && `${bytes} bytes`, size && `${size.width}x${size.height}`];
  return `${path} (${facts.filter(Boolean).join(', ')})`;
}

/** Whether a message mentions a person. */
export function mentions(text: string, name: string): boolean {
  return partsOf(text, { people: [name], folder: undefined }).some(({ kind }) => kind === 'mention');
}

/** A message that is being composed: the text that the user types, and a line for each attached file. */
export interface Draft {
  readonly text: string;
  readonly files: readonly string[];
}

/** Splits a stored draft into its text and its files. The files are the trailing lines in `fileLine`'s format. */
export function splitDraft(draft: string): Draft {
  const lines = draft.split('\n');
  const last = lines.findLastIndex((line) => !line.startsWith('.rooms/') || parseFile(line, '').version === undefined);
  return { text: lines.slice(0, last + 1).join('\n'), files: lines.slice(last + 1) };
}

export function joinDraft({ text, files }: Draft): string {
  return [...(text === '' && files.length > 0 ? [] : [text]), ...files].join('\n');
}

/**
 * Finds the mention that the user is typing at the caret, for autocompletion. Returns what has been typed after the `@`
 * and the index at which that starts, or undefined if the caret is not in a mention.
 */
export function nameBefore(
  text: string,
  caret: number,
): { readonly start: number; readonly typed: string } | undefined {
  const match = /(?:^|[^\w@./-])@([\w.-]{0,32})$/.exec(text.slice(0, caret));
  return match === null ? undefined : { start: caret - (match[1] ?? '').length, typed: match[1] ?? '' };
}
