// The table of the host's routes, and the helpers that serve web pages. Importing this entry does not load Fastify.
export { hostApi, type NodeHandle, type RequestSchema, type RouteFacts } from './host-api.ts';
export { PageFiles, pageHeaders, pagePolicy, pageRoutes, takesGzip } from './page-files.ts';
