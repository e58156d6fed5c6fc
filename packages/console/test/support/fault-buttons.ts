// Presses the lab's fault buttons without a browser. The page renders the same offers, and runs the same simulation.
import { labLessons } from '@grp/lab/internal';
import { lessonOf, requestOf, type LabRequest } from '../../src/lab/catalogue.ts';
import { course, nameOfStep } from '../../src/lab/course.ts';
import { linkFaults, messageFaults, networkFaults } from '../../src/lab/faults.ts';
import { linkOffers, messageOffers, offersOf, processOffers, type Offer } from '../../src/lab/offers.ts';
import { shownOf, type Shown } from '../../src/lab/shown.ts';
import { makeCatalogue, simulate } from '../../src/lab/simulation.ts';

export const catalogue = makeCatalogue();

/** Each level of each lesson, the playground, and each step of the course. */
export const everyRun: readonly (readonly [scenario: string, level: string])[] = [
  ...catalogue.flatMap(({ name, levels }) => Object.keys(levels).map((level) => [name, level] as const)),
  ...['playground', ...course.map((_, index) => nameOfStep(index))].map((name) => [name, 'paper'] as const),
];

export async function show(request: LabRequest): Promise<Shown> {
  return shownOf(request, await simulate(catalogue, request, () => 0));
}

export function lesson(scenario: string, level?: string): Promise<Shown> {
  return show(requestOf(catalogue, { scenario, level }));
}

/** Returns all buttons that the page shows when a process is selected, with its next message. */
export function buttonsAt(shown: Shown, node: string, at: number): readonly Offer[] {
  const { lanes, messages } = shown.diagram;
  const target = { node, peer: lanes[(lanes.indexOf(node) + 1) % lanes.length] as string, at };
  const message = messages.find(({ from, to, sentAt }) => lanes[from] === node && to >= 0 && sentAt >= at);
  return [
    ...processOffers(shown, lessonOf(catalogue, shown.request.scenario).system, target),
    ...linkOffers(shown, linkFaults, target),
    ...offersOf(shown, networkFaults, target),
    ...(message === undefined ? [] : messageOffers(shown, messageFaults, message)),
  ];
}

/** Presses the button with this name, and returns the new run. */
export function press(shown: Shown, name: string, node: string, at: number): Promise<Shown> {
  const offer = buttonsAt(shown, node, at).find((one) => one.name === name);
  if (offer === undefined) throw new Error(`${node} has no button "${name}" at ${at} ms`);
  return show({ ...shown.request, plan: offer.plan });
}

/** Presses a button, and lists what is wrong with the new run. */
export async function problemsOf(before: Shown, { name, plan, at }: Offer, node: string): Promise<readonly string[]> {
  const { scenario, level } = before.request;
  const after = await show({ ...before.request, plan }).catch((cause: unknown) => String(cause));
  if (typeof after === 'string') return [after];
  const { violations, facts } = after.result;
  const isSound = labLessons.find((one) => one.name === scenario)?.sound.includes(level) === true;
  // A fault of a message begins up to 0.15 ms before the message.
  const past = ({ diagram }: Shown): string => JSON.stringify(diagram.points.filter((point) => point.at < at - 0.2));
  const hasCrashed = after.diagram.points.some(
    (point) => point.kind === 'crash' && after.diagram.lanes[point.lane] === node && Math.abs(point.at - at) < 1e-6,
  );
  return [
    ...(isSound ? violations.slice(0, 1).map(({ checker, message }) => `${checker}: ${message}`) : []),
    ...(past(after) === past(before) ? [] : ['the past has changed']),
    ...(name.startsWith('crash') && !hasCrashed ? ['the process does not crash then'] : []),
    ...facts
      .filter(({ what, value }) => /^$|NaN|Infinity|undefined/.test(value) || /of $|by ,/.test(what))
      .map(({ what }) => `"${what}" is blank`),
  ];
}
