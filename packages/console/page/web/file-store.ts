// The web page's client of the file store (dfs). It holds the listing that file-panel.tsx shows, and runs uploads, both
// for that panel and for the attachments of messages (composer.tsx).
//
// A room's files have names that start with its folder, `.rooms/ID/`. The "team files" belong to no room, and their
// folder is the empty string.
//
// An upload must not silently replace someone else's file, so it has three steps:
// 1. Look up the newest version of the file with that name.
// 2. If there is one, decide whether to replace it or to use a name such as `plan (2).txt`. This may ask the user.
// 3. Send the file, on the condition that step 1 still holds. If it does not, start again.
//
// After a transient error (`ApiError.isPassing`), such as the loss of a server, the step is retried until it succeeds
// or the user cancels. Failures go to the outbox, which keeps them until the user dismisses them.
import { signal } from '@preact/signals';
import { folderOf, peopleUrl, type RoomDetails } from '../../src/web/messages.ts';
import type { SharedFile } from '../../src/web/text.ts';
import type { Outbox } from './outbox.ts';
import { put, revoke } from './put.ts';
import { failureText, fileUrl, pause, requestId, ApiError } from './requests.ts';
import type { SessionStore } from './session.ts';
import { orAbort, Slots } from './waiting.ts';

export interface StoredFile {
  readonly name: string;
  readonly version: number;
  readonly bytes: number;
  /** When the file was last changed, in ISO 8601. */
  readonly at: string;
}

export interface FileVersion {
  readonly version: number;
  readonly bytes: number;
  readonly at: string;
  /** The account that stored this version. It may be absent if the version was not stored through the web page. */
  readonly author?: string;
}

/** The version of a deletion, and the code with which it can be undone. */
interface Deletion {
  readonly version: number;
  readonly undo: string;
}

/** An upload in progress. */
export interface Upload {
  readonly id: string;
  /** The full name under which the file will be stored, including its folder once that is known. */
  readonly name: string;
  /** Whether the file is an attachment of a message. An attachment never replaces an existing file. */
  readonly isAttached: boolean;
  readonly bytes: number;
  readonly sent: number;
  /** The message of the last transient error, which made the upload start again. */
  readonly setback: string | undefined;
  /** Set while the upload waits for the user to decide about someone else's file of the same name. */
  readonly taken: Taken | undefined;
  /** Whether the user has cancelled the upload, and the page is making sure that it is not stored. */
  readonly isCancelling: boolean;
  readonly cancel: () => void;
}

/** The name and version under which an upload was stored. */
interface Uploaded {
  readonly path: string;
  readonly version: number;
}

/** A name conflict: the author of the existing file, and a callback for the user's decision. */
export interface Taken {
  readonly author: string | undefined;
  readonly choose: (reply: 'replace' | 'keep both') => void;
}

/** The most files that the node returns in one response. */
const pageSize = 10_000;
/** A browser opens at most six connections to a node, and uploads must leave some for other requests. */
const concurrentUploadsMax = 3;

/** Holds the listing of one folder, and the uploads in progress to all folders. */
export class FileStore {
  /** The folder that is shown. Undefined while a room's folder is being looked up. */
  readonly folder = signal<string | undefined>('');
  /** Undefined until the listing has been loaded, and after the node has refused it. */
  readonly files = signal<readonly StoredFile[] | undefined>(undefined);
  /** Why the last attempt to load the listing failed. */
  readonly listError = signal<ApiError | undefined>(undefined);
  readonly hasMore = signal(false);
  readonly uploads = signal<readonly Upload[]>([]);
  /** The outcome of the last successful action, with a function to undo it if that is possible. */
  readonly notice = signal<{ readonly text: string; readonly undo?: () => Promise<void> } | undefined>(undefined);
  readonly #ask: SessionStore['ask'];
  readonly #session: SessionStore['session'];
  readonly #outbox: Outbox;
  /** Reports a failed action. */
  readonly fail: Outbox['fail'];
  readonly #slots = new Slots(concurrentUploadsMax);
  /** The room whose files were opened last, or undefined for the team files. */
  #room: string | undefined;
  /** Counts the calls of `#list`, so that only the latest one publishes its result. */
  #listRequests = 0;

  constructor({ ask, session }: SessionStore, outbox: Outbox) {
    this.#ask = ask;
    this.#session = session;
    this.#outbox = outbox;
    this.fail = (text) => outbox.fail(text);
  }

