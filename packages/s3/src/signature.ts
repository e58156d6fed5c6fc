import { createHmac, createSecretKey, hash, timingSafeEqual, type KeyObject } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { checksumAlgorithms, createChecksum } from './checksums.ts';
import { S3Error } from './errors.ts';

/** The parts of a request that its signature covers, as they were sent. */
export interface SentRequest {
  readonly method: string;
  /** The path and the query of the URL. */
  readonly url: string;
  /** Names and values in turn, as `rawHeaders` of Node.js. */
  readonly rawHeaders: readonly string[];
  /** The bucket, if it is the host and not in the path. */
  readonly hostBucket?: string | undefined;
}

/** What a request says about its signature. */
export interface Signed {
  readonly keyId: string;
  readonly signature: string;
  /** The signature is in the URL, so the headers need not be signed. */
  readonly isPresigned: boolean;
  /** The hash of the content, or how it is sent. */
  readonly payload: string;
}

/** Version 4. */
export interface Authorization extends Signed {
  /** `20260131T235959Z` */
  readonly time: string;
  readonly region: string;
  readonly service: string;
  readonly signedHeaders: readonly string[];
}

/** A link with version 2, which `aws s3 presign`, boto3 and `s3cmd signurl` still create. */
export interface OldLink extends Signed {
  /** Unix seconds. */
  readonly expires: string;
}

export const unsignedPayload = 'UNSIGNED-PAYLOAD';
const algorithm = 'AWS4-HMAC-SHA256';
const skewMsMax = 900_000;
const expiresMax = 604_800;

/**
 * Reads the signature of a request. Undefined: it has none.
 * @throws S3Error AuthorizationHeaderMalformed, AuthorizationQueryParametersError, AccessDenied, RequestTimeTooSkewed
 */
export function parseAuthorization(request: SentRequest, nowMs: number): Authorization | OldLink | undefined {
  const headers = headersOf(request);
  const header = headers.get('authorization');
  const query = new Map(parseQuery(request.url));
  if (query.has('X-Amz-Signature') || query.has('X-Amz-Algorithm')) return presigned(query, headers, nowMs);
  if (query.has('Signature')) return oldLink(query, nowMs);
  if (header?.startsWith('AWS ') === true) {
    throw new S3Error('InvalidRequest', `Without a link, the signature must have version 4: use ${algorithm}.`);
  }
  if (header === undefined) return undefined;
  const [, fields = ''] = /^AWS4-HMAC-SHA256\s+(.*)$/.exec(header) ?? [];
  const given = new Map(fields.split(',').map((field) => field.trim().split('=', 2) as [string, string]));
  const time = headers.get('x-amz-date') ?? basicTime(headers.get('date'));
  const credential = given.get('Credential');
  const signed = given.get('SignedHeaders');
  const found = authorization(credential, signed, given.get('Signature'), time);
  if (found === undefined) throw new S3Error('AuthorizationHeaderMalformed', 'The authorization header is not valid.');
  if (Math.abs(parseTime(found.time) - nowMs) > skewMsMax) {
    throw new S3Error(
      'RequestTimeTooSkewed',
      `The clock of the client is wrong by more than 15 minutes. The server has ${new Date(nowMs).toISOString()}.`,
    );
  }
  return { ...found, isPresigned: false, payload: headers.get('x-amz-content-sha256') ?? unsignedPayload };
}

function presigned(
  query: ReadonlyMap<string, string>,
  headers: ReadonlyMap<string, string>,
  nowMs: number,
): Authorization {
  const credential = query.get('X-Amz-Credential');
  const signed = query.get('X-Amz-SignedHeaders');
  const found = authorization(credential, signed, query.get('X-Amz-Signature'), query.get('X-Amz-Date'));
  const expires = Number(query.get('X-Amz-Expires'));
  if (found === undefined || query.get('X-Amz-Algorithm') !== algorithm) {
    throw new S3Error('AuthorizationQueryParametersError', 'The signature in the URL is not complete.');
  }
  if (!Number.isInteger(expires) || expires < 1 || expires > expiresMax) {
    throw new S3Error('AccessDenied', `X-Amz-Expires must be 1 to ${expiresMax} seconds.`);
  }
  const startMs = parseTime(found.time);
  if (nowMs > startMs + expires * 1_000) throw new S3Error('AccessDenied', 'Request has expired');
  if (nowMs < startMs - skewMsMax) throw new S3Error('AccessDenied', 'Request is not valid yet');
  const payload = headers.get('x-amz-content-sha256') ?? query.get('X-Amz-Content-Sha256') ?? unsignedPayload;
  return { ...found, isPresigned: true, payload };
}

