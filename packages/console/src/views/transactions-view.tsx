import type { Client } from '@millrace/client';
import {
  hangingPartsOf,
  heldBackBy,
  type TransactionPartition,
  type TransactionStatus,
} from '@millrace/protocol/admin/transaction-status';
import { count } from '../format/numbers.js';
import { duration } from '../format/times.js';
import { Empty, LoadStatus } from '../parts/basics.js';
import { actionsColumn, numeric, Table } from '../parts/table.js';
import { hashOf } from '../route.js';
import { ActionDialog, useDialogFor } from './action-dialog.js';
import { useConsole } from './context.js';
import { useFollowed } from './use-loaded.js';

const nameOf = ({ transactionalId, producerId }: TransactionStatus) => transactionalId ?? `producer ${producerId}`;

/** Confirmation dialog for aborting a transaction. */
function AbortTransaction({ client, transaction }: { readonly client: Client; readonly transaction: TransactionStatus }) {
  const app = useConsole();
  const name = nameOf(transaction);
  const isHanging = transaction.state === 'Hanging';

  const abort = async () => {
    let isAborted = false;
    for (const target of isHanging ? hangingPartsOf(transaction) : [name])
      isAborted = await client.admin.abortTransaction(target);
    app.close(`The transaction of ${name} ${isAborted ? 'was aborted' : 'had already ended'}.`);
  };

  return (
    <ActionDialog title={`Abort the transaction of ${name}`} action="Abort" busyAction="Aborting…" isDangerous onSubmit={abort}>
      <p>
        Readers of committed records will never see its records, and continue past them.
        {!isHanging &&
          ' Its producer is fenced and has to restart. If the producer has begun another transaction since, that one is aborted.'}
      </p>
    </ActionDialog>
  );
}

const pollIntervalMs = 1_000;
const shownMax = 200;
const partitionsShownMax = 5;

const stateStyles: Partial<Readonly<Record<TransactionStatus['state'], string>>> = { Hanging: 'bad', Unknown: 'warning' };

export function TransactionsView() {
  const client = useConsole().link.client.value;
  // A failure replaces the list, because an old one would show wrong ages.
  const loaded = useFollowed(client && (() => client.admin.listTransactions()), pollIntervalMs, [client]);
  const [chosen, onAbort] = useDialogFor<TransactionStatus>('abort');
  return (
    <section aria-labelledby="transactions-title">
      <div class="bar">
        <h1 id="transactions-title">Transactions</h1>
      </div>
      <LoadStatus loaded={loaded} what="transactions" next="Retrying automatically." />
      {loaded.is === 'ready' && <TransactionList transactions={loaded.value} onAbort={onAbort} />}
      {client && chosen && <AbortTransaction client={client} transaction={chosen} />}
    </section>
  );
}

interface ListProps {
  readonly transactions: readonly TransactionStatus[];
  onAbort(transaction: TransactionStatus): void;
}

function TransactionList({ transactions, onAbort }: ListProps) {
  if (transactions.length === 0) {
    return (
      <Empty title="No open transactions">
        <p>Readers of committed records can read every partition to its end.</p>
      </Empty>
    );
  }
  return (
    <>
      {transactions.some(({ state }) => state === 'Hanging') && (
        <div class="banner" role="alert">
          <strong>A transaction is hanging.</strong> No coordinator will end it, so it blocks readers until you abort it.
        </div>
      )}
      <Table
        label="Open transactions"
        class="multiline"
        columns={[
          'Transactional ID',
          'State',
          numeric('Age', 'Timeout', 'Producer ID', 'Held back'),
          'Partitions',
          actionsColumn,
        ]}
      >
        {transactions.slice(0, shownMax).map((each) => (
          <TransactionRow key={`${each.producerId} ${each.state}`} transaction={each} onAbort={() => onAbort(each)} />
        ))}
      </Table>
      <p class="muted">
        {transactions.length > shownMax && `Showing the oldest ${count(shownMax)} of ${count(transactions.length)}. `}
        Readers of committed records stop where a partition's oldest open transaction begins. Everything from there to the high
        watermark is held back, including the records of other producers.
      </p>
    </>
  );
}

function TransactionRow({ transaction, onAbort }: { readonly transaction: TransactionStatus; onAbort(): void }) {
  const { transactionalId = '–', state, ageMs = 0, timeoutMs, producerId, partitions } = transaction;
  return (
    <tr>
      <th scope="row">{transactionalId}</th>
      <td>
        <span class={`state ${stateStyles[state] ?? 'connected'}`}>{state}</span>
      </td>
      <td class="number">{duration(ageMs)}</td>
      <td class="number">{timeoutMs === undefined ? '–' : duration(timeoutMs)}</td>
      <td class="number">{producerId}</td>
      <td class="number">{count(heldBackBy(transaction))}</td>
      <td>
        <Partitions partitions={partitions} />
      </td>
      <td class="number">
        {(state === 'Ongoing' || state === 'Hanging') && (
          <button type="button" aria-label={`Abort ${nameOf(transaction)}`} onClick={onAbort}>
            Abort
          </button>
        )}
      </td>
    </tr>
  );
}

/** Lists the partitions that are held back most. */
function Partitions({ partitions }: { readonly partitions: readonly TransactionPartition[] }) {
  const worst = [...partitions].sort((a, b) => b.heldBack - a.heldBack).slice(0, partitionsShownMax);
  return (
    <>
      {worst.map(({ topic, partition, firstOffset, heldBack }) => (
        <div key={`${topic}-${partition}`}>
          <a href={hashOf({ view: 'topic', topic, tab: 'partitions' })}>
            {topic}-{partition}
          </a>
          {firstOffset !== undefined && (
            <span class="muted">{` held at offset ${count(firstOffset)}, with ${count(heldBack)} waiting`}</span>
          )}
        </div>
      ))}
      {partitions.length > worst.length && <div class="muted">and {count(partitions.length - worst.length)} more</div>}
    </>
  );
}
