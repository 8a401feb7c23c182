// TLS in Node: the option `tls`, starting it on a socket, and the causes of its failures.
import { invalidArgument, messageOf } from "./errors.js";
import { isWideText } from "./token.js";

const NOT_TLS = /wrong version number|packet length too long|record layer failure/;

// Node ignores what is not a certificate, and with an empty string trusts its default authorities.
/** @param {any} contents */
function checkPem(contents) {
  const text = typeof contents === "string" ? contents : new TextDecoder().decode(contents);
  if (isWideText(text)) throw new Error("ca is UTF-16; save the PEM file as UTF-8");
  if (text.startsWith("0\ufffd")) throw new Error("ca is binary (DER or PKCS #12), not PEM; convert a DER certificate with `openssl x509 -inform der`");
  if (!text.includes("CERTIFICATE-----")) throw new Error("ca must be the contents of a PEM file of certificates, not its path");
  if (text.includes("\r") && !text.trim().includes("\n")) throw new Error("the lines of ca end in CR alone; save it with LF or CRLF line ends");
}

// Some releases of Node 26 match no IPv6 address of a certificate, so OpenSSL gets the last word on those.
/** @type {(platform: Pick<import("./platform.js").Platform, "net" | "tls" | "X509Certificate">) => import("./platform.js").IdentityCheck} */
export const identityCheck = ({ net, tls, X509Certificate }) => (host, certificate) => {
  const error = tls?.checkServerIdentity(host, certificate);
  return error && net?.isIP(host) === 6 && X509Certificate && new X509Certificate(certificate.raw).checkIP(host.split("%")[0]) ? undefined : error;
};

// The options for tls.connect, or null if the application gave none. Parsing certificates is slow, so it happens once.
/** @type {(option: unknown, tls: import("./platform.js").Platform["tls"]) => object | null} */
export function tlsOptionsOf(option, tls) {
  if (option === undefined || option === null || typeof option === "boolean") return null;
  if (typeof option !== "object" || Array.isArray(option) || ArrayBuffer.isView(option))
    throw invalidArgument("tls must be true, false or the options of tls.connect, such as { ca }");
  if (Object.keys(option).length === 0) return null;
  if (!tls) throw invalidArgument("options for TLS need Node; a browser uses its own certificate authorities");
  const { ca, secureContext } = /** @type {{ ca?: unknown, secureContext?: unknown }} */ (option);
  try {
    [ca ?? []].flat().forEach(checkPem);
    return { ...option, secureContext: secureContext ?? tls.createSecureContext(option) };
  } catch (error) {
    throw invalidArgument(`the option tls is invalid: ${messageOf(error)}`);
  }
}

/** @type {(settings: import("./options.js").ClientSettings, socket: import("./platform.js").NodeSocket, host: string) => import("./platform.js").NodeSocket} */
export function startTls({ net, tls, tlsOptions, checkServerIdentity }, socket, host) {
  if (!tls) throw new Error("this Node has no TLS");
  return tls.connect({ servername: net?.isIP(host) ? undefined : host, checkServerIdentity, ...tlsOptions, host, socket });
}

// Why a handshake failed, or null if only the connection did.
/** @param {{ code?: unknown, message?: string, reason?: string } | undefined} error */
export function tlsRejection(error) {
  const { code = "", message = "", reason } = error ?? {};
  if (NOT_TLS.test(message)) return "the server does not use TLS on this port";
  if (/^ERR_(SSL|OSSL)_|^EPROTO$/.test(String(code))) return `the TLS handshake failed: ${reason ?? message.trim()}`;
  return /CERT|^UNABLE_TO_|^INVALID_(CA|PURPOSE)$/.test(String(code)) ? `the TLS certificate is not accepted: ${message}` : null;
}
