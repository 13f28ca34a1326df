#!/usr/bin/env node
// The command of the npm package. It installs on every system, because the commands for a remote cluster need no native code.
// This file says what to do when another command cannot load that code.
import { createRequire } from 'node:module';

const require = createRequire(import.meta.url);
const { addon, engines, repository } = require('../package.json');

function fail(message) {
  console.error(`millrace: ${message}`);
  process.exit(1);
}

const oldestNode = engines.node.replace('>=', '');
if (process.versions.node.localeCompare(oldestNode, 'en', { numeric: true }) < 0) {
  fail(`Node.js ${process.versions.node} is too old. Install ${oldestNode} or later: https://nodejs.org`);
}

function failWithoutAddon(problem) {
  const source = repository?.url.replace('git+', '') ?? "Millrace's repository";
  fail(`this command needs Linux on ${addon.architectures.join(' or ')}, with glibc ${addon.glibc} or later, but ${problem}.
Run a broker in containers instead: clone ${source}, and run "docker compose up" there.
The commands for a running cluster work on this system, and so does the SDK, @millrace/client.`);
}

const isSupported = process.platform === 'linux' && addon.architectures.includes(process.arch);
const { dlopen } = process;
process.dlopen = (...args) => {
  if (!isSupported) failWithoutAddon(`this system is ${process.platform} ${process.arch}`);
  try {
    dlopen.apply(process, args);
  } catch (error) {
    failWithoutAddon(`its native code does not load here: ${error.message}`);
  }
};
await import('../dist/cli/main.js');
