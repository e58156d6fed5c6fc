// What the server reports about its service is what chat.proto says. GRP_GOLDEN=write makes the file anew.
import { toBinary } from '@bufbuild/protobuf';
import { FileDescriptorProtoSchema } from '@bufbuild/protobuf/wkt';
import { readFileSync, writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { schema } from '../src/gen/schema.ts';
import { file_grp_chat_v1_chat } from './gen/grp/chat/v1/chat_pb.ts';

test('the schema for reflection is up to date', () => {
  const wanted = Buffer.from(toBinary(FileDescriptorProtoSchema, file_grp_chat_v1_chat.proto));
  if (process.env['GRP_GOLDEN'] === 'write') {
    const file = new URL('../src/gen/schema.ts', import.meta.url);
    const text = readFileSync(file, 'utf8');
    writeFileSync(file, text.replace(/'[^']+', 'base64'/, `'${wanted.toString('base64')}', 'base64'`));
  }
  expect(schema.equals(wanted)).toBe(true);
});
