// An ordinary application: it sells and restocks products with SQL, and knows nothing about Millrace.
import { setInterval } from 'node:timers/promises';
import pg from 'pg';

const database = new pg.Client();
await database.connect();
console.log('the shop is open');

for await (const _ of setInterval(400)) {
  const id = 1 + Math.floor(Math.random() * 5);
  await database.query('UPDATE products SET stock = CASE WHEN stock > 0 THEN stock - 1 ELSE 50 END WHERE id = $1', [id]);
}
