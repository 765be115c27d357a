// Entry point: the frame around the pages, their addresses, and the keys that work everywhere.

import * as cluster from './cluster.js';
import { closeConfirmation, confirmationView, hasTypedText, mayDiscard } from './confirm.js';
import * as connection from './connection.js';
import { h, mount, redraw } from './dom.js';
import { time } from './format.js';
import { loginDialog } from './login.js';
import { outageNotice } from './outage.js';
import { isChanging } from './outcome.js';
import { accessPage } from './pages/access.js';
import { eventsPage } from './pages/events.js';
import { discardDraft, hasDraft } from './pages/key.js';
import { keysPage } from './pages/keys.js';
import { leasesPage } from './pages/leases.js';
import { loadPage } from './pages/load.js';
import { locksPage } from './pages/locks.js';
import { overviewPage } from './pages/overview.js';
import { requestsPage } from './pages/requests.js';
import { servicesPage } from './pages/services.js';
import * as session from './session.js';
import { settings, setTheme, THEMES } from './settings.js';
import { shortcuts, shortcutsDialog } from './shortcuts.js';
import { announce, badge, button, failureView, icon, iconButton, messageView } from './ui.js';

// Each page has `open(address)`, `close()` and `view()`. A closed page has no data, requests or watches.
const PAGES = {
  overview: { title: 'Overview', page: overviewPage },
  keys: { title: 'Keys', page: keysPage },
  services: { title: 'Services', page: servicesPage },
  leases: { title: 'Leases', page: leasesPage },
  locks: { title: 'Locks', page: locksPage },
  access: { title: 'Access', page: accessPage },
  load: { title: 'Load', page: loadPage },
  requests: { title: 'Slow requests', short: 'Slow', page: requestsPage },
  events: { title: 'Events', page: eventsPage },
};

let current = null;
let isHelpOpen = false;
let shownHash = null;
/** Position of the shown address in the browser's history. */
let shownPosition = -1;

function isUnsaved() {
  return hasTypedText() || hasDraft();
}

function discardUnsaved() {
  closeConfirmation();
  discardDraft();
}

function mayLeave() {
  if (!isChanging()) return !isUnsaved() || mayDiscard();
  announce('A change is running. Wait for its outcome.', true);
  return false;
}

function route() {
  // A new entry of the history has no state yet.
  const position = history.state?.position ?? shownPosition + 1;
  history.replaceState({ position }, '');
  if (location.hash !== shownHash && !mayLeave()) {
    // Replacing the address instead would overwrite the entry that the user went to.
    history.go(shownPosition - position);
    return;
  }
  shownPosition = position;
  if (location.hash === shownHash) return;
  shownHash = location.hash;
  discardUnsaved();
  const [, name] = shownHash.split('/');
  const next = name in PAGES ? name : 'overview';
  if (next !== current) {
    if (current) PAGES[current].page.close();
    const isFirst = current === null;
    current = next;
    document.title = `${PAGES[next].title} · Quorate`;
    cluster.setFast(next === 'overview' || next === 'events');
    // Screen readers continue with the new page instead of the link.
    if (!isFirst) {
      requestAnimationFrame(() => {
        document.getElementById('main')?.focus({ preventScroll: true });
        scrollTo(0, 0);
      });
    }
  }
  openPage();
}

function openPage() {
  if (!session.state.rejection) PAGES[current].page.open(shownHash.split('/').slice(2).join('/'));
  redraw();
}

/** Only typed text and the outcome of a running change outlast a login. They stay hidden until the same user is back. */
function endLogin() {
  PAGES[current].page.close();
  if (!isChanging() && !hasTypedText()) closeConfirmation();
  announce('');
}

function beginLogin(isSameUser) {
  if (!isSameUser) discardUnsaved();
  openPage();
}

function navigation() {
  return h(
    'nav',
    { 'aria-label': 'Pages' },
    Object.entries(PAGES).map(([name, { title, short }]) =>
      h(
        'a',
        { href: `#/${name}`, 'aria-current': name === current ? 'page' : undefined, 'aria-label': title },
        icon(name),
        h('span', { class: 'long' }, title),
        h('span', { class: 'short' }, short ?? title),
      ),
    ),
    // In a new tab, because leaving the page ends the login.
    h('a', { href: 'docs/', target: '_blank' }, icon('manual'), 'Manual'),
  );
}

function isOld() {
  return Boolean(connection.state.failure ?? cluster.obstacle());
}

