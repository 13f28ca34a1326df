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
  expect(await run('--gateway', '0.0.0.0:0', '--insecure=false')).toMatch(/beyond loopback/);
  vi.unstubAllEnvs();
});

test.each([
  [['--gatewy', '127.0.0.1:0'], /did you mean --gateway/],
  [['--memory', '1MiB'], /--memory is from/],
  [['--gateway', 'nonsense'], /wants HOST:PORT/],
  [['--gateway', '0.0.0.0:0'], /beyond loopback/],
  [['--io', 'mmap'], /is one of auto, uring, fallback/],
  [['--profile', 'laptp'], /no hardware profile "laptp"; did you mean laptop\?: there are laptop, /],
  [['--profile', './none.json'], /none.json cannot be read/],
  [['--peer', '127.0.0.1:1', '--quorum', '1@127.0.0.1:1,2@127.0.0.1:2'], /single nodes only/],
  [['--config', '/does/not/exist.json'], /cannot be read/],
])('rejects %s before starting anything', async (args, expectedMessage) => {
  expect(await run(...args)).toMatch(expectedMessage);
});
