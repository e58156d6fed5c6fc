import { defineErrors, type ErrorDetails, type GrpError } from '../errors.ts';

const texts = {
  ARGUMENT_INVALID: {
    kind: 'usage',
    message: '$call: $name must be $wanted, but it is $given.',
    hint: 'Correct the call. Nothing was done.',
  },
  OPTION_UNKNOWN: {
    kind: 'usage',
    message: '$call has no option $name.',
    hint: '$advice',
  },
  KEY_AMBIGUOUS: {
    kind: 'usage',
    message: 'A key string of $length characters counts as its own bytes, and not as base64.',
    hint: "To say which you mean, pass Buffer.from(key) or Buffer.from(key, 'base64').",
  },
  CALLBACK_FAILED: {
    kind: 'failure',
    message: '$what failed: $reason.',
    hint: 'The property cause has the error that your function threw. The option onError gets these errors.',
  },
  CALLBACK_ASYNC: {
    kind: 'usage',
    message: '$what returned a promise, but grp cannot wait for it.',
    hint: 'Make the function synchronous, and do asynchronous work before or after the call.',
  },
} as const;

/** The errors for mistakes in a program that uses grp. */
export const edgeError: (code: keyof typeof texts, details?: ErrorDetails) => GrpError = defineErrors(texts);
