// Frames over a WebSocket, one in each binary message.
//
// The WebSocket API neither shows a partly received message nor closes without the peer's help. In Node, the TCP socket below it
// does both. The client also works if it cannot find that socket.
import { tlsRejection } from "./tls.js";

/** @typedef {import("./platform.js").NodeSocket} Socket */

// For the package `ws`.
/** @type {(webSocket: any) => Socket | undefined} */
function socketBelow({ _socket: socket }) {
  return typeof socket?.destroy === "function" && typeof socket.bytesRead === "number" ? socket : undefined;
}

// For Node's own WebSocket, which names its local address just after the open event. Returns a function that
// ends the watch. That WebSocket's error event has no cause, so onFailed gets it from here.
/**
 * @param {import("./platform.js").Diagnostics} diagnostics
 * @param {WebSocket} webSocket
 * @param {(socket?: Socket) => void} onFound
 * @param {(error: Error) => void} onFailed
 */
function watchForSocket(diagnostics, webSocket, onFound, onFailed) {
  /** @type {Socket[]} */
  const sockets = [];
  /** @type {Record<string, (message: any) => void>} */
  const listeners = {
    "undici:client:connected": ({ socket }) => sockets.push(socket),
    "undici:client:connectError": ({ connectParams, error }) => {
      if (webSocket.url?.startsWith(`wss://${connectParams?.host}/`)) onFailed(error);
    },
    "undici:websocket:open": ({ websocket, address }) => {
      if (websocket === webSocket) onFound(sockets.find((each) => each.localPort === address?.port && each.localAddress === address?.address));
    },
  };
  for (const [channel, listener] of Object.entries(listeners)) diagnostics.subscribe(channel, listener);
  return () => {
    for (const [channel, listener] of Object.entries(listeners)) diagnostics.unsubscribe(channel, listener);
    sockets.length = 0;
  };
}

export class WebSocketTransport {
  #webSocket;
  /** @type {Socket | undefined} */
  #socket;
  #endWatch = () => {};
  #writtenBytes = 0;
  hidesUpload = true; // bufferedAmount may fall only when a whole message has left

  /**
   * @param {import("./options.js").ClientSettings} settings
   * @param {string} url
   * @param {import("./tcp_transport.js").TransportEvents} events
   */
  constructor({ WebSocket: WebSocketClass, diagnostics, tlsOptions, checkServerIdentity }, url, events) {
    const Class = /** @type {new (url: string, protocols?: string[], options?: object) => WebSocket} */ (WebSocketClass);
    const webSocket = tlsOptions ? new Class(url, [], { checkServerIdentity, ...tlsOptions }) : new Class(url);
    /** @type {Error | undefined} */
    let cause;
    this.#webSocket = webSocket;
    webSocket.binaryType = "arraybuffer";
    if (diagnostics) this.#endWatch = watchForSocket(diagnostics, webSocket, (socket) => { this.#socket ??= socket; }, (error) => { cause = error; });
    webSocket.onopen = () => {
      this.#socket ??= socketBelow(webSocket);
      setTimeout(this.#endWatch);
      events.onOpen();
    };
    webSocket.onmessage = (event) => events.onFrame(new Uint8Array(event.data));
    webSocket.onerror = (event) => {
      const { error, message } = /** @type {ErrorEvent} */ (event);
      const rejection = this.#writtenBytes === 0 && tlsRejection(cause ?? error);
      if (rejection) return events.onRejected(rejection);
      const advice = url.startsWith("ws:") && /response: 400|non-101/.test(message) ? " (if this port requires TLS, write wss://)" : "";
      events.onClose(`${message || "the WebSocket connection failed"}${advice}`);
    };
    webSocket.onclose = (event) => events.onClose(event.reason || `the connection ended (${event.code})`);
  }

  get sentBytes() { return this.#writtenBytes - (this.#webSocket.bufferedAmount ?? 0); }
  // Null if only whole messages are visible.
  get receivedBytes() { return this.#socket?.bytesRead ?? null; }

  /** @param {Uint8Array} frame */
  send(frame) {
    this.#writtenBytes += frame.length;
    this.#webSocket.send(/** @type {Uint8Array<ArrayBuffer>} */ (frame));
  }

  close() {
    const webSocket = this.#webSocket;
    webSocket.onopen = webSocket.onmessage = webSocket.onclose = null;
    webSocket.onerror = () => {}; // `ws` throws an error that has no listener
    this.#endWatch();
    webSocket.close();
    this.#socket?.destroy();
  }
}
