// The schema that the server reports through gRPC reflection must match chat.proto. `npm run generate` updates it.
import { toBinary } from '@bufbuild/protobuf';
import { FileDescriptorProtoSchema } from '@bufbuild/protobuf/wkt';
import { expect, test } from 'vitest';
import { file_grp_chat_v1_chat } from './gen/grp/chat/v1/chat_pb.ts';

test('the schema for reflection is up to date', async () => {
  const schema = Buffer.from(toBinary(FileDescriptorProtoSchema, file_grp_chat_v1_chat.proto));
  const source = `// @generated from chat.proto by \`npm run generate\`
/** The schema of the service, for clients that ask for it: a \`FileDescriptorProto\`. */
export const schema = Buffer.from('${schema.toString('base64')}', 'base64');
`;
  await expect(source).toMatchFileSnapshot('../src/gen/schema.ts');
});
