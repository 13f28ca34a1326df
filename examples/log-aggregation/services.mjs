// Three services that know nothing about Millrace. Each writes a log file and rotates it.

import { appendFileSync, mkdirSync, renameSync, rmSync } from 'node:fs';

const linesPerFile = 50;
const filesKept = 20;
/** Every how many requests each service fails. */
const failurePeriods = { web: 61, checkout: 37, search: 89 };

mkdirSync('logs');
let request = 0;
setInterval(() => {
  request++;
  for (const [service, period] of Object.entries(failurePeriods)) {
    const path = `logs/${service}.log`;
    const [level, outcome] = request % period === 0 ? ['ERROR', 'timed out'] : ['INFO', 'succeeded'];
    appendFileSync(path, `${new Date().toISOString()} ${level} ${service} request ${request} ${outcome}\n`);
    if (request % linesPerFile === 0) rotate(path, request / linesPerFile);
  }
}, 50);
console.log('writing logs');

/** @param {string} path @param {number} number */
function rotate(path, number) {
  renameSync(path, `${path}-${number}`);
  rmSync(`${path}-${number - filesKept}`, { force: true });
}
