// Sends messages as fast as its share of the clients can, each on a stream of its own and one after the other; forked by
// `chat.ts`. It speaks HTTP/2 itself, with little work per message, so that the servers are what is measured.
import { randomFillSync } from 'node:crypto';
import { encodeShape } from '@grp/core/internal';
import { connectAll } from '@grp/testkit/bench/http2-client';
import { runLoad, type LoadShare } from '@grp/testkit/bench/measuring';
import { ConverseRequest } from '../src/messages.ts';

interface ChatLoadPlan extends LoadShare {
  /** The leader's gRPC address. */
  readonly target: string;
  readonly token: string;
  readonly rooms: readonly string[];
}

const plan = JSON.parse(process.argv[2] ?? '{}') as ChatLoadPlan;
const clientOf = connectAll(plan.target, plan.connections, plan.tls);
const requestId = new Uint8Array(16);
const writes = Array.from({ length: plan.clients }, (_, index) => {
  const value = { requestId, room: plan.rooms[index % plan.rooms.length] ?? '', text: 'v'.repeat(plan.valueBytes) };
  // The request is encoded once; what changes is its id.
  const message = Buffer.from(encodeShape(ConverseRequest, { request: { case: 'send', value } }));
  const idAt = message.indexOf(requestId);
  const client = clientOf(index);
  return client.inTurn(
    client.headers('/grp.chat.v1.Chat/Converse', { authorization: `Bearer ${plan.token}` }),
    // The first byte says which kind of response it is: field 2, `sent`.
    (response) => response[0] === 18,
    () => randomFillSync(Buffer.from(message), idAt, requestId.length),
  );
});
await runLoad(writes);
