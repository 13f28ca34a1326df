import { existsSync, statSync } from 'node:fs';
import { formatAddress, isLoopback, parseAddress } from '@millrace/common/quantities';
import type { Logger } from '@millrace/connect/internal/api/connector';
import { defaultGroup } from '@millrace/connect/internal/control/status';
import { messageOf } from '@millrace/connect/internal/errors';
import type { ListenOptions } from '@millrace/connect/internal/rest/server';
import { checkLimits } from '@millrace/connect/internal/security/access';
import type { WorkerOptions } from '@millrace/connect/internal/worker/worker';
import type { ExitReason } from '../../model/exit-codes.js';
import { clientOptions, sslPathsOf } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { printable } from '../client/columns.js';
import { chooseConnection, profilesPath } from '../client/profiles.js';
import { readFileOfOption } from '../client/secrets.js';
import { defineCommand, type Terminal } from '../command.js';
import type { OptionTable, OptionValues } from '../options.js';
import { UsageError } from '../usage-error.js';

const workerOptions = {
  listen: {
    kind: 'text',
    value: 'HOST:PORT',
    default: '127.0.0.1:8083',
    help: "address of Kafka Connect's REST API and of /metrics",
  },
  group: { kind: 'text', value: 'NAME', default: defaultGroup, help: 'workers of the same group share their connectors' },
  plugin: {
    kind: 'list',
    value: 'PACKAGE',
    help: 'load connectors from a file, a folder, or an npm package installed in this directory',
  },
  'allow-host': {
    kind: 'list',
    value: 'HOST',
    help: 'let connectors reach this name, pattern, address or range, such as db:5432 or *.example.com',
  },
  'allow-bucket': { kind: 'list', value: 'NAME', help: "let S3 sinks use the worker's own AWS credentials for this bucket" },
  'allow-env': { kind: 'list', value: 'NAME', help: 'let settings refer to these variables, such as DB_*' },
  'allow-secrets': { kind: 'list', value: 'DIR', help: 'let settings refer to the files under this directory' },
  'allow-path': {
    kind: 'list',
    value: 'DIR',
    help: 'let connectors use the files under this directory. Limit any grant with CONNECTOR= or User:OWNER= before it; a secured cluster allows nothing else',
  },
  'advertised-host': { kind: 'text', value: 'NAME', help: 'host name under which clients reach the REST API' },
  'listen-cert': { kind: 'text', value: 'FILE', help: 'serve the REST API over TLS, with the certificate in this PEM file' },
  'listen-key': { kind: 'text', value: 'FILE', help: 'PEM file with its key (default: the certificate file)' },
  ...clientOptions,
} as const satisfies OptionTable;

type Options = OptionValues<typeof workerOptions>;

/** A connector that ignores its signal may keep a socket open, which must not keep the process alive. */
const exitDelayMs = 500;

export const command = defineCommand({
  summary: 'Run a Connect worker, which copies data between topics and other systems',
  example: 'millrace connect --listen 127.0.0.1:8083 --allow-path /var/log',
  options: workerOptions,
  async run({ options }, terminal) {
    const listen = listenOptionsOf(options);
    const limits = limitsOf(options);
    const { loadPlugins } = await import('@millrace/connect/internal/worker/load-plugins');
    const plugins = await loadPlugins(options.plugin).catch((error: unknown) => {
      throw new UsageError(messageOf(error));
    });
    return withGateway(options, terminal, (address, others) => {
      const cluster = { gateways: [address, ...others].map(formatAddress), ssl: address.ssl ?? false, auth: address.auth };
      const log = loggerOf(terminal);
      if (!isLoopback(listen.host) && (listen.tls === undefined || address.auth === undefined))
        log.warn('other hosts can reach the REST API; it needs --listen-cert for encryption, and a secured cluster for logins');
      return runWorker({ group: options.group, cluster, listen, plugins, limits, log }, terminal);
    });
  },
});

async function runWorker(options: Omit<WorkerOptions, 'onFailure'>, terminal: Terminal): Promise<ExitReason> {
  const { ConnectWorker } = await import('@millrace/connect/internal/worker/worker');
  const { promise: ended, resolve: end } = Promise.withResolvers<ExitReason>();
  const onFailure = (error: unknown) => {
    terminal.error(`millrace: ${messageOf(error)}\n`);
    end('failed');
  };
  const worker = await ConnectWorker.start({ ...options, onFailure }).catch(onFailure);
  if (worker === undefined) return 'failed';
  terminal.onInterrupt(() => end('done'));
  process.once('SIGTERM', () => end('done'));
  options.log.info(`joined the group ${options.group}; the REST API is at ${worker.url}`);
  if (!terminal.isStdoutTty) terminal.out(`${JSON.stringify({ event: 'ready', pid: process.pid, url: worker.url })}\n`);
  const reason = await ended;
  options.log.info('stopping');
  await worker.close();
  setTimeout(() => process.exit(), exitDelayMs).unref();
  return reason;
}

function listenOptionsOf(options: Options): ListenOptions {
  const address = parseAddress(options.listen);
  if (address === undefined) throw new UsageError(`--listen must be HOST:PORT, such as 127.0.0.1:8083, not "${options.listen}"`);
  const { 'listen-cert': cert, 'listen-key': key, 'advertised-host': advertisedHost } = options;
  if (cert === undefined && key !== undefined) throw new UsageError('--listen-key needs --listen-cert');
  if (cert === undefined) return { ...address, advertisedHost };
  return {
    ...address,
    advertisedHost,
    tls: { cert: readFileOfOption('--listen-cert', cert), key: readFileOfOption('--listen-key', key ?? cert) },
  };
}

function limitsOf(options: Options): WorkerOptions['limits'] {
  const sslPaths = sslPathsOf(options, chooseConnection(options));
  const credentials = [
    options['password-file'],
    options['token-file'],
    profilesPath(),
    sslPaths['ssl-key'] ?? sslPaths['ssl-cert'],
    options['listen-key'] ?? options['listen-cert'],
  ];
  const privateFiles = credentials.flatMap((path) => (path && existsSync(path) && statSync(path).isFile() ? [path] : []));
  const { 'allow-path': paths, 'allow-secrets': secretPaths, 'allow-env': variables, 'allow-host': hosts } = options;
  const limits = { paths, secretPaths, variables, hosts, buckets: options['allow-bucket'], privateFiles };
  try {
    checkLimits(limits);
  } catch (error) {
    throw new UsageError(messageOf(error));
  }
  return limits;
}

/** Writes text to a terminal, and JSON lines to anything else. */
function loggerOf(terminal: Terminal): Logger {
  const write = (level: string, msg: string) => {
    const time = new Date().toISOString();
    terminal.error(`${terminal.isStderrTty ? `${time} ${level} ${printable(msg)}` : JSON.stringify({ level, time, msg })}\n`);
  };
  return { info: (message) => write('info', message), warn: (message) => write('warn', message) };
}
