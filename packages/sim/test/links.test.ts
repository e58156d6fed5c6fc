import { expect, test } from 'vitest';
import { Links } from '../src/links.ts';

const [a, b, c] = [0, 1, 2];

test('a change of one setting does not bring back an older value of another', () => {
  const links = new Links({});
  links.set({ loss: 0.1 }, { from: [a] });
  links.set({ loss: 1 }, { to: [b] });
  links.set({ delay: 50 }, { from: [a] });
  expect(links.between(a, b).settings).toMatchObject({ loss: 1, delay: 50 });
  expect(links.between(a, c).settings).toMatchObject({ loss: 0.1, delay: 50 });
});

test('the latest change of a setting applies', () => {
  const links = new Links({});
  links.set({ loss: 0.1, delay: 50 }, { from: [a] });
  links.set({ loss: 1 }, { to: [b] });
  links.set({ loss: 0.2 }, { from: [a] });
  expect([links.between(a, b).settings.loss, links.between(c, b).settings.loss]).toEqual([0.2, 1]);
  links.set({ loss: 0 });
  expect(links.between(a, b).settings).toMatchObject({ loss: 0, delay: 50 });
});
