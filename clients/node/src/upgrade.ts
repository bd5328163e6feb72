import { type IncomingMessage, ServerResponse } from "node:http";
import type { Duplex } from "node:stream";
import type { Decision } from "./decision.js";
import { before } from "./http/ending.js";
import { Middleware, type MiddlewareOptions, type Routing } from "./http/middleware.js";
import { pathOf } from "./http/path.js";
import type { Refusal } from "./http/refusal.js";

/** With `caseSensitive` and `strict` as for Express, "/CHAT/" is another path than "/chat". */
export type UpgradeOptions = MiddlewareOptions<IncomingMessage> & Partial<Routing>;

type Listener<Request> = (request: Request, socket: Duplex, head: Buffer) => unknown;

const FAILURE: Refusal = { status: 500, headers: {}, body: Buffer.alloc(0) };

/**
 * A listener for a server's event "upgrade", which no middleware sees. It checks each WebSocket handshake, and calls
 * `accept` or answers as forward auth does. Slots are held until the socket closes.
 */
export function limitUpgrades(
  { caseSensitive = false, strict = false, ...options }: UpgradeOptions,
  accept: Listener<IncomingMessage & { headroom?: Decision }>,
): Listener<IncomingMessage> {
  if (typeof accept !== "function") throw new TypeError("limitUpgrades takes options, and then a listener");
  const middleware = new Middleware(options, { caseSensitive, strict });

  return (request, socket, head) => {
    socket.on("error", () => socket.destroy()); // The server has removed its own listener.
    const { url = "", headers } = request;
    const target = { sent: url, path: pathOf(url), fullPath: pathOf(url), url, headers };
    const response = new ServerResponse(request);
    void middleware.admit({ request, message: request, response, target }).then(
      (verdict) => {
        if (verdict.action === "drop") socket.destroy();
        if (verdict.action === "refuse") refuse(response, verdict);
        if (verdict.action !== "pass") return;
        if (options.report || verdict.decision?.refundable) copyStatus(socket, response);
        accept(Object.assign(request, { headroom: verdict.decision }), socket, head);
      },
      (error: unknown) => {
        middleware.client.session.warn("cannot check an upgrade", error, "application");
        refuse(response, FAILURE);
      },
    );
  };
}

function refuse(response: ServerResponse, { status, headers, body }: Refusal): void {
  const { socket } = response.req;
  response.assignSocket(socket);
  response.writeHead(status, { ...headers, Connection: "close", "Content-Length": body.length });
  response.end(body, () => socket.end(() => socket.destroy()));
}

/** The application writes its answer to the socket, not to the response. */
function copyStatus(socket: Duplex, response: ServerResponse): void {
  const read = (chunk: unknown) => {
    const status = response.headersSent ? undefined : /^HTTP\/1\.[01] ([1-9]\d\d)/.exec(String(chunk))?.[1];
    if (status) response.writeHead(Number(status));
  };
  before(socket, "write", read);
  before(socket, "end", read);
}
