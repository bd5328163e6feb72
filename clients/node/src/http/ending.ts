/** How an admitted request ends. */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { ServerHttp2Stream } from "node:http2";
import type { Socket } from "node:net";

/** After a hang-up, a handler that has not ended its response counts as running for so long at most. */
const HANDLER_MS_MAX = 60_000;
/** One that had begun its response counts as running only until it has written nothing for so long. */
const WRITE_PAUSE_MS_MAX = 2000;

/** Node sets `upgrade` if the server has handed the socket over to another protocol, and `stream` for HTTP/2. */
type Message = IncomingMessage & { upgrade?: boolean; stream?: ServerHttp2Stream };

/** On a response that `onRefusal` has made, the status that it would have had otherwise. */
const USUAL_STATUS = Symbol.for("headroom.usualStatus");

const watchers = new WeakMap<Socket, Set<() => void>>();
const ownListeners = new WeakSet();

export function setUsualStatus(response: ServerResponse, status: number): void {
  Reflect.set(response, USUAL_STATUS, status);
}

/** The status that limits count. One that `onRefusal` has chosen is not the application's outcome. */
export function outcomeOf(response: ServerResponse, status = response.statusCode): number {
  return (Reflect.get(response, USUAL_STATUS) as number | undefined) ?? status;
}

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
  ownListeners.add(end);
  response.once("finish", end).once("close", end);
}

/**
 * Calls `listener` once, when the work for a request is over. A hang-up does not stop a handler, and nothing tells when
 * one returns. So it counts as running until it ends the response, destroys it, or leaves it to a stream.
 */
export function onWorkEnd(request: Message, response: ServerResponse, listener: () => void): void {
  const closeListeners = () =>
    [...request.listeners("close"), ...response.listeners("close")].filter((one) => !ownListeners.has(one)).length;
  const listenersBefore = closeListeners();
  let hasLetGo = false;
  const letGo = () => (hasLetGo = true);
  // Under serverless-http, "finish" comes before `writableEnded` is set.
  response.once("finish", letGo).once("pipe", letGo);
  before(response, "destroy", letGo);
  onEnd(request, response, () => {
    // A handler of an endless response, such as of server-sent events, stops on "close" and never calls `end`.
    const stopsOnClose = response.headersSent && closeListeners() > listenersBefore;
    if (response.writableEnded || request.upgrade || hasLetGo || stopsOnClose) listener();
    else onHandlerEnd(response, listener);
  });
}

function onHandlerEnd(response: ServerResponse, listener: () => void): void {
  let isOver = false;
  const end = () => {
    if (isOver) return;
    isOver = true;
    clearTimeout(deadline);
    clearTimeout(pause);
    listener();
  };
  const deadline = setTimeout(end, HANDLER_MS_MAX).unref();
  let pause: NodeJS.Timeout | undefined;
  const awaitWrite = () => {
    clearTimeout(pause);
    if (!isOver) pause = setTimeout(end, WRITE_PAUSE_MS_MAX).unref();
  };
  if (response.headersSent) awaitWrite();
  before(response, "write", awaitWrite);
  before(response, "end", end);
  before(response, "destroy", end);
  response.once("pipe", end);
}

/** Calls `listener` with the first argument of each later call of a method. */
export function before<Name extends string>(
  target: Record<Name, (...parameters: never[]) => unknown>,
  method: Name,
  listener: (first: unknown) => void,
): void {
  const original = target[method].bind(target);
  target[method] = (...parameters) => {
    listener(parameters[0]);
    return original(...parameters);
  };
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

/** For a response that has ended. In HTTP/2, `socket` stands for the stream, which is destroyed by then in any case. */
function hasHungUp({ httpVersionMajor, stream, socket }: Message, response: ServerResponse): boolean {
  if (httpVersionMajor === 2 && stream) {
    return stream.aborted || stream.rstCode !== 0 || !stream.headersSent || !stream.writableFinished;
  }
  return socket.destroyed || response.destroyed;
}

/** Calls `listener` with the status of a response that is complete, and never if the client has hung up before that. */
export function onDelivery(request: Message, response: ServerResponse, listener: (status: number) => void): void {
  const tell = (status: unknown) => {
    if (!hasHungUp(request, response)) listener(outcomeOf(response, status as number));
  };
  if (request.upgrade) before(response, "writeHead", tell);
  else onEnd(request, response, () => { tell(response.statusCode); });
}

/**
 * Calls `listener` with the status of a request that has ended. If the client hung up before there was one, it comes
 * when the handler answers, so that a wrong password still counts. A 5xx is left out then: hanging up can cause it,
 * and must not open a breaker.
 */
export function onStatus(response: ServerResponse, listener: (status: number) => void): void {
  if (response.headersSent) {
    listener(outcomeOf(response));
    return;
  }
  let isTold = false;
  before(response, "end", () => {
    if (!isTold && outcomeOf(response) < 500) listener(outcomeOf(response));
    isTold = true;
  });
}