function oldLink(query: ReadonlyMap<string, string>, nowMs: number): OldLink {
  const keyId = query.get('AWSAccessKeyId');
  const signature = query.get('Signature');
  const expires = query.get('Expires') ?? '';
  if (!keyId || !signature || !/^\d{1,12}$/.test(expires)) {
    throw new S3Error('AuthorizationQueryParametersError', 'The signature in the URL is not complete.');
  }
  if (nowMs > Number(expires) * 1_000) throw new S3Error('AccessDenied', 'Request has expired');
  return { keyId, signature, expires, isPresigned: true, payload: unsignedPayload };
}

function authorization(
  credential = '',
  signedHeaders = '',
  signature = '',
  time = '',
): Omit<Authorization, 'isPresigned' | 'payload'> | undefined {
  // The id of a key may contain slashes.
  const [, keyId = '', date, region = '', service = ''] =
    /^(.+?)\/(\d{8})\/([^/]+)\/([^/]+)\/aws4_request$/.exec(credential) ?? [];
  if (keyId === '' || signedHeaders === '' || !/^[\da-f]{64}$/.test(signature)) return undefined;
  if (!/^\d{8}T\d{6}Z$/.test(time) || !time.startsWith(date ?? '?') || Number.isNaN(parseTime(time))) return undefined;
  return { keyId, time, region, service, signedHeaders: signedHeaders.split(';'), signature };
}

function basicTime(date: string | undefined): string | undefined {
  const ms = Date.parse(date ?? '');
  return Number.isNaN(ms) ? undefined : new Date(ms).toISOString().replaceAll(/[-:]|\.\d+/g, '');
}

function parseTime(time: string): number {
  const part = (from: number, length = 2): string => time.slice(from, from + length);
  return Date.parse(`${part(0, 4)}-${part(4)}-${part(6)}T${part(9)}:${part(11)}:${part(13)}Z`);
}

/** Checks the signature of a request. Returns the signer of its chunks. @throws S3Error SignatureDoesNotMatch */
export function checkSignature(
  request: SentRequest,
  authorization: Authorization | OldLink,
  secret: string,
  known?: SigningKeys,
): Signer | undefined {
  const signer = 'expires' in authorization ? undefined : new Signer(authorization, secret, known);
  const expected =
    'expires' in authorization
      ? createHmac('sha1', secret).update(oldText(request, authorization)).digest('base64')
      : signer?.sign(algorithm, sha256(canonicalRequest(request, authorization)));
  const right = Buffer.from(expected ?? '');
  const given = Buffer.from(authorization.signature);
  if (right.length !== given.length || !timingSafeEqual(right, given)) {
    throw new S3Error('SignatureDoesNotMatch', 'The signature is wrong. Check the secret, the clock and the URL.');
  }
  return signer;
}

/** Parameters that a signature of version 2 covers. */
const oldParameters =
  /^(?:acl|cors|delete|lifecycle|location|partNumber|policy|response-[a-z-]+|tagging|uploads|uploadId|version(?:s|ing|Id))$/;

/** The text that is signed in a link of version 2. */
function oldText({ method, url, rawHeaders, hostBucket }: SentRequest, { expires }: OldLink): string {
  const headers = new Map([...linkHeaders(url, 2), ...headersOf({ rawHeaders })]);
  const amz = [...headers]
    .filter(([name]) => name.startsWith('x-amz-'))
    .toSorted(byName)
    .map(([name, value]) => `${name}:${value}\n`);
  const parameters = parseQuery(url).filter(([name]) => oldParameters.test(name));
  const query = parameters.toSorted(byName).map(([name, value]) => (value === '' ? name : `${name}=${value}`));
  const path = `${hostBucket === undefined ? '' : `/${hostBucket}`}${url.split('?', 1)[0]}`;
  const lines = [method, headers.get('content-md5') ?? '', headers.get('content-type') ?? '', expires];
  return `${lines.join('\n')}\n${amz.join('')}${path}${query.length === 0 ? '' : `?${query.join('&')}`}`;
}

