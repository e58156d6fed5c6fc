// A host that hangs or drops packets, on loopback.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { formatAddress, type Address } from '@grp/core';

/** A process that listened and was stopped: its host completes a few handshakes and then responds no more. */
export interface SilentPeer {
  readonly address: Address;
  close(): Promise<void>;
}

/**
 * Starts a listener and stops it (SIGSTOP), as a hung machine. With `fill`, its backlog is filled first, so that
 * further dials hear nothing at all.
 */
export async function silentPeer(host: string, { fill }: { readonly fill: boolean }): Promise<SilentPeer> {
  const code = `const server = require('node:net').createServer();
    server.listen({ port: 0, host: '${host}', backlog: 1 }, () => console.log(server.address().port));`;
  const child = spawn(process.execPath, ['-e', code], { stdio: ['ignore', 'pipe', 'inherit'] });
  const gone = once(child, 'exit');
  const [line] = (await once(child.stdout, 'data')) as [Buffer];
  const port = Number(line.toString());
  child.kill('SIGSTOP');
  const fillers: Socket[] = [];
  const fillerCount = fill ? 8 : 0;
  for (let count = 0; count < fillerCount; count++) {
    const filler = connect({ host, port });
    filler.on('error', () => {});
    fillers.push(filler);
    await Promise.race([once(filler, 'connect'), sleep(100)]).catch((cause: unknown) => {
      const state = child.signalCode ?? child.exitCode ?? 'running';
      child.kill('SIGKILL');
      throw new Error(`The stopped listener (${state}) has refused connection ${count}.`, { cause });
    });
  }
  return {
    address: formatAddress(host, port),
    async close() {
      for (const filler of fillers) filler.destroy();
      child.kill('SIGKILL');
      await gone;
    },
  };
}
