import { RaftNetwork } from '../../network/network.ts';

type Join = RaftNetwork['join'];
type Through = (options: Parameters<Join>[0], join: Join) => ReturnType<Join>;

/** A raft network whose groups send and receive through `through`, such as `join` of their `GroupLevel`. */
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