type Field = readonly [name: string, value: string];

/** The order in signatures: by name, then by value. So `user` comes before `user-id`, although `-` comes before `=`. */
function byName([name, value]: Field, [otherName, otherValue]: Field): number {
  const [a, b] = name === otherName ? [value, otherValue] : [name, otherName];
  return Number(a > b) - Number(a < b);
}

const signatureParameters =
  /^x-amz-(?:algorithm|credential|date|expires|signedheaders|signature|security-token|content-sha256)$/;

/** Parameters of a link that stand for headers, by the version of its signature. Each version signs all of its own. */
const headerParameters = {
  2: /^(?:x-amz-.*|content-(?:type|md5))$/i,
  4: /^(?:x-amz-.*|content-(?:type|md5|disposition|encoding|language)|cache-control)$/i,
};

/** Headers of a request that its link contains as parameters. */
function linkHeaders(url: string, version: 2 | 4): readonly Field[] {
  return parseQuery(url)
    .map(([name, value]) => [name.toLowerCase(), value] as const)
    .filter(([name]) => headerParameters[version].test(name) && !signatureParameters.test(name));
}

function versionOf(authorization: Authorization | OldLink): 2 | 4 {
  return 'expires' in authorization ? 2 : 4;
}

/** The parameters of a request, without those that a link has for its signature and its headers. */
export function parametersFor(
  { url }: SentRequest,
  authorization: Authorization | OldLink | undefined,
): ReadonlyMap<string, string> {
  const all = parseQuery(url);
  if (authorization?.isPresigned !== true) return new Map(all);
  const ofLink = headerParameters[versionOf(authorization)];
  return new Map(all.filter(([name]) => !ofLink.test(name) && !/^(?:AWSAccessKeyId|Signature|Expires)$/.test(name)));
}

/** SDKs that create a link for an upload do not have its content, and put the checksum of nothing into the link. */
function isChecksumOfNothing([name, value]: Field): boolean {
  const found = checksumAlgorithms.find((one) => name === `x-amz-checksum-${one}`);
  return found !== undefined && value === createChecksum(found).digest();
}

/** These say nothing about the request, or are compared with the content. */
const freeHeaders = /^x-amz-(?:content-sha256|date|user-agent|cf-id)$/;

/**
 * The headers of a request with a link. Those who only have the link must not add others that change what it does.
 * @throws S3Error AccessDenied
 */
export function headersFor(
  { url }: SentRequest,
  authorization: Authorization | OldLink,
  headers: IncomingHttpHeaders,
): IncomingHttpHeaders {
  const inLink = linkHeaders(url, versionOf(authorization)).filter((field) => !isChecksumOfNothing(field));
  const fixed = new Map(inLink.map(([name, value]) => [name, headerValue(value)]));
  // Version 2 signs all of them.
  const signed = 'expires' in authorization ? undefined : authorization.signedHeaders;
  const added = Object.keys(headers).find(
    (name) =>
      name.startsWith('x-amz-') &&
      !(signed?.includes(name) ?? true) &&
      !freeHeaders.test(name) &&
      fixed.get(name) !== headers[name],
  );
  const md5 = fixed.get('content-md5');
  if (added === undefined) return { ...Object.fromEntries(fixed), ...headers, ...(md5 && { 'content-md5': md5 }) };
  throw new S3Error('AccessDenied', `The link does not allow the header ${added}. Create the link with this header.`);
}

/** Keys that were derived from a secret, each for one day. To derive one takes longer than the rest of a signature. */
export type SigningKeys = Map<string, KeyObject>;

const signingKeysMax = 1_000;

/** Signs what belongs to one request: first the request itself, then each chunk of its content. */
export class Signer {
  readonly #key: KeyObject;
  readonly #head: string;

