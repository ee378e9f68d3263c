// Requests to the member that served the page. The token exists only here, in memory.
import { METHODS, READS } from "./methods.js";
import { explain } from "./sentences.js";

export const TIMEOUT_MS = 60_000;
export const NEEDS_LOGIN = /user name is empty|invalid auth token|revision of auth store is old/;
const TIMED_OUT = /^request timed out/;
const NAMED_CERTIFICATE = /^CommonName of client/;
/** Without the user and password that the address may hold, which `fetch` refuses. */
const BASE = new URL("..", location.origin + location.pathname);

/** An error response, as opposed to a failed connection. */
export class Refusal extends Error {
  /** @param {string} message The server's words. @param {number} status */
  constructor(message, status = 500) {
    const reason = message.replace(/^(rpc error: code = \w+ desc = )?(etcdserver: )?/, "");
    super(explain(reason));
    this.reason = reason;
    this.status = status;
    /** Whether the request is known to have had no effect. After a timeout it may still commit. */
    this.definite = status < 500 && status !== 408 && status !== 499;
  }
}

export const session = {
  user: "",
  token: "",
  /** The user that the connection's client certificate names. */
  certificate: "",
  /** Whether calls go to the paths of gRPC, where that certificate counts. */
  viaGrpc: false,
  readOnly: new URLSearchParams(location.search).has("readonly"),
  /** Asks the user for credentials. @type {(reason?: string) => Promise<void>} */
  logIn: async () => {},
  /** Called when the user is another one. @type {(before: string) => void} */
  changed: () => {},
  /** The login that all refused requests wait for. @type {Promise<void> | undefined} */
  pending: undefined,
  /** What pages keep between visits. It is dropped when the user changes. @type {Map<string, unknown>} */
  kept: new Map(),
  /** Whether a request may have failed in an outage or at a limit, and has not been retried since. */
  interrupted: false,
};

/** @param {unknown} error @param {RegExp} reason */
export const isRefusal = (error, reason) => error instanceof Refusal && reason.test(error.reason);

/** @param {unknown} error */
export const hadNoEffect = (error) => error instanceof Refusal && error.definite;

/**
 * Ends the work of a user who has been replaced. The anonymous user counts like any other.
 * @param {string} user The user who began the call. @param {string} path
 */
function requireSameUser(user, path) {
  // The status belongs to the frame, which all users share.
  if (user !== session.user && path !== "maintenance/status") throw new Error("The user has changed.");
}

/** @param {string} [reason] */
export const requireLogin = (reason) =>
  (session.pending ??= session.logIn(reason).finally(() => (session.pending = undefined)));

/** @param {string} text */
function messageIn(text) {
  try {
    const body = JSON.parse(text);
    return body.message ?? body.error?.message;
  } catch {
    return undefined;
  }
}

/** @param {string} path @param {RequestInit} [options] */
export async function request(path, options = {}) {
  const signal = options.signal ?? AbortSignal.timeout(TIMEOUT_MS);
  const headers = { ...options.headers, "oxetcd-console": "1" };
  const response = await fetch(BASE + path, { ...options, headers, signal, cache: "no-store" }).catch(
    (cause) => {
      session.interrupted ||= !options.signal?.aborted;
      throw new Error(
        signal.aborted ? "The member did not answer in time." : "No connection to the member.",
        { cause },
      );
    },
  );
  if (response.ok) return response;
  // A limit that has refused the request may be lifted, as an outage may end.
  session.interrupted ||= response.status >= 502 || response.status === 429;
  const text = (await response.text().catch(() => "")).trim();
  const plain = response.headers.get("content-type")?.startsWith("text/plain") && response.status < 500;
  const reason = messageIn(text) || (plain && text.slice(0, 500)) || `HTTP ${response.status}`;
  throw new Refusal(String(reason), response.status);
}

