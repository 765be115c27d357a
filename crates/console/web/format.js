// Numbers, sizes and times for readers.

const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const tenths = new Intl.NumberFormat('en', { minimumFractionDigits: 1, maximumFractionDigits: 1 });
const hundredths = new Intl.NumberFormat('en', { maximumFractionDigits: 2 });
const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];

/** Returns a number with separators. Strings keep all digits: 64-bit numbers do not fit into a JavaScript number. */
export function count(value) {
  const number = Number(value ?? 0);
  return Number.isSafeInteger(number) || !/^\d+$/.test(String(value)) ? whole.format(number) : String(value);
}

/** Returns a count with its noun: `1 key`, `2 keys`. */
export function plural(value, one, many = `${one}s`) {
  return `${count(value)} ${Number(value) === 1 ? one : many}`;
}

export function bytes(value) {
  let number = Number(value ?? 0);
  let unit = 0;
  while (number >= 1024 && unit < UNITS.length - 1) {
    number /= 1024;
    unit++;
  }
  const text = unit === 0 || number >= 100 ? whole.format(number) : tenths.format(number);
  return `${text} ${UNITS[unit]}`;
}

/** Returns a rate or another measured number with few digits. */
export function measured(value) {
  if (value >= 100) return whole.format(value);
  return value >= 10 ? tenths.format(value) : hundredths.format(value);
}

/** Returns a duration given in seconds, with its two largest units. */
export function duration(seconds) {
  const total = Math.max(0, Math.floor(seconds));
  const parts = [
    [Math.floor(total / 86400), 'd'],
    [Math.floor(total / 3600) % 24, 'h'],
    [Math.floor(total / 60) % 60, 'min'],
    [total % 60, 's'],
  ];
  const first = parts.findIndex(([number]) => number > 0);
  if (first < 0) return '0 s';
  const shown = parts.slice(first, first + 2).filter(([number]) => number > 0);
  return shown.map(([number, unit]) => `${number} ${unit}`).join(' ');
}

/** Returns a latency given in microseconds. */
export function latency(microseconds) {
  const value = Number(microseconds ?? 0);
  if (value < 1000) return `${whole.format(value)} µs`;
  if (value < 1e6) return `${measured(value / 1000)} ms`;
  return `${measured(value / 1e6)} s`;
}

export function percent(part, total) {
  return total > 0 ? `${whole.format((100 * part) / total)} %` : '0 %';
}

/** Returns the time of day, with the date if it is not today. */
export function time(milliseconds) {
  const date = new Date(Number(milliseconds));
  const isToday = date.toDateString() === new Date().toDateString();
  const time = date.toLocaleTimeString('en-GB');
  return isToday ? time : `${date.toLocaleDateString('en-CA')} ${time}`;
}

/** Returns an ID as etcd's tools print it: hexadecimal. */
export function hex(id) {
  return BigInt.asUintN(64, BigInt(id ?? 0)).toString(16);
}
