// The file view of the web page. It lists either a room's files or the "team files", which belong to no room. Users can
// search, upload, download and delete files, and restore earlier versions.
//
// The `FileStore` holds the data and makes the requests. The panel polls it to pick up changes by other users. The chat
// reuses `useDrop` and `Progress` for attachments.
import { plural } from '@grp/core/internal';
import type { JSX } from 'preact';
import { useEffect, useLayoutEffect, useMemo, useState } from 'preact/hooks';
import { timeText } from '../../src/web/messages.ts';
import { hashOf } from '../../src/web/place.ts';
import { sizeText } from '../../src/words.ts';
import { Download } from './download.tsx';
import { loadText, pause, type ApiError } from './requests.ts';
import { FileSign } from './signs.tsx';
import { baseName, type FileStore, type FileVersion, type StoredFile, type Taken, type Upload } from './file-store.ts';

/**
 * The listing is refreshed at this interval, or after `pollMsPerFile` for each listed file if that is longer. For
 * example, a listing of 2,000 files is refreshed every 10 s.
 */
const pollIntervalMs = 3_000;
const pollMsPerFile = 5;
/** The table starts with this many rows, because thousands would make the page slow. "Show more" adds as many again. */
const rowsPerPage = 200;

/** The comparison function for each order that the user can choose. `at` is an ISO 8601 time, so it sorts as text. */
const orders = {
  name: () => 0, // The node already lists files by name.
  newest: (a, b) => (a.at < b.at ? 1 : -1),
  largest: (a, b) => b.bytes - a.bytes,
} as const satisfies Readonly<Record<string, (a: StoredFile, b: StoredFile) => number>>;

interface FilePanelProps {
  readonly store: FileStore;
  /** The room whose files are shown, or undefined for the team files. */
  readonly room: string | undefined;
}

/** Shows the files of one folder. Files that are dropped anywhere on the panel are uploaded to it. */
export function FilePanel({ store, room }: FilePanelProps): JSX.Element {
  const { notice, listError } = store;
  // A layout effect runs before the user can pick files, so an upload cannot go to the previously opened folder.
  useLayoutEffect(() => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isShown = true;
    const schedulePoll = (): void => {
      const waitMs = Math.max(pollIntervalMs, (store.files.peek()?.length ?? 0) * pollMsPerFile);
      if (isShown) timer = setTimeout(() => void store.poll().finally(schedulePoll), waitMs);
    };
    void store.open(room).finally(schedulePoll);
    return () => {
      isShown = false;
      clearTimeout(timer);
    };
  }, [store, room]);
  return (
    <section class="files panel" aria-label="Files" {...useDrop(true, (dropped) => store.upload(dropped))}>
      <header>
        <h2 dir="auto">
          {room === undefined ? 'Team files' : <a href={hashOf({ part: 'chat', room })}>{room}</a>}
          {room !== undefined && ' / Room files'}
        </h2>
        <label class="button primary">
          Upload files
          <input
            type="file"
            multiple
            onChange={(event) => {
              store.upload([...(event.currentTarget.files ?? [])]);
              event.currentTarget.value = '';
            }}
          />
        </label>
        <span class="note">or drop them here</span>
      </header>
      <div role="status">
        {notice.value !== undefined && (
          <p class="notice">
            <span dir="auto">{notice.value.text}</span>
            {notice.value.undo !== undefined && <button onClick={() => void notice.value?.undo?.()}>Undo</button>}
          </p>
        )}
      </div>
      {store.uploads.value.map((upload) => (
        <Progress key={upload.id} upload={upload} />
      ))}
      {listError.value !== undefined && (
        <p class="empty" role="alert">
          {loadText('The files', listError.value)}
        </p>
      )}
      {store.files.value !== undefined && <FileList store={store} files={store.files.value} />}
      {store.files.value === undefined && listError.value === undefined && <p class="empty">One moment …</p>}
    </section>
  );
}

/** Returns the attributes that make an element accept dropped files. `data-over` is set while files hover over it. */
export function useDrop(isOn: boolean, take: (dropped: readonly File[]) => void) {
  const [isOver, setOver] = useState(false);
  return {
    'data-over': isOver || undefined,
    onDragOver(event: DragEvent): void {
      if (!isOn || event.dataTransfer?.types.includes('Files') !== true) return;
      event.preventDefault();
      setOver(true);
    },
    onDragLeave: () => setOver(false),
    onDrop(event: DragEvent): void {
      setOver(false);
      const dropped = [...(event.dataTransfer?.files ?? [])];
      if (dropped.length === 0) return; // Let the browser handle text that is dropped into a field.
      event.preventDefault();
      take(dropped);
    },
  };
}

/**
 * The table of files, with a search field and a choice of order. Both apply only to the files that are loaded.
 * "Show more" first reveals the loaded rows that are still hidden, and then fetches more files.
 */
