import { signal } from '@preact/signals';
import { folderOf, peopleUrl, type RoomDetails } from '../../src/web/messages.ts';
import { ApiError, noResponse, parseResponse, fileUrl, requestId, type SessionStore } from './session.ts';

export interface StoredFile {
  readonly name: string;
  readonly version: number;
  readonly bytes: number;
  /** ISO 8601. */
  readonly at: string;
}

export interface FileVersion {
  readonly version: number;
  readonly bytes: number;
  readonly at: string;
  readonly deleted?: boolean;
  /** The account that has stored it. Unknown if it was not stored on this page. */
  readonly author?: string;
}

/** A file on its way to the store. */
export interface Upload {
  readonly id: string;
  /** It begins with that of its directory, as the name of a stored file. */
  readonly name: string;
  /** Goes with a message. Then it never replaces another file. */
  readonly isAttached: boolean;
  readonly bytes: number;
  readonly sent: number;
  /** Why it has to begin again. */
  readonly setback: string | undefined;
  /** The file of somebody else that has this name. The upload waits for an answer. */
  readonly taken: Taken | undefined;
  readonly cancel: () => void;
}

/** The name and the version that an upload has got. */
interface Uploaded {
  readonly path: string;
  readonly version: number;
}

export interface Taken {
  readonly author: string | undefined;
  readonly choose: (reply: 'replace' | 'keep both') => void;
}

/** As many as the node gives at once. */
const pageSize = 10_000;
const againMs = 1_000;
/** A browser has six connections to a node, and the other requests need some of them. */
const atOnceMax = 3;

/** The files of the store, and what is on its way there. */
export class FileStore {
  /** The beginning of the names that are shown: that of a room, or empty. Undefined: it is not known yet. */
  readonly folder = signal<string | undefined>('');
  readonly files = signal<readonly StoredFile[]>([]);
  readonly hasMore = signal(false);
  readonly uploads = signal<readonly Upload[]>([]);
  /** What happened last, with the way back if there is one. */
  readonly notice = signal<{ readonly text: string; readonly undo?: () => Promise<void> } | undefined>(undefined);
  readonly #ask: SessionStore['ask'];
  readonly #session: SessionStore['session'];
  readonly #waiting: (() => void)[] = [];
  /** The directory that was opened last. People can choose files before it is known. */
  #opened = Promise.resolve('');
  #running = 0;
  #lists = 0;

  constructor({ ask, session }: SessionStore) {
    this.#ask = ask;
    this.#session = session;
  }

