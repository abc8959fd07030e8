// Light or dark: as the system says, until the user chooses.

const KEY = "chronik.theme";
const system = matchMedia("(prefers-color-scheme: dark)");

/** Is dispatched on `window` after a change, for the charts, which draw their colours themselves. */
export const THEME_CHANGED = "themechange";

export function startTheme() {
  system.addEventListener("change", () => dispatchEvent(new Event(THEME_CHANGED)));
  try {
    document.documentElement.dataset.theme = localStorage.getItem(KEY) ?? "";
  } catch {
    // The browser forbids storage: the system's theme applies.
  }
}

export function toggleTheme() {
  const chosen = document.documentElement.dataset.theme;
  const becomesDark = chosen ? chosen !== "dark" : !system.matches;
  // A choice that equals the system's theme follows the system again.
  const theme = becomesDark === system.matches ? "" : becomesDark ? "dark" : "light";
  document.documentElement.dataset.theme = theme;
  dispatchEvent(new Event(THEME_CHANGED));
  try {
    localStorage.setItem(KEY, theme);
  } catch {
    // The browser forbids storage: the choice lasts until the page is closed.
  }
}
