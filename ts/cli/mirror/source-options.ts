// The options that say how to reach a mirror's source. The CLI reads their files, and sends the contents to the node.

import { formatAddress } from '@millrace/common/quantities';
import { type MirrorSource, type SourceLogin, sourceMechanisms } from '@millrace/protocol/admin/mirror';
import { kafkaProtocols, parsePrefixedAddress, usesTls } from '../../model/config/listeners.js';
import { promptForSecrets, readFileOfOption, readSecretFile } from '../client/secrets.js';
import type { Terminal } from '../command.js';
import type { OptionTable, OptionValues } from '../options.js';
import { UsageError } from '../usage-error.js';

const passwordVariable = 'MILLRACE_FROM_PASSWORD';

export const sourceOptions = {
  from: { kind: 'text', value: 'HOST:PORT,…', help: "the source's Kafka listeners, with SSL:// or SASL_SSL:// in front for TLS" },
  'from-ssl-ca': { kind: 'text', value: 'FILE', help: 'use TLS to the source, and trust the authorities in this PEM file' },
  'from-ssl-cert': { kind: 'text', value: 'FILE', help: 'PEM file with a client certificate for the source' },
  'from-ssl-key': { kind: 'text', value: 'FILE', help: 'PEM file with its key (default: the certificate file)' },
  'from-user': { kind: 'text', value: 'NAME', help: 'log in to the source as this user' },
  'from-password-file': {
    kind: 'text',
    value: 'FILE',
    help: `file with that user's password (default: $${passwordVariable}, or a prompt)`,
  },
  'from-mechanism': {
    kind: 'choice',
    choices: sourceMechanisms,
    default: 'SCRAM-SHA-256',
    help: 'SASL mechanism for the source',
  },
} as const satisfies OptionTable;

type Options = OptionValues<typeof sourceOptions>;

export async function sourceOf(options: Options, terminal: Terminal): Promise<MirrorSource> {
  if (options.from === undefined) throw new UsageError('--from is required: a Kafka listener of the source, as HOST:PORT');
  const addresses = options.from.split(',').map((text) => {
    const address = parsePrefixedAddress(text.trim(), kafkaProtocols);
    if (address === undefined) throw new UsageError(`--from must be a Kafka listener, such as kafka-1:9092, not "${text}"`);
    return address;
  });
  const protocols = addresses.flatMap(({ protocol }) => protocol ?? []);
  const needsLogin = protocols.some((protocol) => protocol.startsWith('SASL')) || options['from-password-file'] !== undefined;
  if (needsLogin && options['from-user'] === undefined) throw new UsageError('--from-user is required to log in to the source');
  const [ca, cert, key = cert] = (['from-ssl-ca', 'from-ssl-cert', 'from-ssl-key'] as const).map((name) => {
    const path = options[name];
    return path === undefined ? undefined : readFileOfOption(`--${name}`, path);
  });
  const ssl = protocols.some(usesTls) || ca !== undefined || key !== undefined ? { ca, cert, key } : undefined;
  return { bootstrap: addresses.map(formatAddress), ssl, sasl: await loginOf(options, terminal) };
}

async function loginOf(options: Options, terminal: Terminal): Promise<SourceLogin | undefined> {
  const { 'from-user': username, 'from-password-file': file, 'from-mechanism': mechanism } = options;
  if (username === undefined) return undefined;
  const given = file === undefined ? process.env[passwordVariable] : readSecretFile('--from-password-file', file);
  const password = given ?? (await promptForSecrets(terminal, [`Password of ${username} at the source: `]))?.[0];
  if (password === undefined) throw new UsageError(`--from-user needs --from-password-file or $${passwordVariable}`);
  return { mechanism, username, password };
}
