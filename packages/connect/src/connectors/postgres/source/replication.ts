import type { ConnectorContext } from '../../../api/connector.js';
import { Database, quoteName } from '../database.js';
import type { SourceConfig } from './config.js';
import { decodeMessage, encodeStatus, formatLsn, type Message } from './pgoutput.js';
import { StreamingQuery } from './streaming-query.js';

/**
 * A replication connection. Status updates go out on a timer, so the server keeps the connection while back-pressure has
 * paused reading. Each one asks for a keepalive, which tells how far the server has read the WAL.
 */
export class Replication extends StreamingQuery<Message> {
  readonly #database: Database;
  #timer: NodeJS.Timeout | undefined;
  #durableLsn = () => 0;

  /** Streams the transactions whose commit record starts at or after `lsn`. `prepare` runs on the same connection first. */
  static async start(
    context: ConnectorContext<SourceConfig>,
    lsn: number,
    prepare: (connection: Database) => Promise<void>,
  ): Promise<Replication> {
    const database = await Database.connect(context, { isReplication: true });
    await prepare(database).catch((error: unknown) => {
      database.close();
      throw error;
    });
    return database.client.query(new Replication(database, context.config, lsn));
  }

  private constructor(database: Database, config: SourceConfig, lsn: number) {
    const options = `proto_version '1', publication_names '${config['publication.name']}'`;
    super(database, `START_REPLICATION SLOT ${quoteName(config['slot.name'])} LOGICAL ${formatLsn(lsn)} (${options})`);
    this.#database = database;
    database.client.connection.once('replicationStart', () => {
      this.#sendStatus(true);
      this.#timer = setInterval(() => this.#sendStatus(true), config['status.update.interval.ms']);
    });
  }

  /** Makes each status update confirm `durableLsn()`. Until this is called, they confirm no position. */
  startConfirming(durableLsn: () => number): void {
    this.#durableLsn = durableLsn;
  }

  override handleCommandComplete(): void {
    this.handleError(new Error('PostgreSQL ended the replication stream, usually because it is shutting down'));
  }

  handleCopyData({ chunk }: { readonly chunk: Buffer }): void {
    try {
      const message = decodeMessage(chunk);
      if (message.kind === 'keepalive' && message.wantsReply) this.#sendStatus(false);
      this.push(message, chunk.length);
    } catch (error) {
      this.handleError(error as Error);
    }
  }

  close(): void {
    clearInterval(this.#timer);
    this.#sendStatus(false);
    this.#database.close();
  }

  #sendStatus(wantsReply: boolean): void {
    if (!this.socket.writable || this.socket.writableNeedDrain) return;
    this.socket.write(encodeStatus(this.#durableLsn(), Date.now(), wantsReply));
  }
}
