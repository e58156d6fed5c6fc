// The bytes of each kind of message. Logs and snapshots on disk contain them, so they must not change.
import { decodeShape, encodeShape } from '@grp/core/internal';
import type { Shape } from '@grp/core/wire';
import { expect, test } from 'vitest';
import { Command, SnapshotRecord } from '../src/log-messages.ts';

const tokenHash = Uint8Array.of(9);
const requestId = tokenHash;
const room = 'a';

const changes: readonly (readonly [Command['change'], string])[] = [
  [{ case: 'register', value: { name: 'ann', passwordHash: 'h' } }, '0a010910051a080a03616e6e120168'],
  [
    { case: 'login', value: { name: 'ann', tokenHash, expiresAtMs: 300, accountIndex: 1, passwordIndex: 2 } },
    '0a01091005220f0a03616e6e12010918ac0220012802',
  ],
  [{ case: 'logout', value: { tokenHash } }, '0a010910052a030a0109'],
  [
    { case: 'changePassword', value: { tokenHash, passwordHash: 'h', passwordIndex: 2 } },
    '0a0109100532080a01091201681802',
  ],
  [{ case: 'deleteAccount', value: { tokenHash } }, '0a010910053a030a0109'],
  [{ case: 'send', value: { tokenHash, room, text: 'b' } }, '0a0109100542090a01091201611a0162'],
  [{ case: 'deleteMessage', value: { tokenHash, room, sequence: 1n } }, '0a010910054a080a01091201611801'],
  [
    { case: 'markRead', value: { tokenHash, room, sequence: 2n ** 63n } },
    '0a0109100552110a01091201611880808080808080808001',
  ],
  [{ case: 'join', value: { tokenHash, room } }, '0a010910055a060a0109120161'],
  [{ case: 'leave', value: { tokenHash, room } }, '0a0109100562060a0109120161'],
  [{ case: 'join', value: { tokenHash, room, invitation: tokenHash } }, '0a010910055a090a01091201611a0109'],
  [{ case: 'createRoom', value: { tokenHash, room } }, '0a010910056a060a0109120161'],
  [
    { case: 'setMember', value: { tokenHash, room, name: 'b', isRemoved: true } },
    '0a01091005720b0a01091201611a01622001',
  ],
  [
    { case: 'invite', value: { tokenHash, room, invitation: tokenHash, expiresAtMs: 4 } },
    '0a010910057a0b0a01091201611a01092004',
  ],
  [{ case: 'uninvite', value: { tokenHash, invitation: tokenHash } }, '0a010910058201060a0109120109'],
  [{ case: 'send', value: { tokenHash, room, text: 'b', incarnation: '1' } }, '0a01091005420c0a01091201611a0162220131'],
  [{ case: 'deleteRoom', value: { tokenHash, room } }, '0a010910058a01060a0109120161'],
  [{ case: 'purgeRoom', value: { room, ifAbandoned: true } }, '0a010910059201050a01611001'],
  [{ case: 'setRetention', value: { room, ageMs: 2, startMs: 3 } }, '0a010910059a01070a016110021803'],
  [{ case: 'upkeep', value: { elapsedMs: 1, sessionsEndMs: 2, dropsDeleted: true } }, '0a01091005a20106080110021801'],
];

const outcome = { error: '', index: 300, sequence: 0, room, atMs: 7 };
const message = { room, sequence: 2, index: 3, id: requestId, from: 'b', text: 'c', atMs: 7, deleted: true };
const records: readonly (readonly [SnapshotRecord['record'], string])[] = [
  [{ case: 'head', value: { version: 1, appliedIndex: 300, atMs: 5 } }, '0a07080110ac021805'],
  [
    { case: 'account', value: { name: 'a', passwordHash: 'h', index: 3, passwordIndex: 4, createdAtMs: 5 } },
    '120c0a0161120168180320042805',
  ],
  [{ case: 'session', value: { tokenHash, name: 'a', accountIndex: 3, expiresAtMs: 4 } }, '1a0a0a010912016118032004'],
  [{ case: 'room', value: { name: 'a', lastSequence: 2, createdAtMs: 3, invitedOnly: false } }, '22070a016110021803'],
  [
    { case: 'room', value: { name: 'a', lastSequence: 2, createdAtMs: 3, invitedOnly: true } },
    '22090a0161100218032001',
  ],
  [{ case: 'invitation', value: { hash: tokenHash, room, from: 3, expiresAtMs: 4 } }, '420a0a010912016118032004'],
  [{ case: 'message', value: message }, '2a140a0161100218032201092a016232016338074001'],
  [{ case: 'membership', value: { room, name: 'b', read: 3 } }, '32080a01611201621803'],
  [{ case: 'request', value: { requestId, outcome } }, '3a0d0a0109120810ac022201612807'],
  [
    { case: 'request', value: { requestId, outcome: { ...outcome, error: 'e', sequence: 3 } } },
    '3a120a0109120d0a016510ac0218032201612807',
  ],
  [{ case: 'deletedRoom', value: { name: 'a', lastSequence: 2, count: 3 } }, '4a070a016110021803'],
  [{ case: 'forgotten', value: { room, sequence: 2 } }, '52050a01611002'],
  [{ case: 'retention', value: { room, ageMs: 2 } }, '5a050a01611002'],
  [{ case: 'retentionTime', value: { atMs: 1 } }, '62020801'],
  [{ case: 'retentionFloor', value: { index: 1, atMs: 2 } }, '6a0408011002'],
];

function written<Value>(shape: Shape<Value>, value: Value): { readonly hex: string; readonly read: Value | undefined } {
  const bytes = encodeShape(shape, value);
  return { hex: Buffer.from(bytes).toString('hex'), read: decodeShape(shape, bytes) };
}

test('commands', () => {
  for (const [change, hex] of changes) {
    const command = { requestId, atMs: 5, change };
    expect(written(Command, command)).toEqual({ hex, read: command });
  }
});

test('records of a snapshot', () => {
  for (const [record, hex] of records) expect(written(SnapshotRecord, { record })).toEqual({ hex, read: { record } });
});
