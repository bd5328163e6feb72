"""A client for the Redis door that sends any bytes."""
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "region"))
import cluster

DOORS = (*cluster.SHIPPED_DOORS, "redis")


class Error(str):
    """An error reply."""


def encode(*arguments):
    parts = [argument if isinstance(argument, bytes) else str(argument).encode() for argument in arguments]
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(part), part) for part in parts)


class Client:
    def __init__(self, node):
        self.socket = node.connect("redis")
        self.file = self.socket.makefile("rb")
        if token := node.token("check"):
            reply = self.ask("AUTH", token)
            assert reply == "OK", reply

    def close(self):
        self.file.close()
        self.socket.close()

    def read(self):
        line = self.file.readline()
        kind, text = line[:1], line[1:-2].decode()
        match kind:
            case b"+":
                return text
            case b"-":
                return Error(text)
            case b":":
                return int(text)
            case b"_":
                return None
            case b"$":
                return None if text == "-1" else self.file.read(int(text) + 2)[:-2]
            case b"*":
                return [self.read() for _ in range(int(text))]
            case b"%":
                return {self.read(): self.read() for _ in range(int(text))}
        raise EOFError(line)

    def ask_all(self, commands):
        self.socket.sendall(b"".join(encode(*command) for command in commands))
        return [self.read() for _ in commands]

    def ask(self, *command):
        return self.ask_all([command])[0]
