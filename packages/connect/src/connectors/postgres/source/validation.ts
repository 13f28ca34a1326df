// Checks that the server, the role and the tables allow change data capture. It changes nothing in the database.

import type { ConfigProblems } from '../../../api/config.js';
import { displayName, type TableName } from '../catalog.js';
import { type Database, quoteName } from '../database.js';
import type { SourceConfig, sourceFields } from './config.js';
import { type PublicationPlan, planPublication, whyUpdatesFail } from './publication.js';
import { isUsableSlot, readSlot } from './slot.js';
import { topicOf } from './table-format.js';

interface Server {
  readonly walLevel: string;
  readonly synchronousStandbys: string;
  readonly freeSlots: number;
  readonly isSuperuser: boolean;
  readonly canReplicate: boolean;
  readonly canCreate: boolean;
  /** Whether the role owns the publication. It is null if the publication does not exist. */
  readonly ownsPublication: boolean | null;
}

// Amazon RDS grants replication and superuser rights through roles.
const serverQuery = `
  SELECT current_setting('wal_level') AS "walLevel",
    current_setting('synchronous_standby_names') AS "synchronousStandbys",
    current_setting('max_replication_slots')::int - (SELECT count(*)::int FROM pg_replication_slots) AS "freeSlots",
    rolsuper OR pg_has_role(to_regrole('rds_superuser'), 'USAGE') IS TRUE AS "isSuperuser",
    rolsuper OR rolreplication OR pg_has_role(to_regrole('rds_replication'), 'USAGE') IS TRUE AS "canReplicate",
    has_database_privilege(current_database(), 'CREATE') AS "canCreate",
    (SELECT pg_has_role(pubowner, 'USAGE') FROM pg_publication WHERE pubname = $1) AS "ownsPublication"
  FROM pg_roles WHERE rolname = current_user`;

const versionMin = 13;
const failoverVersionMin = 17;
const listedTablesMax = 10;

export async function findProblems(database: Database, config: SourceConfig): Promise<ConfigProblems<typeof sourceFields>> {
  const version = await database.version();
  if (version < versionMin)
    return { 'database.hostname': `the server runs PostgreSQL ${version}; ${versionMin} or later is required` };
  if (config['slot.failover'] && version < failoverVersionMin)
    return {
      'slot.failover': `needs PostgreSQL ${failoverVersionMin} or later, and the server runs ${version}. Upgrade it, or remove this setting`,
    };
  const server = await database.row<Server>(serverQuery, [config['publication.name']]);
  const plan = await planPublication(database, config);
  const problems = {
    'database.hostname': walProblem(server),
    'database.user': roleProblem(server, plan, config),
    'slot.name': await slotProblem(database, server, config),
    'publication.name': publicationProblem(server, plan, config),
    'table.include.list': tablesProblem(plan, config),
  };
  return Object.fromEntries(Object.entries(problems).filter(([, problem]) => problem !== undefined));
}

function namesOf(tables: readonly TableName[]): string {
  const names = tables.slice(0, listedTablesMax).map(displayName).join(', ');
  return tables.length > listedTablesMax ? `${names} and ${tables.length - listedTablesMax} more` : names;
}

function walProblem({ walLevel, synchronousStandbys }: Server): string | undefined {
  if (walLevel !== 'logical')
    return `the server's wal_level is ${walLevel}. Run ALTER SYSTEM SET wal_level = logical, and restart PostgreSQL`;
  if (!synchronousStandbys.includes('*')) return undefined;
  return 'synchronous_standby_names contains *, so commits could wait for the connector instead of a standby. Name the standbys';
}

function roleProblem(server: Server, plan: PublicationPlan, config: SourceConfig): string | undefined {
  if (!server.canReplicate) return `the role may not replicate. Run ALTER ROLE ${quoteName(config['database.user'])} REPLICATION`;
  const unreadable = plan.captured.filter((table) => !table.isReadable);
  if (unreadable.length === 0 || config['snapshot.mode'] !== 'initial') return undefined;
  return `the snapshot cannot read all rows of ${namesOf(unreadable)}. Grant SELECT, and BYPASSRLS if row security is enabled`;
}

async function slotProblem(database: Database, server: Server, config: SourceConfig): Promise<string | undefined> {
  const slot = await readSlot(database, config['slot.name']);
  if (slot === undefined) {
    // A snapshot briefly uses a second slot.
    const needed = config['snapshot.mode'] === 'initial' ? 2 : 1;
    if (server.freeSlots >= needed) return undefined;
    return `the connector needs ${needed} free replication slots and the server has ${server.freeSlots}. Raise max_replication_slots`;
  }
  if (isUsableSlot(slot, config)) return undefined;
  return `the slot ${config['slot.name']} exists for another database or plugin. Choose another name`;
}

function publicationProblem(server: Server, plan: PublicationPlan, config: SourceConfig): string | undefined {
  const { exists, additions, omitted } = plan;
  const mode = config['publication.autocreate.mode'];
  if (!exists && mode === 'disabled')
    return `the publication ${config['publication.name']} does not exist. Create it with CREATE PUBLICATION`;
  if (omitted.some((operation) => !config['skipped.operations'].includes(operation)))
    return `the publication leaves out some operations. Change its publish option, or set skipped.operations=${omitted}`;
  if (additions.length === 0 || server.isSuperuser) return undefined;
  const advice = 'Have an administrator manage the publication, and set publication.autocreate.mode to disabled';
  if (mode === 'all_tables') return `only a superuser can publish all tables. ${advice}`;
  if (!(server.ownsPublication ?? server.canCreate)) return `the role may not create or alter the publication. ${advice}`;
  const foreign = additions.filter((table) => !table.isOwned);
  return foreign.length === 0 ? undefined : `only the owner can publish ${namesOf(foreign)}. ${advice}`;
}

function tablesProblem(plan: PublicationPlan, config: SourceConfig): string | undefined {
  const { additions, captured } = plan;
  if (captured.length === 0) return 'no table is both selected and published. Patterns must match the whole of SCHEMA.TABLE';
  const reason = additions.map((table) => whyUpdatesFail(table, plan)).find(Boolean);
  if (reason !== undefined) {
    const unsafe = namesOf(additions.filter((table) => whyUpdatesFail(table, plan) === reason));
    return `publishing ${unsafe} would make UPDATE and DELETE fail there, because ${reason}. You can also leave the table out`;
  }
  const tablesByTopic = new Map<string, TableName>();
  for (const table of captured) {
    const topic = topicOf(config, table);
    const other = tablesByTopic.get(topic);
    if (other !== undefined)
      return `${namesOf([other, table])} would share the topic ${topic}. Capture them with different prefixes`;
    tablesByTopic.set(topic, table);
  }
  return undefined;
}
