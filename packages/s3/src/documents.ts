// Reads the request bodies that are not an object's content, such as a bucket's CORS rules or a list of parts.
import type { Call } from './calls.ts';
import { S3Error } from './errors.ts';
import { checkShape, parseXml, type XmlElement, type XmlShape } from './xml.ts';

/** The size limit for a request body that is not an object's content. */
const documentBytesMax = 4_194_304;

/** Reads a request body that is not an object's content, such as an XML document, into memory. */
export function readContent({ payload }: Call, hasChecksum = true): Promise<Buffer> {
  return payload.read(documentBytesMax, hasChecksum);
}

/**
 * Parses the request body as XML. Its root element must be `name`, and may contain only the elements in `shape`.
 * @param hasChecksum false if the request's checksum headers describe something other than this body
 * @throws S3Error MalformedXML, NotImplemented
 */
export async function readDocument(call: Call, name: string, shape: XmlShape, hasChecksum = true): Promise<XmlElement> {
  const document = parseXml((await readContent(call, hasChecksum)).toString('utf8'));
  if (document.name !== name) throw new S3Error('MalformedXML', `The request takes the XML element ${name}.`);
  checkShape(document, shape);
  return document;
}
