import { execFile } from 'node:child_process';
import { homedir } from 'node:os';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';
import { UserError } from './problem.mjs';

const run = promisify(execFile);

/**
 * @typedef {object} Requirement
 * @property {string} command
 * @property {readonly [number, number]} [atLeast]
 * @property {string} install what to do when it is missing or too old
 */

/** @type {readonly Requirement[]} */
const required = [
  { command: 'npm', install: 'it comes with Node: https://nodejs.org, or your distribution (Debian: apt install npm)' },
  { command: 'cargo', install: 'install stable Rust: https://rustup.rs' },
  {
    command: 'rustc',
    atLeast: [1, 100],
    install: 'install stable Rust 1.100 or newer: https://rustup.rs, or "rustup update stable"',
  },
  { command: 'cc', install: 'install a C compiler (Debian: apt install gcc libc6-dev; Fedora: dnf install gcc)' },
];

const installJdk = 'install JDK 25 or newer (Debian: apt install openjdk-25-jdk-headless; or https://adoptium.net)';

/** @type {readonly Requirement[]} */
const requiredForKafka = [
  { command: 'java', atLeast: [25, 0], install: installJdk },
  { command: 'javac', atLeast: [25, 0], install: installJdk },
  {
    command: 'mvn',
    install: 'install Maven, which downloads Apache Kafka (Debian: apt install maven; Fedora: dnf install maven)',
  },
];

/**
 * Checks the platform and the Node version. This is cheap and runs on every start.
 * @param {{ platform: string, nodeVersion: string }} host
 */
export function requireHost({ platform, nodeVersion }) {
  if (platform !== 'linux') throw new UserError(`Millrace runs on Linux only; this is ${platform}.`);
  if (!isAtLeast(nodeVersion, [26, 0])) {
    throw new UserError(`Node ${nodeVersion} is too old: install Node 26 or newer: https://nodejs.org`);
  }
}

/** Checks the tools that a build needs, and reports all missing ones at once. */
export async function requireTools() {
  addCargoHome();
  await requireAll(required);
}

/** Checks the tools that download and run Apache Kafka. */
export function requireJava() {
  return requireAll(requiredForKafka);
}

/** @param {readonly Requirement[]} requirements */
async function requireAll(requirements) {
  const problems = await Promise.all(requirements.map(checkRequirement));
  const lines = problems.filter((line) => line !== undefined);
  if (lines.length > 0) throw new UserError(lines.join('\n'));
}

// A new rustup installation updates the shell profile, which an already open shell has not read.
function addCargoHome() {
  const bin = join(process.env['CARGO_HOME'] ?? join(homedir(), '.cargo'), 'bin');
  const path = process.env['PATH'] ?? '';
  if (!path.split(delimiter).includes(bin)) process.env['PATH'] = path + delimiter + bin;
}

/** @param {Requirement} requirement @returns {Promise<string | undefined>} */
async function checkRequirement({ command, atLeast, install }) {
  /** @type {string} */
  let output;
  try {
    output = (await run(command, ['--version'])).stdout;
  } catch {
    return `${command} is missing: ${install}`;
  }
  if (atLeast === undefined || isAtLeast(output, atLeast)) return undefined;
  return `${command} is too old (${output.trim().split('\n')[0]}): ${install}`;
}

/** @param {string} text the first "N" or "N.N" in it is the version @param {readonly [number, number]} atLeast */
export function isAtLeast(text, [major, minor]) {
  const found = /(\d+)(?:\.(\d+))?/.exec(text);
  if (found === null) return false;
  const [foundMajor, foundMinor] = [Number(found[1]), Number(found[2] ?? 0)];
  return foundMajor > major || (foundMajor === major && foundMinor >= minor);
}
