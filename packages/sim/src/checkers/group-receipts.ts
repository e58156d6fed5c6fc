// The checker for the receipts that a multicast group gives to senders. group.ts explains the terms.
import { Findings, type Checker } from '../history.ts';
import {
  confirmed,
  Participants,
  type DeliverEvent,
  type GroupEvent,
  type GroupGuarantees,
  type ReceiptEvent,
} from './group-history.ts';

/**
 * Durability: a message with a receipt keeps its position in the group that continues, even if its sender has crashed
 * or was excluded. So no survivor delivers another message at that position, or ends the run before it.
 */
export function durability(guarantees: GroupGuarantees): Checker<GroupEvent> {
  const findings = new Findings('durability');
  const receipts: ReceiptEvent[] = [];
  const bySequence = new Map<number, DeliverEvent>();
  const facts = confirmed(guarantees, (_, fact) => {
    if (fact.type === 'deliver' && fact.sequence !== undefined) bySequence.set(fact.sequence, fact);
  });
  // Each process's `own` has the last message that it has delivered or received in a state.
  const participants = new Participants(() => ({ sequence: 0 }));
  let isCalm = false;

  return findings.checker(
    (event) => {
      if (event.type === 'receipt') receipts.push(event);
      else if (event.type === 'calm') isCalm = true;
      else if (event.type === 'deliver' || event.type === 'state') {
        participants.of(event.node).own.sequence = event.sequence ?? Infinity;
      }
      facts.observe(event);
      participants.note(event);
    },
    () => {
      facts.finish();
      const survivors = isCalm ? participants.living.filter(({ view }) => view !== undefined) : [];
      for (const receipt of receipts) {
        const { node, message, sequence } = receipt;
        const promise = `${node} got a receipt for ${message} at place ${sequence}`;
        const other = bySequence.get(sequence);
        const behind = survivors.find(({ own }) => own.sequence < sequence);
        if (other !== undefined && other.message !== message) {
          findings.add(`${promise}, where ${other.node} delivered ${other.message}.`, receipt);
        } else if (behind !== undefined) findings.add(`${promise}, which ${behind.node} never reached.`, receipt);
      }
    },
  );
}