/** @param {keyof typeof METHODS} path @param {string} body @param {boolean} viaGrpc @param {AbortSignal} [signal] */
async function send(path, body, viaGrpc, signal) {
  const headers = {
    "content-type": viaGrpc ? "application/grpc+oxetcd-console" : "application/json",
    // `Authorization` belongs to a reverse proxy.
    ...(session.token && { [viaGrpc ? "token" : "grpc-metadata-token"]: session.token }),
  };
  const route = viaGrpc ? `etcdserverpb.${METHODS[path]}` : `v3/${path}`;
  const response = await request(route, { method: "POST", headers, body, signal });
  if (response.headers.get("content-type") !== "application/json")
    throw new Refusal("the response is not the member's");
  session.certificate = decodeURIComponent(response.headers.get("oxetcd-certificate-user") ?? "");
  return response;
}

/**
 * Reads one of the member's plain HTTP routes as the current user.
 * @param {string} path @param {string} [body] A question that is too long for a URL, and is posted.
 */
export async function getJson(path, body) {
  const headers = session.token ? { token: session.token } : undefined;
  return (await request(path, { method: body ? "POST" : "GET", headers, body })).json();
}

/** Whether the browser itself can call as the user of its certificate. A reverse proxy cannot. */
export const acceptsCertificate = () =>
  send("maintenance/status", "{}", true).then(
    () => true,
    () => false,
  );

/**
 * Repeats a request after a login, so an expired token loses no edit. One user's request is never sent for another.
 * @param {keyof typeof METHODS} path @param {object[]} messages @param {AbortSignal} [signal]
 */
async function post(path, messages, signal) {
  const isWrite = !READS.test(path) || "action" in messages[0];
  if (session.readOnly && isWrite) throw new Refusal("The console is in read-only mode.", 403);
  const body = messages.map((message) => JSON.stringify(message)).join("\n");
  for (;;) {
    const { user, token, viaGrpc } = session;
    try {
      return await send(path, body, viaGrpc, signal);
    } catch (error) {
      if (!viaGrpc && isRefusal(error, NAMED_CERTIFICATE) && (await acceptsCertificate())) {
        if (session.viaGrpc) continue;
        Object.assign(session, { viaGrpc: true, user: session.certificate });
        session.changed(user);
      } else if (isRefusal(error, NEEDS_LOGIN)) {
        await (token === session.token ? requireLogin() : session.pending);
      } else {
        if (isWrite && error instanceof Refusal && TIMED_OUT.test(error.reason))
          error.message += " The change may still apply.";
        throw error;
      }
      requireSameUser(user, path);
    }
  }
}

/** @param {unknown} cause @returns {never} */
function cutOff(cause) {
  throw new Error("The response was cut off.", { cause });
}

/**
 * @template {keyof typeof METHODS} P
 * @param {P} path @param {object} [message] @param {AbortSignal} [signal] Replaces the timeout.
 * @returns {Promise<Wire.Responses[P]>}
 */
export async function call(path, message = {}, signal) {
  const { user } = session;
  const response = await (await post(path, [message], signal)).json().catch(cutOff);
  // A late response could otherwise open a dialog for the next user.
  requireSameUser(user, path);
  return response;
}

/**
 * @template {keyof Wire.Streams} P
 * @param {P} path @param {object[]} messages @param {AbortSignal} signal
 * @returns {AsyncGenerator<Wire.Streams[P]>}
 */
export async function* stream(path, messages, signal) {
  const { user } = session;
  const reader = (await post(path, messages, signal)).body?.pipeThrough(new TextDecoderStream()).getReader();
  let partial = "";
  for (let chunk; (chunk = await reader?.read().catch(cutOff))?.value;) {
    const lines = chunk.value.split("\n");
    lines[0] = partial + lines[0];
    partial = lines.pop() ?? "";
    for (const line of lines) {
      signal.throwIfAborted();
      requireSameUser(user, path);
      const { result, error } = JSON.parse(line);
      if (error) throw new Refusal(error.message);
      yield result;
    }
  }
  if (partial) cutOff(partial);
}
