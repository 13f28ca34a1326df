// Watches whether the PostgreSQL source could continue after a standby is promoted. task.ts runs it if `slot.failover` is set.
//
// Two things must hold for each standby. It needs a synchronized copy of the connector's replication slot. And the primary must
// send a change to the connector only after the standby has it, or the topics could hold changes that the promoted standby lacks.
// A problem becomes a warning in the task's status and log.

import { setTimeout } from 'node:timers/promises';
import { formatAddress } from '@millrace/common/quantities';
import type { TaskContext } from '../../../api/connector.js';
import { messageOf } from '../../../errors.js';
import { settlesWithin } from '../../../waiting.js';
import { type Server, serversOf } from '../connection-config.js';
import { Database } from '../database.js';
import { checkIntervalMs, type SourceConfig } from './config.js';

/** A physical slot that `synchronized_standby_slots` names. PostgreSQL sends a change only after the slot's standby has it. */
interface AwaitedSlot {
  readonly name: string;
  readonly isActive: boolean;
}

const awaitedSlotsQuery = `
  SELECT name, active IS TRUE AS "isActive"
  FROM string_to_table(translate(lower(current_setting('synchronized_standby_slots')), ' "', ''), ',') name
    LEFT JOIN pg_replication_slots ON slot_name = name`;

// A temporary slot is still being synchronized, and is dropped by a promotion.
const standbyQuery = `
  SELECT current_setting('primary_slot_name') AS "physicalSlot",
    EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = $1 AND synced AND NOT temporary AND invalidation_reason IS NULL)
      AS "hasSlot"`;

/** How long a check waits for a server. TCP alone takes about 15 minutes to report that the primary's machine has gone. */
const responseTimeoutMs = 30_000;

/** Checks periodically that a failover would be safe, and notices when one has happened. */
export class FailoverMonitor {
  readonly #context: TaskContext<SourceConfig>;
  readonly #primary: Database;
  #warning: string | undefined;

  constructor(context: TaskContext<SourceConfig>, primary: Database) {
    this.#context = context;
    this.#primary = primary;
  }

  /** What the last check found wrong with the servers' setup. */
  get warning(): string | undefined {
    return this.#warning;
  }

  /** Repeats the check. Rejects when the task must restart to find the new primary, or when the context's signal aborts. */
  async run(): Promise<never> {
    const { config, log, signal } = this.#context;
    while (true) {
      const warning = await this.#check();
      if (warning !== this.#warning) {
        if (warning === undefined) log.info('the replication slot is ready for a failover');
        else log.warn(warning);
      }
      this.#warning = warning;
      this.#context.gauge('postgres_failover_ready', warning === undefined ? 1 : 0);
      await setTimeout(checkIntervalMs(config), undefined, { signal });
    }
  }

  async #check(): Promise<string | undefined> {
    const primary = formatAddress(this.#primary.server);
    const awaited = await withinTimeout(this.#primary.rows<AwaitedSlot>(awaitedSlotsQuery), primary);
    const standbys = serversOf(this.#context.config).filter((server) => formatAddress(server) !== primary);
    const problems = await Promise.all(standbys.map((server) => this.#standbyProblem(server, awaited)));
    this.#context.signal.throwIfAborted();
    return primaryProblem(awaited) ?? problems.find(Boolean);
  }

  async #standbyProblem(server: Server, awaited: readonly AwaitedSlot[]): Promise<string | undefined> {
    const address = formatAddress(server);
    let standby: Database | undefined;
    try {
      standby = await Database.connectTo(this.#context, server);
      if (standby.isStandby) {
        const slot = this.#context.config['slot.name'];
        const query = standby.row<{ physicalSlot: string; hasSlot: boolean }>(standbyQuery, [slot]);
        const { physicalSlot, hasSlot } = await withinTimeout(query, address);
        if (!hasSlot)
          return (
            `a failover to ${address} would need a new snapshot, because the slot ${slot} is not synchronized to it yet. ` +
            'The standby needs sync_replication_slots, hot_standby_feedback, primary_slot_name, and a dbname in primary_conninfo'
          );
        if (awaited.some(({ name }) => name === physicalSlot)) return undefined;
        return `the connector can get ahead of the standby ${address}. Add ${physicalSlot} to synchronized_standby_slots on the primary`;
      }
    } catch (error) {
      return `cannot check whether the standby ${address} is ready for a failover: ${messageOf(error)}`;
    } finally {
      standby?.close();
    }
    throw new Error(`${address} has become a primary, so the task restarts to choose its server again`);
  }
}

function primaryProblem(awaited: readonly AwaitedSlot[]): string | undefined {
  if (awaited.length === 0)
    return (
      'the connector can get ahead of the standbys, and a failover then needs a new snapshot. ' +
      "Set synchronized_standby_slots on the primary to the standbys' physical slots"
    );
  const inactive = awaited.find(({ isActive }) => !isActive);
  return (
    inactive &&
    `PostgreSQL holds back all changes, because no standby is connected to the slot ${inactive.name}. ` +
      'Start that standby, or remove the slot from synchronized_standby_slots on the primary'
  );
}

async function withinTimeout<Result>(query: Promise<Result>, address: string): Promise<Result> {
  if (await settlesWithin(query, responseTimeoutMs)) return query;
  throw new Error(`PostgreSQL at ${address} has not responded for ${responseTimeoutMs} ms`);
}
