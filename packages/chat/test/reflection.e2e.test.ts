// Clients that have no schema, such as grpcurl, ask the server for it.
import { createFileRegistry, fromBinary } from '@bufbuild/protobuf';
import { FileDescriptorProtoSchema } from '@bufbuild/protobuf/wkt';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { TestServer } from './calls.ts';

let server: TestServer;

beforeAll(async () => {
  server = await new TestServer().start();
});
afterAll(() => server.close());

const same = (bytes: Buffer): Buffer => bytes;

/** A field of text. */
function field(number: number, value: string): Buffer {
  return Buffer.concat([Buffer.of(number * 8 + 2, value.length), Buffer.from(value)]);
}

async function ask(version: string, request: Buffer): Promise<Buffer> {
  const path = `/grpc.reflection.${version}.ServerReflection/ServerReflectionInfo`;
  const stream = server.client().makeBidiStreamRequest(path, same, same);
  const response = new Promise<Buffer>((resolve, reject) => stream.on('data', resolve).on('error', reject));
  stream.write(request);
  stream.end();
  return response;
}

test.each(['v1', 'v1alpha'])('reflection %s names the chat and the health service', async (version) => {
  const request = field(7, '*');
  const names = ['grp.chat.v1.Chat', 'grpc.health.v1.Health'].map((name) => field(1, field(1, name).toString()));
  const services = field(6, names.join(''));
  expect(await ask(version, request)).toEqual(Buffer.concat([field(2, request.toString()), services]));
});

test.each([
  ['a service', field(4, 'grp.chat.v1.Chat')],
  ['a method', field(4, 'grp.chat.v1.Chat.Send')],
  ['a message', field(4, 'grp.chat.v1.SendRequest')],
  ['a file', field(3, 'grp/chat/v1/chat.proto')],
])('%s is found with its schema', async (_, request) => {
  const response = await ask('v1', request);
  // The request, the tag and the length of the response, and those of the only file in it.
  const file = response.subarray(2 + request.length);
  const descriptor = fromBinary(FileDescriptorProtoSchema, file.subarray(6));
  expect([file[0], file[3]]).toEqual([4 * 8 + 2, 10]);
  expect(descriptor.service.map(({ name, method }) => [name, method.length])).toEqual([['Chat', 25]]);
});

test('the schema of the health service is complete', async () => {
  const request = field(4, 'grpc.health.v1.Health');
  const file = (await ask('v1', request)).subarray(2 + request.length + 6);
  const registry = createFileRegistry(fromBinary(FileDescriptorProtoSchema, file), () => undefined);

  const methods = registry.getService('grpc.health.v1.Health')?.methods ?? [];
  expect(methods.map(({ name, methodKind, output }) => [name, methodKind, output.fields[0]?.fieldKind])).toEqual([
    ['Check', 'unary', 'enum'],
    ['List', 'unary', 'map'],
    ['Watch', 'server_streaming', 'enum'],
  ]);
  expect(registry.getEnum('grpc.health.v1.HealthCheckResponse.ServingStatus')?.value[1]?.name).toBe('SERVING');
});

test('what the schema does not have is a response, and the stream continues', async () => {
  const response = await ask('v1', field(4, 'grp.chat.v1.Dance'));
  expect(response.toString()).toContain('this server does not know grp.chat.v1.Dance');
});
