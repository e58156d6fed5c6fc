// Deprecated adapters that keep the class names and interfaces of release 0.2.0 working for existing programs.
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
 * Guards a replica against diverging from the others. It does not store its alarm, so a restart clears it.
 * @deprecated Use `ReplicaConsistency`, which stores the alarm.
 */
export class Overseer extends ReplicaConsistency {
  #isJoining = false;

  constructor(ports: Omit<ConstructorParameters<typeof ReplicaConsistency>[0], 'saveAlarm'>, state: ConsistentState) {
    super({ ...ports, saveAlarm: () => Promise.resolve() }, state);
  }

  /**
   * Guards against joining twice. `createRaft` calls this method, and if the network is a `JoiningNetwork`, its `join`
   * calls this method again. The inner call is passed straight through.
   */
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
 * A Raft network that lets the function `through`, such as `GroupLevel.join`, intercept each call of `join`.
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

/** Copies the ports one by one, because they may be methods of a class, which a spread would lose. */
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
