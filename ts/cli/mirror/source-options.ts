// The options that say how to reach a mirror's source. The CLI reads their files, and sends the contents to the node.

import { formatAddress } from '@millrace/common/quantities';
import type { MirrorSource, SourceRegistry } from '@millrace/protocol/admin/mirror';
import { usesTls } from '../../model/config/listeners.js';
import { kafkaListeners } from '../client/bootstrap.js';
import { kafkaLoginOf, kafkaLoginOptions } from '../client/kafka-login.js';
import { promptForSecrets, readFileOfOption, readSecretFile } from '../client/secrets.js';
import type { Terminal } from '../command.js';
import type { OptionTable, OptionValues } from '../options.js';
import { UsageError } from '../usage-error.js';

const passwordVariable = 'MILLRACE_FROM_PASSWORD';
const registryPasswordVariable = 'MILLRACE_FROM_REGISTRY_PASSWORD';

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
  ...kafkaLoginOptions('from'),
  'from-registry': {
    kind: 'text',
    value: 'URL',
    help: 'link: copy the schemas of this registry with their IDs; needs a super user',
  },
  'from-registry-ca': { kind: 'text', value: 'FILE', help: 'for an https registry, trust the authorities in this PEM file' },
  'from-registry-cert': { kind: 'text', value: 'FILE', help: 'PEM file with a client certificate for the registry, and its key' },
  'from-registry-user': { kind: 'text', value: 'NAME', help: 'log in to the registry as this user' },
  'from-registry-password-file': {
    kind: 'text',
    value: 'FILE',
    help: `file with that user's password (default: $${registryPasswordVariable}, or a prompt)`,
  },
} as const satisfies OptionTable;

type Options = OptionValues<typeof sourceOptions>;

export async function sourceOf(options: Options, terminal: Terminal): Promise<MirrorSource> {
  if (options.from === undefined) throw new UsageError('--from is required: a Kafka listener of the source, as HOST:PORT');
  const addresses = kafkaListeners('--from', options.from);
  const protocols = addresses.flatMap(({ protocol }) => protocol ?? []);
  const needsLogin = protocols.some((protocol) => protocol.startsWith('SASL')) || options['from-password-file'] !== undefined;
  if (needsLogin && (options['from-user'] ?? options['from-aws-region']) === undefined)
    throw new UsageError('--from-user is required to log in to the source');
  const [ca, cert, key = cert] = readFiles(options, ['from-ssl-ca', 'from-ssl-cert', 'from-ssl-key']);
  const ssl = protocols.some(usesTls) || ca !== undefined || key !== undefined ? { ca, cert, key } : undefined;
  const login = await loginOf(options, terminal, 'from', passwordVariable);
  const sasl = kafkaLoginOf('from', options, login, ssl !== undefined);
  return { bootstrap: addresses.map(formatAddress), ssl, sasl, registry: await registryOf(options, terminal) };
}

async function registryOf(options: Options, terminal: Terminal): Promise<SourceRegistry | undefined> {
  const { 'from-registry': url } = options;
  if (url === undefined) {
    const stray = Object.entries(options).find(([name, value]) => name.startsWith('from-registry-') && value !== undefined);
    if (stray !== undefined) throw new UsageError(`--${stray[0]} needs --from-registry`);
    return undefined;
  }
  const [ca, cert] = readFiles(options, ['from-registry-ca', 'from-registry-cert']);
  return {
    url,
    ssl: { ca, cert, key: cert },
    login: await loginOf(options, terminal, 'from-registry', registryPasswordVariable),
  };
}

function readFiles(
  options: Options,
  names: readonly Extract<keyof Options, `${string}-${'ca' | 'cert' | 'key'}`>[],
): readonly (string | undefined)[] {
  return names.map((name) => {
    const path = options[name];
    return path === undefined ? undefined : readFileOfOption(`--${name}`, path);
  });
}

async function loginOf(options: Options, terminal: Terminal, prefix: 'from' | 'from-registry', variable: string) {
  const username = options[`${prefix}-user`];
  const file = options[`${prefix}-password-file`];
  if (username === undefined && file !== undefined) throw new UsageError(`--${prefix}-password-file needs --${prefix}-user`);
  if (username === undefined) return undefined;
  const given = file === undefined ? process.env[variable] : readSecretFile(`--${prefix}-password-file`, file);
  const prompt = `Password of ${username} at the ${prefix === 'from' ? 'source' : "source's registry"}: `;
  const password = given ?? (await promptForSecrets(terminal, [prompt]))?.[0];
  if (password === undefined) throw new UsageError(`--${prefix}-user needs --${prefix}-password-file or $${variable}`);
  return { username, password };
}
