import { spawn } from 'node:child_process';
import { createReadStream, createWriteStream, readFileSync, writeFileSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { pipeline } from 'node:stream/promises';
import {
  brotliCompressSync,
  brotliDecompressSync,
  constants,
  createBrotliCompress,
  createBrotliDecompress,
} from 'node:zlib';

/** A window of 16 MiB: the logs of three servers repeat each other, and brotli then stores them once. */
const windowBits = 24;

/** Writes a folder into one compressed file. `tar` leaves out the zeros that segments are filled with. */
export async function packFolder(folder: string, file: string): Promise<void> {
  const tar = spawn('tar', ['--sparse', '--sort=name', '--owner=0', '--group=0', '-cf', '-', '-C', folder, '.'], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const compress = createBrotliCompress({
    params: { [constants.BROTLI_PARAM_LGWIN]: windowBits, [constants.BROTLI_PARAM_QUALITY]: 11 },
  });
  await Promise.all([ended(tar), pipeline(tar.stdout, compress, createWriteStream(file))]);
}

/** Writes the files of an archive into a folder, which is created. */
export async function unpackFolder(file: string, folder: string): Promise<void> {
  await mkdir(folder, { recursive: true });
  // Without the flag, `tar` ends before it has read the zeros at the end of the pipe, and the pipe then fails.
  const tar = spawn('tar', ['--ignore-zeros', '-xf', '-', '-C', folder], { stdio: ['pipe', 'inherit', 'inherit'] });
  const decompress = createBrotliDecompress({ chunkSize: 1_048_576 });
  await Promise.all([ended(tar), pipeline(createReadStream(file), decompress, tar.stdin)]);
}

/** Writes a value as compressed JSON. */
export function packJson(value: unknown, file: string): void {
  writeFileSync(file, brotliCompressSync(JSON.stringify(value)));
}

export function unpackJson(file: string): unknown {
  return JSON.parse(brotliDecompressSync(readFileSync(file)).toString());
}

async function ended(child: ReturnType<typeof spawn>): Promise<void> {
  const code = await new Promise((resolve, reject) => {
    child.on('error', reject);
    child.on('close', resolve);
  });
  if (code !== 0) throw new Error(`tar ended with ${String(code)}`);
}
