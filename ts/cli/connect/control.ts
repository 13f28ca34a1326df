// What the `millrace connector` commands share. They do not call a Connect worker's REST API. `ConnectorAdmin` exchanges requests
// and statuses with the workers through topics, so a command needs only the cluster's address and login.

import { UnknownTopicError } from '@millrace/client';
import { ConnectorAdmin, ConnectorRequestError, type GroupOverview } from '@millrace/connect/admin';
import { defaultGroup } from '@millrace/connect/internal/control/status';
import type { ExitReason } from '../../model/exit-codes.js';
import { adminAt } from '../client/admin.js';
import { clientOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { printable } from '../client/columns.js';
import { type Command, defineCommand, failWith, type Terminal } from '../command.js';
import type { OptionTable, OptionValues } from '../options.js';

export const controlOptions = {
  group: { kind: 'text', value: 'NAME', default: defaultGroup, help: 'the group of the workers' },
  ...clientOptions,
} as const satisfies OptionTable;

export const connectorArgument = [{ name: 'NAME', help: 'connector name' }];

const waitingNoticeMs = 3_000;

/** Runs `use`, and prints the text that it returns. */
export function withControl(
  options: OptionValues<typeof controlOptions>,
  terminal: Terminal,
  use: (control: ConnectorAdmin) => Promise<string>,
): Promise<ExitReason> {
  return withClient(options, terminal, async (client, [address]) => {
    const notice = setTimeout(() => terminal.error('millrace: waiting for the workers…\n'), waitingNoticeMs);
    try {
      terminal.out(await use(new ConnectorAdmin(client, adminAt(address), options.group)));
      return 'done';
    } catch (error) {
      return report(error, terminal);
    } finally {
      clearTimeout(notice);
    }
  });
}

function report(error: unknown, terminal: Terminal): ExitReason {
  if (error instanceof UnknownTopicError) return failWith(terminal, `${error.reason}; start a worker with millrace connect`);
  if (!(error instanceof ConnectorRequestError) || error.errors.length === 0) throw error;
  const lines = error.errors.map(({ name, message }) => `  ${printable(`${name}: ${message}`)}`);
  return failWith(terminal, `the configuration is invalid:\n${lines.join('\n')}`, 'wrongUsage');
}

export async function readOverview(control: ConnectorAdmin, terminal: Terminal): Promise<GroupOverview> {
  let problem = 'no worker is running';
  const overview = await control.overview().catch((error: unknown) => {
    if (!(error instanceof UnknownTopicError)) throw error;
    problem = error.reason;
    return { workerCount: 0, plugins: [], connectors: [] };
  });
  if (overview.workerCount === 0) terminal.error(`millrace: warning: ${problem}; start a worker with millrace connect\n`);
  return overview;
}

type ConnectorAction = 'adopt' | 'pause' | 'resume' | 'restart' | 'stop' | 'reset';

/** A command that only names a connector. `outcome` is printed before that name. */
export function actionCommand(action: ConnectorAction, summary: string, outcome: string): Command {
  return defineCommand({
    summary,
    example: `millrace connector ${action} logs`,
    positionals: connectorArgument,
    options: controlOptions,
    run: ({ options, positionals: [name = ''] }, terminal) =>
      withControl(options, terminal, async (control) => {
        await control[action](name);
        return `${outcome} ${name}\n`;
      }),
  });
}
