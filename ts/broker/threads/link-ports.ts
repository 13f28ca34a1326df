import type { MessagePort } from 'node:worker_threads';
import type { GatewayPort, LinkPort, ShardLinkPort } from '../../rpc/ring/link/large-batches.js';

/** `onMessage` is called after each message is delivered, because the receiver then has work to do. */
function linkPort<Out, In>(port: MessagePort, onMessage: () => void): LinkPort<Out, In> {
  return {
    send: (message, transfer) => port.postMessage(message, [...transfer]),
    receive: (callback) => {
      port.on('message', (message: In) => {
        callback(message);
        onMessage();
      });
      // Only the control port keeps the thread alive.
      port.unref();
    },
  };
}

export function shardPort(port: MessagePort, onMessage: () => void): ShardLinkPort {
  return linkPort(port, onMessage);
}

export function gatewayPort(port: MessagePort, onMessage: () => void): GatewayPort {
  return linkPort(port, onMessage);
}
