import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { Shown } from '../src/lab/shown.ts';
import { buttonsAt, everyRun } from './support/fault-buttons.ts';
import { openTab, settled, share } from './support/lab-tab.ts';

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout'] }));
afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

test.each(everyRun)(
  '%s under %s: a link shows the screen of its sender',
  async (scenario, level) => {
    // Each receiver is the next sender.
    let tab = await share(await openTab(`#/lab/${scenario}?level=${level}`));
    expect(tab.shown.value?.request.level).toBe(level);
    tab.move(-1);
    tab = await share(tab);
    tab.reveal(undefined);
    tab = await share(tab);
    tab.move(-1);
    tab = await share(tab);

    const shown = tab.shown.value as Shown;
    for (const at of [shown.diagram.endsAt, ...shown.result.violations.slice(0, 1).flatMap((one) => one.at ?? [])]) {
      tab.at.value = at;
      tab = await share(tab);
    }

    tab.compare();
    const offer = buttonsAt(shown, shown.diagram.lanes[1] as string, shown.until / 3)[0];
    tab.rerun({ ...(offer && { plan: offer.plan }), seed: 4_294_967_295 }, offer?.at);
    await settled(tab);
    tab.hidden.value = new Set();
    tab.showsCone.value = true;
    tab.selected.value = shown.diagram.lanes[2];
    expect((await share(tab)).isChanged.value).toBe(true);
  },
  120_000,
);
