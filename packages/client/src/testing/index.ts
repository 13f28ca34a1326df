/// <reference lib="esnext.disposable" preserve="true" />

// `@millrace/client/testing`: a real node for an application's tests.

import { existsSync, mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { aBoolean, anArray, aString, checkOptions, objectOf, rule, type Shape } from '../core/arguments.js';
import { invalidArgument } from '../core/errors.js';
import { isDeclared, type Topic } from '../core/topic.js';
import { connect, type NewTopic } from '../node/index.js';
import { prepareSecurity } from './security.js';
import { type BrokerSettings, startTemporaryNode, type TemporaryNode } from './temporary-node.js';

export interface BrokerOptions {
  /** Topics that exist when `startBroker` resolves: names, declarations, or either with the options of `admin.createTopic`. */
  readonly topics?: readonly (Topic | (NewTopic & { readonly topic: Topic }))[];
  /** Requires logins and enforces ACLs, without TLS. Kafka clients use SASL_PLAINTEXT. Log in with `adminAuth` first. */
  readonly secure?: boolean;
  /** For example, `{ 'auto.create.topics.enable': false }`. */
  readonly settings?: BrokerSettings;
  /** The path of the `millrace` command. Default: that of the `millrace` package or of a clone, or else the one on the PATH. */
  readonly command?: string;
}

export interface Broker extends TemporaryNode, AsyncDisposable {
  /** The super user's login, for the option `auth` of `connect`. Undefined without `secure`. */
  readonly adminAuth: { readonly username: string; readonly password: string } | undefined;
}

const brokerShape: Shape<BrokerOptions> = {
  topics: anArray,
  secure: aBoolean,
  settings: objectOf(rule('a string, number or boolean', (value) => ['string', 'number', 'boolean'].includes(typeof value))),
  command: aString,
};

/** Several test files run their nodes at once, and a Kafka consumer should not wait 3 s for its first assignment. */
const defaultSettings: BrokerSettings = { shards: 1, memory: '256MiB', 'group-initial-rebalance-delay-ms': 0 };

/** The command, relative to this file: beside the `millrace` package, in a clone's packages/client, and in its dist/client. */
const nearbyCommands = ['../../../../millrace/bin/millrace.js', '../../../../dist/cli/main.js', '../../../cli/main.js'];

/**
 * Starts a node on free ports, with an empty temporary directory. The node and its directory are removed by `stop`, or when this
 * process ends in any way.
 */
export async function startBroker(options: BrokerOptions = {}): Promise<Broker> {
  checkOptions('startBroker', options, brokerShape);
  const command = findCommand(options.command);
  const directory = mkdtempSync(join(resolve(tmpdir()), 'millrace-test-'));
  const security = options.secure ? prepareSecurity(directory) : undefined;
  const node = await startTemporaryNode(command, directory, { ...defaultSettings, ...security?.settings, ...options.settings });
  const broker = { ...node, adminAuth: security?.auth, [Symbol.asyncDispose]: node.stop };
  try {
    await createTopics(broker, options.topics ?? []);
  } catch (error) {
    await node.stop();
    throw error;
  }
  return broker;
}

async function createTopics({ gateway, adminAuth }: Broker, topics: NonNullable<BrokerOptions['topics']>): Promise<void> {
  if (topics.length === 0) return;
  const client = await connect(gateway, { auth: adminAuth });
  try {
    for (const entry of topics) {
      const { topic, ...options } = typeof entry === 'string' || isDeclared(entry) ? { topic: entry } : entry;
      await client.admin.createTopic(topic, options);
    }
  } finally {
    await client.close();
  }
}

function findCommand(requested: string | undefined): readonly string[] {
  if (process.platform !== 'linux')
    throw new Error('startBroker: the broker needs Linux. Run the tests in a container or WSL 2.');
  if (requested !== undefined) {
    if (!existsSync(requested)) throw invalidArgument(`startBroker: the command ${requested} does not exist`);
    return [resolve(requested)];
  }
  const nearby = nearbyCommands.map((path) => fileURLToPath(new URL(path, import.meta.url))).find(existsSync);
  if (nearby !== undefined) return [process.execPath, nearby];
  const folders = process.env['PATH']?.split(delimiter) ?? [];
  const installed = folders.map((folder) => resolve(folder, 'millrace')).find(existsSync);
  if (installed !== undefined) return [installed];
  throw new Error(
    'startBroker: the millrace command is not on the PATH, and @millrace/client does not include the broker. ' +
      'Install the millrace-VERSION.tgz or the .deb of a release, or set the option command to node_modules/.bin/millrace of a built clone.',
  );
}
