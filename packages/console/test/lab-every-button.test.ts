import { expect, test } from 'vitest';
import { buttonsAt, everyRun, lesson, problemsOf } from './support/fault-buttons.ts';

test.each(everyRun)(
  '%s under %s: every button gives a run with the same past, and accuses no sound protocol',
  async (scenario, level) => {
    const shown = await lesson(scenario, level);
    const { lanes, endsAt } = shown.diagram;
    const problems: string[] = [];
    // Each process gets its buttons pressed at another time. The first one, which often leads, gets two more times.
    const targets = [
      ...lanes.map((node, index) => [node, (shown.until * (index + 0.3)) / (lanes.length + 1)] as const),
      ...[shown.until / 2, endsAt].map((at) => [lanes[0] as string, at] as const),
    ];
    for (const [node, at] of targets) {
      for (const offer of buttonsAt(shown, node, at)) {
        const found = await problemsOf(shown, offer, node);
        problems.push(...found.map((problem) => `"${offer.name}" for ${node} at ${offer.at} ms: ${problem}`));
      }
    }
    expect(problems).toEqual([]);
  },
  600_000,
);
