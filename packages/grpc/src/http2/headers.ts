import { Http2Error } from './frames.ts';

/** Headers by name. Values of repeated headers are joined with a comma, cookies with a semicolon. */
export type Headers = ReadonlyMap<string, string>;

/** The size of the table, unless settings change it. */
export const tableBytesDefault = 4_096;
/** The size of a header without its text, according to RFC 9113. */
const headerBytes = 32;
/** No valid header block has a greater number. */
const integerMax = 2 ** 28;

const pseudoHeaders = new Set([':method', ':scheme', ':authority', ':path', ':protocol']);
const upperCase = /[A-Z]/;

/** Reads the header blocks of one connection (RFC 7541). */
export class HeaderDecoder {
  readonly #bytesMax: number;
  readonly #table = new HeaderTable(tableBytesDefault);
  #block: Buffer = Buffer.alloc(0);
  #at = 0;
  /** The last block and its headers, because clients often send the same block again. */
  #last: { readonly block: Buffer; readonly generation: number; readonly headers: Headers } | undefined;
  /** The size of the last decoded headers, according to RFC 9113. */
  bytes = 0;
  /** Whether the last decoded headers break the rules for requests (RFC 9113, sections 8.2 and 8.3). */
  isMalformed = false;

  /** @param bytesMax the greatest size of all decoded headers in a block */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get tableBytes(): number {
    return this.#table.bytes;
  }

  /** @throws Http2Error */
  decode(block: Buffer): Headers {
    const { generation } = this.#table;
    const last = this.#last;
    if (last?.generation === generation && last.block.equals(block)) return last.headers;
    const headers = this.#decode(block);
    const isRepeatable = this.#table.generation === generation;
    this.#last = isRepeatable ? { block: Buffer.from(block), generation, headers } : undefined;
    return headers;
  }

  #decode(block: Buffer): Headers {
    this.#block = block;
    this.#at = 0;
    const headers = new Map<string, string>();
    let bytes = 0;
    let isStart = true;
    this.isMalformed = false;
    while (this.#at < block.length) {
      const header = this.#next();
      if (header === undefined) {
        if (bytes > 0) throw new Http2Error('compression', 'the header table changes after a header');
        continue;
      }
      const [name, value] = header;
      const isPseudo = name.startsWith(':');
      isStart &&= isPseudo;
      if (isPseudo ? !isStart || headers.has(name) || !pseudoHeaders.has(name) : upperCase.test(name)) {
        this.isMalformed = true;
      }
      bytes += name.length + value.length + headerBytes;
      if (bytes > this.#bytesMax) throw new Http2Error('enhanceYourCalm', 'the headers are too long');
      const before = headers.get(name);
      headers.set(name, before === undefined ? value : `${before}${name === 'cookie' ? '; ' : ','}${value}`);
    }
    this.bytes = bytes;
    return headers;
  }

  /** Undefined: a change of the table's size. */
  #next(): Header | undefined {
    const first = this.#block[this.#at] as number;
    if (first >= 128) return this.#table.get(this.#integer(7));
    if (first >= 64) {
      const header = this.#literal(6);
      this.#table.add(header);
      return header;
    }
    if (first < 32) return this.#literal(4);
    this.#table.resize(this.#integer(5));
    return undefined;
  }

  #literal(prefixBits: number): Header {
    const index = this.#integer(prefixBits);
    const name = index === 0 ? this.#text() : this.#table.get(index)[0];
    return [name, this.#text()];
  }

  #text(): string {
    const isHuffman = (this.#byte(this.#at) & 128) !== 0;
    const length = this.#integer(7);
    const [start, end] = [this.#at, this.#at + length];
    if (end > this.#block.length) throw incomplete();
    this.#at = end;
    return isHuffman ? decodeHuffman(this.#block.subarray(start, end)) : this.#block.toString('latin1', start, end);
  }

  /** Reads a number. It starts in the last bits of a byte, and a large one continues in the next bytes. */
  #integer(prefixBits: number): number {
    const prefixMax = 2 ** prefixBits - 1;
    let value = this.#byte(this.#at++) & prefixMax;
    if (value < prefixMax) return value;
    for (let factor = 1; ; factor *= 128) {
      const byte = this.#byte(this.#at++);
      value += (byte & 127) * factor;
      if (value > integerMax || factor > integerMax) throw new Http2Error('compression', 'a number is too large');
      if (byte < 128) return value;
    }
  }

  #byte(at: number): number {
    const byte = this.#block[at];
    if (byte === undefined) throw incomplete();
    return byte;
  }
}

function incomplete(): Http2Error {
  return new Http2Error('compression', 'a header block ends too early');
}

type Header = readonly [name: string, value: string];

