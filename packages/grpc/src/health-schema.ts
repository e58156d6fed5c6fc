// Builds the protobuf descriptor of `grpc.health.v1`. The reflection service sends it to clients, such as `grpcurl`,
// that don't have the .proto file.
import { bool, encodeShape, list, message, nested, optional, text, uint } from '@grp/core/internal';

// The parts of `descriptor.proto` that this schema needs.
const field = message({ name: text(1), number: uint(3), label: uint(4), type: uint(5), typeName: optional(text(6)) });
const enumeration = message({ name: text(1), values: list(2, message({ name: text(1), number: optional(uint(2)) })) });
const mapEntry = message({ name: text(1), fields: list(2, field), options: nested(7, message({ isEntry: bool(7) })) });
const record = message({ name: text(1), fields: list(2, field), maps: list(3, mapEntry), enums: list(4, enumeration) });
const method = message({ name: text(1), input: text(2), output: text(3), isStream: bool(6) });
const file = message({
  name: text(1),
  package: text(2),
  messages: list(4, record),
  services: list(6, message({ name: text(1), methods: list(2, method) })),
  syntax: text(12),
});

// Values of the enums `Label` and `Type` in `FieldDescriptorProto`.
const labels = { single: 1, repeated: 3 } as const;
const types = { string: 9, message: 11, enum: 14 } as const;

const full = (name: string): string => `.grpc.health.v1.${name}`;
const plain = { fields: [], maps: [], enums: [] } as const;
const first = { number: 1, label: labels.single } as const;
const check = { input: full('HealthCheckRequest'), output: full('HealthCheckResponse') } as const;
const states = ['UNKNOWN', 'SERVING', 'NOT_SERVING', 'SERVICE_UNKNOWN'].map((name, number) => ({ name, number }));

/** Returns `grpc/health/v1/health.proto`, encoded as a `FileDescriptorProto`. */
export function healthSchema(): Uint8Array {
  const status = { ...first, name: 'status', type: types.enum, typeName: `${check.output}.ServingStatus` };
  const statuses = { name: 'statuses', number: 1, label: labels.repeated, type: types.message };
  const entry = [
    { ...first, name: 'key', type: types.string },
    { ...first, name: 'value', number: 2, type: types.message, typeName: check.output },
  ];

  const messages = [
    { ...plain, name: 'HealthCheckRequest', fields: [{ ...first, name: 'service', type: types.string }] },
    { ...plain, name: 'HealthCheckResponse', fields: [status], enums: [{ name: 'ServingStatus', values: states }] },
    { ...plain, name: 'HealthListRequest' },
    {
      ...plain,
      name: 'HealthListResponse',
      fields: [{ ...statuses, typeName: full('HealthListResponse.StatusesEntry') }],
      maps: [{ name: 'StatusesEntry', fields: entry, options: { isEntry: true } }],
    },
  ];
  const methods = [
    { name: 'Check', ...check, isStream: false },
    { name: 'List', input: full('HealthListRequest'), output: full('HealthListResponse'), isStream: false },
    { name: 'Watch', ...check, isStream: true },
  ];
  return encodeShape(file, {
    name: 'grpc/health/v1/health.proto',
    package: 'grpc.health.v1',
    messages,
    services: [{ name: 'Health', methods }],
    syntax: 'proto3',
  });
}
