// Reads the fields of a node's stored events that both incidents.ts and event-lines.ts need.
import { firstNodeOf } from '@grp/core/internal';
import { healthTraits } from '@grp/host/api';
import { records, text, type Json } from '../cluster/read.ts';

/**
 * Returns why a node is not ready, leaving out the reasons that are normal during startup or that result from the
 * failure of another node.
 */
export function lastingReasons(event: Json): readonly string[] {
  const lasting = records(event['reasons']).filter(({ code }) => !healthTraits(text(code)).isTransient);
  return lasting.map(({ role, reason }) => `${text(role)}: ${text(reason)}`);
}

/**
 * Returns the node that an event names as the leader, or an empty string if it names none. A stored event may have
 * only the id of the leader's server, from which the node's name is then derived.
 */
export function leaderIn(event: Json): string {
  return text(event['leaderNode'], firstNodeOf(text(event['leader'])));
}
