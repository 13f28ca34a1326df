import { type ConfigOf, field } from '../../api/config.js';

/** The connection settings of both connectors, with Debezium's names. */
export const connectionFields = {
  'database.hostname': field.string('The host name or address of the PostgreSQL server.', {
    check: (host) => (/^[\w.:-]+$/.test(host) ? undefined : 'must be a host name or an IP address'),
  }),
  'database.port': field.integer('The port of the server.', { default: 5432, min: 1, max: 65_535 }),
  'database.user': field.string('The role to log in as.'),
  'database.password': field.optional(field.secret('The password of the role.')),
  'database.dbname': field.string('The name of the database.'),
  'database.sslmode': field.choice(
    'Whether to use TLS and how to verify the server, as in libpq.',
    ['disable', 'prefer', 'require', 'verify-ca', 'verify-full'],
    { default: 'prefer' },
  ),
  'database.sslrootcert': field.optional(field.string('A PEM file with the certificate authorities to trust.')),
  'database.sslcert': field.optional(field.string('A PEM file with the client certificate.')),
  'database.sslkey': field.optional(field.string('A PEM file with the key of the client certificate.')),
  'database.sslpassword': field.optional(field.secret('The password of that key.')),
};

export type ConnectionConfig = ConfigOf<typeof connectionFields>;
