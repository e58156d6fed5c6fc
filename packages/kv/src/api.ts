// The client of the HTTP API, for the `grp` command. The main entry would also load the servers.
export { kvError } from './errors.ts';
export { connectKv } from './http/connect.ts';
export { httpTransport } from './http/transport.ts';
