import { S3Error } from './errors.ts';

/** The content of an element: a text, or elements by name. A list repeats its element; undefined leaves it out. */
export type XmlContent = string | number | boolean | undefined | readonly XmlContent[] | XmlFields;
export interface XmlFields {
  readonly [name: string]: XmlContent;
}

const namespace = 'http://s3.amazonaws.com/doc/2006-03-01/';

export const xmlDeclaration = '<?xml version="1.0" encoding="UTF-8"?>\n';

/** A document with one element in the namespace of S3. If its content is a list, the items follow each other in it. */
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
  // The name may have attributes.
  return `<${name}>${inner(content)}</${name.split(' ', 1)[0]}>`;
}

const entities: Readonly<Record<string, string>> = { '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;' };

function escaped(text: string): string {
  // oxlint-disable-next-line no-control-regex -- keys can contain control characters
  return text.replaceAll(/[&<>"\u0000-\u001F]/g, (char) => entities[char] ?? `&#x${char.charCodeAt(0).toString(16)};`);
}

/** An element of a request, without its attributes and namespace. */
export interface XmlElement {
  readonly name: string;
  readonly text: string;
  readonly children: readonly XmlElement[];
}

const depthMax = 16;
const tokens =
  /<\?[^>]*\?>|<!--[^]*?-->|<!\[CDATA\[([^]*?)\]\]>|<(\/?)([\w:.-]+)((?:\s+[\w:.-]+\s*=\s*(?:"[^"<]*"|'[^'<]*'))*)\s*(\/?)>|([^<]+)/y;
const named: ReadonlyMap<string, string> = new Map(
  Object.entries({ amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" }),
);

/**
 * Reads a document of a client. Document types and entities of their own are refused, because they can make a small
 * document large.
 * @throws S3Error MalformedXML
 */
export function parseXml(document: string): XmlElement {
  const root = { name: '', text: '', children: [] as XmlElement[] };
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

/** The text of a child. Undefined: there is none. */
export function textIn({ children }: XmlElement, name: string): string | undefined {
  return children.find((child) => child.name === name)?.text;
}

/** The elements that a document may contain, by name. */
export interface XmlShape {
  readonly [name: string]: XmlShape;
}

/** Elements that contain only text. */
export function texts(...names: readonly string[]): XmlShape {
  return Object.fromEntries(names.map((name) => [name, {}]));
}

/** @throws S3Error NotImplemented if the element contains one that would be ignored */
export function checkShape({ name: parent, children }: XmlElement, shape: XmlShape): void {
  for (const child of children) {
    const known = Object.hasOwn(shape, child.name) ? shape[child.name] : undefined;
    if (known === undefined) {
      throw new S3Error('NotImplemented', `The element ${child.name.slice(0, 200)} in ${parent} is not supported.`);
    }
    checkShape(child, known);
  }
}