  /** Shows the files of a room, or those that belong to everybody. */
  open(room: string | undefined): Promise<void> {
    this.folder.value = undefined;
    this.files.value = [];
    this.notice.value = undefined;
    const opened = room === undefined ? Promise.resolve('') : this.#ask<RoomDetails>(peopleUrl(room)).then(folderOf);
    this.#opened = opened;
    return this.#attempt(async () => {
      const folder = await opened;
      if (opened !== this.#opened) return; // somebody has opened another room meanwhile
      this.folder.value = folder;
      await this.#list();
    });
  }

  /** The name of a file without its directory. */
  label(name: string): string {
    return name.slice(this.folder.value?.length);
  }

  /** Looks for changes by others. While the node is away, the page says so already. */
  async poll(): Promise<void> {
    if (!document.hidden) await this.#list().catch(() => {});
  }

  more(): Promise<void> {
    return this.#attempt(() => this.#list(this.files.value.at(-1)?.name));
  }

  upload(chosen: Iterable<File>): void {
    const opened = this.#opened;
    const send = async (file: File, name: string): Promise<string> => {
      const folder = await opened;
      const stored = await this.#send(file, folder + name);
      return stored === undefined
        ? `The upload of ${name} is cancelled.`
        : `${stored.path.slice(folder.length)} is stored.`;
    };
    for (const file of chosen) {
      const name = file.name.normalize();
      void send(file, name).then(
        (text) => {
          this.notice.value = { text };
          return this.poll();
        },
        (cause: ApiError) => (this.notice.value = { text: `${name} is not stored: ${cause.message}` }),
      );
    }
  }

  /** Stores a file for a message. Undefined: it was cancelled. @throws ApiError */
  attach(file: File, folder: string): Promise<Uploaded | undefined> {
    // Each picture from the clipboard has the same name.
    const name =
      file.name === 'image.png' ? `Picture ${new Date().toLocaleString('sv').replaceAll(':', '.')}.png` : file.name;
    return this.#send(file, folder + name.normalize(), true);
  }

  /** Deletes a file that does not go with a message after all. */
  async discard(name: string): Promise<void> {
    await this.#ask(fileUrl(name), { method: 'DELETE' }).catch(() => {});
  }

  remove({ name, version }: StoredFile): Promise<void> {
    return this.#attempt(async () => {
      await this.#ask(fileUrl(name), { method: 'DELETE' });
      this.notice.value = { text: `${this.label(name)} is deleted.`, undo: () => this.restore(name, version) };
      await this.#list();
    });
  }

  async versions(name: string, limit = 100): Promise<readonly FileVersion[]> {
    const query = new URLSearchParams({ name, limit: String(limit) });
    return (await this.#ask<{ readonly versions: readonly FileVersion[] }>(`/v1/dfs/versions?${query}`)).versions;
  }

  restore(name: string, version: number): Promise<void> {
    return this.#attempt(async () => {
      await this.#ask('/v1/dfs/restore-version', { method: 'POST', body: { name, version } });
      this.notice.value = { text: `${this.label(name)} is restored.` };
      await this.#list();
    });
  }

  /** Undefined: it was cancelled. @throws ApiError */
  async #send(file: File, name: string, isAttached = false): Promise<Uploaded | undefined> {
    const id = requestId();
    const stop = new AbortController();
    const finish = (): void => void (this.uploads.value = this.uploads.value.filter((one) => one.id !== id));
    const cancel = (): void => {
      stop.abort();
      finish();
    };
    const upload = { id, name, isAttached, bytes: file.size, sent: 0, setback: undefined, taken: undefined, cancel };
    this.uploads.value = [...this.uploads.value, upload];
    const cancelled = new Promise<undefined>((resolve) => {
      stop.signal.addEventListener('abort', () => resolve(undefined), { once: true });
    });
    try {
      return await Promise.race([this.#store(file, upload, stop.signal), cancelled]);
    } finally {
      finish();
    }
  }

  /** Undefined: it was cancelled. @throws ApiError */
  async #store(file: File, upload: Upload, signal: AbortSignal): Promise<Uploaded | undefined> {
    const { id, isAttached } = upload;
    let { name } = upload;
    for (let copy = 2; !signal.aborted;) {
      const newest = await this.#repeated(upload, signal, () => this.#newest(name));
      if (newest === 'closed') {
        name = copyName(upload.name, copy++);
        continue;
      }
      const isOwn = newest?.author !== undefined && newest.author === this.#session.value?.name && !isAttached;
      const isDecided = isAttached || name !== upload.name;
      if (newest !== undefined && !isOwn && (isDecided || (await this.#askAboutConflict(id, newest)) === 'keep both')) {
        name = copyName(upload.name, copy++);
        continue;
      }
      this.#change(id, { name });
      // If somebody changes the file meanwhile, the store refuses the upload, and this checks again.
      const condition = newest === undefined ? 'if-absent=true' : `if-version=${newest.version}`;
      const url = `${fileUrl(name)}?${condition}&request-id=${requestId()}`;
      const onProgress = (sent: number): void => this.#change(id, { sent });
      await this.#turn();
      try {
        const version = await this.#repeated(upload, signal, () => put(file, url, signal, onProgress));
        return version === undefined ? undefined : { path: name, version };
      } catch (cause) {
        if ((cause as ApiError).code !== 'DFS_CONFLICT') throw cause;
      } finally {
        this.#running--;
        this.#waiting.shift()?.();
      }
    }
    return undefined;
  }

  /** Waits until fewer uploads are running than the browser may have. */
  async #turn(): Promise<void> {
    if (this.#running >= atOnceMax) await new Promise<void>((resolve) => this.#waiting.push(resolve));
    this.#running++;
  }

  /** The store may lose a server, or the page its node: then this begins again, until it is cancelled. @throws ApiError */
  async #repeated<Result>(
    { id }: Upload,
    signal: AbortSignal,
    work: () => Promise<Result>,
  ): Promise<Result | undefined> {
    while (!signal.aborted) {
      try {
        return await work();
      } catch (cause) {
        const { isPassing, message } = cause as ApiError;
        if (!isPassing) throw cause;
        this.#change(id, { sent: 0, setback: message });
      }
      await new Promise((resolve) => setTimeout(resolve, againMs));
    }
    return undefined;
  }

  /** The newest version of a file. Undefined: there is none, or it was deleted. `closed`: it is not this room's. */
  async #newest(name: string): Promise<FileVersion | 'closed' | undefined> {
    const [newest] = await this.versions(name, 1).catch((cause: ApiError) => {
      if (cause.code === 'DFS_NOT_FOUND') return [];
      if (cause.code === 'CHAT_FILE_DENIED') return ['closed'] as const;
      throw cause;
    });
    return newest !== 'closed' && newest?.deleted === true ? undefined : newest;
  }

  async #askAboutConflict(id: string, { author }: FileVersion): Promise<'replace' | 'keep both'> {
    const reply = await new Promise<'replace' | 'keep both'>((resolve) => {
      this.#change(id, { taken: { author, choose: resolve } });
    });
    this.#change(id, { taken: undefined });
    return reply;
  }

  #change(id: string, news: Partial<Upload>): void {
    this.uploads.value = this.uploads.value.map((one) => (one.id === id ? { ...one, ...news } : one));
  }

  async #list(after?: string): Promise<void> {
    const prefix = this.folder.value;
    if (prefix === undefined) return;
    const turn = ++this.#lists;
    let next = after;
    const found: StoredFile[] = after === undefined ? [] : [...this.files.value];
    do {
      const query = new URLSearchParams({
        limit: String(pageSize),
        prefix,
        ...(next !== undefined && { after: next }),
      });
      const reply = await this.#ask<{ readonly files: readonly StoredFile[]; readonly next?: string }>(
        `/v1/dfs/files?${query}`,
      );
      if (turn !== this.#lists || prefix !== this.folder.value) return; // a later response is on its way
      found.push(...reply.files);
      ({ next } = reply);
      // The node leaves out files of rooms and buckets, so a page can be short. Further pages that are shown are read again.
    } while (next !== undefined && found.length < Math.max(1, this.files.value.length + (after === undefined ? 0 : 1)));
    this.files.value = found;
    this.hasMore.value = next !== undefined;
  }

  async #attempt(work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (cause) {
      this.notice.value = { text: (cause as ApiError).message };
    }
  }
}

