// Turns the text of the manual and a question into the terms of the index.
import { stemmer } from 'stemmer';
import { synonyms } from './synonyms.ts';

export const wordPattern = /[\p{L}\p{N}_]+(?:['’]t\b)?/gu;

const stopWords = new Set(
  `a about after all am an and any are as at be been before between by can could did difference do does each explain for
  from get gets goes got had happen happens has have how i if in into is it its just keep keeps make many me much my need
  needs of on or other our possible s should so some sure than that the their them then there they this to up use using
  want was way we what when where which who why will with without work works would you your`.split(/\s+/),
);
const phraseWordsMax = 3;
/** A phrase such as "out of space" means more than its words do. */
const wordOfPhraseWeight = 0.35;

function memoized<Value>(compute: (word: string) => Value): (word: string) => Value {
  const known = new Map<string, Value>();
  return (word) => known.get(word) ?? (known.set(word, compute(word)).get(word) as Value);
}

const stemOf = memoized((word) => stemmer(word.toLowerCase().replace('’', "'")));
const wordsOf = (text: string): string[] => text.match(wordPattern) ?? [];
const keyOf = (phrase: string): string => wordsOf(phrase).map(stemOf).join(' ');
const isStopWord = (word: string): boolean => stopWords.has(word.toLowerCase());
/** "Container" and "contains" have one stem, so a word is also a term as it is spelled. */
const spellingOf = (word: string): string => `=${word.toLowerCase()}`;

const meanings = new Map<string, readonly string[]>();
for (const [typed, manual] of synonyms) {
  for (const key of new Set(typed.split(',').map(keyOf))) {
    meanings.set(key, [...(meanings.get(key) ?? []), ...manual.split(',').map(keyOf)]);
  }
}
const phrases = new Set([...meanings].flat(2).filter((key) => key.includes(' ')));
const phraseStarts = new Set([...phrases].map((phrase) => phrase.split(' ')[0]));

/** The known phrases that begin at this word, the longest first. */
function phrasesAt(words: readonly string[], at: number): readonly string[] {
  if (!phraseStarts.has(stemOf(words[at] ?? ''))) return [];
  const next = words.slice(at, at + phraseWordsMax).map(stemOf);
  return next.map((_, cut) => next.slice(0, next.length - cut).join(' ')).filter((key) => phrases.has(key));
}

/** `electionTimeoutMs` and `KV_FULL` have several parts. */
function partsOf(word: string): readonly string[] {
  return word.split(/_|(?<=[a-z]{2})(?=[A-Z])/).filter((part) => part !== '');
}

const termsOfWord = memoized((word): readonly string[] => {
  if (isStopWord(word)) return [stemOf(word)];
  const parts = partsOf(word);
  return [stemOf(word), spellingOf(word), ...(parts.length > 1 ? parts.map(stemOf) : [])];
});

/** The terms under which a text is found. */
export function termsOf(text: string): string[] {
  const words = wordsOf(text);
  const terms: string[] = [];
  for (const [at, word] of words.entries()) terms.push(...termsOfWord(word), ...phrasesAt(words, at));
  return terms;
}

/** One thing that a question asks for: a word or a phrase. */
export interface Topic {
  /** The stems of what was typed. */
  readonly term: string;
  /** The word as it was typed, if the topic is one word. */
  readonly spelling?: string;
  readonly synonyms: readonly string[];
  readonly weight: number;
}

/** @param isKnown whether the manual has a term */
export function topicsOf(query: string, isKnown: (term: string) => boolean): readonly Topic[] {
  const words = wordsOf(query).flatMap((word) => (isKnown(stemOf(word)) ? word : partsOf(word)));
  const hasOnlyStopWords = words.every(isStopWord);
  const topics: Topic[] = [];
  let phraseEnd = 0;
  for (const [at, word] of words.entries()) {
    const [phrase] = at < phraseEnd ? [] : phrasesAt(words, at);
    if (phrase !== undefined) {
      topics.push({ term: phrase, synonyms: meanings.get(phrase) ?? [], weight: 1 });
      phraseEnd = at + phrase.split(' ').length;
    }
    if (isStopWord(word) && !(hasOnlyStopWords && phraseEnd === 0)) continue;
    const term = stemOf(word);
    const weight = at < phraseEnd ? wordOfPhraseWeight : 1;
    topics.push({ term, spelling: spellingOf(word), synonyms: meanings.get(term) ?? [], weight });
  }
  return topics;
}
