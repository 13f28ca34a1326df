// The topics of the small programs. Each is declared once, and every call that takes it knows the type of its JSON values.
import { defineTopic } from '@millrace/client';

/** @type {import('@millrace/client').DeclaredTopic<{ number: number, sum: number }>} */
export const shopOrders = defineTopic('shop-orders');

/** @type {import('@millrace/client').DeclaredTopic<{ order: number, due: number }>} */
export const shopInvoices = defineTopic('shop-invoices');
