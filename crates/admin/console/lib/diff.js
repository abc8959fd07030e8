// Aligns the lines of two texts, for showing them side by side.

/** @typedef {{ number: number, text: string }} Line */
/** @typedef {{ left?: Line, right?: Line, isChanged: boolean }} Row */

/** Above this size of the table, the lines between the common beginning and end count as changed. */
const CELLS_MAX = 4_000_000;

/**
 * @param {string} before
 * @param {string} after
 * @returns {Row[]}
 */
export function align(before, after) {
  const [left, right] = [lines(before), lines(after)];
  /** @type {Row[]} */
  const rows = [];
  let [l, r] = [0, 0];
  for (const [sameLeft, sameRight] of [...commonLines(left.map(essence), right.map(essence)), [left.length, right.length]]) {
    while (l < sameLeft || r < sameRight) {
      rows.push({ left: l < sameLeft ? left[l++] : undefined, right: r < sameRight ? right[r++] : undefined, isChanged: true });
    }
    if (l < left.length) rows.push({ left: left[l++], right: right[r++], isChanged: false });
  }
  return rows;
}

/** @param {string} text */
function lines(text) {
  return text
    .trimEnd()
    .split("\n")
    .map((line, index) => ({ number: index + 1, text: line }));
}

/**
 * A line that only gains a comma, because another follows it, has not changed.
 * @param {Line} line
 */
function essence(line) {
  return line.text.replace(/,$/, "");
}

/**
 * Returns the indexes of a longest common subsequence.
 * @param {string[]} left
 * @param {string[]} right
 */
function commonLines(left, right) {
  const shorter = Math.min(left.length, right.length);
  let [head, tail] = [0, 0];
  while (head < shorter && left[head] === right[head]) head++;
  while (head + tail < shorter && left.at(-1 - tail) === right.at(-1 - tail)) tail++;
  const [height, width] = [left.length - head - tail, right.length - head - tail];
  const pairs = Array.from({ length: head }, (_, index) => [index, index]);
  if (height * width <= CELLS_MAX) {
    const lengths = Array.from({ length: height + 1 }, () => new Uint16Array(width + 1));
    for (let l = height - 1; l >= 0; l--) {
      for (let r = width - 1; r >= 0; r--) {
        const isSame = left[head + l] === right[head + r];
        lengths[l][r] = isSame ? lengths[l + 1][r + 1] + 1 : Math.max(lengths[l + 1][r], lengths[l][r + 1]);
      }
    }
    for (let l = 0, r = 0; l < height && r < width;) {
      if (left[head + l] === right[head + r]) pairs.push([head + l++, head + r++]);
      else if (lengths[l + 1][r] >= lengths[l][r + 1]) l++;
      else r++;
    }
  }
  for (let index = tail; index > 0; index--) pairs.push([left.length - index, right.length - index]);
  return pairs;
}
