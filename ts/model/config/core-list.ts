// Parses and formats CPU lists in the kernel's format, such as "0-3,8". The parser returns `undefined` for invalid input.

import { parseCount } from '@millrace/common/quantities';

const coreMax = 1023;

export function parseCores(text: string): readonly number[] | undefined {
  const cores: number[] = [];
  for (const range of text.trim().split(',')) {
    const [from = '', to = from, ...more] = range.split('-');
    const first = parseCount(from);
    const last = parseCount(to);
    if (first === undefined || last === undefined || more.length > 0 || last < first || last > coreMax) return undefined;
    for (let core = first; core <= last; core++) cores.push(core);
  }
  return new Set(cores).size === cores.length ? cores : undefined;
}

export function formatCores(cores: readonly number[]): string {
  const ranges: [number, number][] = [];
  for (const core of cores) {
    const range = ranges.at(-1);
    if (range !== undefined && core === range[1] + 1) range[1] = core;
    else ranges.push([core, core]);
  }
  return ranges.map(([first, last]) => (first === last ? `${first}` : `${first}-${last}`)).join(',');
}
