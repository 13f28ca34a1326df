import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { registry } from '../../../ts/cli/registry.js';
import { commandsAt } from '../../support/cli/command.js';
import { freePort, installCommandWrapper } from '../../support/cli/command-wrapper.js';
import { runHelpExample } from '../../support/cli/help-example.js';
import { killWorkers, startWorker } from '../../support/connect.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterAll(killAll);
afterAll(killWorkers);

test('the examples of the connector commands run, and mistakes and missing workers are explained', {
  timeout: 240_000,
}, async () => {
  const directory = await newDirectory();
  const port = await freePort();
  installCommandWrapper(join(directory, 'bin'), port);
  const { gateway } = await startNode(join(directory, 'data'), ['--gateway', `127.0.0.1:${port}`]);
  const { run, out } = commandsAt(gateway);
  const expectMessage = async (args: string, status: number, message: string) =>
    expect(await run(args.split(' '))).toMatchObject({ status, stderr: expect.stringContaining(message) });
  await expectMessage('connector list', 0, 'no worker of the group millrace-connect has run yet');
  await expectMessage('connect --plugin no-such-package', 2, 'npm install');

  const worker = await startWorker(gateway, { args: ['--allow-path', '/var/log'] });
  await expectMessage(`connect --listen ${new URL(worker.url).host}`, 1, 'choose another address with --listen');
  // The registry lists the commands in an order in which they can run.
  for (const { commandName } of registry.filter((each) => each.commandName.startsWith('connector ')))
    await runHelpExample(commandName, directory);
  expect(await out(['connector', 'list', '--json'])).toBe('[]\n');
  await expectMessage(
    'connector create x --class file-source -c topik=a',
    2,
    '  topic: is required\n  topik: is not a setting of this connector; did you mean topic',
  );
  await expectMessage('connector pause x', 1, 'Connector x not found');

  const file = join(directory, 'hook.json');
  writeFileSync(
    file,
    JSON.stringify({
      config: { 'connector.class': 'http-sink', topics: 'a', url: 'http://127.0.0.1:1', headers: 'Key: s3cret' },
    }),
  );
  await out(['connector', 'create', 'hook', '--file', file]);
  const describe = () => out(['connector', 'describe', 'hook']);
  await expect.poll(describe, { timeout: 60_000 }).toMatch(/^sink hook is RUNNING[\s\S]*url +\[hidden\]\nheaders +\[hidden\]/);
  await worker.kill('SIGKILL');
  await expect.poll(describe, { timeout: 90_000 }).toMatch(/^sink hook is UNASSIGNED/);
  await expectMessage('connector pause hook', 1, 'start one with millrace connect');
});
