import type { ByteStream } from '@grp/core';
import { expect, test } from 'vitest';
import {
  encodeCluster,
  encodeFrameHeader,
  encodeHello,
  kinds,
  namingVersion,
  protocolVersion,
  type Kind,
} from '../../src/nodejs/net/frames.ts';
import { Session } from '../../src/nodejs/net/session.ts';

function frame(kind: Kind, request: number, body: Uint8Array = new Uint8Array(0)): Buffer {
  return Buffer.concat([encodeFrameHeader(kind, request, body.length), body]);
}

const hello = (version: number): Buffer => frame(kinds.hello, 0, encodeHello({ version, node: '', windowBytes: 1 }));
const name = frame(kinds.cancel, 0, encodeCluster({ label: 'a', lineage: undefined, isFork: false }));

test.each([
  ['a hello', [hello(protocolVersion)], ['hello', 'request']],
  ['a hello and the cluster name that it announces', [hello(namingVersion), name], ['hello', 'request']],
  ['a hello without the name that it announces', [hello(namingVersion)], ['no-hello']],
  ['a hello of an older version', [hello(protocolVersion - 1)], ['old-protocol']],
  ['no hello', [], ['no-hello']],
])('a request after %s', (_, greeting, expected) => {
  const seen: (string | undefined)[] = [];
  const session: Session = new Session({
    node: 'n1',
    windowBytes: 1,
    onHello: () => void seen.push('hello'),
    onFrame: () => void seen.push('request'),
    onClose: (_end, why) => void seen.push(why),
  });
  session.attach({ write: () => true, abort: () => session.handlers.onClose?.('aborted') } as unknown as ByteStream);
  session.handlers.onData?.(Buffer.concat([...greeting, frame(kinds.list, 1)]));
  expect(seen).toEqual(expected);
});
