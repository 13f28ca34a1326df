// Dates and times, between PostgreSQL's ISO text and the counts in change events. Counts are passed as decimal text, because
// they can exceed 2^53.

/** The unit of a count, and the counts that Debezium uses for `infinity` and `-infinity`. */
export interface Unit {
  readonly micros: number;
  readonly infinity: string;
  readonly minusInfinity: string;
}

const dayMs = 86_400_000;
const dayMicros = dayMs * 1000;

export const days: Unit = { micros: dayMicros, infinity: '2146033979', minusInfinity: '-2147472691' };
export const milliseconds: Unit = { micros: 1000, infinity: '9223372036825200000', minusInfinity: '-9223372036832400000' };
export const microseconds: Unit = { micros: 1, infinity: '9223372036854775807', minusInfinity: '-9223372036854775808' };

// The calendar repeats every 400 years. Shifting by whole cycles brings any year into the range that Date handles.
const cycleYears = 400;
const cycleDays = 146_097;

const padded = (value: number, length: number) => String(value).padStart(length, '0');
const twoDigitsAt = (text: string, index: number) => (text.charCodeAt(index) - 48) * 10 + text.charCodeAt(index + 1) - 48;

/** Returns the year of a date or timestamp, counting 1 BC as 0. */
function yearOf(text: string): number {
  const year = Number.parseInt(text, 10);
  return text.endsWith('BC') ? 1 - year : year;
}

function daysSince1970(text: string): number {
  const year = yearOf(text);
  const dash = text.indexOf('-');
  const cycles = Math.floor((year - 2000) / cycleYears);
  const ms = Date.UTC(year - cycles * cycleYears, twoDigitsAt(text, dash + 1) - 1, twoDigitsAt(text, dash + 4));
  return ms / dayMs + cycles * cycleDays;
}

/** Returns the microseconds since midnight of a time or timestamp, and 0 for a date. */
export function timeToMicros(text: string): number {
  const colon = text.indexOf(':');
  if (colon < 0) return 0;
  const minutes = twoDigitsAt(text, colon - 2) * 60 + twoDigitsAt(text, colon + 1);
  return minutes * 60e6 + Math.round(Number.parseFloat(text.slice(colon + 4)) * 1e6);
}

export function microsToTime(micros: number): string {
  const seconds = Math.floor(micros / 1e6);
  const parts = [Math.floor(seconds / 3600), Math.floor(seconds / 60) % 60, seconds % 60];
  const fraction = `.${padded(micros % 1e6, 6)}`.replace(/\.?0{1,6}$/, '');
  return parts.map((part) => padded(part, 2)).join(':') + fraction;
}

/** Converts a date or timestamp to a count since 1970. */
export function timestampToCount(text: string, unit: Unit): string {
  if (text === 'infinity') return unit.infinity;
  if (text === '-infinity') return unit.minusInfinity;
  const day = daysSince1970(text);
  const perDay = dayMicros / unit.micros;
  const withinDay = Math.floor(timeToMicros(text) / unit.micros);
  return String(BigInt(day) * BigInt(perDay) + BigInt(withinDay));
}

export function countToTimestamp(count: string, unit: Unit): string {
  if (count === unit.infinity) return 'infinity';
  if (count === unit.minusInfinity) return '-infinity';
  const micros = BigInt(count) * BigInt(unit.micros);
  const withinDay = (Number(micros % BigInt(dayMicros)) + dayMicros) % dayMicros;
  const day = Number((micros - BigInt(withinDay)) / BigInt(dayMicros));
  const cycles = Math.floor(day / cycleDays);
  const date = new Date((day - cycles * cycleDays) * dayMs);
  const time = unit === days ? '' : ` ${microsToTime(withinDay)}`;
  return withYear(date.getUTCFullYear() + cycles * cycleYears, date.toISOString().slice(4, 10) + time);
}

function withYear(year: number, rest: string): string {
  return year > 0 ? padded(year, 4) + rest : `${padded(1 - year, 4)}${rest} BC`;
}

/** Converts a timestamptz in UTC to ISO 8601, with `precision` digits after the point. */
export function zonedTimestampToIso(text: string, precision: number): string {
  if (text.endsWith('infinity')) return text;
  const year = yearOf(text);
  const isoYear = year < 0 ? `-${padded(-year, 4)}` : `${year > 9999 ? '+' : ''}${padded(year, 4)}`;
  const space = text.indexOf(' ');
  const fraction = precision === 0 ? '' : `.${text.slice(space + 10, text.indexOf('+')).padEnd(precision, '0')}`;
  return `${isoYear}${text.slice(space - 6, space)}T${text.slice(space + 1, space + 9)}${fraction}Z`;
}

/** Converts ISO 8601 to text that PostgreSQL accepts. Only signed years and the year 0 need a change. */
export function isoToZonedTimestamp(text: string): string {
  const year = /^([+-]\d+|0000)(?=-)/.exec(text)?.[0];
  return year === undefined ? text : withYear(Number(year), text.slice(year.length).replace('T', ' '));
}

/** Converts a timetz to ISO 8601. It keeps the offset, which is part of the value, whereas Debezium converts to UTC. */
export function zonedTimeToIso(text: string): string {
  return text.replace(/\+00$/, 'Z').replace(/[+-]\d\d$/, '$&:00');
}

const intervalPattern = /^P(?:(-?\d+)Y)?(?:(-?\d+)M)?(?:(-?\d+)D)?(?:T(?:(-?\d+)H)?(?:(-?\d+)M)?(?:(-?[\d.]+)S)?)?$/;
/** Debezium's average month. */
const monthSeconds = (365.25 / 12) * 86_400;

function parseInterval(text: string) {
  const parts = intervalPattern.exec(text)?.map((part) => Number(part ?? 0));
  if (parts === undefined) return undefined;
  const [, years = 0, months = 0, days = 0, hours = 0, minutes = 0, seconds = 0] = parts;
  return { years, months, days, hours, minutes, seconds };
}

/** Converts an interval to microseconds. Returns undefined if it is infinite or does not fit in 64 bits. */
export function intervalToMicros(text: string): string | undefined {
  const parts = parseInterval(text);
  if (parts === undefined) return undefined;
  const seconds =
    (parts.years * 12 + parts.months) * monthSeconds + parts.days * 86_400 + parts.hours * 3600 + parts.minutes * 60;
  const micros = BigInt(seconds) * 1_000_000n + BigInt(Math.round(parts.seconds * 1e6));
  return BigInt.asIntN(64, micros) === micros ? String(micros) : undefined;
}

export function microsToInterval(count: string): string {
  return `${BigInt(count) / BigInt(dayMicros)} days ${BigInt(count) % BigInt(dayMicros)} microseconds`;
}

/** Converts an interval to ISO 8601 with all six parts from years to seconds, as Debezium does. */
export function intervalToIso(text: string): string {
  const parts = parseInterval(text);
  if (parts === undefined) return text;
  return `P${parts.years}Y${parts.months}M${parts.days}DT${parts.hours}H${parts.minutes}M${parts.seconds}S`;
}
