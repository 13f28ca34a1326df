#!/usr/bin/env node
// The command of the npm package. npm installs that package on every system, so that a project which uses it in tests still
// installs on a Mac. This file says what to do on a system where the broker cannot run.
import { createRequire } from 'node:module';

const require = createRequire(import.meta.url);
const { addon, engines, repository } = require('../package.json');

function systemProblem() {
  const system = `${process.platform} ${process.arch}`;
  if (system !== `linux ${addon.arch}`) return `this system is ${system}`;
  try {
    require('../dist/millrace.node');
  } catch (error) {
    return `its native code does not load here: ${error.message}`;
  }
}

function fail(message) {
  console.error(`millrace: ${message}`);
  process.exit(1);
}

const oldestNode = engines.node.replace('>=', '');
if (process.versions.node.localeCompare(oldestNode, 'en', { numeric: true }) < 0) {
  fail(`Node.js ${process.versions.node} is too old. Install ${oldestNode} or later: https://nodejs.org`);
}
const problem = systemProblem();
if (problem !== undefined) {
  const source = repository?.url.replace('git+', '') ?? "Millrace's repository";
  fail(`the broker needs ${addon.arch} Linux with glibc ${addon.glibc} or later, but ${problem}.
Run it in containers instead: clone ${source}, and run "docker compose up" there.
The SDK, @millrace/client, works on this system and can connect to those nodes.`);
}
await import('../dist/cli/main.js');
