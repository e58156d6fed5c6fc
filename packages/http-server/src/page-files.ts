import { readdir, readFile, stat } from 'node:fs/promises';
import type { IncomingHttpHeaders } from 'node:http';
import { extname, join, relative, sep } from 'node:path';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { httpError } from '@grp/host/api';
import type { FastifyInstance, FastifyReply } from 'fastify';

/** One file of a page. */
interface PageFile {
  readonly type: string;
  readonly bytes: Buffer;
  readonly gzipped: Buffer;
  /** Whether its name changes with its content, so that browsers can cache it. */
  readonly isNamedByContent: boolean;
}

const filesMax = 64;
const bytesMax = 8 * 1_048_576;
const types: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
};

/**
 * The files of a built page, in memory. Requests only look up names in it, so no request can read another path. The
 * files are read at the first request, and again after a new build.
 */
export class PageFiles {
  readonly #folder: string;
  #files: ReadonlyMap<string, PageFile> = new Map();
  #builtAt = -1;

  constructor(folder: string) {
    this.#folder = folder;
  }

  /**
   * Finds a file by its path below `/`. The page itself is `index.html`. Undefined: the file does not exist, or the
   * page was not built.
   */
  async find(path: string): Promise<PageFile | undefined> {
    if (path.endsWith('.html') || this.#builtAt === -1) await this.#refresh();
    return this.#files.get(path);
  }

  async #refresh(): Promise<void> {
    try {
      const { mtimeMs } = await stat(join(this.#folder, 'index.html'));
      if (mtimeMs === this.#builtAt) return;
      this.#files = await readAll(this.#folder);
      this.#builtAt = mtimeMs;
    } catch {
      // The page was not built, or is being built. Then the known files stay.
    }
  }
}

async function readAll(folder: string): Promise<ReadonlyMap<string, PageFile>> {
  const files = new Map<string, PageFile>();
  let size = 0;
  for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
    const type = types[extname(entry.name)];
    if (type === undefined || !entry.isFile() || files.size >= filesMax) continue;
    const path = join(entry.parentPath, entry.name);
    const bytes = await readFile(path);
    size += bytes.length;
    if (size > bytesMax) break;
    const name = relative(folder, path).replaceAll(sep, '/');
    files.set(name, {
      type,
      bytes,
      gzipped: await promisify(gzip)(bytes, { level: 9 }),
      isNamedByContent: name.startsWith('assets/'),
    });
  }
  return files;
}

/**
 * The content security policy: a page can run its own scripts and send requests to its own node. Other pages cannot
 * embed it.
 * @param others further origins to which it can send requests
 */
export function pagePolicy(others: readonly string[] = []): string {
  return [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "img-src 'self' data:",
    ["connect-src 'self'", ...others.filter(isOrigin)].join(' '),
    "worker-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
  ].join('; ');
}

/** The addresses come from other members. A text that is not an origin could change the policy. */
function isOrigin(text: string): boolean {
  return /^https?:\/\/(?:[\w.-]+|\[[\da-f:.]+\]):\d{1,5}$/i.test(text);
}

/** Security headers of each web page, besides its `pagePolicy`. */
export const pageHeaders = {
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'permissions-policy': 'camera=(), geolocation=(), microphone=()',
};

export interface PageOptions {
  /** The page at `/` (default: the console). */
  readonly page?: string;
  /** Further origins to which the page can send requests. */
  readonly others?: () => readonly string[];
}

/**
 * `/` and `/assets/…`: the files of a page. They contain no data, so they need no token. The page's requests to the API
 * do.
 */
export function pageRoutes(
  app: FastifyInstance,
  files: PageFiles,
  { page: name = 'index.html', others = () => [] }: PageOptions = {},
): void {
  const policy = (): string => pagePolicy(others());
  // The files contain no data, and a browser cannot send a token when it opens a URL.
  const open = { config: { isOpen: true } };
  app.get('/', open, async (_request, reply) => {
    const page = await files.find(name);
    if (page === undefined) throw httpError('NODE_CONSOLE_NONE');
    return send(reply, page, policy());
  });
  app.get<{ Params: { readonly '*': string } }>('/assets/*', open, async (request, reply) => {
    const { '*': name } = request.params;
    const file = await files.find(`assets/${name}`);
    if (file === undefined) {
      throw httpError('NODE_ROUTE_UNKNOWN', { context: { method: 'GET', path: `/assets/${name.slice(0, 100)}` } });
    }
    return send(reply, file, policy());
  });
}

/** Whether a client accepts gzip. */
export function takesGzip({ 'accept-encoding': accepted }: IncomingHttpHeaders): boolean {
  return /\bgzip\b(?!\s*;\s*q=0(?:\.0*)?\s*(?:,|$))/i.test(accepted ?? '');
}

function send(reply: FastifyReply, { type, bytes, gzipped, isNamedByContent }: PageFile, policy: string): FastifyReply {
  reply.headers({ ...pageHeaders, 'content-security-policy': policy });
  if (isNamedByContent) reply.header('cache-control', 'private, max-age=31536000, immutable');
  const isGzipped = takesGzip(reply.request.headers) && gzipped.length < bytes.length;
  reply.headers({ vary: 'accept-encoding', ...(isGzipped && { 'content-encoding': 'gzip' }) });
  return reply.type(type).send(isGzipped ? gzipped : bytes);
}
