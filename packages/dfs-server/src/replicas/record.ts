import type { FileServerOrders } from '@grp/dfs';
import type { Recorder } from '@grp/host/internal';

/** Blob ids are shortened to this many hex digits in the recording. */
const blobDigits = 8;

/**
 * Wraps the orders that the file store's master sends to file servers (copy, verify or delete a replica), so that the
 * orders and their outcomes appear in the node's recording.
 */
export function tapOrders(orders: FileServerOrders, recorder: Recorder): FileServerOrders {
  return {
    async copy(order) {
      const what = `copy of ${order.blob.slice(0, blobDigits)} from ${order.from.id} to ${order.to.id}`;
      recorder.mark('dfs', 'send', `order: ${what}`);
      const found = await orders.copy(order);
      if (typeof found === 'string') recorder.mark('dfs', 'trouble', `${what}: ${found}`);
      else recorder.mark('dfs', 'state', `${what}: done`);
      return found;
    },
    async verify(order) {
      const what = `${order.at.id} reads ${order.blob.slice(0, blobDigits)} again`;
      recorder.mark('dfs', 'send', `order: ${what}`);
      const found = await orders.verify(order);
      recorder.mark('dfs', found === 'intact' ? 'state' : 'trouble', `${what}: ${found}`);
      return found;
    },
    async remove(order) {
      const what = `${order.at.id} deletes ${order.items.length}`;
      recorder.mark('dfs', 'send', `order: ${what}`);
      const isDone = await orders.remove(order);
      if (!isDone) recorder.mark('dfs', 'trouble', `${what}: not reached`);
      return isDone;
    },
  };
}
