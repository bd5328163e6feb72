"""A client of a node: MessagePack-RPC over TCP or TLS, requests sent ahead and answers taken as they come.

It shares no code with rpc/, so that the two cannot be wrong together."""
import select
import socket

import msgpack

pack = msgpack.packb


class Refused(Exception):
    """The node answered with an error, `CODE: message`."""


class Short(Exception):
    """The value goes on behind the bytes that there are."""


def unpack(data, at):
    """The value at this place, and the place behind it. Raises Short."""
    values = msgpack.Unpacker(strict_map_key=False)
    values.feed(data[at:])
    try:
        return values.unpack(), at + values.tell()
    except msgpack.OutOfData:
        raise Short from None


def connect(host, port, timeout=30, context=None):
    """A socket; with a context, one that has made its TLS handshake."""
    connection = socket.create_connection((host, port), timeout)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return context.wrap_socket(connection, server_hostname=host) if context else connection


class Client:
    def __init__(self, port, timeout=30, host="127.0.0.1", context=None, token=None):
        self.socket = connect(host, port, timeout, context)
        self.received = msgpack.Unpacker(strict_map_key=False)
        self.msgid = 0
        if token:
            try:
                self.ask("auth", token=token)
            except (OSError, Refused):
                self.close()
                raise

    def close(self):
        self.socket.close()

    def send(self, method, params):
        """Returns the msgid."""
        self.msgid += 1
        self.socket.sendall(pack([0, self.msgid, method, [params]]))
        return self.msgid

    def is_idle(self):
        """False if there is something to read, as when the node has closed the connection."""
        poll = select.poll()
        poll.register(self.socket, select.POLLIN)
        return not poll.poll(0)

    def receive(self):
        """Waits for more bytes. Raises OSError where the node has gone."""
        more = self.socket.recv(1 << 16)
        if not more:
            raise ConnectionResetError("the node has closed the connection")
        self.received.feed(more)

    def answers(self):
        """Takes the answers that have come in whole: msgid, error, result."""
        return [tuple(message[1:]) for message in self.received]

    def next(self):
        """The next answer: msgid, error, result. Raises OSError where the node has gone."""
        while (message := next(self.received, None)) is None:
            self.receive()
        return tuple(message[1:])

    def ask(self, method, **params):
        """One request and its answer; nothing else may be under way."""
        msgid = self.send(method, params)
        answered, error, result = self.next()
        assert answered == msgid, (answered, msgid)
        if error is not None:
            raise Refused(error)
        return result
