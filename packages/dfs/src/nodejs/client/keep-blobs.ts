// Lets a get finish even if its version is deleted meanwhile. The get takes a lease on the content (the "blobs") at
// each server that has a replica, and renews the lease until it ends. net/readers.ts is the server's side.
import { sleep } from '@grp/core/internal';
import { encodeRequest } from '../../codec.ts';
import { blobIdFrom, type BlobId } from '../../model.ts';
import type { FoundReply } from '../../messages.ts';
import { keptMs } from '../net/readers.ts';
import type { ClientContext } from './meta-client.ts';

/** How long `keepBlobs` waits for the replies. A slower server probably keeps the blobs too, so the get goes ahead. */
const keepTimeoutMs = 500;

/**
 * Asks the holders of these versions to keep their content readable until `over` is aborted, even if the versions are
 * deleted. Resolves when all have responded, or after `keepTimeoutMs`. Failures are ignored: a get
 * then fails as soon as its content is gone.
 */
export async function keepBlobs(
  { peers, clock, random }: ClientContext,
  versions: readonly FoundReply[],
  over: AbortSignal,
): Promise<void> {
  const byAddress = new Map<string, BlobId[]>();
  for (const { manifest, holders } of versions) {
    for (const { address } of holders) {
      const blobs = byAddress.get(address) ?? [];
      byAddress.set(address, blobs);
      if (manifest.blob !== undefined) blobs.push(manifest.blob);
    }
  }
  const reader = blobIdFrom(random);
  // Each request replaces this reader's previous one, so an empty list releases the blobs.
  const notify = (action: 'keep' | 'release'): Promise<unknown> =>
    Promise.allSettled(
      Array.from(byAddress, ([address, blobs]) =>
        peers.at(address).meta(encodeRequest({ kind: 'keep-blobs', reader, blobs: action === 'keep' ? blobs : [] })),
      ),
    );
  const renew = async (): Promise<void> => {
    for (;;) {
      await sleep(clock, keptMs / 4, over);
      if (over.aborted) break;
      void notify('keep');
    }
    // A closed client opens no more connections. Its lease then expires on the servers after `keptMs`.
    if (!peers.isClosed) await notify('release');
  };
  const settled = new AbortController();
  void notify('keep').then(() => settled.abort());
  void renew();
  await sleep(clock, keepTimeoutMs, settled.signal);
}
