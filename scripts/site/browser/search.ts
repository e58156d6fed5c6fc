// The full-text search of the manual. It runs in the reader's browser, where site.ts calls it on each keystroke.
//
// The unit of search is a section of a page. A query is answered in four steps:
// 1. terms.ts splits the query into "topics", which are its significant words and known phrases.
// 2. Each topic is looked up separately in a MiniSearch index, by its stem, its exact spelling and its synonyms.
// 3. `bestSections` combines the scores of the topics, and keeps the best section of each page.
// 4. `excerptOf` picks the part of each section's text to show.
//
// A query that equals an exported name also finds that name in the API reference.
import MiniSearch, { type SearchOptions } from 'minisearch';
import type { Searched, SearchedPage } from './searched.ts';
import { termsOf, topicsOf, wordPattern, type Topic } from './terms.ts';

/** One line of the results. */
export interface Result {
  readonly url: string;
  /** Where the result is, such as "Operate › Monitoring". */
  readonly place: string;
  readonly title: string;
  /** An excerpt of the text, split so that the matching words are at the odd indexes. */
  readonly excerpt: readonly string[];
}

/** A section, as the index stores it. `id` is its position in the list of all sections. */
interface Entry {
  readonly id: number;
  readonly page: SearchedPage;
  readonly title: string;
  readonly fragment: string;
  readonly heading: string;
  readonly text: string;
  readonly linkTexts: string;
}

/** The sections that match one topic of a query. */
interface Matches {
  readonly weight: number;
  readonly scores: ReadonlyMap<Entry, number>;
  /** The pages that have the topic in their title. */
  readonly titled: ReadonlySet<SearchedPage>;
  /** The index terms that matched, which are used to highlight words in the excerpts. */
  readonly terms: ReadonlySet<string>;
}

const pagesMax = 10;
const excerptLength = 170;
const fieldWeights = { title: 1, heading: 1.6, linkTexts: 0.6, text: 1 };
/** The weights of a match by exact spelling and by a synonym. A match by stem has the weight 1. */
const termWeights = { spelling: 0.4, synonym: 0.95 };
/** For each topic, a section also gets this share of the best score on its page, which favours relevant pages. */
const contextWeight = 0.5;
/**
 * The factor for a page whose title has every topic of the query. Such a page is about the query as a whole, whereas
 * a section of another page, even one with the same heading, covers only a part of it.
 */
const titleWeight = 1.3;
/**
 * Each topic's score is raised to this power. It is below 1, so that fair matches of two topics beat a very good match
 * of one.
 */
const scoreExponent = 0.6;

/** Indexes the manual. Returns a function that answers a query with the best section of each of the best pages. */
export function createSearch({ pages, names }: Searched): (query: string) => readonly Result[] {
  const entries = pages
    .flatMap((page) => page.sections.map((section) => ({ page, section })))
    .map(({ page, section: [fragment, heading, text, linkTexts] }, id): Entry => {
      return { id, page, title: page.title, fragment, heading, text, linkTexts };
    });
  const index = new MiniSearch<Entry>({
    fields: Object.keys(fieldWeights),
    tokenize: termsOf,
    processTerm: (term) => term,
    // Long sections are guides and short ones are table rows, so penalize length (`b`) less than the default does.
    searchOptions: { tokenize: (term) => [term], boost: fieldWeights, bm25: { k: 1.2, b: 0.5, d: 0.3 } },
  });
  index.addAll(entries);
  const isKnown = (term: string): boolean => index.search(term).length > 0;

  /**
   * Scores the sections for one topic. An exact spelling adds to the stem's score, and a synonym replaces the score if
   * it is higher. `isLast` marks the last topic, which the reader may still be typing.
   */
  function match({ term, spelling, synonyms, weight }: Topic, isLast: boolean): Matches {
    const terms = new Set<string>();
    const find = (wanted: string, factor: number, options?: SearchOptions): (readonly [Entry, number])[] =>
      index.search(wanted, options).map(({ id, score, terms: found }) => {
        for (const one of found) terms.add(one);
        return [entries[id as number] as Entry, score * factor];
      });
    const scores = new Map(find(term, 1));
    // Try prefix and fuzzy matching only for a word that is neither in the manual nor in the list of synonyms.
    const isUnknown = scores.size === 0 && synonyms.length === 0;
    const guess = { prefix: isLast, fuzzy: term.length > 4 && 0.2 };
    const spelled = spelling === undefined ? [] : find(spelling, termWeights.spelling, isUnknown ? guess : {});
    for (const [entry, score] of spelled) scores.set(entry, (scores.get(entry) ?? 0) + score);
    for (const [entry, score] of synonyms.flatMap((synonym) => find(synonym, termWeights.synonym))) {
      scores.set(entry, Math.max(scores.get(entry) ?? 0, score));
    }
    const titled = new Set(
      index.search(term, { fields: ['title'] }).map(({ id }) => (entries[id as number] as Entry).page),
    );
    return { weight, scores, titled, terms };
  }

  return (query) => {
    const matches = topicsOf(query, isKnown).map((topic, at, all) => match(topic, at === all.length - 1));
    const isMatch = (word: string): boolean =>
      termsOf(word).some((term) => matches.some(({ terms }) => terms.has(term)));
    const found = bestSections(matches).map(({ page, fragment, heading, text }): Result => ({
      url: fragment === '' ? page.url : `${page.url}#${fragment}`,
      place: heading === '' ? page.group : `${page.group} › ${page.title}`,
      title: heading || page.title,
      excerpt: excerptOf(text, isMatch),
    }));
    // API names come first only for a camel-case query: `openKv` asks for the function, but `lock` asks for the guide.
    const exported = names
      .filter(([name]) => name.toLowerCase() === query.trim().toLowerCase())
      .map(([name, entry, url]): Result => ({ url, place: `API › ${entry}`, title: name, excerpt: [] }));
    return /[a-z][A-Z]/.test(query) ? [...exported, ...found] : [...found, ...exported];
  };
}

