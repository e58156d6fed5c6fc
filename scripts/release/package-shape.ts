// Checks that every package is fit to publish, as the last step of `npm run verify`. Its licence must be MIT, publint
// must accept its package.json and files, and attw ("Are the Types Wrong?") must be able to resolve the types of its
// exports in the packed tarball. Each source that a map names must be in the tarball, so that stack traces and "go to
// definition" reach it, and no map may embed a second copy.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, posix } from 'node:path';
import { checkPackage, createPackageFromTarballData } from '@arethetypeswrong/core';
import { publint } from 'publint';
import { formatMessage } from 'publint/utils';
import { publicPackages } from '../workspace/packages.ts';

const problems: string[] = [];
const out = mkdtempSync(join(tmpdir(), 'grp-pack-'));
for (const { folder, manifest } of publicPackages('.')) {
  if (manifest.license !== 'MIT') problems.push(`${manifest.name}: the licence field must be MIT`);
  const packed = pack(folder);
  const tarball = new Uint8Array(readFileSync(packed.filename));
  const { messages, pkg } = await publint({ pack: { tarball: tarball.buffer }, strict: true });
  for (const message of messages) problems.push(`${manifest.name}: ${formatMessage(message, pkg) ?? message.code}`);
  if (manifest.exports !== undefined) await checkTypes(tarball, manifest.name);
  checkMaps(packed, folder, manifest.name);
  process.stdout.write(`${manifest.name}: checked\n`);
}
rmSync(out, { recursive: true, force: true });
for (const problem of problems) process.stderr.write(`${problem}\n`);
process.exitCode = problems.length === 0 ? 0 : 1;

/** The tarball of a package, and the files in it, whose paths are relative to the package. */
interface Packed {
  readonly filename: string;
  readonly files: readonly { readonly path: string }[];
}

interface SourceMap {
  readonly sources: readonly string[];
  readonly sourcesContent?: readonly unknown[];
}

function pack(folder: string): Packed {
  const printed = execFileSync('pnpm', ['pack', '--pack-destination', out, '--json'], {
    cwd: folder,
    encoding: 'utf8',
  });
  return JSON.parse(printed) as Packed;
}

async function checkTypes(tarball: Uint8Array, name: string): Promise<void> {
  const result = await checkPackage(createPackageFromTarballData(tarball));
  for (const problem of result.types === false ? [] : result.problems) {
    // Our packages are only ES modules, and only for resolvers that read `exports`.
    const isUnsupported = 'resolutionKind' in problem && ['node10', 'node16-cjs'].includes(problem.resolutionKind);
    if (!isUnsupported) problems.push(`${name}: ${JSON.stringify(problem)}`);
  }
}

function checkMaps({ files }: Packed, folder: string, name: string): void {
  const shipped = new Set(files.map(({ path }) => path));
  for (const map of [...shipped].filter((path) => path.endsWith('.map'))) {
    const { sources, sourcesContent } = JSON.parse(readFileSync(join(folder, map), 'utf8')) as SourceMap;
    if (sourcesContent !== undefined) problems.push(`${name}: ${map} embeds its sources`);
    for (const source of sources.map((path) => posix.join(posix.dirname(map), path))) {
      if (!shipped.has(source)) problems.push(`${name}: ${map} names ${source}, which is not in the package`);
    }
  }
}
