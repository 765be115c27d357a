// Line charts over the last hour.

import { h, redraw } from './dom.js';
import { count, time } from './format.js';

const WIDTH = 560;
const NARROW_WIDTH = 340;
const HEIGHT = 150;
const LEFT = 44;
const BOTTOM = 18;
const TOP = 8;
const SPAN_MS_MIN = 60_000;
// Seconds between the labels of the time axis, of which the first is used that needs at most five.
const STEPS = [15, 30, 60, 120, 300, 600, 900];
// A longer gap between two samples is not bridged by a line: the member did not run.
const GAP_MS = 25_000;

/** The time of the sample under the pointer, by chart. */
const pointed = new Map();

/**
 * Returns a chart. `lines` are `{ name, value(sample), kind }`, where a value can be `null`. `format` writes a value
 * with its unit. The chart shows at most the last `spanMax` milliseconds, with a line at each time in `marks`.
 */
export function chart(title, samples, lines, format, { spanMax, marks }) {
  // The drawing is scaled to the page. On small screens, its text would become too small.
  const width = innerWidth < 760 ? NARROW_WIDTH : WIDTH;
  const now = samples.at(-1)?.time ?? Date.now();
  // Grows with the time that the member has run.
  const span = Math.min(spanMax, Math.max(SPAN_MS_MIN, now - (samples[0]?.time ?? now)));
  const shown = samples.filter((sample) => sample.time >= now - span);
  const highest = Math.max(0, ...shown.flatMap((sample) => lines.map((line) => line.value(sample) ?? 0)));
  const top = ceiling(highest);
  const x = (sample) => width - ((now - sample.time) / span) * (width - LEFT);
  const y = (value) => HEIGHT - BOTTOM - (value / top) * (HEIGHT - BOTTOM - TOP);

  const marked = shown.find((sample) => sample.time === pointed.get(title));
  const sample = marked ?? shown.at(-1);
  const values = lines.map((line) => {
    const value = sample ? line.value(sample) : null;
    return h(
      'div',
      { class: 'chart-value' },
      h('span', { class: `swatch ${line.kind}`, 'aria-hidden': 'true' }),
      h('span', { class: 'label' }, line.name),
      ' ',
      h('strong', {}, value === null ? '–' : format(value)),
    );
  });

  const grid = [0, 0.5, 1].map((part) => [
    h('line', { class: 'grid', x1: LEFT, x2: width, y1: y(part * top), y2: y(part * top) }),
    h('text', { x: LEFT - 6, y: y(part * top) + 4, 'text-anchor': 'end' }, axisLabel(part * top)),
  ]);
  const step = STEPS.find((seconds) => 5000 * seconds >= span) ?? STEPS.at(-1);
  const isShort = step < 60;
  const events = marks
    .filter((time) => time >= now - span && time <= now)
    .map((time) => h('line', { class: 'event', x1: x({ time }), x2: x({ time }), y1: TOP, y2: HEIGHT - BOTTOM }));
  const legend = events.length > 0 && h('a', { class: 'label event-legend', href: '#/events' }, 'Warning event');
  const times = [0, 1, 2, 3, 4].map((number) => {
    const time = (Math.floor(now / 1000 / step) - number) * step * 1000;
    const at = x({ time });
    const text = new Date(time).toLocaleTimeString('en-GB', { timeStyle: isShort ? 'medium' : 'short' });
    return at > LEFT + 16 && at < width - 28 && h('text', { x: at, y: HEIGHT - 3, 'text-anchor': 'middle' }, text);
  });
  const paths = lines.map((line) => h('path', { class: `line ${line.kind}`, d: path(shown, line, x, y) }));
  const marker = marked && h('line', { class: 'marker', x1: x(marked), x2: x(marked), y1: TOP, y2: HEIGHT - BOTTOM });

  const point = (event) => {
    const box = event.currentTarget.getBoundingClientRect();
    const at = ((event.clientX - box.left) / box.width) * width;
    const distance = (other) => Math.abs(x(other) - at);
    const nearest = shown.reduce((best, other) => (!best || distance(other) < distance(best) ? other : best), null);
    pointed.set(title, nearest?.time);
    redraw();
  };
  const leave = () => {
    pointed.delete(title);
    redraw();
  };
  const summary = lines.map((line) => {
    const value = sample ? line.value(sample) : null;
    return `${line.name} ${value === null ? 'no requests' : format(value)}`;
  });
  return h(
    'section',
    { class: 'card chart' },
    h('div', { class: 'page-head' }, h('h2', {}, title), legend),
    h('div', { class: 'chart-values' }, values, marked && h('span', { class: 'muted' }, time(marked.time))),
    h(
      'svg',
      {
        viewBox: `0 0 ${width} ${HEIGHT}`,
        role: 'img',
        'aria-label': `${title}: ${summary.join(', ')}`,
        onpointermove: point,
        onpointerleave: leave,
      },
      grid,
      times,
      events,
      paths,
      marker,
    ),
  );
}

function path(samples, line, x, y) {
  let path = '';
  let before = null;
  for (const sample of samples) {
    const value = line.value(sample);
    if (value === null) {
      before = null;
      continue;
    }
    const isConnected = before && sample.time - before.time < GAP_MS;
    path += `${isConnected ? 'L' : 'M'}${x(sample).toFixed(1)} ${y(value).toFixed(1)}`;
    before = sample;
  }
  return path;
}

/** Returns a round number at or above the value: 1, 2 or 5 times a power of ten. */
function ceiling(value) {
  if (!(value > 0)) return 1;
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 2, 5, 10].map((factor) => factor * power).find((round) => round >= value) ?? value;
}

function axisLabel(value) {
  if (value >= 1e6) return `${value / 1e6} M`;
  if (value >= 1e5) return `${value / 1e3} k`;
  return value >= 1000 ? count(value) : String(+value.toPrecision(3));
}
