// Frames over a WebSocket, one in each binary message.

// The WebSocket API neither shows a partly received message nor closes without the peer's help. The TCP socket below it does
// both, where it can be reached: in the package `ws` and in the WebSocket of Node 20 and 22. The client also works without it.
/** @type {(webSocket: any) => import("./platform.js").NodeSocket | undefined} */
function socketBelow(webSocket) {
  const response = Object.getOwnPropertySymbols(webSocket).find((symbol) => symbol.description === "response");
  const socket = webSocket._socket ?? (response && webSocket[response]?.socket);
  return typeof socket?.destroy === "function" && typeof socket.bytesRead === "number" ? socket : undefined;
}

export class WebSocketTransport {
  #webSocket;
  /** @type {import("./platform.js").NodeSocket | undefined} */
  #socket;
  #writtenBytes = 0;

  /**
   * @param {new (url: string) => unknown} WebSocketClass
   * @param {string} url
   * @param {import("./tcp_transport.js").TransportEvents} events
   */
  constructor(WebSocketClass, url, events) {
    const webSocket = /** @type {WebSocket} */ (new WebSocketClass(url));
    this.#webSocket = webSocket;
    webSocket.binaryType = "arraybuffer";
    webSocket.onopen = () => {
      this.#socket = socketBelow(webSocket);
      events.onOpen();
    };
    webSocket.onmessage = (event) => events.onFrame(new Uint8Array(event.data));
    webSocket.onerror = (event) => events.onClose(/** @type {ErrorEvent} */ (event).message || "the WebSocket connection failed");
    webSocket.onclose = (event) => events.onClose(event.reason || `the connection ended (${event.code})`);
  }

  get sentBytes() { return this.#writtenBytes - (this.#webSocket.bufferedAmount ?? 0); }
  // Null if only whole messages are visible.
  get receivedBytes() { return this.#socket?.bytesRead ?? null; }

  /** @param {Uint8Array} frame */
  send(frame) {
    this.#writtenBytes += frame.length;
    this.#webSocket.send(frame);
  }

  close() {
    const webSocket = this.#webSocket;
    webSocket.onopen = webSocket.onmessage = webSocket.onclose = null;
    webSocket.onerror = () => {}; // `ws` throws an error that has no listener
    webSocket.close();
    this.#socket?.destroy();
  }
}
