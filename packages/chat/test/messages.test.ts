// The tables in src say the same as chat.proto.
import { fromBinary, toBinary, type DescMessage } from '@bufbuild/protobuf';
import { decodeShape, encodeShape } from '@grp/core/internal';
import type { Field, Shape } from '@grp/core/wire';
import { expect, test } from 'vitest';
import { ConverseRequest, ConverseResponse, methods, type MethodName } from '../src/messages.ts';
import { Chat } from './gen/grp/chat/v1/chat_pb.ts';

/** A message with a value in each field; of a `oneof`, one message for each case. */
function samplesOf({ fields = {} }: Pick<Shape<unknown>, 'fields'>): readonly object[] {
  const entries = Object.entries(fields);
  for (const [name, { cases }] of entries) {
    if (cases !== undefined) {
      return Object.entries(cases).map(([kind, field]) => ({ [name]: { case: kind, value: valueOf(field) } }));
    }
  }
  return [Object.fromEntries(entries.map(([key, field]) => [key, sampleOf(key, field)]))];
}

function sampleOf(key: string, field: Field<unknown>): unknown {
  // An optional field has no empty value that shows its type.
  if (key === 'incarnation' || key === 'webPage') return '0-1';
  return field.repeated ? [valueOf(field)] : valueOf(field);
}

function valueOf({ shape, number, empty }: Field<unknown>): unknown {
  if (shape !== undefined) return samplesOf(shape)[0];
  if (empty instanceof Uint8Array) return Uint8Array.of(number);
  if (typeof empty === 'bigint') return 300n + BigInt(number);
  if (typeof empty === 'boolean') return true;
  return typeof empty === 'string' ? `text ${number}` : number;
}

const pairs: readonly (readonly [string, Shape<object>, DescMessage])[] = [
  ...(Object.keys(methods) as MethodName[]).flatMap((key) => {
    const [name, request, response] = methods[key] as readonly [string, Shape<object>, Shape<object>];
    const { input, output } = Chat.method[key];
    return [[`${name}Request`, request, input] as const, [`${name}Response`, response, output] as const];
  }),
  ['ConverseRequest', ConverseRequest, Chat.method.converse.input],
  ['ConverseResponse', ConverseResponse, Chat.method.converse.output],
];

test.each(pairs)('%s', (name, shape, schema) => {
  expect(schema.name).toBe(name);
  expect(Object.keys(shape.fields ?? {}).toSorted()).toEqual(
    schema.members.map(({ localName }) => localName).toSorted(),
  );
  for (const sample of samplesOf(shape)) {
    const bytes = encodeShape(shape, sample);
    expect(toBinary(schema, fromBinary(schema, bytes, { readUnknownFields: false }))).toEqual(bytes);
    expect(decodeShape(shape, bytes)).toEqual(sample);
  }
});