  constructor(
    { time, region, service }: Pick<Authorization, 'time' | 'region' | 'service'>,
    secret: string,
    known: SigningKeys = new Map(),
  ) {
    const parts = [time.slice(0, 8), region, service, 'aws4_request'];
    const scope = parts.join('/');
    this.#head = `${time}\n${scope}`;
    const id = `${secret}/${scope}`;
    const derive = (): KeyObject =>
      createSecretKey(parts.reduce<Buffer>((key, part) => hmac(key, part), Buffer.from(`AWS4${secret}`)));
    this.#key = known.get(id) ?? derive();
    known.set(id, this.#key);
    if (known.size > signingKeysMax) known.delete(known.keys().next().value as string);
  }

  sign(kind: string, ...lines: readonly string[]): string {
    return hmac(this.#key, [kind, this.#head, ...lines].join('\n')).toString('hex');
  }
}

function hmac(key: Buffer | KeyObject, text: string): Buffer {
  return createHmac('sha256', key).update(text).digest();
}

/** The SHA-256 hash, as SigV4 uses it. */
export function sha256(content: string | Uint8Array): string {
  return hash('sha256', content, 'hex');
}

/** The text that a client hashes and signs. */
export function canonicalRequest(
  request: SentRequest,
  { signedHeaders, payload }: Pick<Authorization, 'signedHeaders' | 'payload'>,
): string {
  const headers = headersOf(request);
  const [path = ''] = request.url.split('?', 1);
  const query = parseQuery(request.url)
    .filter(([name]) => name !== 'X-Amz-Signature')
    .map(([name, value]) => [encoded(name), encoded(value)] as const)
    .toSorted(byName)
    .map((field) => field.join('='));
  return [
    request.method,
    encoded(decoded(path), true),
    query.join('&'),
    ...signedHeaders.map((name) => `${name}:${headers.get(name) ?? ''}`),
    '',
    signedHeaders.join(';'),
    payload,
  ].join('\n');
}

/** The headers by their names in lower case. Several with the same name are joined. */
function headersOf({ rawHeaders }: Pick<SentRequest, 'rawHeaders'>): ReadonlyMap<string, string> {
  const headers = new Map<string, string>();
  for (let at = 0; at < rawHeaders.length; at += 2) {
    const name = (rawHeaders[at] as string).toLowerCase();
    const sent = rawHeaders[at + 1] as string;
    const value = /^[!-~]*$/.test(sent)
      ? sent
      : headerText(sent)
          .trim()
          .replaceAll(/\s{2,}|[^\S ]/g, ' ');
    headers.set(name, headers.has(name) ? `${headers.get(name)},${value}` : value);
  }
  return headers;
}

/** The text of a header: Node.js gives each byte as a character, but clients send and sign UTF-8. */
export function headerText(value: string): string {
  if (/^[ -~]*$/.test(value)) return value;
  const bytes = Buffer.from(value, 'latin1');
  const text = bytes.toString('utf8');
  return text.includes('\uFFFD') ? value : text;
}

/** A text as Node.js sends it: each byte of its UTF-8 as a character. @throws S3Error InvalidArgument */
export function headerValue(text: string): string {
  // oxlint-disable-next-line no-control-regex -- a header cannot contain them
  if (!/[\u0000-\u0008\u000A-\u001F\u007F]/.test(text)) return Buffer.from(text, 'utf8').toString('latin1');
  throw new S3Error('InvalidArgument', 'A header cannot contain control characters such as line breaks.');
}

/** The parameters of a URL, decoded, in their order. @throws S3Error InvalidURI */
export function parseQuery(url: string): readonly (readonly [name: string, value: string])[] {
  const at = url.indexOf('?');
  const fields = at === -1 ? [] : url.slice(at + 1).split('&');
  return fields
    .filter((field) => field !== '')
    .map((field) => {
      const [name = '', ...value] = field.replaceAll('+', '%20').split('=');
      return [decoded(name), decoded(value.join('='))] as const;
    });
}

/** @throws S3Error InvalidURI */
export function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw new S3Error('InvalidURI', 'The URL is not valid UTF-8.');
  }
}

/** As S3 encodes URLs: everything except letters, digits and `-._~`. */
export function encoded(text: string, keepsSlashes = false): string {
  const all = encodeURIComponent(text).replaceAll(
    /[!'()*]/g,
    (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`,
  );
  return keepsSlashes ? all.replaceAll('%2F', '/') : all;
}
