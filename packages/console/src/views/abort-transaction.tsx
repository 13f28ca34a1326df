import type { Client } from '@millrace/client';
import { hangingPartsOf, type TransactionStatus } from '@millrace/protocol/admin/transaction-status';
import { ActionDialog } from './action-dialog.js';
import { useConsole } from './context.js';

export const nameOf = ({ transactionalId, producerId }: TransactionStatus) => transactionalId ?? `producer ${producerId}`;

/** Confirmation dialog for aborting a transaction. */
export function AbortTransaction({ client, transaction }: { readonly client: Client; readonly transaction: TransactionStatus }) {
  const app = useConsole();
  const name = nameOf(transaction);
  const isHanging = transaction.state === 'Hanging';

  const abort = async () => {
    let isAborted = false;
    for (const target of isHanging ? hangingPartsOf(transaction) : [name])
      isAborted = await client.admin.abortTransaction(target);
    app.close();
    app.notify(`The transaction of ${name} ${isAborted ? 'was aborted' : 'had already ended'}.`);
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
