import { existsSync, readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { causeText, type Logger } from '@grp/core';
import type { DfsMeta } from '@grp/dfs';
import type { BlobStore, StoredBlob } from '@grp/dfs/node';
import type { Impaired } from '@grp/host';
import { writeAtomically } from '@grp/host/internal';

const sampleMax = 100;
const heading = 'The metadata has lost the names of this content, and maybe more. Delete this file to give it up.';

interface UnnamedPorts {
  /** The mark: a heading, then the ids of some blobs without a name. */
  readonly file: string;
  readonly store: Pick<BlobStore, 'list' | 'find'>;
  readonly meta: Pick<DfsMeta, 'state'>;
  readonly logger: Logger;
}

/**
 * Notices content that is older than the metadata, whose directory was lost. Until the names are back, or a person deletes the
 * mark, the node warns, and no content without a name is collected as garbage.
 */
export class UnnamedContent {
  readonly #ports: UnnamedPorts;
  /** Some blobs from before the start, until the first join. */
  #before: readonly StoredBlob[];
  /** The ids in the mark. Empty: nothing is known to be lost. */
  #sample: readonly string[];
  #isMarked: boolean;

  constructor(ports: UnnamedPorts) {
    this.#ports = ports;
    this.#before = ports.store.list(sampleMax);
    this.#isMarked = existsSync(ports.file);
    this.#sample = this.#isMarked ? readFileSync(ports.file, 'utf8').split('\n').slice(1, -1) : [];
  }

  /** Incarnations and epochs are positions in the log. So its own log gives a server an incarnation above all its epochs. */
  async joined(incarnation: number): Promise<void> {
    const { file, logger } = this.#ports;
    const before = this.#before;
    this.#before = [];
    if (before.some(({ epoch }) => epoch >= incarnation) && !before.some(({ blob }) => this.#isNamed(blob))) {
      this.#isMarked = false;
      this.#sample = before.map(({ blob }) => blob);
      await writeAtomically(file, [heading, ...this.#sample, ''].join('\n')).then(
        () => (this.#isMarked = true),
        (cause: unknown) => logger.log('warn', 'dfs.mark-not-written', { file, problem: causeText(cause) }),
      );
    }
    const hint = this.warning()?.reason;
    if (hint !== undefined) logger.log('warn', 'dfs.names-lost', { hint });
  }

  warning(): Impaired | undefined {
    if (!this.#isLost()) return undefined;
    const ways = [
      'to get the files back, stop the node and put back a copy of its directory raft/dfs-meta, or run "grp dfs restore" with a backup',
      `the old content stays until you delete ${this.#ports.file}`,
    ];
    const reason = `it has content of files that the metadata does not know, because the metadata was lost and has begun again; ${ways.join('; ')}`;
    return { code: 'damage', reason };
  }

  /**
   * The blobs that the master may hear of, because it has all without a name deleted.
   * @param asOf the position of the report. Undefined is returned until this node's metadata has reached it
   */
  reportable(page: readonly StoredBlob[], asOf: number): readonly StoredBlob[] | undefined {
    if (!this.#isLost()) return page;
    return this.#ports.meta.state.position < asOf ? undefined : page.filter(({ blob }) => this.#isNamed(blob));
  }

  #isLost(): boolean {
    if (this.#sample.length === 0) return false;
    const { file, store } = this.#ports;
    const isGivenUp = this.#isMarked && !existsSync(file);
    const isThere = this.#sample.some((blob) => store.find(blob) !== undefined);
    if (!isGivenUp && isThere && !this.#sample.some((blob) => this.#isNamed(blob))) return true;
    this.#sample = [];
    rm(file, { force: true }).catch(() => {}); // the next start tries again
    return false;
  }

  #isNamed(blob: string): boolean {
    return this.#ports.meta.state.blobs.copiesOf(blob) !== undefined;
  }
}
