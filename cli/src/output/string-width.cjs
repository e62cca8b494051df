// CommonJS, because only `require` is both lazy and synchronous: the library's Unicode tables would slow down every start.

/** @param {string} text */
exports.stringWidth = (text) => require("string-width").default(text);
