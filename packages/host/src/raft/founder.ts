// What a node adds to the `Founder` of `@grp/raft`: the options, and the file with its promises.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Address } from '@grp/core';
import type { FounderOptions, Identity, PromiseFile } from '@grp/raft/internal';
import type { FoundingMemory } from '@grp/raft/protocol';
import { readOwnText, writeAtomically } from '../data/data-dir.ts';
import { nodeError } from '../errors.ts';
import type { ResolvedOptions } from '../options/options.ts';

const schema = 'grp.raft.founding/1';
const fileBytesMax = 262_144;

/**
 * Decides the identity of a server with an empty directory. It can wait until the first voters are known. Undefined: the
 * options decide.
 */
export type Beginning = (self: { readonly name: string; readonly address: Address }) => Promise<Identity | undefined>;

/** The options of a node that say how it finds its groups. */
export function founderOptions(
  self: FounderOptions['self'],
  { cluster, seeds, given }: Pick<ResolvedOptions, 'cluster' | 'seeds' | 'given'>,
): FounderOptions {
  const { expect, bootstrap, neverVote } = given;
  return { self, cluster, hasSeeds: seeds.length > 0, expect, bootstrap, neverVote };
}

/** `founding.json` next to the log. If it is corrupt, `read` throws NODE_DATA_DIR_UNUSABLE. */
export function promiseFile(folder: string): PromiseFile {
  const path = join(folder, 'founding.json');
  return {
    read: async () => ({ exists: existsSync(path), memory: await readMemory(path, folder) }),
    write: (memory) => writeAtomically(path, `${JSON.stringify({ schema, memory: memory ?? null })}\n`),
  };
}

async function readMemory(path: string, folder: string): Promise<FoundingMemory | undefined> {
  const text = await readOwnText(path, fileBytesMax);
  if (text === undefined) return undefined;
  try {
    const document = JSON.parse(text) as { schema?: unknown; memory?: FoundingMemory | null };
    if (document.schema === schema) return document.memory ?? undefined;
  } catch {
    // An unreadable promise must not count as no promise.
  }
  throw nodeError('NODE_DATA_DIR_UNUSABLE', { context: { folder, problem: 'founding.json in it is corrupt' } });
}