function health() {
  const { data } = cluster.overview;
  if (isOld()) return badge('Unknown', 'warning');
  if (!data) return null;
  const problems = data.problems ?? [];
  const isCritical = problems.some((problem) => problem.severity === 'CRITICAL');
  if (problems.length === 0) return badge('Healthy', 'good');
  const text = `${problems.length} ${problems.length === 1 ? 'problem' : 'problems'}`;
  return h('a', { href: '#/overview', class: `badge ${isCritical ? 'critical' : 'warning'}` }, text);
}

/** Three members, one of which leads. */
function logo() {
  const member = (x, y) => h('circle', { cx: x, cy: y, r: 3.5 });
  return h(
    'svg',
    { class: 'logo', viewBox: '0 0 24 24', 'aria-hidden': 'true' },
    h('path', { d: 'M12 6L5 18h14z' }),
    member(12, 6),
    member(5, 18),
    member(19, 18),
  );
}

function header() {
  const { isEditing, rejection } = session.state;
  const member = cluster.ownMember();
  const { loadedAt } = cluster.overview;
  return h(
    'header',
    {},
    h(
      'a',
      { class: 'brand', href: '#/overview' },
      logo(),
      h('span', { class: 'brand-name' }, 'Quorate'),
      member && h('span', { class: 'muted member' }, member.name),
    ),
    health(),
    loadedAt > 0 && h('span', { class: 'muted small desktop' }, `as of ${time(loadedAt)}`),
    h('span', { class: 'space' }),
    h(
      'label',
      { class: `switch${isEditing ? ' on' : ''}`, title: 'The console is read-only until you turn on editing' },
      h('input', { type: 'checkbox', role: 'switch', checked: isEditing, disabled: Boolean(rejection), onchange: toggleEditing }),
      'Editing',
    ),
    loginView(),
    iconButton('theme', `Theme: ${settings.theme}`, nextTheme),
    iconButton('help', 'Keyboard shortcuts', toggleHelp, { class: 'icon-button desktop' }),
  );
}

function loginView() {
  const { user, rejection } = session.state;
  if (session.isFixed) return user && cluster.overview.data?.auth_enabled && h('span', { class: 'muted user' }, user);
  if (rejection) return button('Log in', session.open, { class: 'quiet' });
  const logout = () => {
    if (!mayLeave()) return;
    discardUnsaved();
    session.logout();
  };
  return user && button(h('span', { class: 'user' }, 'Log out ', h('b', {}, user)), logout, { class: 'quiet' });
}

function toggleEditing() {
  if (session.state.rejection) return;
  session.state.isEditing = !session.state.isEditing;
  if (!session.state.isEditing && !isChanging() && !hasTypedText()) closeConfirmation();
  announce(session.state.isEditing ? 'Editing is on' : 'Editing is off');
}

function nextTheme() {
  setTheme(THEMES[(THEMES.indexOf(settings.theme) + 1) % THEMES.length]);
  announce(`Theme: ${settings.theme}`);
}

function toggleHelp() {
  isHelpOpen = !isHelpOpen;
  redraw();
}

function pageView() {
  const kind = `page page-${current}${isOld() && !cluster.overview.failure ? ' old' : ''}`;
  return [outageNotice(current === 'overview'), h('div', { class: kind, key: current }, PAGES[current].page.view())];
}

function app() {
  const { rejection, isFormOpen } = session.state;
  return h(
    'div',
    { class: 'frame' },
    h('a', { class: 'skip', href: '#main', onclick: skip }, 'Skip to content'),
    header(),
    navigation(),
    h(
      'main',
      { id: 'main', tabindex: -1, 'aria-label': PAGES[current].title },
      rejection ? [h('h1', {}, PAGES[current].title), failureView(rejection)] : pageView(),
    ),
    h('div', {}, !rejection && confirmationView(), isFormOpen && loginDialog(), isHelpOpen && shortcutsDialog(toggleHelp)),
    messageView(),
  );
}

function skip(event) {
  // The address selects the page, so it must not change.
  event.preventDefault();
  document.getElementById('main').focus();
}

connection.whenRestored(() => announce('The member is responding again'));
session.whenEnded(endLogin);
session.whenBegun(beginLogin);
shortcuts({ toggleHelp, toggleEditing });
setTheme(settings.theme);
addEventListener('hashchange', route);
addEventListener('beforeunload', (event) => (isChanging() || isUnsaved()) && event.preventDefault());
addEventListener('resize', redraw);
current = null;
route();
mount(document.getElementById('app'), app);
document.querySelector('#app > .start')?.remove();
cluster.start();