function FileList({ store, files }: { readonly store: FileStore; readonly files: readonly StoredFile[] }): JSX.Element {
  const [words, setWords] = useState('');
  const [order, setOrder] = useState<keyof typeof orders>('name');
  const [rows, setRows] = useState(rowsPerPage);
  const matches = useMemo(() => {
    const searchWords = words.toLowerCase().split(/\s+/);
    const hits = files.filter(({ name }) =>
      searchWords.every((word) => store.label(name).toLowerCase().includes(word)),
    );
    return order === 'name' ? hits : hits.toSorted(orders[order]);
  }, [files, words, order]);
  return (
    <>
      {files.length > 0 && (
        <p class="row">
          <input
            type="search"
            aria-label="Search files"
            placeholder={`Search ${plural(files.length, 'file')}`}
            value={words}
            onInput={(event) => setWords(event.currentTarget.value)}
          />
          <select
            aria-label="Sort files"
            value={order}
            onChange={(event) => setOrder(event.currentTarget.value as keyof typeof orders)}
          >
            <option value="name">by name</option>
            <option value="newest">newest first</option>
            <option value="largest">largest first</option>
          </select>
        </p>
      )}
      {matches.length === 0 && <p class="empty">{files.length === 0 ? 'No files yet.' : 'No file has this name.'}</p>}
      {matches.length > 0 && (
        <table>
          <thead>
            <tr>
              <th>Name</th>
              <th class="num">Size</th>
              <th>Changed</th>
              <th>
                <span class="sr">What you can do</span>
              </th>
            </tr>
          </thead>
          <tbody>
            {matches.slice(0, rows).map((file) => (
              <FileRow key={file.name} file={file} store={store} />
            ))}
          </tbody>
        </table>
      )}
      {(matches.length > rows || store.hasMore.value) && (
        <button onClick={() => (matches.length > rows ? setRows(rows + rowsPerPage) : void store.more())}>
          Show more
        </button>
      )}
    </>
  );
}

/**
 * Shows an upload's progress, with a button to cancel it. `setback` is the transient error that made it start again.
 * While `taken` is set, someone else's file has the same name, and the user is asked what to do instead.
 */
export function Progress({ upload }: { readonly upload: Upload }): JSX.Element {
  const { bytes, sent, setback, taken, isCancelling, cancel } = upload;
  const name = baseName(upload.name);
  return (
    <div class="upload">
      {taken === undefined ? (
        <>
          <label>
            <span dir="auto">{name}</span>
            <progress max={Math.max(1, bytes)} value={sent} />
          </label>
          <span class="faint">
            {sizeText(sent)} of {sizeText(bytes)}
            {setback !== undefined && ` – begins again: ${setback}`}
          </span>
        </>
      ) : (
        <ConflictPrompt name={name} taken={taken} />
      )}
      <button type="button" onClick={cancel} disabled={isCancelling} aria-label={`Cancel the upload of ${name}`}>
        {isCancelling ? 'Cancelling …' : 'Cancel'}
      </button>
    </div>
  );
}

/** Asks whether an upload should replace someone else's file of the same name. */
function ConflictPrompt({
  name,
  taken: { author, choose },
}: {
  readonly name: string;
  readonly taken: Taken;
}): JSX.Element {
  const whose = author === undefined ? 'it' : `${author}’s file`;
  return (
    <>
      <p role="alert">
        There is already a file <strong dir="auto">{name}</strong>. Replace {whose} or keep both?
      </p>
      <button onClick={() => choose('replace')}>Replace {whose}</button>
      <button class="primary" onClick={() => choose('keep both')}>
        Keep both
      </button>
    </>
  );
}

/**
 * A file's row in the table, which can be expanded to list its versions. `path` is the file's full name in the store,
 * and `name` is the same without the folder that is shown.
 */
function FileRow({ file, store }: { readonly file: StoredFile; readonly store: FileStore }): JSX.Element {
  const { name: path, bytes, at } = file;
  const name = store.label(path);
  const [showsVersions, setShowsVersions] = useState(false);
  return (
    <>
      <tr>
        <td class="file-name">
          <Download path={path} fail={store.fail}>
            <FileSign name={name} />
            <span dir="auto">{name}</span>
          </Download>
        </td>
        <td class="num">{sizeText(bytes)}</td>
        <td>
          <time dateTime={at}>{timeText('both', at)}</time>
        </td>
        <td class="actions">
          <button
            class="action"
            aria-expanded={showsVersions}
            onClick={() => setShowsVersions(!showsVersions)}
            aria-label={`Versions of ${name}`}
          >
            Versions
          </button>
          <button class="action" onClick={() => void store.remove(file)} aria-label={`Delete ${name}`}>
            Delete
          </button>
        </td>
      </tr>
      {showsVersions && (
        <tr class="versions">
          <td colSpan={4}>
            <Versions file={file} store={store} onRestore={() => setShowsVersions(false)} />
          </td>
        </tr>
      )}
    </>
  );
}

interface VersionsProps {
  readonly file: StoredFile;
  readonly store: FileStore;
  readonly onRestore: () => void;
}

/** Lists a file's versions, and reloads them when the file gets a new one. */
function Versions({ file: { name: path, version }, store, onRestore }: VersionsProps): JSX.Element {
  const [versions, setVersions] = useState<readonly FileVersion[] | ApiError>();
  useEffect(() => {
    let isCurrent = true;
    const load = async (): Promise<void> => {
      const result = await store.versions(path).catch((cause: ApiError) => cause);
      if (!isCurrent) return;
      setVersions(result);
      if (result instanceof Error && result.isPassing) void pause().then(load);
    };
    void load();
    return () => void (isCurrent = false);
  }, [version]);
  if (versions === undefined) return <p class="faint">One moment …</p>;
  if (versions instanceof Error) return <p role="alert">{loadText('The versions', versions)}</p>;
  return (
    <ul aria-label={`Versions of ${store.label(path)}`}>
      {versions.map((one) => (
        <li key={one.version}>
          <span>
            {one.version === version ? 'Newest version' : 'Earlier version'}
            {one.author !== undefined && ` from ${one.author}`}, {timeText('both', one.at)}, {sizeText(one.bytes)}
          </span>
          <Download path={path} version={one.version} fail={store.fail}>
            Download<span class="sr"> the version of {timeText('both', one.at)}</span>
          </Download>
          {one.version !== version && (
            <button
              onClick={() => {
                onRestore();
                void store.restore(path, one.version, versions[0]?.version ?? version);
              }}
            >
              Restore<span class="sr"> the version of {timeText('both', one.at)}</span>
            </button>
          )}
        </li>
      ))}
    </ul>
  );
}
