// The part of the API of uWebSockets.js that we use. Its binary comes without types.

export interface HttpLibrary {
  App(): {
    any(pattern: string, handler: (response: LibraryResponse, request: LibraryRequest) => void): void;
    listen_unix(callback: (socket: object | false) => void, path: string): void;
    close(): void;
  };
  us_listen_socket_close(socket: object): void;
}

export interface LibraryRequest {
  getCaseSensitiveMethod(): string;
  getUrl(): string;
  getQuery(): string | undefined;
  forEach(callback: (name: string, value: string) => void): void;
}

export interface LibraryResponse {
  getProxiedRemoteAddress(): ArrayBuffer;
  onAborted(callback: () => void): void;
  onData(callback: (chunk: ArrayBuffer, isLast: boolean) => void): void;
  onWritable(callback: (offset: number) => boolean): void;
  cork(callback: () => void): void;
  writeStatus(status: string): void;
  writeHeader(name: string, value: string): void;
  end(body: undefined, closesConnection: boolean): void;
  endWithoutBody(contentLength: number, closesConnection: boolean): void;
  tryEnd(chunk: Uint8Array, totalSize: number): [isTaken: boolean, isDone: boolean];
  close(): void;
}
