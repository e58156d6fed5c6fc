import { readFile } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { contrast, difference, visions } from './support/colour-vision.ts';

const sheets = ['tokens.css', 'style.css', 'lab/lab.css'].map((name) => new URL(`../page/${name}`, import.meta.url));
const css = (await Promise.all(sheets.map((sheet) => readFile(sheet, 'utf8')))).join('\n');
const themes = { dark: variablesOf(':root'), light: variablesOf(`:root[data-theme='light']`) };
const inks = ['blue', 'green', 'amber', 'red', 'pink', 'grey', 'violet'];

/** The colours that a rule of the style sheet defines, by name. */
function variablesOf(selector: string): ReadonlyMap<string, string> {
  const [, rule = ''] = css.split(`\n${selector} {`);
  const found = (rule.split('}')[0] ?? '').matchAll(/--(\w+): (#[\da-f]{6});/g);
  return new Map(Array.from(found, ([, name = '', colour = '']) => [name, colour]));
}

/** The ink of each rule whose selector matches: what stands in the brackets of the pattern → its ink. */
function inksOf(selector: RegExp): Readonly<Record<string, string>> {
  const rules = css.matchAll(new RegExp(`^${selector.source} \\{\\n[^}]*?var\\(--(\\w+)\\)`, 'gm'));
  return Object.fromEntries(Array.from(rules, ([, state = '', ink = '']) => [state, ink]));
}

test.each(Object.entries(themes))('%s theme: any two inks differ clearly for all kinds of vision', (_, colours) => {
  const tooClose = inks.flatMap((one, index) =>
    inks.slice(index + 1).flatMap((other) =>
      Object.keys(visions)
        .map((vision) => ({
          one,
          other,
          vision,
          by: difference(colours.get(one) ?? '', colours.get(other) ?? '', vision),
        }))
        .filter(({ by }) => !(by >= 15)),
    ),
  );
  expect(tooClose).toEqual([]);
});

test.each(Object.entries(themes))('%s theme: each ink can be read on each ground', (_, colours) => {
  for (const ink of inks) {
    for (const ground of ['ground', 'panel', 'raised']) {
      expect(contrast(colours.get(ink) ?? '', colours.get(ground) ?? ''), `${ink} on ${ground}`).toBeGreaterThan(4.5);
    }
  }
});

test.each([
  ['members', /\.s-(\w+)/, ['alive', 'down', 'left', 'silent', 'suspect', 'unknown', 'unready']],
  ['events', /\.tone-(\w+)/, ['bad', 'good', 'plain', 'warn']],
  ['terms', /\.entries li(?:\[data-term='(\d)'\])?/, ['', '0', '2', '3', '4']],
])('no two states of %s have the same ink', (_, selector, states) => {
  const found = inksOf(selector);
  expect(Object.keys(found).toSorted()).toEqual(states);
  expect(new Set(Object.values(found)).size).toBe(states.length);
  expect(inks).toEqual(expect.arrayContaining(Object.values(found)));
});

test('the difference of colours is that of the standard', () => {
  expect(difference('#ffffff', '#000000', 'all colours')).toBeCloseTo(100, 1);
  expect(difference('#ff0000', '#00ff00', 'all colours')).toBeCloseTo(86.6, 1);
  expect(difference('#0000ff', '#ff00ff', 'all colours')).toBeGreaterThan(30);
  expect(difference('#00734f', '#006d74', 'tritanopia')).toBeLessThan(5);
});
