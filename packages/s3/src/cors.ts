// Cross-origin resource sharing (CORS), which lets web pages from other origins use a bucket. `bucketCors` serves the
// S3 operations that manage a bucket's rules. server.ts calls `corsHeaders` to apply these rules to each request from a
// browser, before it checks the signature. The rules only instruct the browser, and grant no rights to the bucket.
import type { IncomingHttpHeaders } from 'node:http';
import { defined } from '@grp/core/internal';
import type { Bucket, CorsRule } from './records.ts';
import { bucketFor } from './authorization.ts';
import type { S3Response, Call, S3 } from './calls.ts';
import { S3Error } from './errors.ts';
import { readDocument } from './documents.ts';
import { texts, xmlDocument, type XmlElement } from './xml.ts';

const rulesMax = 100;
const methodsKnown = ['GET', 'PUT', 'POST', 'DELETE', 'HEAD'];
const shape = {
  CORSRule: texts('ID', 'AllowedOrigin', 'AllowedMethod', 'AllowedHeader', 'ExposeHeader', 'MaxAgeSeconds'),
};

/** Serves GetBucketCors, PutBucketCors and DeleteBucketCors. */
export async function bucketCors(s3: S3, call: Call): Promise<S3Response> {
  const { name, cors } = await bucketFor(s3, call, 'owner');
  if (call.method === 'GET') {
    if (cors === undefined) throw new S3Error('NoSuchCORSConfiguration', 'The bucket has no rules for browsers.');
    const CORSRule = cors.map(({ id, origins, methods, headers, exposed, seconds }) => ({
      ID: id,
      AllowedOrigin: origins,
      AllowedMethod: methods,
      AllowedHeader: headers,
      ExposeHeader: exposed,
      MaxAgeSeconds: seconds,
    }));
    return { body: xmlDocument('CORSConfiguration', { CORSRule }) };
  }
  const isPut = call.method === 'PUT';
  const rules = isPut ? (await readDocument(call, 'CORSConfiguration', shape)).children.map(parseRule) : undefined;
  if (rules !== undefined && (rules.length === 0 || rules.length > rulesMax)) {
    throw new S3Error('MalformedXML', `A bucket has 1 to ${rulesMax} rules for browsers.`);
  }
  await s3.access.changeBucket(name, () => ({ cors: rules }));
  return { status: isPut ? 200 : 204 };
}

function parseRule({ children }: XmlElement): CorsRule {
  const all = (wanted: string) => children.filter(({ name }) => name === wanted).map(({ text }) => text.trim());
  const orNone = (list: readonly string[]) => (list.length === 0 ? undefined : list);
  const origins = all('AllowedOrigin');
  const methods = all('AllowedMethod');
  const headers = all('AllowedHeader');
  const [age] = all('MaxAgeSeconds');
  const hasSeveralWildcards = [...origins, ...headers].some((text) => text.split('*').length > 2);
  if (
    origins.length === 0 ||
    methods.length === 0 ||
    hasSeveralWildcards ||
    (age !== undefined && !/^\d{1,9}$/.test(age))
  ) {
    throw new S3Error('MalformedXML', 'A rule has origins and methods, and one * at most in each origin and header.');
  }
  const unknown = methods.find((method) => !methodsKnown.includes(method));
  if (unknown !== undefined) throw new S3Error('InvalidRequest', `${unknown} is none of ${methodsKnown.join(', ')}.`);
  const seconds = age === undefined ? undefined : Number(age);
  const [id] = all('ID');
  const exposed = all('ExposeHeader');
  if ((id?.length ?? 0) > 255 || exposed.some((name) => !/^[ -~]*$/.test(name))) {
    throw new S3Error(
      'InvalidRequest',
      'The ID of a rule has at most 255 characters, and the names of headers are ASCII.',
    );
  }
  return { origins, methods, ...defined({ id, headers: orNone(headers), exposed: orNone(exposed), seconds }) };
}

/** Whether `text` matches a pattern that contains at most one `*` wildcard. */
function matches(pattern: string, text: string): boolean {
  const [start = '', end] = pattern.split('*');
  if (end === undefined) return pattern === text;
  return text.length >= start.length + end.length && text.startsWith(start) && text.endsWith(end);
}

/**
 * Returns the CORS response headers according to the bucket's first matching rule. If no rule matches, an ordinary
 * request gets no such headers, and a preflight request fails. A preflight is the OPTIONS request with which a browser
 * asks for permission before it sends the real request.
 * @throws S3Error AccessForbidden or BadRequest, only for a preflight request
 */
export function corsHeaders(
  bucket: Bucket | undefined,
  method: string,
  { origin = '', 'access-control-request-method': wanted, ...headers }: IncomingHttpHeaders,
): Record<string, string> {
  const isPreflight = method === 'OPTIONS';
  if (isPreflight && (origin === '' || wanted === undefined)) {
    throw new S3Error('BadRequest', 'The headers Origin and Access-Control-Request-Method are needed.');
  }
  const sent = isPreflight ? (headers['access-control-request-headers'] ?? '').toLowerCase().split(/[\s,]+/) : [];
  const names = sent.filter((name) => name !== '');
  const rule = bucket?.cors?.find(
    (one) =>
      one.origins.some((pattern) => matches(pattern, origin)) &&
      one.methods.includes(wanted ?? method) &&
      names.every((name) => one.headers?.some((pattern) => matches(pattern.toLowerCase(), name))),
  );
  if (rule === undefined && isPreflight) {
    throw new S3Error('AccessForbidden', `No CORS rule of the bucket allows ${wanted} for pages of ${origin}.`);
  }
  if (rule === undefined) return {};
  const isForAll = rule.origins.includes('*');
  return defined({
    'access-control-allow-origin': isForAll ? '*' : origin,
    'access-control-allow-credentials': isForAll ? undefined : 'true',
    'access-control-allow-methods': isPreflight ? rule.methods.join(', ') : undefined,
    'access-control-allow-headers': names.length === 0 ? undefined : names.join(', '),
    'access-control-expose-headers': rule.exposed?.join(', '),
    'access-control-max-age': isPreflight ? rule.seconds?.toString() : undefined,
    vary: 'Origin, Access-Control-Request-Headers, Access-Control-Request-Method',
  });
}
