// The parts of a server under the names and with the ports of release 0.2.0.
import { RaftNetwork } from '../network/network.ts';
import { ReplicaConsistency, type ConsistentState } from './consistency.ts';
import { GroupManager, type ManagerPorts } from './group/manager.ts';

type Join = RaftNetwork['join'];
type Through = (options: Parameters<Join>[0], join: Join) => ReturnType<Join>;

/**
 * What a `GroupKeeper` needs from its host.
 * @deprecated Use `ManagerPorts`, in which `onLook` is `onPoll`.
 */
export interface KeeperPorts extends Omit<ManagerPorts, 'onPoll'> {
  /** Called after each poll. */
  readonly onLook: () => void;
}

/**
 * Manages the group of one server.
 * @deprecated Use `GroupManager`.
 */
export class GroupKeeper extends GroupManager {
  constructor(ports: KeeperPorts, options: ConstructorParameters<typeof GroupManager>[1]) {
    super(managerPortsOf(ports), options);
  }
}

/**
 * What a state machine offers besides commands and snapshots.
 * @deprecated Use `ConsistentState`.
 */
export type OverseenState = ConsistentState;

/**
 * Keeps the replicas of one group equal. It forgets its alarm at a restart.
 * @deprecated Use `ReplicaConsistency`, which stores the alarm.
 */
export class Overseer extends ReplicaConsistency {
  #isJoining = false;

  constructor(ports: Omit<ConstructorParameters<typeof ReplicaConsistency>[0], 'saveAlarm'>, state: ConsistentState) {
    super({ ...ports, saveAlarm: () => Promise.resolve() }, state);
  }

  /** Joins once, although `createRaft` calls this, and a `JoiningNetwork` calls it again from within `join`. */
  override join(options: Parameters<Join>[0], join: Join): ReturnType<Join> {
    if (this.#isJoining) return join(options);
    this.#isJoining = true;
    try {
      return super.join(options, join);
    } finally {
      this.#isJoining = false;
    }
  }
}

/**
 * A raft network whose groups send and receive through `through`, such as `join` of their `GroupLevel`.
 * @deprecated Use `RaftNetwork`. `createRaft` joins it through the option `overseer`.
 */
export class JoiningNetwork extends RaftNetwork {
  readonly #through: Through;

  constructor(ports: ConstructorParameters<typeof RaftNetwork>[0], through: Through) {
    super(ports);
    this.#through = through;
  }

  override join(options: Parameters<Join>[0]): ReturnType<Join> {
    return this.#through(options, (changed) => super.join(changed));
  }
}

/** One by one, because the ports may be methods of a class, which a spread would lose. */
function managerPortsOf(ports: KeeperPorts): ManagerPorts {
  return {
    clock: ports.clock,
    random: ports.random,
    logger: ports.logger,
    raft: () => ports.raft(),
    surroundings: () => ports.surroundings(),
    ask: (to, request) => ports.ask(to, request),
    save: (memory) => ports.save(memory),
    learn: (id, address) => ports.learn(id, address),
    startOver: () => ports.startOver(),
    onPoll: () => ports.onLook(),
    onFatal: (cause) => ports.onFatal(cause),
  };
}
