// Schemas and helpers for the fields of the web page's requests and responses, shared by its routes.
import type { ChatMessage } from '@grp/chat';
import { invalid, type Query } from '@grp/host/internal';

/** The JSON Schemas of a body's fields. */
export type Fields = Readonly<Record<string, { readonly type: 'string' | 'integer'; readonly default?: string }>>;

/** The type of a request body that has been validated against these fields. */
export type BodyOf<Given extends Fields> = {
  readonly [Name in keyof Given]: Given[Name]['type'] extends 'string' ? string : number;
};

/** The name of an account. */
export const name = { type: 'string', maxLength: 64 } as const;
/** The token of an invitation. */
export const invitation = { type: 'string', maxLength: 128 } as const;

/**
 * Returns the Fastify options for a route whose body has these fields. All are required, unless they have a default.
 */
export function withBody(properties: Fields): { readonly schema: object } {
  const required = Object.keys(properties).filter((key) => properties[key]?.default === undefined);
  return { schema: { body: { type: 'object', additionalProperties: false, required, properties } } };
}

/** Returns the query parameter `room`. @throws GrpError NODE_REQUEST_INVALID if it is missing or empty */
export function neededRoom(query: Query): string {
  const { room: wanted } = query;
  if (wanted === undefined || wanted === '') throw invalid('say which room with ?room=');
  return wanted;
}

/** Picks the fields of a message that are sent to the browser. */
export function pageMessage({
  room: label,
  from,
  text,
  at,
  sequence: position,
  skipped,
  deleted,
}: ChatMessage): object {
  return { room: label, from, text, at, sequence: position, ...(skipped && { skipped }), deleted };
}
