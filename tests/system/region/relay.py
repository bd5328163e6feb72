"""Somebody in the middle: passes on what goes to a node and what it says, and keeps a copy."""
import contextlib
import socket
import threading


class Relay:
    def __init__(self, host, target, port=0):
        """target: (host, port). Connections to self.port are led there."""
        self.target = target
        self.server = socket.create_server((host, port))
        self.port = self.server.getsockname()[1]
        self.heard = []  # of each connection: what was sent to the target, a bytearray
        self.told = []  # ... and what the target has sent back
        self.sockets = [self.server]
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self):
        for one in self.sockets:
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)
            one.close()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                near, _ = self.server.accept()
                self.sockets.append(near)
                self.lead(near)

    def lead(self, near):
        try:
            far = socket.create_connection(self.target)
        except OSError:
            near.close()
            return
        self.sockets.append(far)
        for source, sink, copies in ((near, far, self.heard), (far, near, self.told)):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            copies.append(bytearray())
            threading.Thread(target=self.pass_on, args=(source, sink, copies[-1]), daemon=True).start()

    @staticmethod
    def pass_on(source, sink, copy):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                copy += data
                sink.sendall(data)
        for one in (source, sink):
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)
