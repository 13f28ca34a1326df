import { readdirSync } from 'node:fs';
import { expect, test } from 'vitest';
import type { ExitReason } from '../model/exit-codes.js';
import { registry } from './registry.js';
import { runCommandLine } from './run.js';

interface CliResult {
  readonly reason: ExitReason;
  readonly out: string;
  readonly error: string;
}

async function millrace(...args: string[]): Promise<CliResult> {
  const output = { out: '', error: '' };
  const reason = await runCommandLine(args, {
    out(text) {
      output.out += text;
    },
    error(text) {
      output.error += text;
    },
    bytes(chunk) {
      output.out += Buffer.from(chunk).toString();
      return undefined;
    },
    isStderrTty: false,
    isStdoutTty: false,
    onInterrupt: () => undefined,
    onOutputLost: () => undefined,
  });
  return { reason, ...output };
}

test('--help lists every command', async () => {
  const { reason, out } = await millrace('--help');
  expect(reason).toBe('done');
  for (const { commandName } of registry) expect(out).toContain(`\n  ${commandName} `);
});

test('-h shows help unless it is the value of an option', async () => {
  const help = await millrace('log', 'verify', '-h');
  expect(help.reason).toBe('done');
  const value = await millrace('log', 'verify', 'directory', '--io', '-h');
  expect([value.reason, value.out, value.error]).toEqual(['wrongUsage', '', expect.stringContaining('not "-h"')]);
});

test('no command is a usage error and prints the help to stderr', async () => {
  const { out: help } = await millrace('--help');
  expect(await millrace()).toEqual({ reason: 'wrongUsage', out: '', error: help });
});

test.each(['topic', 'cluster', 'log'])('%s --help lists only the commands of that group', async (group) => {
  const { reason, out } = await millrace(group, '--help');
  expect(reason).toBe('done');
  for (const { commandName } of registry) expect(out.includes(`\n  ${commandName} `)).toBe(commandName.startsWith(`${group} `));
  expect(await millrace(group)).toMatchObject({ reason: 'wrongUsage', error: expect.stringContaining('requires a subcommand') });
});

test('--version prints the package version', async () => {
  expect(await millrace('--version')).toEqual({
    reason: 'done',
    out: expect.stringMatching(/^millrace \d+\.\d+\.\d+\n$/),
    error: '',
  });
});

test.each(registry.map(({ commandName }) => commandName))(
  '%s --help-all shows its options and an example that parses',
  async (commandName) => {
    const { reason, out } = await millrace(...commandName.split(' '), '--help-all');
    expect(reason).toBe('done');
    const row = registry.find((candidate) => candidate.commandName === commandName);
    const command = await row?.load();
    for (const name of Object.keys(command?.options ?? {})) expect(out).toContain(`--${name}`);
    const shorts = ['h', ...Object.values(command?.options ?? {}).flatMap(({ short }) => short ?? [])];
    expect(shorts).toEqual([...new Set(shorts)]);
    const example = command?.example ?? '';
    expect(out).toContain(example);
    expect(example.startsWith(`millrace ${commandName}`) || example.includes(`| millrace ${commandName}`)).toBe(true);
    const args = (example.split(`millrace ${commandName}`)[1] ?? '').split(' ').filter((word) => word !== '');
    expect(() => command?.bind(args)).not.toThrow();
  },
);

test.each([
  [['docter'], 'unknown command "docter"; did you mean doctor?'],
  [['queue', 'list'], 'unknown command "queue list"; a queue is a share group, so see millrace group --help'],
  [['frobnicate', 'it'], 'unknown command "frobnicate it" (see millrace --help)'],
  [['consume', 't', '--from-beginning'], 'unknown option --from-beginning; did you mean --from beginning?'],
  [['topic', 'list', '--bootstrap-server', 'a:1'], 'did you mean --bootstrap?'],
  [['doctor', '--jsn'], 'unknown option --jsn; did you mean --json?'],
  [['doctor', 'extra'], 'unexpected argument "extra"'],
])('%j is a usage error with a helpful message', async (args, message) => {
  const { reason, out, error } = await millrace(...args);
  expect(reason).toBe('wrongUsage');
  expect(out).toBe('');
  expect(error).toContain(message);
});

test('the registry has every command that the files in commands/ export, each once', async () => {
  const files = readdirSync(new URL('./commands', import.meta.url)).filter((name) => /^[^.]+\.ts$/.test(name));
  // Vite would turn a template in `import` into a list of files, and cache it.
  const paths = files.map((name) => `./commands/${name}`);
  const modules: object[] = await Promise.all(paths.map((path) => import(path)));
  const exported = modules.flatMap((module) => Object.values(module)).filter((value) => 'summary' in value);
  const registered = await Promise.all(registry.map(({ load }) => load()));
  expect(exported.filter((command) => !registered.includes(command))).toEqual([]);
  expect(registered).toHaveLength(exported.length);
});

test.each([
  ['--public-key', '/no/such.pem', 'cannot read the file of --public-key, /no/such.pem (ENOENT)'],
  ['--file', '/no/such.json', 'cannot read the file of --file, /no/such.json (ENOENT)'],
  ['--file', '/dev/null', '/dev/null must hold a JSON object'],
])('visitor set %s %s is a usage error that names the file', async (option, path, message) => {
  const result = await millrace('visitor', 'set', 'shop', '--bootstrap', '127.0.0.1:1', option, path);
  expect(result).toEqual({ reason: 'wrongUsage', out: '', error: `millrace: ${message}\n` });
});
