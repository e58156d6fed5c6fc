// A minimal XML writer and parser for the documents of the S3 API. `xmlDocument` renders a response from plain objects.
// `parseXml` reads a request's body into a tree, and `checkShape` rejects elements that the operation does not support.
import { S3Error } from './errors.ts';

/**
 * The content of an element: text, or child elements by name. An array repeats its element, and undefined omits it. For
 * example, `{ Key: ['a', 'b'], Size: undefined }` becomes `<Key>a</Key><Key>b</Key>`.
 */
export type XmlContent = string | number | boolean | undefined | readonly XmlContent[] | XmlFields;
export interface XmlFields {
  readonly [name: string]: XmlContent;
}

const namespace = 'http://s3.amazonaws.com/doc/2006-03-01/';

export const xmlDeclaration = '<?xml version="1.0" encoding="UTF-8"?>\n';

/**
 * Renders a document with the root element `name`. If `content` is an array, its items are rendered one after another
 * inside that element.
 * @param isPlain omits the S3 namespace, which error documents do not have
 */
export function xmlDocument(name: string, content: XmlContent, isPlain = false): string {
  const attribute = isPlain ? '' : ` xmlns="${namespace}"`;
  return `${xmlDeclaration}<${name}${attribute}>${inner(content)}</${name}>`;
}

function inner(content: XmlContent): string {
  if (typeof content !== 'object') return escaped(String(content ?? ''));
  if (Array.isArray(content)) return (content as readonly XmlContent[]).map(inner).join('');
  return Object.entries(content as XmlFields)
    .map(([name, value]) => element(name, value))
    .join('');
}

function element(name: string, content: XmlContent): string {
  if (content === undefined) return '';
  if (Array.isArray(content)) return (content as readonly XmlContent[]).map((one) => element(name, one)).join('');
  // `name` may include attributes, as in `Grantee xsi:type="Group"`. The closing tag must not repeat them.
  return `<${name}>${inner(content)}</${name.split(' ', 1)[0]}>`;
}

const entities: Readonly<Record<string, string>> = { '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;' };

function escaped(text: string): string {
  // oxlint-disable-next-line no-control-regex -- keys can contain control characters
  return text.replaceAll(/[&<>"\u0000-\u001F]/g, (char) => entities[char] ?? `&#x${char.charCodeAt(0).toString(16)};`);
}

/** A parsed element. Its attributes and namespace prefix are dropped. */
export interface XmlElement {
  readonly name: string;
  readonly text: string;
  readonly children: readonly XmlElement[];
}

const depthMax = 16;
/**
 * Matches the next token: a declaration, a comment, a CDATA section, a tag, or text. The groups capture the CDATA
 * content, a closing tag's slash, the tag's name, its attributes, a self-closing tag's slash, and the text.
 */
const tokens =
  /<\?[^>]*\?>|<!--[^]*?-->|<!\[CDATA\[([^]*?)\]\]>|<(\/?)([\w:.-]+)((?:\s+[\w:.-]+\s*=\s*(?:"[^"<]*"|'[^'<]*'))*)\s*(\/?)>|([^<]+)/y;
const named: ReadonlyMap<string, string> = new Map(
  Object.entries({ amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" }),
);

/**
 * Parses a document from a client, and returns its root element. DOCTYPE declarations and custom entities are rejected,
 * because entity expansion can turn a small document into a huge one.
 * @throws S3Error MalformedXML
 */
export function parseXml(document: string): XmlElement {
  const root = { name: '', text: '', children: [] as XmlElement[] };
  // The stack of elements that are not closed yet. `root` is only a holder for the document's real root element.
  const open = [root];
  tokens.lastIndex = 0;
  const source = document.trim();
  while (tokens.lastIndex < source.length) {
    const match = tokens.exec(source);
    if (match === null) throw malformed();
    const [, data, end, name = '', , isEmpty, text] = match;
    const parent = open.at(-1) as typeof root;
    if (data !== undefined || text !== undefined) parent.text += data ?? unescaped(text as string);
    if (name === '') continue;
    const local = name.slice(name.indexOf(':') + 1);
    if (end === '/') {
      if (open.length === 1 || open.pop()?.name !== local) throw malformed();
      continue;
    }
    const child = { name: local, text: '', children: [] };
    parent.children.push(child);
    if (isEmpty !== '/') open.push(child);
    if (open.length > depthMax) throw malformed();
  }
  const [first] = root.children;
  if (open.length > 1 || first === undefined || root.children.length > 1 || root.text.trim() !== '') throw malformed();
  return first;
}

function unescaped(text: string): string {
  return text.replaceAll(
    /&(?:#(\d{1,7})|#x([\da-fA-F]{1,6})|(\w+));|&/g,
    (_, decimal?: string, hex?: string, name: string = '') => {
      const entity = named.get(name);
      if (entity !== undefined) return entity;

      const point = decimal === undefined ? Number.parseInt(hex ?? '', 16) : Number(decimal);
      if (Number.isNaN(point) || point > 0x10_ffff) throw malformed();
      return String.fromCodePoint(point);
    },
  );
}

function malformed(): S3Error {
  return new S3Error('MalformedXML', 'The XML of the request is not valid, or not what this request takes.');
}

/** Returns the text of the first child with this name, or undefined if there is no such child. */
export function textIn({ children }: XmlElement, name: string): string | undefined {
  return children.find((child) => child.name === name)?.text;
}

/** The child elements that an element may contain. Each name maps to the shape of that child. */
export interface XmlShape {
  readonly [name: string]: XmlShape;
}

/** Returns the shape of an element whose children have these names and contain only text. */
export function texts(...names: readonly string[]): XmlShape {
  return Object.fromEntries(names.map((name) => [name, {}]));
}

/**
 * Checks that an element contains only what `shape` allows, so that no part of a request is silently ignored.
 * @throws S3Error NotImplemented
 */
export function checkShape({ name: parent, children }: XmlElement, shape: XmlShape): void {
  for (const child of children) {
    const known = Object.hasOwn(shape, child.name) ? shape[child.name] : undefined;
    if (known === undefined) {
      throw new S3Error('NotImplemented', `The element ${child.name.slice(0, 200)} in ${parent} is not supported.`);
    }
    checkShape(child, known);
  }
}
