import { below, chance } from '@grp/core/internal';
import { seededRandom } from '@grp/sim/internal';
import { scaled } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { SwimMachine } from '../src/protocol.ts';
import { machineOptions, RandomInputs } from './support/random-inputs.ts';

test('no sequence of contradictory inputs, delays and pauses breaks an invariant of the machine', () => {
  const events = new Set<string>();
  for (let seed = 1; seed <= scaled(25); seed++) {
    const random = seededRandom(seed).fork('inputs');
    const inputs = new RandomInputs(random);
    const machine = new SwimMachine(machineOptions(seed));
    let now = 0;
    machine.step([{ type: 'start' }], now);
    for (let step = 0; step < 400; step++) {
      now += below(random, chance(random, 0.02) ? 5_000 : 100);
      const effects = machine.step([inputs.next()], now);
      inputs.observe(effects);
      for (const effect of effects) if (effect.type === 'member') events.add(effect.kind);
    }
  }
  expect([...events].toSorted()).toEqual(['alive', 'down', 'forget', 'join', 'leave', 'suspect', 'update']);
});
