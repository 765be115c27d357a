// Preferences of this browser. Nothing else is stored.

import { redraw } from './dom.js';

const NAME = 'quorate-console';
export const THEMES = ['automatic', 'light', 'dark'];

export const settings = { theme: 'automatic', hasShortcuts: true, ...stored() };

function stored() {
  try {
    const { theme, hasShortcuts } = JSON.parse(localStorage.getItem(NAME)) ?? {};
    return { theme: THEMES.includes(theme) ? theme : 'automatic', hasShortcuts: hasShortcuts !== false };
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

export function setTheme(theme) {
  document.documentElement.dataset.theme = theme;
  change('theme', theme);
}
