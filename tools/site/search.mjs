// Options of the site's search. VitePress sends these functions to the browser as text, so they cannot use imports or outer variables.

export const miniSearch = {
  options: {
    // Indexes a name such as env-file both as a whole and by its parts.
    tokenize: (text) => [
      ...(text.match(/\w+(?:[.-]\w+)+|\w*_\w*/g) ?? []),
      ...(text.match(/[^\W_]+/g) ?? []),
    ],
    // Drops stop words and common endings, so that "scaling" finds "scale".
    processTerm: (term) => {
      const word = term.toLowerCase();
      if (/^(a|an|and|are|can|do|does|for|from|how|i|in|is|it|my|of|on|or|s|the|to|with)$/.test(word))
        return null;
      return word.replace(/(?<=\w{3})(ies|ied|y|ing|ed|es|e|(?<!s)s)$/, "");
    },
  },
  searchOptions: {
    // Questions contain words that their answer lacks. Sections that match more words rank higher.
    combineWith: "OR",
    fuzzy: (term) => (term.length > 5 ? 0.2 : false),
    // Guides come before the reference, and the lists that mention everything come last.
    boostDocument: (id) => (/\/#|\/CHANGELOG/.test(id) ? 0.3 : id.includes("/reference/") ? 0.6 : 1),
  },
};
