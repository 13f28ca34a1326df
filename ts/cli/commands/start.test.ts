import { expect, test, vi } from 'vitest';
import { command } from './start.js';

const silentTerminal = {
  out: () => undefined,
  error: () => undefined,
  bytes: () => undefined,
  isStderrTty: false,
  isStdoutTty: false,
  onInterrupt: () => undefined,
  onOutputLost: () => undefined,
};

const run = async (...args: string[]) => {
  try {
    await command.bind(args)(silentTerminal);
    return 'started';
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
};

test('--insecure=false overrides the environment variable', async () => {
  vi.stubEnv('MILLRACE_INSECURE', 'true');
  expect(await run('--gateway', '0.0.0.0:0', '--insecure=false')).toMatch(/is not a loopback address/);
  vi.unstubAllEnvs();
});

test.each([
  [['--gatewy', '127.0.0.1:0'], /did you mean --gateway/],
  [['--memory', '1MiB'], /--memory must be between/],
  [['--gateway', 'nonsense'], /must be HOST:PORT/],
  [['--gateway', '0.0.0.0:0'], /is not a loopback address/],
  [['--io', 'mmap'], /must be one of auto, uring, fallback/],
  [['--profile', 'laptp'], /unknown hardware profile "laptp"; did you mean laptop\? \(use one of laptop, /],
  [['--profile', './none.json'], /none.json cannot be read/],
  [['--peer', '127.0.0.1:1', '--quorum', '1@127.0.0.1:1,2@127.0.0.1:2'], /quorum must list 1, 3 or 5 nodes, not 2/],
  [['--config', '/does/not/exist.json'], /cannot read/],
])('rejects %s before starting anything', async (args, expectedMessage) => {
  expect(await run(...args)).toMatch(expectedMessage);
});
