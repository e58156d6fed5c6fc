/** A part of a message. Texts are shown as they are, so nothing that people type becomes HTML. */
export type Part =
  | { readonly kind: 'text' | 'code' | 'block'; readonly text: string }
  | { readonly kind: 'link'; readonly text: string }
  | { readonly kind: 'mention'; readonly text: string; readonly name: string }
  | ({ readonly kind: 'file'; readonly text: string } & SharedFile);

/** A file in a message. It is a line such as `.rooms/general/a.png (version 8, 512 bytes, 80x60)`, which other clients show. */
export interface SharedFile {
  readonly path: string;
  readonly name: string;
  /** The version that was sent. Undefined: an older release has written the message, which means the newest one. */
  readonly version: number | undefined;
  /** Undefined: the message does not say it. */
  readonly bytes?: number | undefined;
  /** In pixels; undefined: it is no picture. */
  readonly size: { readonly width: number; readonly height: number } | undefined;
}

interface TextOptions {
  /** The names of all accounts. */
  readonly people: readonly string[];
  /** The directory of the room: files of other rooms stay text. */
  readonly folder: string | undefined;
}

const pattern = new RegExp(
  [
    /```(?:[\w+#.-]*\n)?(?<block>[^]+?)\n?```/,
    /`(?<code>[^`\n]+)`/,
    // Chinese and Japanese have no space after their punctuation.
    /(?<!\w)(?<link>(?:https?:\/\/|mailto:)[^\s<>"`“”«»、。，；：！？（）「」『』【】]+)/,
    /(?<![\w@./-])@(?<mention>[a-z0-9][\w.-]{0,31})/,
    /^(?<file>\.rooms\/.+)$/,
  ]
    .map(({ source }) => source)
    .join('|'),
  'gim',
);

/** Finds links, code, mentions and files in a message. */
export function partsOf(text: string, options: TextOptions): readonly Part[] {
  const parts: Part[] = [];
  let end = 0;
  for (const match of text.matchAll(pattern)) {
    const part = partOf(match, options);
    if (part === undefined) continue;
    if (match.index > end) parts.push({ kind: 'text', text: text.slice(end, match.index) });
    parts.push(part);
    // The end of a sentence belongs neither to a link nor to a name.
    end = match.index + (part.kind === 'link' || part.kind === 'mention' ? part.text : match[0]).length;
  }
  if (end < text.length) parts.push({ kind: 'text', text: text.slice(end) });
  return parts;
}

function partOf({ groups = {} }: RegExpMatchArray, { people, folder }: TextOptions): Part | undefined {
  const { block, code, link, mention, file } = groups;
  if (block !== undefined) return { kind: 'block', text: block };
  if (code !== undefined) return { kind: 'code', text: code };
  if (link !== undefined) {
    const text = withoutEnd(link);
    return URL.canParse(text) ? { kind: 'link', text } : undefined;
  }
  if (mention !== undefined) {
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

/** Removes punctuation after a link. A closing bracket stays if the link also has the opening one. */
function withoutEnd(link: string): string {
  let text = link;
  let unopened = link.split(')').length - link.split('(').length;
  while (/[.,;:!?'‘’…،؛؟\]}*]$/.test(text) || (text.endsWith(')') && unopened-- > 0)) text = text.slice(0, -1);
  return text;
}

/** Reads the line of a file. */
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

/** The directory of a message's files, if the id of its room is not at hand. A conversation's id differs from its name. */
export function parseFolder({ room, text }: { readonly room: string; readonly text: string }): string | undefined {
  if (room.startsWith('@')) return /^\.rooms\/@[^/\n]+\//m.exec(text)?.[0];
  // If a room of this name was deleted before, the directory has a number.
  const numbered = [...text.matchAll(/^\.rooms\/([^/\n:]+):\d+\//gm)].find(([, name]) => name === room);
  return numbered?.[0] ?? `.rooms/${room}/`;
}

/** A message for places that show only text: each file is just its name. */
export function plainText(text: string): string {
  return text.replaceAll(/^(\.rooms\/[^/\n]+\/).+$/gm, (line, folder: string) => parseFile(line, folder).name);
}

/** The line with which a message names a file. */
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

/** The text that somebody types, and the lines of the files that go with it. */
export interface Draft {
  readonly text: string;
  readonly files: readonly string[];
}

/** The files are the last lines of a draft. */
export function splitDraft(draft: string): Draft {
  const lines = draft.split('\n');
  const last = lines.findLastIndex((line) => !line.startsWith('.rooms/'));
  return { text: lines.slice(0, last + 1).join('\n'), files: lines.slice(last + 1) };
}

export function joinDraft({ text, files }: Draft): string {
  return [...(text === '' && files.length > 0 ? [] : [text]), ...files].join('\n');
}

/** The beginning of a name that somebody types after `@`, and where it stands. Undefined: there is none. */
export function nameBefore(
  text: string,
  caret: number,
): { readonly start: number; readonly typed: string } | undefined {
  const match = /(?:^|[^\w@./-])@([\w.-]{0,32})$/.exec(text.slice(0, caret));
  return match === null ? undefined : { start: caret - (match[1] ?? '').length, typed: match[1] ?? '' };
}