/** RFC 7541, appendix A. */
const fixed: readonly Header[] = [
  [':authority', ''],
  [':method', 'GET'],
  [':method', 'POST'],
  [':path', '/'],
  [':path', '/index.html'],
  [':scheme', 'http'],
  [':scheme', 'https'],
  ...['200', '204', '206', '304', '400', '404', '500'].map((value): Header => [':status', value]),
  ['accept-charset', ''],
  ['accept-encoding', 'gzip, deflate'],
  ...[
    'accept-language',
    'accept-ranges',
    'accept',
    'access-control-allow-origin',
    'age',
    'allow',
    'authorization',
    'cache-control',
    'content-disposition',
    'content-encoding',
    'content-language',
    'content-length',
    'content-location',
    'content-range',
    'content-type',
    'cookie',
    'date',
    'etag',
    'expect',
    'expires',
    'from',
    'host',
    'if-match',
    'if-modified-since',
    'if-none-match',
    'if-range',
    'if-unmodified-since',
    'last-modified',
    'link',
    'location',
    'max-forwards',
    'proxy-authenticate',
    'proxy-authorization',
    'range',
    'referer',
    'refresh',
    'retry-after',
    'server',
    'set-cookie',
    'strict-transport-security',
    'transfer-encoding',
    'user-agent',
    'vary',
    'via',
    'www-authenticate',
  ].map((name): Header => [name, '']),
];
/** The size of an entry without its text. */
const entryBytes = 32;

/** Headers that a client can refer to by number: the fixed ones, then those that it has sent, the newest first. */
class HeaderTable {
  readonly #bytesMax: number;
  readonly #added: Header[] = [];
  #limit: number;
  /** The size of the headers that the client has sent, as in RFC 7541. */
  bytes = 0;
  /** Increases each time that a number may refer to another header than before. */
  generation = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.#limit = bytesMax;
  }

  /** @throws Http2Error */
  get(index: number): Header {
    const header = index <= fixed.length ? fixed[index - 1] : this.#added[index - fixed.length - 1];
    if (header === undefined) throw new Http2Error('compression', `there is no header ${index}`);
    return header;
  }

  add(header: Header): void {
    this.generation++;
    const size = sizeOf(header);
    this.#evict(this.#limit - size);
    if (size > this.#limit) return;
    this.#added.unshift(header);
    this.bytes += size;
  }

  /** @throws Http2Error */
  resize(limit: number): void {
    if (limit > this.#bytesMax) throw new Http2Error('compression', `a header table of ${limit} bytes`);
    this.generation++;
    this.#limit = limit;
    this.#evict(limit);
  }

  #evict(bytesLeft: number): void {
    while (this.bytes > Math.max(0, bytesLeft)) this.bytes -= sizeOf(this.#added.pop() as Header);
  }
}

function sizeOf([name, value]: Header): number {
  return name.length + value.length + entryBytes;
}

// The Huffman code of RFC 7541, appendix B. Codes of one length are consecutive numbers in the order of their symbols,
// and longer codes continue after shorter ones. So the table of lengths is enough.
/** The bits of the code of each byte. */
const lengths = [
  13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28,
  28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10,
  13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6, 15, 5, 6, 5, 6,
  5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22, 22, 23,
  22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22, 21, 20, 22, 22,
  23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23, 26, 26,
  20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27,
  27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27,
  27, 27, 27, 26,
];
const bitsMin = 5;
const bitsMax = 30;

/**
 * The codes as a binary tree. The entries `2 * node` and `2 * node + 1` are the next node for each bit, or the complement of
 * a symbol. 0 belongs to the end mark, which headers must not contain.
 */
const tree = new Int16Array(2 * lengths.length);
let nodes = 1;
let code = 0;
for (let bits = 1; bits <= bitsMax; bits++) {
  code *= 2;
  for (const [symbol, length] of lengths.entries()) {
    if (length !== bits) continue;
    let at = 0;
    for (let bit = bits - 1; bit > 0; bit--) {
      at += (code >> bit) & 1;
      if (tree[at] === 0) tree[at] = nodes++;
      at = 2 * (tree[at] as number);
    }
    tree[at + (code & 1)] = ~symbol;
    code++;
  }
}

/** Returns the text, with one character for each byte. @throws Http2Error */
function decodeHuffman(bytes: Uint8Array): string {
  const symbols = Buffer.allocUnsafe(Math.ceil((bytes.length * 8) / bitsMin));
  let [count, node, bits, isFilling] = [0, 0, 0, true];
  for (const byte of bytes) {
    for (let at = 7; at >= 0; at--) {
      const bit = (byte >> at) & 1;
      const next = tree[2 * node + bit] as number;
      if (next === 0) throw new Http2Error('compression', 'a header has the end mark inside');
      if (next > 0) {
        node = next;
        bits++;
        isFilling &&= bit === 1;
        continue;
      }
      symbols[count++] = ~next;
      [node, bits, isFilling] = [0, 0, true];
    }
  }
  // The rest of the last byte is filled with ones.
  if (bits > 7 || !isFilling) throw new Http2Error('compression', 'a header ends inside of a character');
  return symbols.toString('latin1', 0, count);
}

/** Encodes a header without the table (RFC 7541, section 6.2.2). The name must be in lower case. */
export function literalHeader(name: string, value: string): Buffer {
  return Buffer.concat([Buffer.of(0), text(name), text(value)]);
}

function text(value: string): Buffer {
  const bytes = Buffer.from(value, 'latin1');
  const length = [Math.min(bytes.length, 127)];
  for (let rest = bytes.length - 127; rest >= 0; rest = Math.floor(rest / 128)) {
    length.push(rest >= 128 ? (rest % 128) + 128 : rest);
    if (rest < 128) break;
  }
  return Buffer.concat([Buffer.from(length), bytes]);
}
