// Two standard gRPC services that an application can add to the methods of its `GrpcServer`:
// - `Health` (grpc.health.v1) tells load balancers and probes whether the server is ready.
// - `reflection` (grpc.reflection.v1 and v1alpha) gives tools such as `grpcurl` the schemas of the server's services.
//
// Their messages are declared by hand with @grp/core/wire. The numbers are the field numbers in gRPC's .proto files.
import { invariant } from '@grp/core';
import {
  checkValue,
  is,
  blob,
  blobs,
  decodeShape,
  encodeShape,
  list,
  message,
  nested,
  optional,
  text,
  uint,
} from '@grp/core/internal';
import { type GrpcCall, serveUnary } from './call.ts';
import { healthSchema } from './health-schema.ts';
import type { GrpcMethods } from './server.ts';
import { status, StatusError } from './status.ts';

const request = message({ service: text(1) });
const response = message({ status: uint(1) });
const statuses = message({ services: list(1, message({ name: text(1), response: nested(2, response) })) });
const states = { serving: 1, notServing: 2, unknown: 3 } as const;

/**
 * The standard health service, `grpc.health.v1`. It reports the same state for all services of the server, which is
 * NOT_SERVING until you call `set(true)`.
 */
export class Health {
  readonly #services: readonly string[];
  /** One function for each open `Watch` call, which sends it the current state. */
  readonly #watching = new Set<() => void>();
  #isServing = false;

  /** @param services the full names of the server's services, such as `example.Echo` */
  constructor(services: readonly string[]) {
    checkValue('new Health', 'services', services instanceof Set ? [...services] : services, is.listOf(is.string));
    this.#services = ['', ...services]; // The empty name stands for the server as a whole.
  }

  /** The methods of this service. Add them to the `methods` option of `GrpcServer`. */
  get methods(): GrpcMethods {
    return new Map([
      ['/grpc.health.v1.Health/Check', (call) => serveUnary(call, async (bytes) => [this.#check(bytes)])],
      ['/grpc.health.v1.Health/List', (call) => serveUnary(call, async () => [this.#list()])],
      ['/grpc.health.v1.Health/Watch', (call) => this.#watch(call)],
    ]);
  }

  /** The schema of this service, for `reflection`. */
  get schema(): Uint8Array {
    return healthSchema();
  }

  /** Sets whether the server is serving. If the state changes, clients that are watching it are notified. */
  set(isServing: boolean): void {
    checkValue('health.set', 'isServing', isServing, is.boolean);
    if (isServing === this.#isServing) return;
    this.#isServing = isServing;
    for (const notify of this.#watching) notify();
  }

  #check(bytes: Uint8Array): Uint8Array {
    const state = this.#lookUpState(bytes);
    if (state === states.unknown) {
      throw new StatusError({ code: status.NOT_FOUND, details: 'there is no such service' });
    }
    return encodeShape(response, { status: state });
  }

  #list(): Uint8Array {
    const state = this.#isServing ? states.serving : states.notServing;
    return encodeShape(statuses, { services: this.#services.map((name) => ({ name, response: { status: state } })) });
  }

  #watch(call: GrpcCall) {
    let notify = (): void => {};
    return {
      onMessage: (bytes: Buffer) => {
        const asked = Buffer.from(bytes);
        this.#watching.delete(notify);
        notify = () => void call.send(encodeShape(response, { status: this.#lookUpState(asked) }));
        this.#watching.add(notify);
        notify();
      },
      onClose: () => void this.#watching.delete(notify),
    };
  }

  #lookUpState(bytes: Uint8Array): number {
    const asked = decodeShape(request, bytes);
    if (asked === undefined) throw new StatusError({ code: status.INTERNAL, details: 'the request cannot be read' });
    if (!this.#services.includes(asked.service)) return states.unknown;
    return this.#isServing ? states.serving : states.notServing;
  }
}

const reflectionRequest = message({ file: optional(text(3)), symbol: optional(text(4)), services: optional(text(7)) });
const named = message({ name: text(1) });
const reflectionResponse = message({
  request: blob(2),
  files: optional(nested(4, message({ descriptors: blobs(1) }))),
  services: optional(nested(6, message({ services: list(1, named) }))),
  error: optional(nested(7, message({ code: uint(1), details: text(2) }))),
});
/** The fields of a `FileDescriptorProto` that are needed here. */
const descriptor = message({
  name: text(1),
  package: text(2),
  messages: list(4, named),
  services: list(6, message({ name: text(1), methods: list(2, named) })),
});

/**
 * Returns the methods of the standard reflection service, with which clients such as `grpcurl` can list the services in
 * the given .proto files and fetch their schemas.
 *
 * @param descriptors the .proto files, each encoded as a `FileDescriptorProto`
 */
export function reflection(descriptors: readonly Uint8Array[]): GrpcMethods {
  checkValue('reflection', 'descriptors', descriptors, is.listOf(is.bytes));
  const files = descriptors.map(decodeFile);
  const services = files.flatMap((file) => file.services.map((name) => ({ name })));
  const respond = (bytes: Uint8Array): Uint8Array => {
    const asked = decodeShape(reflectionRequest, bytes);
    if (asked === undefined) throw new StatusError({ code: status.INTERNAL, details: 'the request cannot be read' });
    if (asked.services !== undefined) {
      return encodeShape(reflectionResponse, { request: bytes, services: { services } });
    }
    const found = files.find(({ name, symbols }) => name === asked.file || symbols.includes(asked.symbol ?? ''));
    if (found !== undefined) {
      return encodeShape(reflectionResponse, { request: bytes, files: { descriptors: [found.bytes] } });
    }
    const details = `this server does not know ${asked.file ?? asked.symbol ?? 'extensions'}`;
    return encodeShape(reflectionResponse, { request: bytes, error: { code: status.NOT_FOUND, details } });
  };
  const serve = (call: GrpcCall) => ({
    onMessage: (bytes: Buffer) => void call.send(respond(bytes)),
    onEnd: () => call.end(),
  });
  return new Map([
    ['/grpc.reflection.v1.ServerReflection/ServerReflectionInfo', serve],
    ['/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo', serve],
  ]);
}

/** Decodes a file descriptor. `symbols` holds the full names of its services, methods and top-level messages. */
function decodeFile(bytes: Uint8Array) {
  const file = decodeShape(descriptor, bytes);
  invariant(file !== undefined, 'the descriptor of a file is valid');
  const { name } = file;
  const prefix = file.package === '' ? '' : `${file.package}.`;
  const services = file.services.map((service) => `${prefix}${service.name}`);
  const methods = file.services.flatMap((service) =>
    service.methods.map((method) => `${prefix}${service.name}.${method.name}`),
  );
  const symbols = [...services, ...methods, ...file.messages.map((one) => `${prefix}${one.name}`)];
  return { bytes, name, services, symbols };
}