  /** Shows the files of a room, or the team files if `room` is undefined. */
  open(room: string | undefined): Promise<void> {
    this.#room = room;
    this.folder.value = this.files.value = this.listError.value = this.notice.value = undefined;
    this.hasMore.value = false;
    return this.#list();
  }

  /** A room's folder is named after its id, which comes with the list of the room's people. @throws ApiError */
  async #folderOf(room: string | undefined): Promise<string> {
    return room === undefined ? '' : folderOf(await this.#ask<RoomDetails>(peopleUrl(room)));
  }

  /** Returns a file's name without the folder that is shown. */
  label(name: string): string {
    return name.slice(this.folder.value?.length);
  }

  /** Refreshes the listing if the tab is visible. */
  async poll(): Promise<void> {
    if (!document.hidden) await this.#list();
  }

  /** Appends the next page of files to the listing. */
  more(): Promise<void> {
    return this.#list(this.files.value?.at(-1)?.name);
  }

  /** Uploads files to the folder that was opened last. Users can pick them before that folder is known. */
  upload(chosen: Iterable<File>): void {
    const [room, folder] = [this.#room, this.folder.value];
    const send = async (file: File): Promise<void> => {
      const stored = await this.#send(file, file.name, async () => folder ?? this.#folderOf(room), false);
      if (stored === undefined) return;
      this.notice.value = { text: `${baseName(stored.path)} is stored.` };
      await this.poll();
    };
    for (const file of chosen) void send(file);
  }

  /** Uploads an attachment for a message. Returns undefined if the upload fails or is cancelled. */
  attach(file: File, folder: string): Promise<Uploaded | undefined> {
    // Browsers call every pasted picture `image.png`, so name it after the time. The Swedish locale formats that as
    // `2025-01-31 14:05:00`.
    const name =
      file.name === 'image.png' ? `Picture ${new Date().toLocaleString('sv').replaceAll(':', '.')}.png` : file.name;
    return this.#send(file, name, async () => folder, true);
  }

  /** Gives up all uploads, because the page is about to be left. The next page reports them. */
  abandon(): void {
    const uploads = this.uploads.value;
    this.uploads.value = [];
    for (const { name, cancel } of uploads) {
      this.fail(`The upload of ${baseName(name)} was interrupted, so it may not be stored.`);
      cancel();
    }
  }

  /** Erases an attachment that the user has removed from a draft. Any other version of the file stays. */
  async discard({ path, version }: SharedFile): Promise<void> {
    await this.#outbox.attempt(baseName(path), "deleted from the room's files", () =>
      this.#ask('/api/files/erase', { method: 'POST', body: { name: path, version } }).catch((cause: ApiError) => {
        if (cause.code !== 'DFS_NOT_FOUND') throw cause;
      }),
    );
  }

  /** Deletes a file, provided that it still has the listed version. The notice offers to undo that. */
  remove({ name, version }: StoredFile): Promise<void> {
    return this.#change(name, 'deleted', async () => {
      const marker = await this.#ask<Deletion>(`${fileUrl(name)}?if-version=${version}`, { method: 'DELETE' });
      return () => this.#undelete(name, marker);
    });
  }

  #undelete(name: string, { version, undo }: Deletion): Promise<void> {
    return this.#change(name, 'restored', async () => {
      await this.#ask('/api/files/undelete', { method: 'POST', body: { name, version, undo } });
      return undefined;
    });
  }

  /** Returns the versions of a file, newest first. Those from before a deletion are not listed. */
  async versions(name: string, limit = 100): Promise<readonly FileVersion[]> {
    const query = new URLSearchParams({ name, limit: String(limit) });
    return (await this.#ask<{ readonly versions: readonly FileVersion[] }>(`/v1/dfs/versions?${query}`)).versions;
  }

  /** Makes an earlier version the current content of a file, unless its newest version is no longer `seen`. */
  restore(name: string, version: number, seen: number): Promise<void> {
    return this.#change(name, 'restored', async () => {
      const [newest] = await this.versions(name, 1);
      if (newest?.version !== seen) throw changedMeanwhile();
      await this.#ask('/v1/dfs/restore-version', { method: 'POST', body: { name, version } });
      return undefined;
    });
  }

  /** Changes a file, and reports the outcome. `work` returns the function that undoes the change, if there is one. */
  async #change(name: string, done: string, work: () => Promise<(() => Promise<void>) | undefined>): Promise<void> {
    const label = this.label(name);
    await this.#outbox.attempt(label, done, async () => {
      const undo = await work().catch((cause: ApiError) => {
        throw cause.code === 'DFS_CONFLICT' ? changedMeanwhile() : cause;
      });
      this.notice.value = { text: `${label} is ${done}.`, ...(undo && { undo }) };
    });
    await this.#list();
  }

  /**
   * Uploads a file, and lists it in `uploads` while that lasts. If it fails or is cancelled, this reports that and
   * returns undefined.
   */
  async #send(
    file: File,
    given: string,
    findFolder: () => Promise<string>,
    isAttached: boolean,
  ): Promise<Uploaded | undefined> {
    const [id, name] = [requestId(), given.normalize()];
    const stop = new AbortController();
    const { signal } = stop;
    const cancel = (): void => {
      this.#updateUpload(id, { isCancelling: true, taken: undefined });
      stop.abort();
    };
    const start = { sent: 0, setback: undefined, taken: undefined, isCancelling: false };
    const upload = { id, name, isAttached, bytes: file.size, cancel, ...start };
    this.uploads.value = [...this.uploads.value, upload];
    try {
      const folder = await this.#retry(upload, signal, findFolder);
      const stored =
        folder === undefined ? undefined : await this.#store(file, { ...upload, name: folder + name }, signal);
      if (stored === undefined) this.notice.value = { text: `The upload of ${name} is cancelled.` };
      else if (signal.aborted) this.fail(`It was too late to cancel: ${baseName(stored.path)} is stored.`);
      return stored;
    } catch (cause) {
      const isAbandoned = !this.uploads.value.some((one) => one.id === id);
      if (isAbandoned) return undefined;
      if (!signal.aborted) this.fail(failureText(name, 'stored', cause));
      else this.fail(`${name} may be stored, although you cancelled it: ${(cause as ApiError).message}`);
      return undefined;
    } finally {
      this.uploads.value = this.uploads.value.filter((one) => one.id !== id);
    }
  }

  /**
   * Runs the three steps of an upload (see the top of this file). Returns undefined if the user cancels it.
   * @throws ApiError
   */
  async #store(file: File, upload: Upload, signal: AbortSignal): Promise<Uploaded | undefined> {
    const { id } = upload;
    const onProgress = (sent: number): void => this.#updateUpload(id, { sent });
    this.#updateUpload(id, { name: upload.name });

    // Copy 1 has the file's own name, and copy 2 a name such as `plan (2).txt`.
    for (let copy = 1; !signal.aborted;) {
      const name = copy === 1 ? upload.name : copyName(upload.name, copy);
      const newest = await this.#retry(upload, signal, () => this.#newest(name));
      if (newest === 'denied') {
        copy++;
        continue;
      }
      if (newest !== undefined) {
        const rule = this.#conflictRule(upload, newest, { isRenamed: copy > 1 });
        const choice = rule === 'ask' ? await orAbort(this.#askAboutConflict(id, newest), signal) : rule;
        if (choice === 'keep both') {
          copy++;
          continue;
        }
      }
      this.#updateUpload(id, { name });

      // Retries after a transient error use the same request id, so that the node can recognize them.
      const putId = requestId();
      const condition = newest === undefined ? 'if-absent=true' : `if-version=${newest.version}`;
      const url = `${fileUrl(name)}?${condition}&request-id=${putId}`;
      if (!(await this.#slots.acquire(signal))) return undefined;
      try {
        const version = await this.#retry(upload, signal, () => put(file, url, signal, onProgress));
        if (version !== undefined) return { path: name, version };
        return (await revoke(this.#ask, name, putId)) ? undefined : await this.#ownVersionAfter(name, newest);
      } catch (cause) {
        // After a conflict, somebody has changed the file since the lookup, so look it up again.
        if ((cause as ApiError).code !== 'DFS_CONFLICT') throw cause;
      } finally {
        this.#slots.release();
      }
    }
    return undefined;
  }

  /** Decides what an upload does about an existing file of the same name. */
  #conflictRule(
    { isAttached }: Upload,
    { author }: FileVersion,
    { isRenamed }: { readonly isRenamed: boolean },
  ): 'replace' | 'keep both' | 'ask' {
    if (isAttached) return 'keep both';
    if (author !== undefined && author === this.#session.value?.name) return 'replace';
    return isRenamed ? 'keep both' : 'ask';
  }

  /** Finds the version that an upload has stored, if its response was lost. @throws ApiError */
  async #ownVersionAfter(name: string, before: FileVersion | undefined): Promise<Uploaded> {
    const own = (await this.versions(name)).find(
      ({ version, author }) => version > (before?.version ?? 0) && author === this.#session.value?.name,
    );
    if (own === undefined) throw new ApiError('DFS_NOT_FOUND', 'Check the list of files.', false);
    return { path: name, version: own.version };
  }

  /**
   * Runs `work`, and retries it after transient errors. Returns undefined once the upload is cancelled.
   * @throws ApiError if the error is permanent
   */
  async #retry<Result>({ id }: Upload, signal: AbortSignal, work: () => Promise<Result>): Promise<Result | undefined> {
    while (!signal.aborted) {
      try {
        return await orAbort(work(), signal);
      } catch (cause) {
        const { isPassing, message } = cause as ApiError;
        if (!isPassing) throw cause;
        this.#updateUpload(id, { sent: 0, setback: message });
      }
      await pause();
    }
    return undefined;
  }

  /**
   * Returns the newest version of a file, or undefined if the file does not exist or was deleted. Returns `denied` if
   * the file belongs to an earlier room that had the same folder.
   */
  async #newest(name: string): Promise<FileVersion | 'denied' | undefined> {
    const [newest] = await this.versions(name, 1).catch((cause: ApiError) => {
      if (cause.code === 'DFS_NOT_FOUND') return [];
      if (cause.code === 'CHAT_FILE_DENIED') return ['denied'] as const;
      throw cause;
    });
    return newest;
  }

  async #askAboutConflict(id: string, { author }: FileVersion): Promise<'replace' | 'keep both'> {
    const reply = await new Promise<'replace' | 'keep both'>((resolve) => {
      this.#updateUpload(id, { taken: { author, choose: resolve } });
    });
    this.#updateUpload(id, { taken: undefined });
    return reply;
  }

  #updateUpload(id: string, changes: Partial<Upload>): void {
    this.uploads.value = this.uploads.value.map((one) => (one.id === id ? { ...one, ...changes } : one));
  }

  /**
   * Reloads the listing from its start or, with `after`, appends the files that follow that name. An error goes to
   * `listError`, until a later call succeeds.
   */
  async #list(after?: string): Promise<void> {
    const request = ++this.#listRequests;
    try {
      const prefix = this.folder.value ?? (await this.#folderOf(this.#room));
      if (request !== this.#listRequests) return;
      this.folder.value = prefix;
      await this.#fetchListing(request, prefix, after);
    } catch (cause) {
      if (request !== this.#listRequests) return;
      this.listError.value = cause as ApiError;
      if (!(cause as ApiError).isPassing) this.files.value = undefined;
    }
  }

  /** @throws ApiError */
  async #fetchListing(request: number, prefix: string, after: string | undefined): Promise<void> {
    const shown = this.files.value ?? [];
    let next = after;
    const listing: StoredFile[] = after === undefined ? [] : [...shown];
    // A page can be short or empty, because the node filters out files that the user must not see. So keep fetching
    // until a refresh has as many files as are shown now, or an append has added one.
    const wantedCount = after === undefined ? Math.max(1, shown.length) : shown.length + 1;
    do {
      const query = new URLSearchParams({
        limit: String(pageSize),
        prefix,
        ...(next !== undefined && { after: next }),
      });
      const reply = await this.#ask<{ readonly files: readonly StoredFile[]; readonly next?: string }>(
        `/v1/dfs/files?${query}`,
      );
      if (request !== this.#listRequests) return; // This response is stale.
      listing.push(...reply.files);
      ({ next } = reply);
    } while (next !== undefined && listing.length < wantedCount);
    this.files.value = listing;
    this.hasMore.value = next !== undefined;
    this.listError.value = undefined;
  }
}

function changedMeanwhile(): ApiError {
  return new ApiError('DFS_CONFLICT', 'somebody has just changed it.', false);
}

export function baseName(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1);
}

/**
 * Returns the name for a numbered copy: `plan.txt` becomes `plan (2).txt`. Only the last part of a path may change,
 * because the folder decides who can read the file.
 */
export function copyName(name: string, copy: number): string {
  return name.replace(/(?=\.[^./]+$)|$/, ` (${copy})`);
}
