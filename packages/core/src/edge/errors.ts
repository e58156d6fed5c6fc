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
    message: 'A key string of $length characters can be read in two ways: as its own bytes, or as an encoded key.',
    hint: "Pass bytes. Buffer.from(text) keeps the key of a cluster that already runs with this string, and Buffer.from(text, 'base64') decodes it.",
  },
  EVENTS_READER_BEHIND: {
    kind: 'failure',
    message: 'A reader of events() was $count events behind, so it was ended.',
    hint: 'Read faster, raise the option bufferMax, or use a listener. If you can do without some events, pass the option onDropped.',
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

/** Creates an error or warning about a mistake in the application, such as an invalid argument. */
export const edgeError: (code: keyof typeof texts, details?: ErrorDetails) => GrpError = defineErrors(texts);
