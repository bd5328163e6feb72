"""Leads all connections between the nodes of a region through relays, so that a test can stop a node's packets."""
import contextlib
import os
import socket
import sys
import threading

import relay


class Links:
    """For a region that has not been started. Clients reach the nodes directly, and are not affected.

    Data that is stopped waits, as it does in TCP's buffers while packets are dropped, and arrives after `heal`. It is
    lost if its sender has ended by then."""

    def __init__(self, region):
        self.nodes = region.nodes
        self.changed = threading.Condition()
        self.muted, self.deaf = set(), set()
        ports = {node: (Link(self, node, node.rpc_port), Link(self, node, node.gossip_port)) for node in self.nodes}
        self.relays = [link for pair in ports.values() for link in pair]
        self.gossip_links = {node: gossip for node, (_, gossip) in ports.items()}
        region.seeds = [f"tcp://{region.host}:{gossip.port}" for _, gossip in ports.values()]
        for (node, (rpc, _)), seed in zip(ports.items(), region.seeds):
            node.write(advertise={"rpc": f"{region.host}:{rpc.port}", "gossip": seed})

    def close(self):
        self.heal()
        for link in self.relays:
            link.close()

    def mute(self, node):
        """Stops what the node sends. It still receives."""
        self.muted.add(node)

    def cut(self, node):
        self.muted.add(node)
        self.deaf.add(node)

    def block_gossip(self, node):
        """New connections to the node's gossip port wait. It still gets heartbeats and requests."""
        self.gossip_links[node].is_open.clear()

    def heal(self):
        for link in self.relays:
            link.is_open.set()
        with self.changed:
            self.muted, self.deaf = set(), set()
            self.changed.notify_all()

    def await_passage(self, sender, receiver):
        """False if the sender has ended meanwhile."""
        with self.changed:
            process = sender.process
            if sender not in self.muted and receiver not in self.deaf:
                return True
            self.changed.wait_for(lambda: sender not in self.muted and receiver not in self.deaf)
            return process is not None and sender.process is process

    def opener(self, connection):
        """The node that has opened this connection, or None if it has closed it again."""
        ends = [f"{int.from_bytes(socket.inet_aton(host), sys.byteorder):08X}:{port:04X}"
                for host, port in (connection.getpeername(), connection.getsockname())]
        with open("/proc/net/tcp", encoding="ascii") as table:
            text = table.read()
        at = text.find(" ".join(ends))
        wanted = f"socket:[{text[at:at + 200].split()[8]}]" if at >= 0 else None
        return next((node for node in self.nodes if wanted in open_files(node.process)), None)


def open_files(process):
    names = set()
    with contextlib.suppress(OSError):
        for entry in os.scandir(f"/proc/{process.pid}/fd") if process else ():
            with contextlib.suppress(OSError):
                names.add(os.readlink(entry.path))
    return names


class Link(relay.Relay):
    """The relay in front of one port of a node."""

    def __init__(self, links, node, port):
        self.links = links
        self.node = node
        self.is_open = threading.Event()
        self.is_open.set()
        super().__init__(node.host, (node.host, port))

    def lead(self, near):
        """Finding the opener takes a while on a loaded machine, and must not hold up later connections."""
        threading.Thread(target=self.connect, args=(near,), daemon=True).start()

    def connect(self, near):
        self.is_open.wait()
        try:
            opener = self.links.opener(near)
            far = opener and socket.create_connection(self.target)
        except OSError:
            far = None
        if far is None:
            near.close()
            return
        self.sockets.append(far)
        for ends in (near, far, opener, self.node), (far, near, self.node, opener):
            ends[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=self.carry, args=ends, daemon=True).start()

    def carry(self, source, sink, sender, receiver):
        with contextlib.suppress(OSError):
            while (data := source.recv(1 << 16)) and self.links.await_passage(sender, receiver):
                sink.sendall(data)
        self.links.await_passage(sender, receiver)
        for one in source, sink:
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)
