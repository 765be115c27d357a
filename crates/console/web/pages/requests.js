// The last slow requests to this member, with the time per stage.

import * as api from '../api.js';
import { fromBase64, prefixEnd } from '../bytes.js';
import { ownMember } from '../cluster.js';
import { h, redraw } from '../dom.js';
import { bytes, count, latency, time } from '../format.js';
import { resource } from '../resource.js';
import { badge, button, bytesText, empty, keyLink, loaded, table } from '../ui.js';

const STAGES = {
  queue: 'waiting for its place in the log, or for the read barrier',
  log: 'until a majority had written it to disk',
  apply: 'executing it',
  read: 'reading keys',
  send: 'sending the response',
};

const SHOWN = 200;
// These queries run at low priority, so on a busy member they would crowd out the applications' requests.
const CONSOLE_METHOD = /^\/quorate\.(console|attribution)\./;

let showsConsole = false;

const requests = resource((signal) => api.read('console/slow-requests', {}, signal));

export const requestsPage = {
  open: () => requests.reload(),
  close: () => requests.close(),
  view: () => [
    h('div', { class: 'page-head' }, h('h1', {}, 'Slow requests'), button('Refresh', requests.reload)),
    loaded(requests, (data) => [list(data), consoleChoice(data)]),
  ],
};

function consoleChoice({ requests: all = [] }) {
  const own = all.filter(({ method }) => CONSOLE_METHOD.test(method)).length;
  const onchange = () => {
    showsConsole = !showsConsole;
    redraw();
  };
  const checkbox = h('input', { type: 'checkbox', checked: showsConsole, onchange });
  return own > 0 && h('label', { class: 'check' }, checkbox, `Include console queries (${count(own)})`);
}

function list({ requests: all = [], threshold_us: threshold }) {
  const found = all.filter(({ method }) => showsConsole || !CONSOLE_METHOD.test(method)).slice(0, SHOWN);
  const name = ownMember()?.name ?? 'this member';
  if (found.length === 0) {
    return empty('No slow requests', `Requests to ${name} that take longer than ${latency(threshold)} appear here.`);
  }
  return h(
    'section',
    { class: 'card' },
    h('p', { class: 'muted' }, `The latest requests to ${name} that took longer than ${latency(threshold)}.`),
    h(
      'ul',
      { class: 'legend' },
      Object.entries(STAGES).map(([stage, text]) =>
        h(
          'li',
          {},
          h('span', { class: `swatch stage-${stage}`, 'aria-hidden': 'true' }),
          h('b', {}, stage),
          ` ${text}`,
        ),
      ),
    ),
    table('Slow requests', columns(Math.max(...found.map((request) => Number(request.total_us)))), found),
  );
}

function columns(longest) {
  return [
    { title: 'Time', cell: (request) => h('span', { class: 'nowrap' }, time(request.start_ms)) },
    {
      title: 'Request',
      cell: (request) => [
        h('strong', {}, request.method.split('/').pop()),
        ' ',
        request.code && request.code !== 'OK' && badge(request.code, 'critical'),
        request.operations && h('span', { class: 'muted' }, ` ${count(request.operations)} operations`),
      ],
    },
    { title: 'Keys', cell: keys },
    {
      title: 'Size',
      isNumber: true,
      cell: (request) =>
        h('span', { class: 'nowrap' }, bytes(Number(request.request_bytes ?? 0) + Number(request.response_bytes ?? 0))),
    },
    { title: 'Client', cell: (request) => [request.user && h('b', {}, request.user, ' '), request.client] },
    { title: 'Duration', isNumber: true, cell: (request) => h('span', { class: 'nowrap' }, latency(request.total_us)) },
    { title: 'Stages', cell: (request) => stages(request, longest) },
  ];
}

function keys({ key, range_end: end, response_keys: number }) {
  if (!key) return '–';
  const found = number && h('span', { class: 'muted' }, ` ${count(number)} found`);
  if (!end) return [keyLink(key), found];
  const isPrefix = end === prefixEnd(key);
  const isRest = fromBase64(end).length === 1 && fromBase64(end)[0] === 0;
  const rest = isRest ? ' and later' : [' to ', h('span', { class: 'mono key' }, bytesText(end, 100))];
  return [h('span', { class: 'mono key' }, bytesText(key, 100)), isPrefix ? '…' : rest, found];
}

function stages({ stages: parts = [], total_us: total }, longest) {
  const text = parts.map(({ name, us }) => `${name} ${latency(us)}`).join(', ');
  const width = (us) => ({ width: `${((100 * Number(us ?? 0)) / longest).toFixed(2)}%` });
  return h(
    'span',
    { class: 'stages', role: 'img', 'aria-label': text || `total ${latency(total)}`, title: text },
    parts.map(({ name, us }) => h('span', { class: name in STAGES ? `stage-${name}` : '', style: width(us) })),
  );
}
