import { useSignal } from '@preact/signals';
import { hangingPartsOf, type TransactionStatus } from '../../model/transaction-status.js';
import type { Client } from '../../sdk/browser/index.js';
import { messageOf } from '../live/loaded.js';
import { Dialog } from '../parts/dialog.js';
import { useConsole } from './context.js';

export const nameOf = ({ transactionalId, producerId }: TransactionStatus) => transactionalId ?? `producer ${producerId}`;

/** Confirmation dialog for aborting a transaction. */
export function AbortTransaction({ client, transaction }: { readonly client: Client; readonly transaction: TransactionStatus }) {
  const app = useConsole();
  const failure = useSignal('');
  const isBusy = useSignal(false);
  const name = nameOf(transaction);
  const isHanging = transaction.state === 'Hanging';

  const abort = async () => {
    isBusy.value = true;
    try {
      let isAborted = false;
      for (const target of isHanging ? hangingPartsOf(transaction) : [name])
        isAborted = await client.admin.abortTransaction(target);
      app.close();
      app.notify(`The transaction of ${name} ${isAborted ? 'was aborted' : 'had already ended'}.`);
    } catch (error) {
      failure.value = messageOf(error);
      isBusy.value = false;
    }
  };

  return (
    <Dialog title={`Abort the transaction of ${name}`} onClose={() => app.close()}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          void abort();
        }}
      >
        <p>
          Readers of committed records will never see its records, and continue past them.
          {!isHanging &&
            ' Its producer is fenced and has to restart. If the producer has begun another transaction since, that one is aborted.'}
        </p>
        {failure.value !== '' && (
          <p class="failure" role="alert">
            {failure.value}
          </p>
        )}
        <div class="actions">
          <button type="button" onClick={() => app.close()}>
            Cancel
          </button>
          <button type="submit" class="danger" disabled={isBusy.value}>
            {isBusy.value ? 'Aborting…' : 'Abort'}
          </button>
        </div>
      </form>
    </Dialog>
  );
}
