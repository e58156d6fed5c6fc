import { createHash } from 'node:crypto';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { GrpError } from '@grp/core';
import type { Browse, Browsed, ByteRange, ObjectStore, StorePut, StoreRemoval, StoredVersion } from '../src/ports.ts';

interface Kept extends StoredVersion {
  readonly content: Buffer;
}

/** A store in memory with the rules of `ObjectStore`. */
export class MemoryStore implements ObjectStore {
  readonly files = new Map<string, readonly Kept[]>();
  #version = 0;

  async find(name: string, { version }: { readonly version?: number } = {}): Promise<StoredVersion | undefined> {
    const versions = this.files.get(name) ?? [];
    return version === undefined ? versions[0] : versions.find((one) => one.version === version);
  }

  async *versions(name: string): AsyncGenerator<StoredVersion> {
    yield* this.files.get(name) ?? [];
  }

  async browse({ prefix, after, afterVersion, delimiter = '', limit, history = false }: Browse): Promise<Browsed> {
    const [versions, prefixes]: [StoredVersion[], string[]] = [[], []];
    const names = [...this.files.keys()].toSorted((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
    const isAfter = (name: string): boolean =>
      after === undefined || Buffer.compare(Buffer.from(name), Buffer.from(after)) > 0;
    for (const name of names.filter((one) => one.startsWith(prefix))) {
      const all = (this.files.get(name) ?? []).filter(
        (one) => isAfter(name) || (name === after && one.version < (afterVersion ?? 0)),
      );
      const wanted = history ? all : all.slice(0, 1).filter(({ isDeleted }) => !isDeleted);
      const end = delimiter === '' ? -1 : name.indexOf(delimiter, prefix.length);
      const common = end === -1 ? undefined : name.slice(0, end + delimiter.length);
      if (wanted.length === 0 || (common !== undefined && (prefixes.includes(common) || !isAfter(common)))) continue;
      for (const version of common === undefined ? wanted : [common]) {
        if (versions.length + prefixes.length === limit) return { versions, prefixes, more: true };
        if (typeof version === 'string') prefixes.push(version);
        else versions.push(version);
      }
    }
    return { versions, prefixes, more: false };
  }

  async read({ name, version }: StoredVersion, range?: ByteRange): Promise<Readable> {
    const found = this.files.get(name)?.find((one) => one.version === version) as Kept;
    const names = [...this.files.keys()].filter((one) => found.parts && one.startsWith(found.parts.prefix)).toSorted();
    const parts = names.map((one) => this.files.get(one)?.[0]?.content ?? Buffer.alloc(0));
    const content = found.parts === undefined ? found.content : Buffer.concat(parts);
    const { offset = 0, length = content.length } = range ?? {};
    return Readable.from([Buffer.from(content.subarray(offset, offset + length))]);
  }

  async put(name: string, from: Uint8Array | Readable, put: StorePut): Promise<{ readonly version: number }> {
    const content = from instanceof Uint8Array ? Buffer.from(from) : await buffer(from);
    const { ifVersion, parts, partsOf, partsAt = Infinity } = put;
    const known = this.files.get(name) ?? [];
    const owned = partsOf === undefined ? undefined : this.files.get(partsOf)?.[0]?.parts?.prefix;
    const there = [...this.files].filter(([one]) => owned !== undefined && one.startsWith(owned));
    const isOwner = parts === undefined ? name.startsWith(owned ?? '\0') : parts.prefix === owned;
    const isChanged = parts !== undefined && there.some(([, [newest]]) => (newest?.version ?? 0) > partsAt);
    if (ifVersion !== undefined && ifVersion !== (known[0]?.version ?? 0)) throw conflict();
    if (partsOf !== undefined && (!isOwner || isChanged)) throw conflict();
    if (partsOf !== undefined && parts !== undefined) this.files.delete(partsOf);
    const attributes = typeof put.attributes === 'function' ? put.attributes() : put.attributes;
    const sha256 = createHash('sha256').update(content).digest('hex');
    if ((put.sha256 ?? sha256) !== sha256) {
      throw new GrpError({ code: 'DFS_SOURCE_CHANGED', kind: 'failure', message: 'The SHA-256 differs.' });
    }
    const version = ++this.#version;
    const { bytes } = parts ?? { bytes: content.length };
    const kept: Kept = { name, version, isDeleted: false, bytes, sha256, at: Date.now(), attributes, parts, content };
    this.#keep(name, put.keepsAll === true ? [kept, ...known] : [kept], known);
    return { version };
  }

  async annotate({ name, version }: StoredVersion, attributes: string): Promise<void> {
    const versions = this.files.get(name) ?? [];
    this.files.set(
      name,
      versions.map((one) => (one.version === version ? { ...one, attributes } : one)),
    );
  }

  async remove(name: string, removal: StoreRemoval): Promise<{ readonly version: number } | undefined> {
    const { erase, ifVersion, attributes } = removal;
    const known = this.files.get(name) ?? [];
    if (erase !== undefined && known.length === 0) return undefined;
    if (ifVersion !== undefined && ifVersion !== (known[0]?.version ?? 0)) throw conflict();
    const version = ++this.#version;
    const marker = { name, version, isDeleted: true, bytes: 0, sha256: '', at: Date.now(), attributes };
    if (erase === undefined) this.#keep(name, [{ ...marker, content: Buffer.alloc(0) }, ...known], known);
    else this.#keep(name, erase === 0 ? [] : known.filter((one) => one.version !== erase), known);
    return { version };
  }

  /** Parts are deleted with their version. */
  #keep(name: string, versions: readonly Kept[], before: readonly Kept[]): void {
    if (versions.length === 0) this.files.delete(name);
    else this.files.set(name, versions);
    for (const { parts } of before.filter((one) => !versions.includes(one))) {
      for (const one of Array.from(this.files.keys())) {
        if (parts && one.startsWith(parts.prefix)) this.files.delete(one);
      }
    }
  }
}

function conflict(): GrpError {
  return new GrpError({ code: 'TEST_CONFLICT', kind: 'conflict', message: 'The condition does not hold.' });
}
