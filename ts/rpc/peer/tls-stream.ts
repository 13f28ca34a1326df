// Mutual TLS for connections between nodes, as a Node stream. The TLS session in Rust does no I/O. This file feeds it the records
// that arrive on the socket, writes the records that it produces, and checks that the other end's certificate is a node's.

import { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { TlsSession } from '../../native/tls.js';

const serverAuth = '1.3.6.1.5.5.7.3.1';
const clientAuth = '1.3.6.1.5.5.7.3.2';

/**
 * Returns why a certificate does not identify a node, or `undefined` if it does. A valid chain is not enough, because the
 * same authority may sign clients' certificates. The subject and wildcards do not count, because clients often choose those.
 */
export function nodeCertificateError(certificate: X509Certificate, name: string): string | undefined {
  if (certificate.checkHost(name, { subject: 'never', wildcards: false }) === undefined)
    return `it does not list ${name} as a subject alternative name`;
  // Despite its name, this property holds the extended key usages.
  const usages: readonly string[] = certificate.keyUsage ?? [];
  if (!usages.includes(serverAuth) || !usages.includes(clientAuth))
    return 'its extended key usages do not include both serverAuth and clientAuth';
  return undefined;
}

/** The other end does not speak TLS, has no node's certificate or has rejected this node's, or its bytes were altered. */
export class PeerTlsError extends Error {}

/**
 * The plaintext of a mutual TLS connection between nodes. No byte passes in either direction until the other end has proved that
 * it is a node. The TLS session is in Rust, because the connection may move to another thread, and a session of node:tls could
 * not move with it.
 */
export class TlsStream extends Duplex {
  readonly #socket: Socket;
  readonly #session: TlsSession;
  /** The name that the other end's certificate must have. `undefined` once that has been checked. */
  #requiredName: string | undefined;
  /** Continues a write that waits for the check. */
  #resumeWrite: (() => void) | undefined;

  /** `requiredName` is `undefined` only for a session that an earlier stream has checked. */
  constructor(socket: Socket, session: TlsSession, requiredName: string | undefined) {
    super({ allowHalfOpen: false });
    this.#socket = socket;
    this.#session = session;
    this.#requiredName = requiredName;
    socket.on('data', (records: Buffer) => this.#receive(records));
    socket.on('error', (error) => this.destroy(error));
    socket.on('close', () => this.destroy());
    this.#sendRecords();
  }

  /** Bytes received from the network. */
  get bytesRead(): number {
    return this.#socket.bytesRead;
  }

  /**
   * Ends this stream and gives up the connection. `detachSocket` returns the socket's descriptor, or `undefined` on failure.
   * The result is `undefined` if the connection is lost, unchecked or has buffered bytes.
   */
  detach(detachSocket: (socket: Socket) => number | undefined): { descriptor: number; tlsSession: number } | undefined {
    const isSettled = !this.destroyed && this.#requiredName === undefined && this.readableLength + this.writableLength === 0;
    const descriptor = isSettled ? detachSocket(this.#socket) : undefined;
    const detached = descriptor === undefined ? undefined : { descriptor, tlsSession: this.#session.detach() };
    this.destroy();
    return detached;
  }

  #receive(records: Buffer): void {
    if (this.destroyed) return;
    const problem = this.#session.receive(records) ?? this.#checkPeer();
    this.#sendRecords();
    if (problem !== undefined) {
      this.#fail(problem);
      return;
    }
    if (this.#requiredName !== undefined) return;
    const resumeWrite = this.#resumeWrite;
    this.#resumeWrite = undefined;
    resumeWrite?.();
    const size = this.destroyed ? 0 : this.#session.plaintextSize();
    if (size === 0) return;
    const plaintext = Buffer.allocUnsafe(size);
    this.#session.takePlaintext(plaintext);
    if (!this.push(plaintext)) this.#socket.pause();
  }

  /** Returns an error message if the handshake has just completed with a certificate that is not a node's. */
  #checkPeer(): string | undefined {
    if (this.#requiredName === undefined) return undefined;
    const der = this.#session.peerCertificate();
    if (!der) return undefined;
    try {
      const problem = nodeCertificateError(new X509Certificate(der), this.#requiredName);
      if (problem !== undefined) return `its certificate is not a node's: ${problem}`;
    } catch {
      return 'its certificate is malformed';
    }
    this.#requiredName = undefined;
    return undefined;
  }

  #fail(problem: string): void {
    // Either end may have rejected the dates, and a node that cannot connect cannot compare clocks.
    const hint = /expired|not ?valid ?yet/i.test(problem)
      ? `; check the certificates' dates and the clocks of both nodes (this one reads ${new Date().toISOString()})`
      : '';
    this.destroy(new PeerTlsError(`TLS failed: ${problem}${hint}`));
  }

  #sendRecords(onSent?: () => void): void {
    const size = this.#session.recordsSize();
    if (size === 0) return;
    const records = Buffer.allocUnsafe(size);
    this.#session.takeRecords(records);
    this.#socket.write(records, onSent);
  }

  override _read(): void {
    this.#socket.resume();
  }

  /** A write completes when the kernel has it, so `writableLength` means what it does for a socket. */
  override _writev(chunks: readonly { readonly chunk: Buffer }[], done: () => void): void {
    if (this.#requiredName !== undefined) {
      this.#resumeWrite = () => this._writev(chunks, done);
      return;
    }
    const problem = this.#session.send(Buffer.concat(chunks.map(({ chunk }) => chunk)));
    if (problem) {
      this.#fail(problem);
      return;
    }
    // The socket calls back in a later tick even if the kernel took everything at once, and until then `detach` would fail
    // because of buffered bytes. So in that case the write is completed here, without waiting for the callback.
    let isPending = false;
    this.#sendRecords(() => isPending && done());
    isPending = this.#socket.writableLength > 0;
    if (!isPending) done();
  }

  override _final(done: () => void): void {
    this.#socket.end(done);
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#session.close();
    this.#socket.destroy();
    done(error);
  }
}
