import { sleep } from '@grp/core';
import { encodeRequest } from '../../codec.ts';
import { blobIdFrom, type BlobId } from '../../model.ts';
import type { FoundReply } from '../../messages.ts';
import { keptMs } from '../net/readers.ts';
import type { ClientContext } from './meta-client.ts';

/** A server that is slower does not delay the get. It probably keeps the blobs, too. */
const keepTimeoutMs = 500;

/**
 * Asks the holders of these versions to keep their content readable until `over` is aborted, also if the versions are deleted.
 * Resolves when they have responded. Servers of older releases refuse, and a get then fails as soon as its content is gone.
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
  const notify = (isReading: boolean): Promise<unknown> =>
    Promise.allSettled(
      Array.from(byAddress, ([address, blobs]) =>
        peers.at(address).meta(encodeRequest({ kind: 'keep-blobs', reader, blobs: isReading ? blobs : [] })),
      ),
    );
  const renew = async (): Promise<void> => {
    for (await sleep(clock, keptMs / 4, over); !over.aborted; await sleep(clock, keptMs / 4, over)) void notify(true);
    // A closed client opens no more connections. The servers then forget it after `keptMs`.
    if (!peers.isClosed) await notify(false);
  };
  const settled = new AbortController();
  void notify(true).then(() => settled.abort());
  void renew();
  await sleep(clock, keepTimeoutMs, settled.signal);
}
