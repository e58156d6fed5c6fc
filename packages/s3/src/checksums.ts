// The checksum algorithms of S3's `x-amz-checksum-*` headers. payload.ts uses them to verify content as it arrives, and
// multipart.ts to compute an object's checksum from the checksums of its parts.
//
// Node.js provides the hashes and CRC-32. CRC-32C and CRC-64/NVME are implemented here, with the usual lookup table
// that processes one byte at a time.
import { createHash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import { S3Error } from './errors.ts';

/** The checksums that clients can send with an object, besides Content-MD5. */
export const checksumAlgorithms = ['crc32', 'crc32c', 'crc64nvme', 'sha1', 'sha256', 'sha512', 'md5'] as const;
export type ChecksumAlgorithm = (typeof checksumAlgorithms)[number];

/**
 * Returns the algorithm with this name, ignoring case, or undefined if no name is given.
 * @throws S3Error NotImplemented for an unknown name
 */
export function algorithmNamed(name: string | undefined): ChecksumAlgorithm | undefined {
  const algorithm = checksumAlgorithms.find((one) => one === name?.trim().toLowerCase());
  if (name === undefined || algorithm !== undefined) return algorithm;
  const known = checksumAlgorithms.join(', ').toUpperCase();
  throw new S3Error('NotImplemented', `The checksum ${name.slice(0, 40)} is not supported. Use one of ${known}.`);
}

/** Computes a checksum incrementally. */
export interface Checksum {
  update(bytes: Uint8Array): void;
  /** Returns the checksum in base64, as it appears in headers. Call it only once. */
  digest(): string;
}

export function createChecksum(algorithm: ChecksumAlgorithm): Checksum {
  if (!isCombinable(algorithm)) {
    const hash = createHash(algorithm);
    return { update: (bytes) => void hash.update(bytes), digest: () => hash.digest('base64') };
  }
  if (algorithm === 'crc64nvme') return crc64();
  let crc = 0;
  const next = algorithm === 'crc32' ? crc32 : crc32c;
  return {
    update: (bytes) => {
      crc = next(bytes, crc);
    },
    digest() {
      const bytes = Buffer.alloc(4);
      bytes.writeUInt32BE(crc);
      return bytes.toString('base64');
    },
  };
}

// The generator polynomials of CRC-32C and CRC-64/NVME, in reflected form: the lowest bit is the highest power of x.
const castagnoli = 0x82f6_3b78;
const nvme = 0x9a6c_9329_ac4b_c9b5n;

let tableOf32c: Uint32Array | undefined;

function crc32c(bytes: Uint8Array, before: number): number {
  tableOf32c ??= Uint32Array.from({ length: 256 }, (_, byte) => {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ castagnoli : crc >>> 1;
    return crc;
  });
  const table = tableOf32c;
  let crc = ~before;
  for (let at = 0; at < bytes.length; at++) crc = (crc >>> 8) ^ (table[(crc ^ (bytes[at] as number)) & 0xff] as number);
  return ~crc >>> 0;
}

let tableOf64: readonly [low: Int32Array, high: Int32Array] | undefined;

/**
 * Computes CRC-64/NVME. The state and the table are split into two 32-bit halves, because BigInt arithmetic is slow.
 */
function crc64(): Checksum {
  tableOf64 ??= tablesOf64();
  const [lows, highs] = tableOf64;
  let low = -1;
  let high = -1;
  return {
    update(bytes) {
      for (let at = 0; at < bytes.length; at++) {
        const entry = (low ^ (bytes[at] as number)) & 0xff;
        low = ((low >>> 8) | (high << 24)) ^ (lows[entry] as number);
        high = (high >>> 8) ^ (highs[entry] as number);
      }
    },
    digest() {
      const bytes = Buffer.alloc(8);
      bytes.writeInt32BE(~high, 0);
      bytes.writeInt32BE(~low, 4);
      return bytes.toString('base64');
    },
  };
}

function tablesOf64(): readonly [Int32Array, Int32Array] {
  const lows = new Int32Array(256);
  const highs = new Int32Array(256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = BigInt(byte);
    for (let bit = 0; bit < 8; bit++) crc = crc & 1n ? (crc >> 1n) ^ nvme : crc >> 1n;
    lows[byte] = Number(BigInt.asIntN(32, crc));
    highs[byte] = Number(BigInt.asIntN(32, crc >> 32n));
  }
  return [lows, highs];
}

/** The width in bits and the reflected polynomial of each CRC. */
const polynomials = {
  crc32: [32n, 0xedb8_8320n],
  crc32c: [32n, BigInt(castagnoli)],
  crc64nvme: [64n, nvme],
} as const;

/** Whether the checksum of a whole object can be computed from the checksums of its parts, which holds for the CRCs. */
export function isCombinable(algorithm: ChecksumAlgorithm): algorithm is keyof typeof polynomials {
  return algorithm in polynomials;
}

/**
 * Returns the CRC of the concatenation of `parts`, given only the CRC and the length of each. All CRCs are in base64.
 *
 * Like zlib's `crc32_combine`, it uses crc(A followed by B) = crc(A) * x^n xor crc(B), modulo the CRC's polynomial,
 * where n is the length of B in bits.
 */
export function combinedCrc(
  algorithm: keyof typeof polynomials,
  parts: readonly { readonly checksum: string; readonly bytes: number }[],
): string {
  const [width, polynomial] = polynomials[algorithm];
  let crc = 0n;
  for (const { checksum, bytes } of parts) {
    const own = BigInt(`0x${Buffer.from(checksum, 'base64').toString('hex')}`);
    // Compute `factor` = x^n by repeated squaring. In reflected form, the top bit stands for x^0 and the next for x^1.
    let factor = 1n << (width - 1n);
    let square = 1n << (width - 2n);
    for (let power = BigInt(bytes) * 8n; power > 0n; power >>= 1n) {
      if (power & 1n) factor = product(square, factor, width, polynomial);
      square = product(square, square, width, polynomial);
    }
    crc = product(factor, crc, width, polynomial) ^ own;
  }
  return Buffer.from(crc.toString(16).padStart(Number(width) / 4, '0'), 'hex').toString('base64');
}

/** Multiplies two polynomials over GF(2) modulo `polynomial`. All three are in reflected form. */
function product(a: bigint, b: bigint, width: bigint, polynomial: bigint): bigint {
  let result = 0n;
  for (let bit = width - 1n; bit >= 0n; bit--) {
    if ((a >> bit) & 1n) result ^= b;
    b = b & 1n ? (b >> 1n) ^ polynomial : b >> 1n;
  }
  return result;
}
