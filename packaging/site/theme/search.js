// Searches the sections of the manual. MkDocs' own search needs a web server, and takes the colons and dashes of a
// pasted error message for operators. Here, a section scores for each word and each phrase that it shares with the
// query, and scores more for rare ones.
"use strict";

const RESULTS_MAX = 20;
const PHRASE_WORDS_MAX = 3;
const EXCERPT_WORDS = 40;
const TITLE_WEIGHT = 2;
const INTRODUCTION_WEIGHT = 1.1;
// A match counts for less in a section that is long in comparison with this number of characters.
const LONG_SECTION = 4000;
// Most readers want a guide or the reference, so the internals and the project's pages rank lower.
const MANUAL = /^(docs\/(getting-started|operating|reference)\/|library\/|conformance\/index)/;
const BACKGROUND_WEIGHT = 0.6;

// The words of a text, in lower case and without their most common endings.
function stems(text) {
  const words = text.toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? [];
  return words.map((word) => word.replace(/^(.{3,}?)(ing|ed|es|e|s)$/, "$1"));
}

// Each word has a space on both sides, so that a phrase matches only whole words.
function joined(words) {
  return ` ${words.join(" ")} `;
}

// A word that the manual lacks may be partly typed. It stands for the most frequent word that begins with it.
function completed(word) {
  if (sections.some((section) => section.words.includes(joined([word])))) return word;

  const counts = new Map([[word, 0]]);
  const pattern = new RegExp(` (${word}\\S+)`, "g");
  for (const section of sections) {
    for (const [, longer] of section.words.matchAll(pattern)) counts.set(longer, (counts.get(longer) ?? 0) + 1);
  }
  return [...counts.keys()].sort((first, second) => counts.get(second) - counts.get(first))[0];
}

function phrasesOf(query) {
  const words = stems(query);
  if (words.length > 0) words.push(completed(words.pop()));

  const phrases = new Set();
  for (let length = 1; length <= PHRASE_WORDS_MAX; length++) {
    for (let start = 0; start + length <= words.length; start++) {
      phrases.add(joined(words.slice(start, start + length)));
    }
  }
  return [...phrases];
}

// The index has an entry for each whole page, followed by one for each of its sections.
function readSections() {
  const sections = [];
  let page = "";
  for (const entry of searchIndex.docs) {
    if (entry.location.includes("#")) {
      const titleWords = joined(stems(entry.title));
      sections.push({ ...entry, page, titleWords, words: titleWords + joined(stems(entry.text)) });
    } else {
      page = entry.title;
    }
  }
  return sections;
}

// The phrases of the query that occur in the manual, each with a weight for its rarity.
function termsOf(query) {
  return phrasesOf(query).flatMap((phrase) => {
    const count = sections.filter((section) => section.words.includes(phrase)).length;
    if (count === 0) return [];
    return [{ phrase, weight: Math.log(1 + sections.length / count) }];
  });
}

function score(section, terms) {
  let sum = 0;
  for (const { phrase, weight } of terms) {
    const count = section.words.split(phrase).length - 1;
    sum += (weight * count) / (count + (1 + section.words.length / LONG_SECTION) / 4);
    if (section.titleWords.includes(phrase)) sum += (weight * TITLE_WEIGHT) / terms.length;
  }

  if (section.title === section.page) sum *= INTRODUCTION_WEIGHT;
  if (MANUAL.test(section.location)) return sum;
  return sum * BACKGROUND_WEIGHT;
}

// The words of the passage that matches best.
function excerpt(section, terms) {
  // The index has a space after each link and each piece of code, even before a punctuation mark.
  const words = section.text.replace(/ ([.,:;)])(?=\s|$)/g, "$1").split(/\s+/);
  let best = { sum: -1, passage: [] };
  for (let start = 0; start < words.length; start += EXCERPT_WORDS / 4) {
    const passage = words.slice(start, start + EXCERPT_WORDS);
    // Only the first half counts, so that the excerpt shows what follows the match.
    const text = joined(stems(passage.slice(0, EXCERPT_WORDS / 2).join(" ")));
    const sum = terms.filter((term) => text.includes(term.phrase)).reduce((total, term) => total + term.weight, 0);
    if (sum > best.sum) best = { sum, passage };
  }
  return best.passage;
}

function element(name, ...children) {
  const node = document.createElement(name);
  node.append(...children);
  return node;
}

function result(section, terms) {
  const link = element("a", [...new Set([section.page, section.title])].join(" › "));
  link.href = section.location;

  const words = excerpt(section, terms).flatMap((word) => {
    const isMatch = terms.some((term) => term.phrase === joined(stems(word)));
    if (isMatch) return [element("strong", word), " "];
    return [word, " "];
  });
  return element("article", element("h3", link), element("p", ...words));
}

function show(query) {
  const terms = termsOf(query);
  const matches = sections
    .map((section) => ({ section, score: score(section, terms) }))
    .filter((match) => match.score > 0)
    .sort((first, second) => second.score - first.score)
    .slice(0, RESULTS_MAX);

  document.getElementById("results").replaceChildren(...matches.map((match) => result(match.section, terms)));

  const summary = document.getElementById("summary");
  summary.textContent = "";
  if (query.trim() && matches.length === 0) summary.textContent = "The manual contains none of these words.";
}

const sections = readSections();
const input = document.getElementById("query");
input.value = new URLSearchParams(location.search).get("q") ?? "";
input.addEventListener("input", () => show(input.value));
// With the query in the address, the browser's back button returns to these results.
input.addEventListener("change", () => history.replaceState(null, "", `?${new URLSearchParams({ q: input.value })}`));
show(input.value);
