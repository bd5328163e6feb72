/** How an admitted request ends. */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";

const watchers = new WeakMap<Socket, Set<() => void>>();

export function hasEnded({ socket }: IncomingMessage, response: ServerResponse): boolean {
  return socket.destroyed || response.destroyed || response.writableEnded;
}

/** Calls `listener` once, when the response is complete or the client has hung up. */
export function onEnd(request: IncomingMessage, response: ServerResponse, listener: () => void): void {
  if (hasEnded(request, response)) {
    listener();
    return;
  }
  // The socket is watched too, because a pipelined response that waits for its turn gets no event when that closes.
  const open = watchersOf(request.socket);
  const end = () => {
    if (open.delete(end)) listener();
  };
  open.add(end);
  response.once("finish", end).once("close", end);
}

function watchersOf(socket: Socket): Set<() => void> {
  const known = watchers.get(socket);
  if (known) return known;
  const open = new Set<() => void>();
  watchers.set(socket, open);
  socket.once("close", () => {
    for (const end of open) end();
  });
  return open;
}

/**
 * Calls `listener` with the status of a request that has ended. If the client hung up before there was one, it comes
 * when the handler answers, so that a wrong password still counts. A 5xx is left out then: hanging up can cause it,
 * and must not open a breaker.
 */
export function onStatus(response: ServerResponse, listener: (status: number) => void): void {
  if (response.headersSent) {
    listener(response.statusCode);
    return;
  }
  const end = response.end.bind(response);
  response.end = ((...parameters: Parameters<typeof end>) => {
    response.end = end;
    if (response.statusCode < 500) listener(response.statusCode);
    return end(...parameters);
  }) as typeof end;
}