/** `plan.txt` → `plan (2).txt`. */
function copyName(name: string, copy: number): string {
  return name.replace(/(?=\.[^.]+$)|$/, ` (${copy})`);
}

/** Resolves with the new version, unless it is cancelled. `fetch` does not tell how far an upload is. @throws ApiError */
function put(
  file: File,
  url: string,
  signal: AbortSignal,
  onProgress: (sent: number) => void,
): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    const request = new XMLHttpRequest();
    request.upload.addEventListener('progress', ({ loaded }) => onProgress(loaded));
    request.addEventListener('load', () => {
      try {
        resolve((parseResponse(request.status, request.responseText) as FileVersion).version);
      } catch (cause) {
        reject(cause);
      }
    });
    request.addEventListener('abort', () => resolve(undefined));
    signal.addEventListener('abort', () => request.abort(), { once: true });
    request.addEventListener('error', () => {
      // A directory, or a file that was moved, fails in the same way as the connection.
      file
        .slice(0, 1)
        .arrayBuffer()
        .then(
          () => reject(noResponse()),
          () => reject(new ApiError('UNREADABLE', 'the browser cannot read it.', false)),
        );
    });
    request.open('PUT', url);
    request.setRequestHeader('content-type', 'application/octet-stream');
    request.send(file);
  });
}
