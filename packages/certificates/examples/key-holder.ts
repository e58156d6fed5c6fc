// Derives the TLS options with which a client connects to the nodes that have this cluster key.
import { randomBytes, X509Certificate } from 'node:crypto';
import { Agent } from 'node:https';
import { keyHolderTls } from '@grp/certificates';

const key = randomBytes(32); // In a real program: Buffer.from(await readFile('cluster.key', 'utf8'), 'base64')
const tls = await keyHolderTls(key);

// Pass the agent to `https.get('https://server1:7953/v1/node/status', { agent })`.
const agent = new Agent({ ...tls });

// A node derives the same authority from the same key, so it accepts the client's certificate.
const { ca } = await keyHolderTls(key);
console.log(new X509Certificate(tls.cert).verify(new X509Certificate(ca).publicKey) ? 'trusted' : 'refused');
agent.destroy();
