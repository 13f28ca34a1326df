import { serverAdvice } from '../../native/server-library.js';
import type { Facts } from './facts.js';
import { type Row, row } from './row.js';

const check = 'server library';

/** Checks that uWebSockets.js loads. The gateway, and therefore the node, cannot start without it. */
export function serverRow({ server, node }: Facts): Row {
  const { package: name, build, error } = server;
  if (name === '') return row(check, 'uWebSockets.js is not installed', 'fail', 'install it with npm run build');
  if (error === '') return row(check, `${name}, ${build}`);
  return row(check, `${name} failed to load ${build}: ${error}`, 'fail', serverAdvice(server, node));
}
