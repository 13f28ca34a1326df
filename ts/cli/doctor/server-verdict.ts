import { serverAdvice } from '../../native/server-library.js';
import type { Facts } from './facts.js';
import { type Row, row } from './row.js';

const check = 'HTTP server';

/** Reports whether uWebSockets.js loads. Without it, the node serves HTTP with node:http. */
export function serverRow({ server, node }: Facts): Row {
  const { package: name, build, error } = server;
  if (error === '') return row(check, `uWebSockets.js (${name}, ${build})`);
  const advice = `everything works except websocket-implementation=library. To use uWebSockets.js: ${serverAdvice(server, node)}`;
  return row(check, `node:http, because uWebSockets.js does not load: ${error}`, 'warn', advice);
}
