// Carries the master's orders to the file servers, and turns the servers' errors into the outcomes that the master
// knows. The master is the leader of the metadata, which repairs and balances replicas (see ../../master/machine.ts).
import type { GrpError } from '@grp/core';
import { checkValue, is } from '@grp/core/internal';
import type { CopyFinding, CopyOrder, CopyProblem, DeletionOrder, VerifyOrder } from '../../master/context.ts';
import type { Ack } from '../../model.ts';
import type { FileServerOrders } from '../../service/service.ts';
import { itemsMax } from './frames.ts';
import type { Peers } from './peer.ts';

/** The timeout of a copy order. The master usually tries another server earlier, but still records a late copy. */
const copyMs = 600_000;

/**
 * Returns the functions that send the master's orders to file servers: copy, verify or delete replicas. The orders
 * travel over the same port as client requests. The functions report a failure in their result instead of rejecting.
 */
export function fileServerOrders(peers: Peers): FileServerOrders {
  checkValue('fileServerOrders', 'peers', peers, is.objectWith('at'));
  return {
    async copy({ blob, bytes, sha256, from, to, epoch }: CopyOrder): Promise<Ack | CopyProblem> {
      try {
        const order = { blob, bytes, sha256, epoch, from: from.address, incarnation: to.incarnation };
        return await peers.at(to.address).copy(order, copyMs);
      } catch (cause) {
        return problemOf(cause);
      }
    },
    async verify({ blob, sha256, at, timeoutMs }: VerifyOrder): Promise<CopyFinding> {
      try {
        const isDeep = true;
        const replica = await peers.at(at.address).digest(blob, isDeep, timeoutMs);
        return replica.sha256 === sha256 ? 'intact' : 'bad';
      } catch (cause) {
        const { code } = cause as GrpError;
        return code === 'DFS_BLOB_DAMAGED' || code === 'DFS_BLOB_NOT_FOUND' ? 'bad' : 'unknown';
      }
    },
    async remove({ at, items }: DeletionOrder): Promise<boolean> {
      try {
        for (let from = 0; from < items.length; from += itemsMax) {
          await peers.at(at.address).remove({ incarnation: at.incarnation, items: items.slice(from, from + itemsMax) });
        }
        return true;
      } catch {
        return false;
      }
    },
  };
}

function problemOf(cause: unknown): CopyProblem {
  const { code } = cause as GrpError;
  if (code === 'DFS_COPY_SOURCE_BAD') return 'source-bad';
  if (code === 'DFS_COPY_SOURCE_UNREACHABLE') return 'source-unreachable';
  return code === 'DFS_DISK_FULL' ? 'target-full' : 'target-unreachable';
}
