// The failure detector of all members of a simulated group (run.ts). It sends no heartbeats, which would crowd the
// diagram. Instead, it looks at the simulated world, and tells each member what heartbeats would have told it.
//
// A member suspects another member for as long as it has a reason: the other has crashed, the network between them is
// cut, or the plan demands a wrong suspicion. Reasons can overlap, so the end of one does not always end the suspicion.
import type { Millis } from '@grp/core';
import type { World } from '@grp/sim';
import type { TraceTap } from '../../trace/tap.ts';
import type { LevelMember } from './member.ts';

/** How long a link must be cut before its ends suspect each other. */
const cutNoticeMs = 400;
/** How long a link must work again before its ends trust each other. */
const repairNoticeMs = 200;

/** What the member `by` knows about `member`. */
interface Opinion {
  readonly by: string;
  readonly member: string;
  /** Each wrong suspicion has a symbol of its own, because several can overlap. */
  readonly reasons: Set<'crash' | 'cut' | symbol>;
  /** The state of the link since its last change. It is replaced at each change, which cancels a pending notice. */
  link: { readonly isCut: boolean };
  /** Whether the last thing that `by` was told is that `member` is down. */
  isToldDown: boolean;
}

export class Detector {
  readonly #world: World<LevelMember>;
  readonly #tap: TraceTap;
  readonly #opinions = new Map<string, Opinion>();

  constructor(world: World<LevelMember>, tap: TraceTap) {
    this.#world = world;
    this.#tap = tap;
  }

  /** Lets `by` notice that `member` has crashed. */
  noticeCrash(by: string, member: string): void {
    const opinion = this.#opinion(by, member);
    opinion.reasons.add('crash');
    this.#tell(opinion);
  }

  /** Makes the members in `by` suspect `member` for `lastsMs`, although it may be running. */
  suspectWrongly(by: readonly string[], member: string, lastsMs: Millis): void {
    const world = this.#world;
    const reason = Symbol('wrong');
    const opinions = by.filter((name) => world.names.includes(name)).map((name) => this.#opinion(name, member));
    for (const opinion of opinions) {
      opinion.reasons.add(reason);
      this.#tell(opinion);
    }
    world.at(world.now + lastsMs, () => {
      for (const opinion of opinions) {
        opinion.reasons.delete(reason);
        this.#tell(opinion);
      }
    });
  }

  /**
   * Call this after each step of the plan. It starts to notice the links that were cut or repaired, and tells a member
   * that has just resumed what it missed while it was paused.
   */
  look(): void {
    const world = this.#world;
    for (const member of world.names) {
      for (const by of world.names.filter((name) => name !== member)) {
        const opinion = this.#opinion(by, member);
        this.#watchLink(opinion);
        this.#tell(opinion);
      }
    }
  }

  #watchLink(opinion: Opinion): void {
    const world = this.#world;
    const link = { isCut: !world.network.reaches(opinion.member, opinion.by) };
    if (link.isCut === opinion.link.isCut) return;
    opinion.link = link;
    world.at(world.now + (link.isCut ? cutNoticeMs : repairNoticeMs), () => {
      if (opinion.link !== link) return;
      if (link.isCut) opinion.reasons.add('cut');
      else opinion.reasons.delete('cut');
      this.#tell(opinion);
    });
  }

  /** Tells a running member if its opinion has changed. */
  #tell(opinion: Opinion): void {
    const { by, member, reasons } = opinion;
    const isDown = reasons.size > 0;
    if (isDown === opinion.isToldDown || this.#world.state(by) !== 'running') return;
    opinion.isToldDown = isDown;
    if (!isDown) return this.#world.node(by).trust(member);
    this.#tap.mark(by, 'suspect', `${member} down`);
    this.#world.node(by).suspect(member);
  }

  #opinion(by: string, member: string): Opinion {
    const key = `${by} ${member}`;
    const opinion = this.#opinions.get(key) ?? {
      by,
      member,
      reasons: new Set(),
      link: { isCut: false },
      isToldDown: false,
    };
    this.#opinions.set(key, opinion);
    return opinion;
  }
}
