// A service with one method, which responds to each request with the same bytes.
import { systemClock, type Address } from '@grp/core';
import { GrpcServer, Health, serveUnary, status } from '@grp/grpc';

const health = new Health(['example.Echo']);
const server = new GrpcServer({
  clock: systemClock(),
  requestBytesMax: 1_000_000,
  methods: new Map([
    ...health.methods,
    ['/example.Echo/Say', (call) => serveUnary(call, async (request) => [request])],
  ]),
  errorOf: (cause) => ({ code: status.INTERNAL, details: String(cause) }),
});
const { port } = await server.start('127.0.0.1:0' as Address);
health.set(true);
console.log(port > 0 ? 'the server listens' : 'no port');
await server.close(1_000);
