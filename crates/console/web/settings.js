// Preferences of this browser. Nothing else is stored.

import { encode } from './bytes.js';
import { redraw } from './dom.js';

const NAME = 'quorate-console';
export const THEMES = ['automatic', 'light', 'dark'];

export const SEPARATORS = ['/', ':', '.'];

export const settings = { theme: 'automatic', hasShortcuts: true, separator: '/', ...stored() };

function stored() {
  try {
    const { theme, hasShortcuts, separator } = JSON.parse(localStorage.getItem(NAME)) ?? {};
    return {
      theme: THEMES.includes(theme) ? theme : 'automatic',
      hasShortcuts: hasShortcuts !== false,
      separator: SEPARATORS.includes(separator) ? separator : '/',
    };
  } catch {
    return {};
  }
}

export function change(name, value) {
  settings[name] = value;
  try {
    localStorage.setItem(NAME, JSON.stringify(settings));
  } catch {
    // The browser stores nothing for this page: the choice ends with it.
  }
  redraw();
}

/** Returns the text between the levels of the tree, in base64. */
export function separator() {
  return encode(settings.separator);
}

export function setTheme(theme) {
  document.documentElement.dataset.theme = theme;
  change('theme', theme);
}
