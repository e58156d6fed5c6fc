// Connects the `Founder` of `@grp/raft` to a node. The founder decides whether a server with an empty directory creates
// ("founds") a new group together with other nodes, or waits to be added to an existing one.
//
// This file supplies the founder's options, and the file in which it records its promise to take part in a founding.
// The promise must survive a crash, or the node could help to create a second group.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Address } from '@grp/core';
import type { FounderOptions, Identity, PromiseFile } from '@grp/raft/internal/node';
import type { FoundingMemory } from '@grp/raft/internal';
import { readOwnText, writeAtomically } from '../data/data-dir.ts';
import { nodeError } from '../errors.ts';
import type { ResolvedOptions } from '../options/options.ts';

const schema = 'grp.raft.founding/1';
const fileBytesMax = 262_144;

/**
 * Lets a role decide how a server with an empty directory starts: its id, and the initial voters if it founds the
 * group. The function may wait until those voters are known. If it resolves with undefined, the node's options decide.
 */
export type Beginning = (self: { readonly name: string; readonly address: Address }) => Promise<Identity | undefined>;

/** Picks the node's options that determine whether it founds its groups or joins them. */
export function founderOptions(
  self: FounderOptions['self'],
  { cluster, seeds, given }: Pick<ResolvedOptions, 'cluster' | 'seeds' | 'given'>,
): FounderOptions {
  const { expect, bootstrap, neverVote } = given;
  return { self, cluster, hasSeeds: seeds.length > 0, expect, bootstrap, neverVote };
}

/** Stores the promise in `founding.json`, next to the log. `read` throws NODE_DATA_DIR_UNUSABLE if it is corrupt. */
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
    // Fall through to the error. Treating a corrupt file as "no promise" could lead to a second group.
  }
  throw nodeError('NODE_DATA_DIR_UNUSABLE', { context: { folder, problem: 'founding.json in it is corrupt' } });
}
