// The values in the requests and responses of the page.
import type { ChatMessage } from '@grp/chat';
import { invalid, type Query } from '@grp/host/internal';

/** The JSON Schemas of a body's fields. */
export type Fields = Readonly<Record<string, { readonly type: 'string' | 'integer'; readonly default?: string }>>;

/** A body that has passed the schema of these fields. */
export type BodyOf<Given extends Fields> = {
  readonly [Name in keyof Given]: Given[Name]['type'] extends 'string' ? string : number;
};

export const name = { type: 'string', maxLength: 64 } as const;
/** The token of an invitation. */
export const invitation = { type: 'string', maxLength: 128 } as const;

/** The options of a route with these fields in its body. Fields with a default can be missing. */
export function withBody(properties: Fields): { readonly schema: object } {
  const required = Object.keys(properties).filter((key) => properties[key]?.default === undefined);
  return { schema: { body: { type: 'object', additionalProperties: false, required, properties } } };
}

/** @throws GrpError NODE_REQUEST_INVALID */
export function neededRoom(query: Query): string {
  const { room: wanted } = query;
  if (wanted === undefined || wanted === '') throw invalid('say which room with ?room=');
  return wanted;
}

/** The fields of a message for the page. */
export function pageMessage({ room: label, from, text, at, sequence: position, deleted }: ChatMessage): object {
  return { room: label, from, text, at, sequence: position, deleted };
}
