// Numbers, sizes and times as text. An unknown value is a dash.

/** @typedef {number | string} Offset A string if it is above 2^53. */
/** @typedef {number | null | undefined} Maybe */

export const UNKNOWN = "–";

const whole = new Intl.NumberFormat("en-US");
const short = new Intl.NumberFormat("en-US", { notation: "compact", maximumFractionDigits: 1 });

/** @param {Offset | bigint | null | undefined} value */
export function count(value) {
  return value === null || value === undefined ? UNKNOWN : whole.format(typeof value === "string" ? BigInt(value) : value);
}

/** @param {Maybe} value */
export function compact(value) {
  return value === null || value === undefined ? UNKNOWN : short.format(value);
}

/**
 * Returns "1 topic" or "2 topics".
 * @param {Offset | bigint} value
 * @param {string} noun
 */
export function plural(value, noun) {
  return `${count(value)} ${noun}${String(value) === "1" ? "" : "s"}`;
}

/** @param {Maybe} value */
export function bytes(value) {
  if (value === null || value === undefined) return UNKNOWN;
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
  const power = value < 1024 ? 0 : Math.floor(Math.log2(value) / 10);
  const scaled = value / 1024 ** power;
  return `${Number(scaled.toFixed(scaled < 100 ? 1 : 0))} ${units[power]}`;
}

/** @param {Maybe} ms */
export function duration(ms) {
  if (ms === null || ms === undefined) return UNKNOWN;
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (ms < 60_000) return `${Number((ms / 1000).toFixed(ms < 10_000 ? 1 : 0))} s`;
  if (ms < 3_600_000) return `${Math.round(ms / 60_000)} min`;
  if (ms < 172_800_000) return `${Number((ms / 3_600_000).toFixed(1))} h`;
  return `${count(Math.round(ms / 86_400_000))} d`;
}

/** @param {Maybe} timeMs */
export function age(timeMs) {
  if (timeMs === null || timeMs === undefined) return UNKNOWN;
  const ms = Date.now() - timeMs;
  if (Math.abs(ms) < 2000) return "just now";
  const text = duration(Math.round(Math.abs(ms) / 1000) * 1000);
  return ms < 0 ? `in ${text}` : `${text} ago`;
}

/**
 * Returns `2026-12-20 10:15:38.250`, in the browser's time zone.
 * @param {Maybe} timeMs
 */
export function time(timeMs) {
  if (timeMs === null || timeMs === undefined || timeMs < 0) return UNKNOWN;
  const local = new Date(timeMs - new Date(timeMs).getTimezoneOffset() * 60_000);
  // A producer can set a timestamp that is no date.
  return Number.isNaN(local.getTime()) ? String(timeMs) : local.toISOString().replace("T", " ").slice(0, -1);
}

/** Returns the browser's time zone, such as `UTC+2`. */
export function timeZone() {
  const hours = -new Date().getTimezoneOffset() / 60;
  return hours === 0 ? "UTC" : `UTC${hours > 0 ? "+" : ""}${hours}`;
}

/**
 * Returns `Under replicated` for `under_replicated`, `UNDER_REPLICATED` and `UnderReplicated`.
 * @param {string} name
 */
export function label(name) {
  const words = name
    .replace(/([a-z])([A-Z])/g, "$1 $2")
    .replace(/[_-]/g, " ")
    .toLowerCase();
  return words.charAt(0).toUpperCase() + words.slice(1);
}
