// Serves the static files of a web page that was built ahead of time, such as the console or the chat's page.
//
// `PageFiles` holds the files in memory, both plain and gzipped. `pageRoutes` serves them at `/` and `/assets/`, with a
// strict content security policy.
import { hash } from 'node:crypto';
import { readdir, readFile, stat } from 'node:fs/promises';
import type { IncomingHttpHeaders } from 'node:http';
import { extname, join, relative, sep } from 'node:path';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { httpError } from '@grp/host/api';
import type { FastifyInstance, FastifyReply } from 'fastify';

interface PageFile {
  /** The media type, for `Content-Type`. */
  readonly type: string;
  readonly bytes: Buffer;
  readonly gzipped: Buffer;
  /** Whether the file's name changes with its content, so that browsers can cache it indefinitely. */
  readonly isNamedByContent: boolean;
  /** For an HTML file, the hashes of its inline scripts, in the form in which a policy allows them. */
  readonly scriptHashes: readonly string[];
}

// Limits on what is loaded into memory. Files beyond them are not served, and neither are types not listed here.
const filesMax = 64;
const bytesMax = 8 * 1_048_576;
const types: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
};

/**
 * The files of a built page, in memory. A request only looks up a name in a map, so it cannot reach other paths on the
 * disk. The files are read at the first request, and again when an HTML file is requested after a new build.
 */
export class PageFiles {
  readonly #folder: string;
  #files: ReadonlyMap<string, PageFile> = new Map();
  /** The modification time of the loaded `index.html`, which identifies the build. It is -1 until one is loaded. */
  #builtAt = -1;

  constructor(folder: string) {
    this.#folder = folder;
  }

  /**
   * Finds a file by its path without the leading `/`, such as `index.html`. Resolves with undefined if the file does
   * not exist or the page has not been built.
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
      // The page has not been built, or a build is in progress. Keep serving the files that we have.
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
      scriptHashes: name.endsWith('.html') ? scriptHashesOf(bytes.toString()) : [],
    });
  }
  return files;
}

function scriptHashesOf(html: string): readonly string[] {
  // A browser normalizes line breaks before it computes the hash.
  const scripts = html.replaceAll('\r\n', '\n').matchAll(/<script>(.*?)<\/script>/gs);
  return [...scripts].map(([, script = '']) => `'sha256-${hash('sha256', script, 'base64')}'`);
}

/**
 * Returns the content security policy for a page. The page may run its own scripts and send requests to its own node,
 * and other pages may not embed it.
 * @param others additional origins to which the page may send requests
 * @param scriptHashes the inline scripts that the page may run
 */
export function pagePolicy(others: readonly string[] = [], scriptHashes: readonly string[] = []): string {
  return [
    "default-src 'none'",
    ["script-src 'self'", ...scriptHashes].join(' '),
    "style-src 'self'",
    "img-src 'self' data:",
    ["connect-src 'self'", ...others.filter(isOrigin)].join(' '),
    "worker-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
  ].join('; ');
}

/** The origins come from other members, so they are validated. Arbitrary text could inject rules into the policy. */
function isOrigin(text: string): boolean {
  return /^https?:\/\/(?:[\w.-]+|\[[\da-f:.]+\]):\d{1,5}$/i.test(text);
}

/** The security headers that every page gets in addition to its `pagePolicy`. */
export const pageHeaders = {
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'permissions-policy': 'camera=(), geolocation=(), microphone=()',
};

export interface PageOptions {
  /** The file to serve at `/` (default: `index.html`, which is the console). */
  readonly page?: string;
  /** Returns additional origins to which the page may send requests. */
  readonly others?: () => readonly string[];
}

/** Serves the files of a page at `/` and `/assets/…`. They need no token, unlike the page's requests to the API. */
export function pageRoutes(
  app: FastifyInstance,
  files: PageFiles,
  { page: name = 'index.html', others = () => [] }: PageOptions = {},
): void {
  // The files contain no data, and a browser cannot send a token when it opens a URL.
  const open = { config: { isOpen: true } };
  app.get('/', open, async (_request, reply) => {
    const page = await files.find(name);
    if (page === undefined) throw httpError('NODE_CONSOLE_NONE');
    return send(reply, page, others());
  });
  app.get<{ Params: { readonly '*': string } }>('/assets/*', open, async (request, reply) => {
    const { '*': name } = request.params;
    const file = await files.find(`assets/${name}`);
    if (file === undefined) {
      throw httpError('NODE_ROUTE_UNKNOWN', { context: { method: 'GET', path: `/assets/${name.slice(0, 100)}` } });
    }
    return send(reply, file, others());
  });
}

/** Whether a client accepts gzip. `gzip;q=0` means that it does not. */
export function takesGzip({ 'accept-encoding': accepted }: IncomingHttpHeaders): boolean {
  return /\bgzip\b(?!\s*;\s*q=0(?:\.0*)?\s*(?:,|$))/i.test(accepted ?? '');
}

function send(reply: FastifyReply, file: PageFile, others: readonly string[]): FastifyReply {
  const { type, bytes, gzipped, isNamedByContent, scriptHashes } = file;
  reply.headers({ ...pageHeaders, 'content-security-policy': pagePolicy(others, scriptHashes) });
  if (isNamedByContent) reply.header('cache-control', 'private, max-age=31536000, immutable');
  const isGzipped = takesGzip(reply.request.headers) && gzipped.length < bytes.length;
  reply.headers({ vary: 'accept-encoding', ...(isGzipped && { 'content-encoding': 'gzip' }) });
  return reply.type(type).send(isGzipped ? gzipped : bytes);
}
