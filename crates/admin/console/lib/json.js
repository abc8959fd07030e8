// Reads JSON as tokens of its text. `JSON.parse` would round numbers above 2^53, drop repeated keys, and lose the
// positions that highlights refer to. Nothing here recurses, so a deep record cannot overflow the stack.

/** @typedef {"name" | "string" | "number" | "literal" | "punctuation"} Kind */
/** @typedef {{ kind: Kind, start: number, end: number }} Token */
/** @typedef {{ path: string, token: Token }} Field */

const INDENT_LEVELS_MAX = 32;
const PATH_LENGTH_MAX = 1000;
const ESCAPES = /\\r\\n|\\u[dD][89abAB][\da-fA-F]{2}\\u[dD][c-fC-F][\da-fA-F]{2}|\\u[\da-fA-F]{4}|\\./g;
const STAYS_ESCAPED = /["\\\p{Cc}\p{Cs}\p{Bidi_Control}\u2028\u2029\ufffd]/u;
const WHITE_SPACE = new Map([
  ["\\r\\n", "\n"],
  ["\\n", "\n"],
  ["\\t", "\t"],
]);

/**
 * Returns the tokens of a text that is JSON, or that is its beginning. They end before the first other character.
 * @param {string} text
 * @returns {Token[]}
 */
export function tokens(text) {
  const pattern = /\s*(?:("[^"\\]*(?:\\.[^"\\]*)*")(?=(\s*:)?)|(-?\d[\d.eE+-]*)|(true|false|null)|([{}[\],:]))/y;
  /** @type {Token[]} */
  const found = [];
  for (let match = pattern.exec(text); match; match = pattern.exec(text)) {
    const [, string, colon, number, literal] = match;
    const kind = colon ? "name" : string ? "string" : number ? "number" : literal ? "literal" : "punctuation";
    found.push({ kind, start: pattern.lastIndex - (string ?? number ?? literal ?? " ").length, end: pattern.lastIndex });
  }
  return found;
}

/**
 * Returns the white space that stands before each token when the text is indented.
 * @param {string} text
 * @param {Token[]} all
 */
export function indentation(text, all) {
  let depth = 0;
  let previous = "";
  return all.map((token) => {
    const mark = token.kind === "punctuation" ? text.charAt(token.start) : "";
    const [follows, closes] = [previous, mark === "}" || mark === "]"];
    const isFirst = follows === "{" || follows === "[";
    depth = Math.max(0, depth + Number(isFirst) - Number(closes));
    previous = mark;
    if (follows === "," || isFirst !== closes) return `\n${"  ".repeat(Math.min(depth, INDENT_LEVELS_MAX))}`;
    return follows === ":" ? " " : "";
  });
}

/**
 * Returns JSON indented, and any other text unchanged.
 * @param {string} text
 */
export function indented(text) {
  if (!isJson(text)) return text;
  const all = tokens(text);
  const spaces = indentation(text, all);
  return all.map((token, index) => spaces[index] + text.slice(token.start, token.end)).join("");
}

/**
 * Returns the values with their paths in the search language, in which an array adds nothing to the path.
 * @param {string} text
 * @param {number} limit
 * @returns {Field[]}
 */
export function fields(text, limit) {
  /** @type {Field[]} */
  const found = [];
  const parents = [];
  let path = "";
  for (const token of tokens(text)) {
    const source = text.slice(token.start, token.end);
    if (token.kind === "name") path = [parents.at(-1), unquoted(source)].filter(Boolean).join(".").slice(0, PATH_LENGTH_MAX);
    else if (source === "{" || source === "[") parents.push(path);
    else if (source === "}" || source === "]") path = parents.pop() ?? "";
    else if (token.kind !== "punctuation" && found.push({ path, token }) === limit) break;
  }
  return found;
}

/**
 * Returns the text of a string token.
 * @param {string} source
 * @returns {string}
 */
export function unquoted(source) {
  return isJson(source) ? JSON.parse(source) : source.slice(1, -1);
}

/**
 * Returns a piece of JSON with letters, line ends and tabs in the place of their escapes. A search finds that text, because
 * `crates/query/src/legible.rs` has the same rule.
 * @param {string} source
 */
export function unescaped(source) {
  return source.replace(ESCAPES, (written) => {
    const character = unquoted(`"${written}"`);
    return WHITE_SPACE.get(written) ?? (STAYS_ESCAPED.test(character) ? written : character);
  });
}

/** @param {string} text */
export function isJson(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