/**
 * Ranks the sections by their combined score for all topics, and returns the best one of each page, for at most
 * `pagesMax` pages.
 */
function bestSections(matches: readonly Matches[]): readonly Entry[] {
  const topics = matches.map(({ weight, scores }) => {
    const ofPages = new Map<SearchedPage, number>();
    for (const [{ page }, score] of scores) ofPages.set(page, Math.max(ofPages.get(page) ?? 0, score));
    return { weight, scores, ofPages };
  });
  const scoreOf = (entry: Entry): number => {
    let sum = 0;
    for (const { weight, scores, ofPages } of topics) {
      sum +=
        weight *
        ((scores.get(entry) ?? 0) ** scoreExponent + contextWeight * (ofPages.get(entry.page) ?? 0) ** scoreExponent);
    }
    const isTitled = matches.every(({ titled }) => titled.has(entry.page));
    return sum * entry.page.weight * (isTitled ? titleWeight : 1);
  };
  const ranked = [...new Set(matches.flatMap(({ scores }) => [...scores.keys()]))]
    .map((entry) => ({ entry, score: scoreOf(entry) }))
    .toSorted((one, other) => other.score - one.score);
  const best = new Map<SearchedPage, Entry>();
  for (const { entry } of ranked) if (!best.has(entry.page)) best.set(entry.page, entry);
  return [...best.values()].slice(0, pagesMax);
}

/** Returns about `excerptLength` characters of the text, from where it has the most distinct matching words. */
function excerptOf(text: string, isMatch: (word: string) => boolean): readonly string[] {
  const hits = [...text.matchAll(wordPattern)].filter(([word]) => isMatch(word));
  const hitsFrom = (from: number) => hits.filter(({ index }) => index >= from && index < from + excerptLength);
  const variety = (from: number): number => new Set(hitsFrom(from).map(([word]) => word.toLowerCase())).size;
  // Each hit gives a candidate start: a word boundary about 30 characters before it, or the start of the text.
  const starts = hits.map(({ index }) => (index < 40 ? 0 : text.lastIndexOf(' ', index - 30) + 1));
  const start = starts.reduce((first, other) => (variety(other) > variety(first) ? other : first), 0);
  const parts: string[] = [];
  let done = start;
  for (const { 0: word, index } of hitsFrom(start)) {
    parts.push(text.slice(done, index), word);
    done = index + word.length;
  }
  const end = text.indexOf(' ', Math.max(done, start + excerptLength));
  parts.push(end === -1 ? text.slice(done) : `${text.slice(done, end)} …`);
  return start === 0 ? parts : [`… ${parts[0]}`, ...parts.slice(1)];
}
