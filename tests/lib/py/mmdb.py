"""Writes small MaxMind DB files (format 2.0, an IPv6 tree with 24-bit records) for tests."""
import ipaddress
import struct

STRING, DOUBLE, UINT16, UINT32, MAP, UINT64, ARRAY, BOOLEAN = 2, 3, 5, 6, 7, 9, 11, 14


def head(kind, size):
    assert size < 29 + 256
    first = bytes([(kind if kind < 8 else 0) << 5 | min(size, 29)])
    return first + (bytes([kind - 7]) if kind >= 8 else b"") + (bytes([size - 29]) if size >= 29 else b"")


def encode(value):
    """A tuple is (kind, number), where the format asks for an integer of one width."""
    if isinstance(value, bool):
        return head(BOOLEAN, int(value))
    if isinstance(value, float):
        return head(DOUBLE, 8) + struct.pack(">d", value)
    if isinstance(value, str):
        return head(STRING, len(value.encode())) + value.encode()
    if isinstance(value, list):
        return head(ARRAY, len(value)) + b"".join(map(encode, value))
    if isinstance(value, dict):
        return head(MAP, len(value)) + b"".join(encode(key) + encode(item) for key, item in value.items())
    kind, number = value if isinstance(value, tuple) else (UINT32, value)
    digits = number.to_bytes((number.bit_length() + 7) // 8, "big")
    return head(kind, len(digits)) + digits


def bits_of(text):
    """The path to a network in the tree. IPv4 is under ::/96."""
    network = ipaddress.ip_network(text)
    length = network.prefixlen + (96 if network.version == 4 else 0)
    return [int(bit) for bit in f"{int(network.network_address):0128b}"[:length]]


def write(path, records):
    """records: {network: record}, of networks that do not overlap."""
    nodes, data = [[None, None]], b""
    for network, record in records.items():
        *above, last = bits_of(network)
        node = nodes[0]
        for bit in above:
            if node[bit] is None:
                node[bit] = ("node", len(nodes))
                nodes.append([None, None])
            node = nodes[node[bit][1]]
        node[last] = ("data", len(data))
        data += encode(record)

    def number(link):
        return len(nodes) if link is None else link[1] + (0 if link[0] == "node" else len(nodes) + 16)

    tree = b"".join(number(link).to_bytes(3, "big") for node in nodes for link in node)
    metadata = {"node_count": len(nodes), "record_size": (UINT16, 24), "ip_version": (UINT16, 6),
                "database_type": "Test", "languages": ["en"], "description": {"en": "test"},
                "binary_format_major_version": (UINT16, 2), "binary_format_minor_version": (UINT16, 0),
                "build_epoch": (UINT64, 1)}
    with open(path, "wb") as file:
        file.write(tree + bytes(16) + data + b"\xab\xcd\xefMaxMind.com" + encode(metadata))
