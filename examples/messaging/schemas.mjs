// The contracts between the services. Real services would each get theirs from `millrace schema types`.

/** @typedef {import('@millrace/client/registry').SchemaDefinition} SchemaDefinition */
/** @typedef {{ id: string, item: string, cents: number }} Order */
/** @typedef {{ order_id: string, status: 'PAID' | 'DECLINED' }} Payment */

/** @type {(...fields: object[]) => SchemaDefinition} */
const orderWith = (...fields) => ({
  type: 'AVRO',
  schema: {
    type: 'record',
    name: 'shop.Order',
    fields: [{ name: 'id', type: 'string' }, { name: 'item', type: 'string' }, ...fields],
  },
});

export const orderV1 = orderWith({ name: 'cents', type: 'int' });
/** Adds a field with a default, which breaks neither old nor new readers. */
export const orderV2 = orderWith({ name: 'cents', type: 'int' }, { name: 'isGift', type: 'boolean', default: false });
/** Changes a field's type, which would break billing. */
export const orderV3 = orderWith({ name: 'cents', type: 'string' });

/** @type {SchemaDefinition} */
export const payment = {
  type: 'PROTOBUF',
  schema: `
    syntax = "proto3";
    package billing;
    message Payment {
      enum Status { UNKNOWN = 0; PAID = 1; DECLINED = 2; }
      string order_id = 1;
      Status status = 2;
    }`,
};
