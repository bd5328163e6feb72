"""Real nodes for the Python client's tests, and a way to run one test with both clients."""
import asyncio
import contextlib
import logging
import os
import pathlib
import re
import socket
import tempfile
import threading
import types
import unittest
import uuid

import gateway
import headroom
from gateway import cluster, credentials

BUILD = os.environ["HEADROOM_BUILD"]
ROOT = pathlib.Path(__file__).resolve().parents[3]
ACCESS = {"tls": credentials.client_context(), "token": credentials.TOKENS["admin"]}
EXAMPLES_LACK = "auth", "tls.rpc"  # as published, they send no token and speak cleartext
PATIENT = {**ACCESS, "timeout": 40, "fail": "raise"}  # for tests that are not about time
until = cluster.until
logging.getLogger("headroom").addHandler(logging.NullHandler())


def new_key():
    return uuid.uuid4().hex


def code_of(page):
    return "\n".join(re.findall(r"^```python\n(.*?)^```", (ROOT / page).read_text(), re.MULTILINE | re.DOTALL))


def block(page, language, text=""):
    blocks = re.findall(rf"^```{language}\n(.*?)^```", (ROOT / page).read_text(), re.MULTILINE | re.DOTALL)
    return next(one for one in blocks if text in one)


class NodeCase(unittest.TestCase):
    """The tests of a class share a node."""
    LIMITS = ""
    MORE = ""  # lines of the node file
    OMIT = ()

    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.region = cls.enterClassContext(gateway.Region(BUILD, cls.folder, cls.LIMITS, cls.MORE, size=1,
                                                          omit=cls.OMIT))
        cls.node = cls.region.nodes[0]
        cls.address = cls.node.address
        cls.prepare()
        cls.node.start()
        until("the node is ready", lambda: gateway.is_ready(cls.node))

    @classmethod
    def prepare(cls):
        """Before the node starts."""

    def remaining(self, limit, **attributes):
        """What is left before a request, by a connection that is not the client's."""
        answer = self.node.ask("check", attributes=attributes, limits=[limit], cost=0, peek=True)
        return answer["limits"][0]["remaining"]


class Blocking:
    """An AsyncClient behind Client's interface. Its event loop runs in a thread."""

    def __init__(self, *arguments, **options):
        self.client = headroom.AsyncClient(*arguments, **options)
        self.loop = asyncio.new_event_loop()
        self.thread = threading.Thread(target=self.loop.run_forever, daemon=True)
        self.thread.start()

    def run(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result()

    def __getattr__(self, name):
        return lambda *arguments, **options: self.run(getattr(self.client, name)(*arguments, **options))

    def lease(self, *arguments, **options):
        return self.enter(self.client.lease(*arguments, **options))

    @contextlib.contextmanager
    def reserve(self, *arguments, **options):
        with self.enter(self.client.reserve(*arguments, **options)) as reservation:
            yield types.SimpleNamespace(settle=lambda actual: self.run(reservation.settle(actual)))

    @contextlib.contextmanager
    def enter(self, context):
        value = self.run(context.__aenter__())
        try:
            yield value
        except Exception as error:
            self.run(context.__aexit__(type(error), error, error.__traceback__))
            raise
        self.run(context.__aexit__(None, None, None))

    def close(self):
        self.run(self.client.aclose())
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join()
        self.loop.close()


KINDS = {"sync": headroom.Client, "asyncio": Blocking}


def with_both_clients(test):
    """The test gets a function that makes a client, patient unless it is told otherwise."""
    def run(self):
        for name, kind in KINDS.items():
            with self.subTest(name), contextlib.ExitStack() as stack:
                def connect(nodes=None, kind=kind, stack=stack, **options):
                    return stack.enter_context(contextlib.closing(kind(nodes or self.address, **PATIENT | options)))
                test(self, connect)
    return run


class LossyRelay:
    """Passes connections on to a node. While `losses` is above 0, it cuts one instead of passing an answer back.
    It takes a handshake for an answer too, so a test connects first."""

    def __init__(self, node, host="127.0.0.1"):
        self.node, self.losses = node, 0
        self.passes_answers = threading.Event()  # Until it is set, they are held back.
        self.passes_answers.set()
        self.listener = socket.create_server((host, 0))
        self.address = f"{host}:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                node = socket.create_connection((self.node.host, self.node.rpc_port))
                threading.Thread(target=self.copy, args=(client, node, False), daemon=True).start()
                threading.Thread(target=self.copy, args=(node, client, True), daemon=True).start()

    def copy(self, source, sink, is_answer):
        with source, contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                if is_answer and self.losses > 0:
                    self.losses -= 1
                    break
                if is_answer:
                    self.passes_answers.wait()
                sink.sendall(data)
            sink.shutdown(socket.SHUT_RDWR)

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
