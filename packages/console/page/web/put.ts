// The request that stores a file, and the one that calls it off. file-store.ts decides what to upload.
import { ApiError, fileUrl, noResponse, parseResponse } from './requests.ts';
import type { SessionStore } from './session.ts';

/**
 * Sends the content of a file. Returns the new version, or undefined if `signal` aborts the request. This uses
 * XMLHttpRequest, because `fetch` does not report the progress of an upload.
 * @throws ApiError
 */
export function put(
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
        resolve((parseResponse(request.status, request.responseText) as { readonly version: number }).version);
      } catch (cause) {
        reject(cause);
      }
    });
    request.addEventListener('abort', () => resolve(undefined));
    signal.addEventListener('abort', () => request.abort(), { once: true });
    request.addEventListener('error', () => {
      // A directory, or a file that has been moved, causes the same event as a network failure. Read one byte to tell
      // them apart, because only a network failure is worth retrying.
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

/**
 * Makes sure that an aborted `put` is not stored later. Returns false if it has been stored already.
 *
 * Aborting is not enough, because the whole content may be on its way. The store executes only the first change with a
 * given request id, so this uses up the put's id for a deletion whose condition never holds. If the put came first, the
 * store refuses the second use of the id as invalid.
 * @throws ApiError if the outcome is unknown
 */
export async function revoke(ask: SessionStore['ask'], name: string, putId: string): Promise<boolean> {
  try {
    await ask(`${fileUrl(name)}?if-version=${Number.MAX_SAFE_INTEGER}&request-id=${putId}`, { method: 'DELETE' });
    return false;
  } catch (cause) {
    const { code } = cause as ApiError;
    if (code === 'DFS_CONFLICT' || code === 'DFS_NOT_FOUND') return true;
    if (code === 'DFS_REQUEST_INVALID') return false;
    throw cause;
  }
}
