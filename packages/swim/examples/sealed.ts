// An encrypted cluster: only members that have the key can join.
import { randomBytes } from 'node:crypto';
import { openSwim } from '@grp/swim';

const key = randomBytes(32); // all members need the same key
const open = (name: string, secret: Uint8Array) =>
  openSwim({ name, bind: '127.0.0.1:0', keys: [secret], label: 'blue', preset: 'local' });

const [ann, bob, eve] = await Promise.all([open('ann', key), open('bob', key), open('eve', randomBytes(32))]);
await bob.join([ann.self.address]);
console.log('bob is in:', ann.members().length === 2);

const refused: unknown = await eve.join([ann.self.address]).catch((error: unknown) => error);
console.log('eve is not:', (refused as { code: string }).code, ann.health().dropped['stream: decrypt']);

// Change the key while the cluster is running: install the new key, use it, remove the old one.
const next = randomBytes(32);
await bob.keys.install(next);
await bob.keys.use(next);
const { answered, members } = await bob.keys.remove(key);
console.log(`rotated on ${answered} of ${members}`);
await Promise.all([ann, bob, eve].map((swim) => swim.close()));
