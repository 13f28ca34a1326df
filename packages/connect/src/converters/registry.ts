// The converters for the schema registry's formats. Their code is loaded when a connector first uses one.

import type { SchemaRegistry, SchemaType } from '@millrace/client/registry';
import { type ConfigOf, field } from '../api/config.js';
import { checkUrl } from '../security/hosts.js';
import type { OwnerPermissions } from '../security/permissions.js';
import { type ConverterContext, defineConverter } from './converter.js';
import type { SchemaMapping } from './schema-mapping.js';

const settings = {
  'schema.registry.url': field.list(
    "The URLs of another registry; Millrace's end in /registry. The default is the cluster's own, with the worker's login.",
    {
      default: [],
      check: (urls) =>
        urls.every((url) => /^https?:\/\//.test(url) && URL.canParse(url)) ? undefined : 'must be http:// or https:// URLs',
    },
  ),
  'basic.auth.user.info': field.optional(field.secret('USER:PASSWORD for that registry.')),
  'basic.auth.credentials.source': field.choice('Has no effect.', ['USER_INFO'], { default: 'USER_INFO' }),
  'auto.register.schemas': field.boolean("Whether a source's schemas are registered. Otherwise they must exist.", {
    default: true,
  }),
  'use.latest.version': field.boolean("Whether to write with the subject's latest version, as for records without a schema.", {
    default: false,
  }),
  'subject.name.strategy': field.choice('What a subject is named after.', ['topic', 'record', 'topic-record'], {
    default: 'topic',
  }),
};

/** Returns a client for the configured registry. Only the cluster's own registry gets the worker's credentials. */
async function registryOf(
  config: ConfigOf<typeof settings>,
  { cluster, access, permissions }: ConverterContext,
): Promise<SchemaRegistry> {
  const { schemaRegistry } = await import('@millrace/client/registry');
  const { gateways, ...security } = cluster;
  const urls = config['schema.registry.url'];
  if (urls.length === 0) return limitedToOwner(schemaRegistry(gateways, security), permissions);
  const lookupFor = (url: URL) => checkUrl(access, url);
  for (const url of urls) lookupFor(new URL(url));
  const [username, ...password] = config['basic.auth.user.info']?.split(':') ?? [];
  const login = username === undefined ? {} : { auth: { username, password: password.join(':') } };
  return schemaRegistry(urls, { ...login, standalone: true, lookupFor });
}

/**
 * Checks the owner's permission for each subject that is registered or looked up. Checking the record's topic is not enough: a
 * subject can be named after the record type, and the settings can give that type the name of any topic.
 */
function limitedToOwner(registry: SchemaRegistry, permissions: OwnerPermissions): SchemaRegistry {
  const register = registry.register.bind(registry);
  const lookup = registry.lookup.bind(registry);
  registry.register = (subject, ...rest) =>
    permissions.require('registerSchema', [subject]).then(() => register(subject, ...rest));
  registry.lookup = (subject, ...rest) => permissions.require('readSubject', [subject]).then(() => lookup(subject, ...rest));
  return registry;
}

function registryConverter(
  name: string,
  javaClass: string,
  type: SchemaType,
  load: () => Promise<{ readonly mapping: SchemaMapping }>,
) {
  return defineConverter({
    name,
    aliases: [`io.confluent.connect.${javaClass}`],
    config: settings,
    async create(config, context) {
      const { RegistryConverter } = await import('./registry-converter.js');
      return new RegistryConverter({
        registry: await registryOf(config, context),
        type,
        mayReadSchema: async (id) => config['schema.registry.url'].length > 0 || context.permissions.mayReadSchema(id),
        mapping: (await load()).mapping,
        usesLatestVersion: config['use.latest.version'],
        serializer: {
          isKey: context.isKey,
          autoRegister: config['auto.register.schemas'],
          subjectNameStrategy: config['subject.name.strategy'],
        },
      });
    },
  });
}

export const registryConverters = [
  registryConverter('avro', 'avro.AvroConverter', 'AVRO', () => import('./avro-mapping.js')),
  registryConverter('protobuf', 'protobuf.ProtobufConverter', 'PROTOBUF', () => import('./protobuf-mapping.js')),
  registryConverter('json-schema', 'json.JsonSchemaConverter', 'JSON', () => import('./json-schema-mapping.js')),
];
