// Calls the public surface correctly, but in unusual ways. The tables in sweep/ have a valid call of each export and method.
import { expect, test } from 'vitest';
import { watchProcess } from './sweep/calls.ts';
import { subjects, titled } from './sweep/subjects.ts';
import { callUnusually } from './sweep/unusual.ts';

test.for(titled(subjects))('%s takes unusual but correct calls', async ([, subject]) => {
  const { escaped } = watchProcess();
  expect([...(await callUnusually(subject)), ...escaped]).toEqual([]);
});
